"""Rollbacks are recorded as nemesis lines and read back."""

from pathlib import Path

import pytest
from nemesis_lines import S, fault, line

from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.rollbacks import Rollback, era_at, is_recovering, record_rollback, rollbacks_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder


def test_a_recorded_rollback_is_read_back_and_is_no_fault(tmp_path: Path) -> None:
    recorder, rollback = Recorder(tmp_path / "history.jsonl", MonotonicClock()), Rollback("restore", 1, 2, 3, 4, "n2")
    recorder.invoke(0, Invocation("read"), "n1")
    record_rollback(recorder.nemesis, rollback)
    recorder.close()
    timeline = Timeline.of(load_history(recorder.path))
    assert rollbacks_of(timeline) == [rollback]
    assert not timeline.faults


def test_times_out_of_order_are_not_recorded() -> None:
    with pytest.raises(ValueError, match="earliest_ns <= latest_ns"):
        record_rollback(lambda word, value: None, Rollback("restore", 3, 2, 5, 6))


def test_a_damaged_line_allows_any_earlier_moment() -> None:
    timeline = Timeline([{"time_ns": 90, "f": "rollback", "value": {"kind": "restore", "earliest_ns": "soon"}}])
    assert rollbacks_of(timeline) == [Rollback("restore", 0, 90, 90, 90)]


@pytest.mark.parametrize(("times", "in_order"), [((1, 1, 1, 1), True), ((1, 2, 1, 1), False), ((1, 1, 2, 1), False)])
def test_a_new_cluster_resumes_last(times, in_order):
    assert Rollback("restore", *times).in_order is in_order


def test_only_a_survivor_commits_its_log():
    assert [Rollback(kind, 1, 2, 3, 4).commits_log for kind in ("restore", "recover-quorum")] == [False, True]


def test_an_era_begins_just_after_its_rollback_and_a_source_is_a_name():
    (rollback,) = rollbacks_of(Timeline([line(1, "rollback", source=7)]))
    assert (rollback.source, era_at([rollback], S), era_at([rollback], S + 1)) == (None, 0, 1)


@pytest.mark.parametrize(
    ("lines", "seconds"),
    [
        (fault("restore", "n1", 2, 3), [2, 3]),
        (fault("restore", "n1", 2, None), [2, 3, 4]),
        (fault("restore", "n1", 2, 3, healed=False), [2, 3, 4]),
        (fault("kill", "n1", 2, 3), []),
        ([line(2, "restore", phase="skip")], []),
    ],
)
def test_a_recovery_lasts_until_it_is_healed(lines, seconds):
    assert [at for at in range(5) if is_recovering(Timeline(lines), at * S)] == seconds
