import time
from datetime import UTC, datetime

import pytest

from capsize.cluster.agent.log_times import LogTimes
from capsize.cluster.agent.polling import wait_until
from capsize.history.cluster.clock_changes import Skip
from capsize.history.columns import History
from capsize.trace.logs.levels import Level, level_of
from capsize.trace.logs.reader import NodeLog, RunClock, merged, open_logs

S = 10**9
START_S = int(datetime(2026, 12, 27, 23, 59, 50, tzinfo=UTC).timestamp())
ORIGIN = 500 * S
CLOCK = RunClock(30 * S, ORIGIN, START_S * S)


def log_of(folder, content, times=(), clock=CLOCK, node="n1"):
    path = folder / f"{node}.log"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    if times:
        (folder / f"{node}.log.times").write_text("".join(f"{ORIGIN + int(at * S)} {size}\n" for at, size in times))
    return NodeLog(node, path, clock)


def timed(log):
    return [(line.time_ns and line.time_ns / S, line.source) for line in log.around(0)]


@pytest.mark.parametrize(
    "line",
    [
        "2026-12-28T00:00:02.500Z [INFO] raft: entering follower state",
        "2026-12-28T05:45:02.500+05:45 ready",
        "2026-12-27 16:00:02,500 INFO n1 listens on 127.0.0.1:30767",
        "[store] 2026/12/28 00:00:02.500000 ready",
        "3617:M 28 Dec 2026 00:00:02.500 * Ready",
        "I1228 00:00:02.500000 7 server.go:12] ready",
        "\x1b[2m00:00:02.500\x1b[0m ready",
        "[28/Dec/2026:00:00:02.5 +0000] GET /",
        f'{{"level":"info","ts":{START_S + 12}.5,"msg":"ready"}}',
        f'{{"level":30,"time":{START_S + 12}500}}',
    ],
)
def test_usual_timestamps_become_times_of_the_run_across_midnight(tmp_path, line):
    assert timed(log_of(tmp_path, line)) == [(12.5, "own")]


def test_a_line_without_a_timestamp_has_the_time_of_the_one_before(tmp_path):
    log = log_of(tmp_path, "banner\n23:59:55 [INFO] up\n\nthread 'main' (7) panicked at a.rs:1\nat aa:bb:00:11:22:33\n")
    assert timed(log) == [(None, "none"), (5, "second"), (5, "previous"), (5, "previous")]
    assert [line.level for line in log.around(5 * S)[1:]] == [Level.INFO, Level.CRASH, Level.INFO]


def test_arrival_dates_lines_unless_their_own_timestamp_is_better(tmp_path):
    log = log_of(tmp_path, "up\n23:59:55 a\n23:59:56.250 b\n00:09:00.000 c\n", [(1, 3), (5.5, 14), (9, 29), (9.5, 44)])
    assert timed(log) == [(1, "arrival"), (5.5, "arrival"), (6.25, "own"), (9.5, "arrival")]


@pytest.mark.parametrize(("is_certain", "last"), [(True, (8, "own")), (False, (9, "arrival"))])
def test_skips_are_taken_out_of_timestamps(tmp_path, is_certain, last):
    clock = RunClock(30 * S, ORIGIN, START_S * S, [Skip(3 * S, 4 * S, 7.0, is_certain)])
    text = "23:59:51.000 a\n23:59:52.000 b\n00:00:05.000 c\n"
    log = log_of(tmp_path, text, [(1.5, 15), (4, 30), (9, 45)], clock)
    assert timed(log) == [(1, "own"), (4, "arrival"), last]


def test_timestamps_of_a_node_with_a_shifted_clock_are_not_believed(tmp_path):
    for node in ("n1", "n2"):
        (tmp_path / "nodes" / node).mkdir(parents=True)
        (tmp_path / "nodes" / node / "node.log").write_text("23:59:50.000 up\n")
    intent = {"id": 1, "phase": "intent", "targets": ["n2"]}
    history = History.from_events(
        [{"process": "nemesis", "type": "info", "f": "clock-jump", "value": intent, "time_ns": 0}]
    )
    run = {"origin_ns": ORIGIN, "wall_offsets_ns": [START_S * S - ORIGIN] * 2}
    assert [timed(log) for log in open_logs(tmp_path, run, history)] == [[(0, "own")], [(None, "none")]]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_byte_order_mark_gives_the_same_lines(tmp_path, encoding):
    log = log_of(tmp_path, "23:59:51.0 café <b>\r\n23:59:52.0 größer\r\n".encode(encoding))
    assert [line.text for line in log.around(0)] == ["23:59:51.0 café <b>", "23:59:52.0 größer"]
    assert [line.text for line in log.read(3, log.size)] == ["23:59:52.0 größer"]


def test_a_log_in_another_encoding_keeps_its_other_characters(tmp_path):
    assert [line.text for line in log_of(tmp_path, b"caf\xe9 closed\n").around(0)] == ["caf\ufffd closed"]


def test_only_a_part_of_a_large_log_is_read(tmp_path):
    log = log_of(tmp_path, "".join(f"00:00:{at // 1000:02}.{at % 1000:03} {'x' * 90}\n" for at in range(20_000)))
    lines = log.around(17 * S, 40_000)
    assert len(lines) < 400
    assert lines[0].time_ns < 17 * S < lines[-1].time_ns


def test_an_endless_line_is_cut(tmp_path):
    (line,) = log_of(tmp_path, bytes(range(11, 256)) * 10_000).read(0, 100)
    assert len(line.text) <= 1_001


def test_logs_are_merged_in_time_and_keep_their_own_order(tmp_path):
    one = log_of(tmp_path, "23:59:51.0 a\n23:59:54.0 c\n23:59:53.9 d\n")
    other = log_of(tmp_path, "23:59:52.0 b\n", node="n2")
    assert [line.text[-1] for line in merged(log.around(0) for log in (one, other))] == list("abcd")


def test_a_level_counts_only_at_the_start_of_a_line():
    assert level_of("3617:M 27 Dec 2026 04:38:02.116 # <raft> Failed to read") == Level.WARNING
    assert level_of("[INFO] assertion about ERROR failed") == Level.INFO


def test_the_agent_dates_lines_on_the_clock_of_the_controller(tmp_path):
    ahead_ns, path = 1000 * S, tmp_path / "node.log"
    watcher = LogTimes(str(tmp_path))
    origin_ns = time.monotonic_ns() + ahead_ns
    watcher.watch("node.log", origin_ns)
    path.write_bytes(b"up\n")
    times = tmp_path / "node.log.times"
    assert wait_until(lambda: times.exists() and times.stat().st_size > 0, 30, 0.005)
    watcher.stop()
    (line,) = NodeLog("n1", path, RunClock(0, origin_ns)).around(0)
    assert 0 <= line.time_ns <= time.monotonic_ns() + ahead_ns - origin_ns
    assert path.read_bytes() == b"up\n"
