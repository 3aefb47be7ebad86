"""What counts as evidence of a snapshot or an append, in a node's status and on capsize's own disk."""

from collections import Counter
from unittest.mock import MagicMock

import pytest

from capsize.cluster.system import NodeStatus
from capsize.test.scenarios import lagging
from capsize.test.scenarios.lagging import Gap, Lagging
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.recording import NoSnapshot, WantsSnapshots, WorthAnotherTry

APPENDS = {"write log": 60, "sync log": 60}
VOTE = {"create vote.tmp": 1, "rename vote.tmp": 1}


def watched(new, *, earlier=(), before=(), after=None, has_disk=True, hidden=False):
    """Return the watch of a node that has made the operations `new`, and whose status went from before to after."""
    session, node = MagicMock(has_disk=has_disk, has_hidden_snapshots=hidden), MagicMock()
    session.unrelated_operations, session.seen_operations = set(VOTE), set()
    session.is_snapshot_sign = {"rename snapshot.tmp": True, "create snapshot.*": True, "rename statistics": False}
    counts = Counter(APPENDS) + Counter(dict(earlier))
    node.name, node.disk.counts = "n2", lambda: dict(counts)
    session.status.return_value = NodeStatus("n2", "follower", **{"term": 1, **dict(before)})
    watch = NodeWatch(session, node)
    counts.update(new)
    session.status.return_value = NodeStatus("n2", "follower", **{"term": 1, **dict(after or before)})
    return watch


SNAPSHOTS = {
    "only appends": (watched(APPENDS), False),
    "a renamed file": (watched({"rename snapshot.tmp": 1}), True),
    "a new file": (watched({"create snapshot.*": 1, "write snapshot.*": 1}), True),
    "a file that an idle node replaces": (watched({"rename statistics": 1}), False),
    "a file that a timer may have replaced": (watched({"rename unknown": 1}), None),
    "a new segment of the log": (watched({"create log": 1}), False),
    "a vote": (watched(VOTE, after={"term": 2}), False),
    "a file that is renamed for each commit": (watched({"rename state": 5}, earlier={"rename state": 50}), None),
    "snapshots inside the log": (watched(APPENDS, hidden=True), None),
    "no disk and no index": (watched({}, has_disk=False), None),
    "base_index grew": (watched({}, before={"base_index": 5}, after={"base_index": 9}, has_disk=False), True),
    "base_index stayed": (watched({"rename db.tmp": 1}, before={"base_index": 5}), False),
}


@pytest.mark.parametrize("case", SNAPSHOTS)
def test_whether_a_node_took_a_snapshot(case):
    watch, expected = SNAPSHOTS[case]
    assert watch.took_snapshot() is expected


def test_the_status_or_else_the_disk_shows_an_append():
    assert watched({}, before={"last_index": 4}, after={"last_index": 5}, has_disk=False).appended() is True
    assert watched(APPENDS, before={"last_index": 4}).appended() is False
    assert (watched({"write log": 1}).appended(), watched(VOTE).appended()) == (True, False)
    assert watched({}, has_disk=False).appended() is None


def test_the_rare_operations_of_a_return_have_neither_the_state_file_nor_the_vote():
    new = {**APPENDS, **VOTE, "rename state": 9, "rename snapshot.tmp": 1}
    assert list(watched(new, earlier={"rename state": 50}).operations(rare=True)) == ["rename snapshot.tmp"]


@pytest.fixture
def returned(monkeypatch):
    """Return a function that judges a node which had missed the entries after 10, while the leader compacted to 60."""
    monkeypatch.setattr(lagging, "written_by", lambda node, kinds: {})
    judge = Lagging(MagicMock(has_hidden_snapshots=False), MagicMock(has_seen_none=False), MagicMock())

    def has_received(*, appended, base_index=None, new=APPENDS, is_compacted=True):
        marks = None if appended is None else MagicMock(**{"were_appended.return_value": appended})
        judge._gaps["n2"] = Gap(10, frozenset({60}), marks, 48, is_compacted)
        judge._session.status.return_value = NodeStatus("n2", base_index=base_index)
        return judge.has_received(watched(new))

    return has_received


def test_a_node_that_has_not_appended_the_missed_entries_has_received_a_snapshot(returned):
    assert returned(appended=False)
    assert returned(appended=False, base_index=77)


def test_missing_marks_prove_nothing_unless_the_leader_has_shown_a_snapshot(returned):
    assert not returned(appended=False, is_compacted=False)  # its log may compress whole batches


def test_a_node_that_has_written_nothing_has_shown_nothing(returned):
    assert not returned(appended=False, new={})


def test_without_the_disk_only_the_index_of_the_leaders_snapshot_counts(returned):
    assert returned(appended=None, base_index=60)
    assert not returned(appended=None, base_index=64)  # its own, after it has caught up from the log
    assert not returned(appended=None)


@pytest.mark.parametrize("seen", [{"appended": True, "base_index": 60}, {"appended": None, "base_index": 10}])
def test_a_node_that_caught_up_from_the_log_gets_two_further_efforts(returned, seen):
    for _ in range(2):
        with pytest.raises(WorthAnotherTry):
            returned(**seen)
    with pytest.raises(NoSnapshot, match="keep fewer entries"):
        returned(**seen)


def test_a_leader_that_has_sent_a_snapshot_gets_no_advice_to_keep_fewer_entries(returned):
    assert returned(appended=False)
    for _ in range(3):
        with pytest.raises(WantsSnapshots, match=r"caught up from the log$"):
            returned(appended=True)


def test_an_old_base_index_says_nothing_about_a_node_whose_catching_up_was_interrupted(monkeypatch):
    monkeypatch.setattr(lagging, "written_by", lambda node, kinds: {})
    judge, watch = Lagging(MagicMock(has_hidden_snapshots=False), MagicMock(), MagicMock()), watched({"create a": 1})
    judge._gaps["n2"] = Gap(10, frozenset({60}), MagicMock(**{"were_appended.return_value": False}), 48)
    judge._session.status.return_value = NodeStatus("n2", base_index=10)
    judge.interrupt(watch.node)
    assert judge.has_received(watch)


@pytest.mark.parametrize(
    ("has_hook", "other_base", "expected"), [(False, 60, set()), (False, 58, {60}), (True, 60, {60})]
)
def test_an_index_that_each_node_chooses_on_its_own_shows_no_received_snapshot(has_hook, other_base, expected):
    leader, other, node = MagicMock(), MagicMock(), MagicMock()
    session = MagicMock(has_disk=False, **{"leader.return_value": leader, "others.return_value": [other]})
    of_leader = [NodeStatus("n1", applied_index=at, base_index=base) for at, base in ((10, 0), (60, 60), (64, 60))]
    session.status = lambda asked: of_leader.pop(0) if asked is leader else NodeStatus("n3", base_index=other_base)
    judge = Lagging(session, MagicMock(has_hook=has_hook), MagicMock())
    judge.leave_behind(node)
    assert judge._gaps[node.name].snapshot_indexes == expected
