"""Rollbacks are recorded as nemesis lines and read back."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.rollbacks import Rollback, record_rollback, rollbacks_of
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
