"""Without `base_index`, a file is a snapshot only if it follows the commands. The node here lives in virtual time."""

from unittest.mock import MagicMock

import pytest

from capsize.cluster.system import NodeStatus
from capsize.test.scenarios.compaction import Compaction
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.recording import NoSnapshot


def snapshot(*, timer_s=None, every=None, base_index=None, has_disk=True):
    """Return what `Compaction.snapshot` returns, and the session."""
    now_s, entries = 3.0, 10
    session = MagicMock(has_disk=has_disk, has_hidden_snapshots=False, is_snapshot_sign={})
    session.unrelated_operations, session.seen_operations = set(), set()
    session.can.return_value = False
    session.status.return_value = NodeStatus("n1", "leader", term=1, base_index=base_index)
    session.waiter.now_s, session.test.clock.now_ns = lambda: now_s, lambda: now_s * 1e9

    def counts():
        by_timer = {"rename statistics": int(now_s / timer_s)} if timer_s else {}
        by_entries = {"rename snapshot": entries // every} if every else {}
        return {"write log": 100 + entries, "sync log": 100 + entries, **by_timer, **by_entries}

    def fill(count):
        nonlocal now_s, entries
        now_s, entries = now_s + 0.1, entries + count
        return count

    def until(condition, within_s, reason):
        nonlocal now_s
        end_s = now_s + within_s
        while not condition() and now_s < end_s:
            now_s += 0.02
        return condition()

    session.until = until
    session.subject = MagicMock(**{"disk.counts": counts})
    return Compaction(session, fill).snapshot(session.subject), session


@pytest.mark.parametrize("timer_s", [None, 0.7, 2.0, 5.0])
def test_a_file_that_a_timer_replaces_is_no_snapshot(timer_s):
    operations, session = snapshot(timer_s=timer_s)
    assert operations is None
    session.lacks.assert_called_once_with("base_index")


@pytest.mark.parametrize("timer_s", [None, 0.7])
def test_a_file_that_follows_the_commands_is_a_snapshot(timer_s):
    operations, session = snapshot(timer_s=timer_s, every=300)
    assert "rename snapshot" in operations
    session.lacks.assert_not_called()


@pytest.mark.parametrize("timer_s", [0.7, 2.0])
def test_a_file_that_a_timer_replaces_has_no_crash_point(timer_s):
    _, session = snapshot(timer_s=timer_s, every=300)
    session.is_snapshot_sign = {}  # as if the status had shown the snapshot
    watch = NodeWatch(session, session.subject)
    assert watch.without_timers(["rename statistics", "rename snapshot"]) == ["rename snapshot"]
    assert watch.without_timers(["rename statistics"]) == []


def test_a_scenario_is_played_if_no_snapshot_would_show():
    operations, session = snapshot(has_disk=False)
    assert operations is None
    session.lacks.assert_called_once_with("base_index")


def test_a_scenario_is_missed_if_the_status_shows_that_there_was_no_snapshot():
    with pytest.raises(NoSnapshot, match="took no snapshot"):
        snapshot(base_index=0)
