"""All checkers of a run are called in the same way, and one that breaks cannot make the run valid."""

import json
from pathlib import Path

import pytest

from capsize.analysis import checkers
from capsize.analysis.analyze import check_stored_run
from capsize.analysis.evidence import Evidence
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation
from capsize.history.verdict import Axis, Verdict


@pytest.fixture
def run(tmp_path: Path) -> Path:
    (tmp_path / "run.json").write_text(json.dumps({"config": {"seed": 7, "faults": []}, "nodes": ["n1"]}))
    operations = [Operation(0, "write", 1, 4, 0, 1, "ok"), Operation(1, "read", 1, None, 2, 3, "ok", 4)]
    write_jsonl(History.of(operations), tmp_path / "history.jsonl")
    return tmp_path


def test_without_a_broken_checker_safety_is_valid(run: Path) -> None:
    assert check_stored_run(run).axes[Axis.SAFETY].valid is True


@pytest.mark.parametrize("name", checkers.CHECKERS)
def test_a_checker_that_breaks_makes_safety_unknown(name: str, run: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def breaks(evidence: Evidence) -> list[Verdict]:
        raise KeyError("nothing there")

    monkeypatch.setattr(checkers, "CHECKERS", {**checkers.CHECKERS, name: checkers.Row(breaks)})
    safety = check_stored_run(run).axes[Axis.SAFETY]
    assert safety.valid == "unknown"
    assert any(name in reason and "KeyError" in reason for reason in safety.because)
