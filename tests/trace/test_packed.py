"""A packed trace is small, and capsize reads from it what it read before."""

import json
import subprocess
import sys

import pytest

from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.trace.packed import open_trace, pack_trace


def rare_events(path):
    events = (event for line in path.read_text().splitlines() for event in json.loads(line).get("evs", []))
    return [event for event in events if event["ev"] in ("recover", "become_leader", "vote_granted")]


@pytest.fixture
def folder(tmp_path):
    """A simulated run, with its traces."""
    words = ["--mutant", "log.never_truncate", "--seed", "1", "--runs", "50", "--workers", "1"]
    assert invoke(["simulate", *words, "--store", str(tmp_path)]) == 1
    return (tmp_path / "latest").resolve()


@pytest.mark.slow
def test_a_packed_trace_is_whole_for_capsize_and_shows_the_elections_to_others(folder, capsys):
    def trace():
        capsys.readouterr()
        return invoke(["trace", str(folder)]), capsys.readouterr().out

    before = trace()
    for path in folder.glob("nodes/*/trace.jsonl"):
        content, rare = path.read_bytes(), rare_events(path)
        pack_trace(path)
        pack_trace(path)
        with open_trace(path) as file:
            assert (file.read(), rare_events(path)) == (content, rare)
        assert path.stat().st_size < len(content)
    assert (trace(), before[0]) == (before, 0)


def test_a_damaged_trace_is_named(tmp_path):
    (tmp_path / "trace.jsonl.gz").write_text("x")
    with pytest.raises(HistoryError, match=r"trace\.jsonl\.gz is damaged"):
        open_trace(tmp_path / "trace.jsonl")


@pytest.mark.slow
@pytest.mark.realtime
def test_tests_that_pass_beside_others_are_packed_and_get_the_same_verdict_again(tmp_path, capsys):
    words = ["run", "-k", "second-term", "-k", "no-fault", "--backend", "local", "--workers", "1"]
    subprocess.run([sys.executable, "-m", "capsize", *words, "--store", tmp_path], timeout=200, check=True)
    folder = next(tmp_path.glob("*/*-second-term"))
    assert len(list(folder.glob("nodes/*/trace.jsonl.gz"))) == 3
    stored = json.loads((folder / "verdict.json").read_text())
    assert invoke(["check", str(folder), "--write"]) == 0
    figures = json.loads((folder / "verdict.json").read_text())["figures"]
    assert figures["raft-invariants"] == stored["figures"]["raft-invariants"]
    assert invoke(["trace", str(folder)]) == 0
    assert "committed" in capsys.readouterr().out
