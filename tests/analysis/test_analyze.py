"""A run and its history get the same verdict, from everything in the run's folder."""

import json
from pathlib import Path

import pytest

from capsize.api.checking.path_result import analyze_path
from capsize.cli import invoke
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation

CHECKER = """
from capsize.workloads import Workload, Invocation

def breaks(history):
    raise KeyError("nothing there")

def accuses_nobody(history):
    return []
"""


@pytest.fixture
def run(tmp_path: Path) -> Path:
    """Return a run whose clients saw nothing wrong, while a node's log went back from term 3 to term 1."""
    folder = tmp_path / "store" / "register" / "20260101T000000Z-s7"
    (folder / "nodes" / "n1").mkdir(parents=True)
    about = {"config": {"seed": 7, "workload": "register", "faults": []}, "model": "cas-register", "nodes": ["n1"]}
    (folder / "run.json").write_text(json.dumps(about))
    operations = [Operation(0, "write", 1, 4, 0, 1, "ok"), Operation(1, "read", 1, None, 2, 3, "ok", 4)]
    write_jsonl(History.of(operations), folder / "history.jsonl")
    log = [{"index": 1, "term": 3, "digest": "a"}, {"index": 2, "term": 1, "digest": "b"}]
    (folder / "nodes" / "n1" / "raft-log.jsonl").write_text("".join(json.dumps(entry) + "\n" for entry in log))
    return folder


def test_the_history_of_a_run_is_judged_as_that_run(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["check", str(run)]) == 1
    of_run = capsys.readouterr().out.splitlines()[1:-1]
    assert any("term-fell-in-log" in line for line in of_run)
    assert invoke(["check", str(run / "history.jsonl")]) == 1
    assert capsys.readouterr().out.splitlines()[1:-1] == of_run


def test_a_copy_of_the_history_has_no_evidence_but_itself(run: Path, tmp_path: Path) -> None:
    copy = tmp_path / "history.jsonl"
    copy.write_bytes((run / "history.jsonl").read_bytes())
    judgement = analyze_path(copy)
    assert (judgement.word, judgement.model, judgement.notes) == ("VALID", "register", ())


def test_a_model_that_is_named_judges_the_history_alone_and_says_so(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert invoke(["check", str(run / "history.jsonl"), "--model", "register"]) == 0
    out = capsys.readouterr().out
    assert "only the history" in out
    assert f"capsize check {run}" in " ".join(out.split())
    assert analyze_path(run / "history.jsonl", checker="register").word == "INVALID", (
        "the run's own workload is the run"
    )


def test_the_history_of_a_run_that_cannot_be_read_is_judged_alone(run: Path) -> None:
    (run / "run.json").write_text("{")
    assert analyze_path(run / "history.jsonl").word == "VALID"


def test_a_run_whose_last_line_is_cut_has_one_verdict_too(run: Path) -> None:
    (run / "nodes" / "n1" / "raft-log.jsonl").unlink()
    with (run / "history.jsonl").open("a") as file:
        file.write('{"process":1,"ty')
    assert [analyze_path(path).word for path in (run, run / "history.jsonl")] == ["UNKNOWN", "UNKNOWN"]


def test_the_page_of_a_runs_history_shows_the_run(run: Path, tmp_path: Path) -> None:
    page = tmp_path / "page.html"
    assert invoke(["check", str(run / "history.jsonl"), "--report", str(page)]) == 1
    assert "term-fell-in-log" in page.read_text()


def test_only_a_run_is_written_to(run: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["check", str(run / "history.jsonl"), "--write"]) == 254
    assert f"use capsize check {run} --write" in capsys.readouterr().err


def test_a_checker_that_breaks_has_judged_nothing_in_a_run_and_in_a_file(
    run: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (run / "nodes" / "n1" / "raft-log.jsonl").unlink()
    (tmp_path / "own_checkers.py").write_text(CHECKER)
    monkeypatch.syspath_prepend(tmp_path)
    for path in (run, run / "history.jsonl"):
        judgement = analyze_path(path, checker="own_checkers:breaks")
        assert judgement.word == "UNKNOWN"
        assert "the checker breaks broke: KeyError: 'nothing there' (own_checkers.py:5)" in "\n".join(judgement.lines())
    assert analyze_path(run / "history.jsonl", checker="own_checkers:accuses_nobody").word == "VALID"
