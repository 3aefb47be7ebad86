"""Which lines of the nodes' logs are quoted for a stall or a crash."""

from pathlib import Path

import pytest

from capsize.diagnosis.logged import Logged, unusual_lines, with_leaders_lines
from capsize.trace.logs.levels import Level
from capsize.trace.logs.reader import NodeLog, RunClock

SECOND = 10**9
NOISE = [f"00:00:11 [ERROR] peer {number} is unreachable" for number in range(200)]


def quoted(folder: Path, failing: list[str], healthy: list[str]) -> list[tuple[int, str]]:
    logs = []
    for node, lines in (("n1", failing), ("n2", healthy)):
        (folder / node).write_text("\n".join(lines))
        logs.append(NodeLog(node, folder / node, RunClock(60 * SECOND, 0, 0)))
    return [(each.times, each.text) for each in unusual_lines(logs, ["n1"], 10 * SECOND, 30 * SECOND)]


@pytest.mark.parametrize("error", ["[ERROR] no entry", "[WARN] no entry", "cannot read entry"])
def test_a_repeated_error_stands_first_once_and_with_its_count(error: str, tmp_path: Path) -> None:
    repeated = [f"00:00:12.{index:03} {error} {index}" for index in range(61)]
    lines = [*NOISE, "00:00:11 [ERROR] broken pipe", *["00:00:11 [INFO] tick failed"] * 99, *repeated]
    assert quoted(tmp_path, lines, NOISE[:1]) == [(61, f"{error} 0"), (1, "[ERROR] broken pipe")]


def test_a_panic_comes_first_with_its_message_even_if_another_node_had_it(tmp_path: Path) -> None:
    panic = ["thread 'raft' panicked at node.rs:4:", "assertion failed"]
    assert quoted(tmp_path, [*NOISE, *panic], panic) == [(1, " ".join(panic)), (200, "[ERROR] peer 0 is unreachable")]


def test_without_errors_what_is_new_in_the_period_is_quoted(tmp_path: Path) -> None:
    lines = ["00:00:01 tick", "00:00:12 tick", "00:00:13 waiting for a snapshot", "00:00:50 [ERROR] later"]
    assert quoted(tmp_path, lines, []) == [(1, "waiting for a snapshot")]


def test_a_line_of_json_keeps_its_message(tmp_path: Path) -> None:
    ((_, text),) = quoted(tmp_path, ['{"level":"error","msg":"no entry","ts":"1970-01-01T00:00:12Z"}'], [])
    assert "no entry" in text


def test_the_terminal_gets_the_message_without_thread_and_package(tmp_path):
    lines = [f"00:00:12 [{thread}] ERROR org.example.raft.Replicator - no connection" for thread in ("timer", "io #6")]
    ((times, text),) = quoted(tmp_path, lines, [])
    assert str(Logged("n1", 0, text, Level.ERROR, times)) == "n1  2 × ERROR Replicator - no connection"


@pytest.mark.parametrize(("line", "is_crash"), [("java.io.IOException: reset", False), ("panic: reset", True)])
def test_an_exception_below_a_logged_error_was_caught(line, is_crash, tmp_path):
    lines = ["00:00:12 ERROR send failed", line]
    assert bool(quoted(tmp_path, lines, lines)) is is_crash


def test_what_the_leader_keeps_logging_comes_before_a_harmless_line_of_the_follower(tmp_path):
    (tmp_path / "n2").write_text("\n".join([*NOISE, "00:00:12 [ERROR] once", *["00:00:12 [INFO] tick"] * 300]))
    logs = [NodeLog("n2", tmp_path / "n2", RunClock(60 * SECOND, 0, 0))]
    lines = with_leaders_lines([Logged("n1", 0, "started", Level.INFO)], logs, "n2", 10 * SECOND, 30 * SECOND)
    assert [(each.node, each.times) for each in lines] == [("n2", 200), ("n1", 1)]


def test_repeated_warnings_do_not_hide_the_only_error(tmp_path):
    warnings = [f"00:00:12 [WARN] slow {word}" for word in "abcdefghij" for _ in range(3)]
    assert quoted(tmp_path, [*warnings, "00:00:13 [ERROR] no such member"], [])[1] == (1, "[ERROR] no such member")
