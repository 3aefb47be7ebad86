"""Scenarios that kill a node between two file operations of a snapshot."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from itertools import pairwise

from capsize.cluster.node import Node
from capsize.history.cluster.crash_points import CRASH_POINT, operation_of
from capsize.nemesis.trigger import Failpoint, RecordedPoint
from capsize.run.scenarios.builtin.snapshots import leave_behind
from capsize.run.scenarios.compaction import SWITCHES, SnapshotWatch
from capsize.run.scenarios.manual_nemesis import InjectedFault, NotLanded
from capsize.run.scenarios.session import Session

MAX_CRASHES, MAX_CRASHES_IN_SCHEDULE = 4, 12
"""How many crash points a scenario tries: in a generated run, and in a run that follows a given schedule.

The second limit is higher because a change to the server may move the bug's crash point further down the list. A replay
must not pass for that reason.
"""
MIN_ENTRIES = 5
ARMING_S = 0.05
RECEIVED_S = 2.0


def points_between(operations: Sequence[str]) -> list[str]:
    """Return one point for each gap in a sequence of file operations. Those between two files come first.

    So does a file that was just emptied. A node lists its operations in their first order, where that may come last.

    >>> points_between(["create a.tmp", "write a.tmp", "rename a.tmp", "create b.tmp", "rename b.tmp"])
    ['after rename a.tmp', 'before rename a.tmp', 'before rename b.tmp', 'after create a.tmp', 'after rename b.tmp']
    >>> points_between(["write a", "truncate a"])
    ['after truncate a', 'before truncate a']
    """
    changes = [each for each in operations if not each.startswith("sync")]  # a kill loses no unsynced data
    ranks = {f"after {each}": 0 if each.startswith("truncate") else 3 for each in changes[-1:]}
    for earlier, later in pairwise(changes):
        if earlier.startswith(SWITCHES):
            ranks[f"after {earlier}"] = 0
        elif later.startswith(SWITCHES):
            ranks[f"before {later}"] = 1
        else:
            ranks[f"after {earlier}"] = 2
    return sorted(ranks, key=ranks.__getitem__)


def _arm(session: Session, node: Node, point: Failpoint) -> InjectedFault:
    armed = session.nemesis.begin("kill", on=node, at=point)
    session.sleep(ARMING_S)
    return armed


def crash_in_own_snapshot(session: Session) -> None:
    """Kill a node between the file operations of its own snapshot.

    The scenario first sends commands and takes a snapshot, to learn which file operations are rare and so belong to the
    snapshot. Then it provokes further snapshots, and kills the node at one crash point in each.
    """
    node = session.follower()
    session.objects(1).fill()
    session.snapshot(node)  # a node's first snapshot creates files, which later ones overwrite
    watch, objects = SnapshotWatch(session, node), session.objects().fill()
    session.snapshot(node)
    crashed: list[str] = []
    known = points_between(watch.rare_operations(MIN_ENTRIES * len(objects)))
    for point in known[: MAX_CRASHES_IN_SCHEDULE if session.run.config.schedule else MAX_CRASHES]:
        objects.add()
        session.caught_up(node)
        armed = _arm(session, node, RecordedPoint(place=point))
        session.compaction.provoke(node, until=armed.has_begun)
        with contextlib.suppress(NotLanded):  # not every snapshot takes the same steps
            session.nemesis.confirm(armed, RECEIVED_S if armed.has_begun() else 0)
            crashed.append(point)
            session.reached(node, f"crashed {point}", points=crashed, known=known)
            session.nemesis.heal(armed)
        session.caught_up(node)
    session.require(crashed, f"{node.name} reached no file operation of a snapshot again")
    session.examine(node, objects)


def crash_in_received_snapshot(session: Session) -> None:
    """Kill a node just before it switches to a received snapshot, and on the next transfer just after the switch."""
    objects = session.objects(8).fill()
    node = session.follower()
    crashed: list[str] = []
    with session.cut(node):
        operations = leave_behind(session, node, objects).operations
        verbs = {operation.split()[0] for operation in operations}
        switch = next((verb for verb in ("rename", "truncate") if verb in verbs), "create")
        known = [f"before {switch}", f"after {switch}"]
        first = Failpoint(place=f"{known[0]} **")
        armed = _arm(session, node, first)
    unrelated = session.first_operations.difference(operations)  # such as saving a vote
    with contextlib.suppress(NotLanded):
        for _ in range(MAX_CRASHES):
            session.nemesis.confirm(armed, RECEIVED_S + session.run.plan.system.election_s)
            operation = operation_of(armed.phases["intend"]["detail"][CRASH_POINT]["point"])
            if operation not in unrelated:
                crashed.append(known[len(crashed)])
                session.reached(node, "crashed while it received a snapshot", points=crashed, known=known)
            session.nemesis.heal(armed)
            if crashed == known:
                break
            armed = _arm(session, node, RecordedPoint(place=f"after {operation}") if crashed else first)
        else:
            session.nemesis.heal(session.nemesis.confirm(armed, 0))
    session.require(crashed, f"{node.name} caught up from the log; let the leader keep fewer entries behind a snapshot")
    session.examine(node, objects)
