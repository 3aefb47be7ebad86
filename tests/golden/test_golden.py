"""One stored trial for each mutant: its history, verdict, terminal text, issue and first screen must not change unseen.

If a change is meant, write the files anew and read their diff:

    CAPSIZE_GOLDEN=write pytest tests/golden

That also finds a trial for a mutant that has none, or that its trial no longer shows. A changed `history` or `traces`
line means that the simulator or the reference Raft runs differently.
"""

import hashlib
import html
import json
import os
import re
from pathlib import Path

import pytest
from page_claims import false_claims

from capsize.history.verdict import Verdict
from capsize.raft.mutants import catalogue
from capsize.report import text
from capsize.report.issue import write_issue
from capsize.run.testbeds.scripts import plain_trials
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import Trial, read_trial
from capsize.simulator.scripts.parser import all_scripts, named_script

HERE = Path(__file__).parent
WRITE = os.environ.get("CAPSIZE_GOLDEN") == "write"
CLEAN = "clean"
MAX_SEEDS = 30
MUTANTS = [mutant.name for mutant in catalogue() if not mutant.control and not mutant.needs_real_nodes]
FURTHER = () if WRITE else pytest.mark.long
"""CI compares every second trial, but all are written again together."""


def find_trial(testbed, name) -> Trial:
    """Return the first generated run that shows the mutant, or else the first script."""
    for seed in range(MAX_SEEDS):
        trial = testbed.generate(seed)
        if name == CLEAN or testbed.execute(trial).valid is False:
            return trial
    for script in all_scripts():
        for result in testbed.execute_all(plain_trials(testbed, named_script(script, "script"))):
            if result.valid is False:
                return result.trial
    raise AssertionError(f"nothing shows {name}")


def digest(*paths: Path) -> str:
    return hashlib.sha256(b"".join(path.read_bytes() for path in paths)).hexdigest()[:16]


def first_screen(page: str) -> str:
    """Return the text of the page's header."""
    start = page.index('<header class="top">')
    end = page.index("</header>", start)
    markup = re.sub(r"<(script|style|textarea)\b.*?</\1>", "", page[start:end], flags=re.DOTALL)
    lines = (" ".join(html.unescape(re.sub(r"<[^>]*>", " ", line)).split()) for line in markup.splitlines())
    return "\n".join(line for line in lines if line)


def described(folder: Path) -> str:
    """Return what is pinned of a stored run, without what differs between machines and days."""
    verdict = Verdict.from_json(json.loads((folder / "verdict.json").read_text()))
    run = {"backend": json.loads((folder / "run.json").read_text())["backend"]}
    write_issue(folder)
    issue = (
        (folder / "issue.md").read_text().partition("\n<details>")[0].partition("\n## ")[0]
        if verdict.valid is False
        else ""
    )
    sections = {
        "history": digest(folder / "history.jsonl"),
        "traces": digest(*sorted(folder.glob("nodes/*/trace.jsonl"))),
        "verdict": "\n".join([str(verdict.valid), *(f"{one.name}: {one.because[0]}" for one in verdict.anomalies)]),
        "terminal": text.render(
            verdict, workload="kv", seed=0, report=Path("report.html"), repeat="…", folder=folder, run=run
        ),
        "issue": issue.strip(),
        "first screen": first_screen((folder / "report.html").read_text()),
    }
    whole = "".join(f"== {title}\n{content}\n" for title, content in sections.items())
    return re.sub(r"\d{4}-\d\d-\d\d[ T\d:+]*", "DATE", whole.replace(str(folder), "FOLDER"))


@pytest.mark.slow
@pytest.mark.parametrize("name", [CLEAN, *MUTANTS[::2], *(pytest.param(name, marks=FURTHER) for name in MUTANTS[1::2])])
def test_a_stored_trial_gives_the_same_result(name, tmp_path) -> None:
    testbed = simulated_testbed("raft", fixed={"mutant": "" if name == CLEAN else name})
    stored, expected = HERE / "trials" / f"{name}.json", HERE / "expected" / f"{name}.txt"
    if WRITE and not (stored.exists() and testbed.execute(read_trial(stored)).valid is (name == CLEAN)):
        stored.write_text(json.dumps(find_trial(testbed, name).to_json()) + "\n")
    testbed.keep(read_trial(stored), tmp_path / "run", "capsize simulate")
    actual = described(tmp_path / "run")
    assert f"== verdict\n{name == CLEAN}\n" in actual
    assert false_claims(tmp_path / "run", actual) == []
    if WRITE:
        expected.write_text(actual)
    assert actual == expected.read_text()
