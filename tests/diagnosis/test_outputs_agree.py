"""The terminal, issue.md and verdict.json give the same diagnosis."""

import json
from pathlib import Path

from capsize.history.verdict import Anomaly, Axis, Diagnosis, Facts, Finding, Verdict
from capsize.report import text
from capsize.report.issue import write_issue

ADDED = Diagnosis("lost-on-disk", "Lost on its disk", "n1 lost its vote.", {"node": "n1"})
REPEATED = Diagnosis("cause", "Likely cause", "It repeats the anomaly.", repeats=True)
FORGOT = Anomaly("forgot-a-promise", ("n1 forgot.",), facts=Facts("vote-lost", nodes=("n1",), term=2, index=0))
VERDICT = Verdict("run", {Axis.SAFETY: Finding(False)}, (FORGOT,), cause="n1 forgot.", diagnosis=(ADDED, REPEATED))


def test_facts_and_diagnosis_survive_verdict_json() -> None:
    assert Verdict.from_json(json.loads(json.dumps(VERDICT.to_json()))) == VERDICT


def test_terminal_and_issue_show_what_the_diagnosis_adds(tmp_path: Path) -> None:
    (tmp_path / "verdict.json").write_text(json.dumps(VERDICT.to_json()))
    write_issue(tmp_path)
    terminal = text.render(VERDICT, workload="kv", seed=1, report=None, repeat="capsize run")
    for output in (terminal, (tmp_path / "issue.md").read_text()):
        assert ADDED.label in output
        assert ADDED.text in output
        assert REPEATED.text not in output
