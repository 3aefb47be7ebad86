"""Scenarios in which a node has missed so much that the leader must send it a snapshot."""

from __future__ import annotations

from typing import NamedTuple

from capsize.cluster.node import Node
from capsize.run.scenarios.compaction import SnapshotWatch
from capsize.run.scenarios.control import progress_of
from capsize.run.scenarios.objects import Objects
from capsize.run.scenarios.session import Session

MISSED_ENTRIES = 48
"""How many entries the node misses in the first try; in the second try it misses eight times as many.

The node must miss many, because servers keep some log entries that their snapshot already covers.
"""
DELAY_S = 0.2
OPEN_FOR = (0, 0.4, 0.8, 1.2, 1.6, 2, 3)
"""How long the links stay open before each break, in units of `DELAY_S`.

The times vary so that one of the breaks happens while the snapshot is in transit.
"""


class Behind(NamedTuple):
    """Where a node's log ends, and the file operations of the leader's snapshot; both as far as they are known."""

    last_index: int | None
    operations: list[str]
    watch: SnapshotWatch
    """Watches the node that is behind."""


def leave_behind(session: Session, node: Node, objects: Objects) -> Behind:
    """While `node` is cut off, change and remove objects, and compact the log."""
    last = session.status(node).last_index or progress_of(session.status(node))
    leader = session.leader(without=node)
    objects.change()
    session.fill_log(MISSED_ENTRIES * 8 ** (session.tries - 1))
    objects.remove()
    operations = session.snapshot(leader)
    session.compaction.request(session.others(node, leader))  # the node's return may cause an election
    base = session.status(leader).base_index
    advice = "let it keep fewer entries behind a snapshot"
    session.require(
        base is None or last is None or base > last, f"{leader.name} still had the missed entries; {advice}"
    )
    return Behind(last, operations, SnapshotWatch(session, node))


def await_installation(session: Session, node: Node, behind: Behind) -> str:
    """Wait until `node` has caught up, and return a phrase that describes how it did so.

    Raises NotLanded if the node caught up from the log instead of a snapshot.
    """
    session.caught_up(node)
    base, last = session.status(node).base_index, behind.last_index
    reason = f"{node.name} caught up from the log; let the leader keep fewer entries behind a snapshot"
    if base is None:
        session.require(not behind.watch.rules_out_snapshot(), reason)
    else:
        session.require(behind.watch.evidence(0) if last is None else base > last, reason)
    return "installed a snapshot" if behind.watch.can_tell else "caught up with a leader that was asked for a snapshot"


def installed_snapshot(session: Session) -> None:
    """Make a node install a snapshot over its older state, after objects and parts of objects were removed."""
    objects = session.objects().fill()
    node = session.follower()
    with session.cut(node):
        behind = leave_behind(session, node, objects)
    session.reached(node, await_installation(session, node, behind))
    session.examine(node, objects)


def broken_transfer(session: Session) -> None:
    """Break a node's connections repeatedly while it needs a snapshot, so the snapshot is outdated when it arrives."""
    objects = session.objects(8).fill()
    node, leader = session.follower(), session.leader()
    breaks = 0
    with session.delay(node, DELAY_S * 1000):
        with session.cut(node):
            behind, before = leave_behind(session, node, objects), progress_of(session.status(node))
        for delays in OPEN_FOR:
            session.sleep(delays * DELAY_S)
            with session.cut(node):
                breaks += 1
                if behind.watch.has_switched() if before is None else progress_of(session.status(node)) != before:
                    break
    session.require(breaks > 1, f"{node.name} had caught up before its connections broke")
    objects.change()
    session.require(session.leader() is leader, f"the return of {node.name} deposed {leader.name}")
    with session.load():
        event = await_installation(session, node, behind)
    session.reached(node, f"{event}, after its connections had broken {breaks} times", breaks=breaks)
    session.examine(node, objects)
