"""Watchers go on where they, or others, broke off; what the system says of a beginning and an end is kept."""

from typing import Any

import pytest

from capsize.cluster.client import Client
from capsize.history.operation import Invocation, Reply
from capsize.workloads.watch import Watcher, Watches


class Changes(Client):
    """A log of changes, one a revision, of which some at the beginning are gone."""

    def __init__(self, *, newest: int, kept: int = 1, at_once: int = 100) -> None:
        self.newest, self.kept, self.at_once = newest, kept, at_once
        self.asked: list[Any] = []

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "write":
            self.newest += 1
            return Reply(None, {"revision": self.newest})
        assert isinstance(op.value, int)
        if op.f == "read":
            return Reply(op.value)
        self.asked.append(op.value)
        start = max(op.value, self.kept)
        shown = range(start, min(self.newest + 1, start + self.at_once))
        return Reply(tuple((revision, ((1, revision),)) for revision in shown), {"from": start})


WATCH = Invocation("watch")


def test_a_watcher_goes_on_behind_the_last_change() -> None:
    system = Changes(newest=3)
    watcher = Watcher(Watches(1, 1), system)
    assert watcher.invoke(WATCH).meta == {"from": 1, "next": 4}
    watcher.invoke(Invocation("write", 1, 9))
    assert watcher.invoke(WATCH) == Reply(((4, ((1, 4),)),), {"from": 4, "next": 5})
    assert system.asked == [1, 4]


def test_a_key_is_read_as_it_was_where_the_watcher_is() -> None:
    system = Changes(newest=3)
    watcher = Watcher(Watches(1, 1), system)
    watcher.invoke(WATCH)
    system.newest = 9
    assert watcher.invoke(Invocation("read", 1)) == Reply(3, {"at": 3})


def test_where_one_broke_off_another_goes_on() -> None:
    workload, system = Watches(1, 2), Changes(newest=3)
    first = Watcher(workload, system)
    first.invoke(WATCH)
    system.newest = 6
    first.close()
    assert Watcher(workload, system).invoke(WATCH).meta["from"] == 4
    assert Watcher(workload, system).invoke(WATCH).meta["from"] == 7  # nobody else had broken off


def test_one_can_begin_among_the_last_revisions_and_before_the_next_ones() -> None:
    system = Changes(newest=30)
    watcher = Watcher(Watches(1, 1), system)
    watcher.invoke(WATCH)
    for back in (10, 50, -5, None):
        watcher.invoke(Invocation("watch", None, back))
    assert system.asked == [1, 20, 1, 35, 35]


def test_a_replay_shows_all_that_is_kept_in_as_many_answers_as_it_takes() -> None:
    system = Changes(newest=9, kept=3, at_once=2)
    workload = Watches(1, 1)
    workload.newest = 9
    reply = Watcher(workload, system).invoke(Invocation("replay"))
    assert [revision for revision, _ in reply.result] == [3, 4, 5, 6, 7, 8, 9]  # type: ignore
    assert reply.meta == {"from": 3, "next": 10}


def test_a_node_that_does_not_show_what_was_acknowledged_has_not_answered() -> None:
    workload = Watches(1, 1)
    workload.newest = 9
    watcher = Watcher(workload, Changes(newest=8))
    watcher.timeout_s = 0.05
    with pytest.raises(TimeoutError, match="ended at revision 8, but revision 9 was acknowledged"):
        watcher.invoke(Invocation("replay"))
