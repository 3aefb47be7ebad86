"""Scenarios in which a node has missed so much that the leader must send it a snapshot."""

from __future__ import annotations

from capsize.cluster.node import Node
from capsize.run.scenarios.basics import progress_of
from capsize.run.scenarios.objects import Objects
from capsize.run.scenarios.session import Session

MISSED_ENTRIES = 48
"""Servers keep some entries behind a snapshot. The second try misses eight times as many."""
BREAKS, BREAK_MS = 6, 60.0
LATE_S = 0.8
FIRST_FILE = "before create **"


def leave_behind(session: Session, node: Node, objects: Objects) -> int | None:
    """While `node` is cut off, change and remove objects, and compact the log. Return the last index of `node`."""
    last = session.status(node).last_index or progress_of(session.status(node))
    leader = session.leader(without=node)
    objects.change()
    session.fill_log(MISSED_ENTRIES * 8 ** (session.tries - 1))
    objects.remove()
    for each in session.others(node) if session.compaction.has_hook else [leader]:
        session.snapshot(each)  # the node's return may cause an election
    base = session.status(leader).base_index
    advice = "let it keep fewer entries behind a snapshot"
    session.require(
        base is None or last is None or base > last, f"{leader.name} still had the missed entries; {advice}"
    )
    return last


def await_installation(session: Session, node: Node, last: int | None) -> None:
    """Wait until `node` has caught up. Raises NotLanded if it did so from the log, where it had ended at `last`."""
    session.caught_up(node)
    base = session.status(node).base_index
    reason = f"{node.name} caught up from the log; let the leader keep fewer entries behind a snapshot"
    session.require(base is None or last is None or base > last, reason)


def installed_snapshot(session: Session) -> None:
    """A snapshot replaces a node's older state, of which objects and their parts were removed meanwhile."""
    objects = session.objects().fill()
    node = session.follower()
    with session.cut(node):
        last = leave_behind(session, node, objects)
    await_installation(session, node, last)
    session.reached(node, "installed a snapshot")
    session.examine(node, objects)


def broken_transfer(session: Session) -> None:
    """A node's connections break again and again while it needs a snapshot. The one that arrives is late."""
    objects = session.objects(8).fill()
    node, leader = session.follower(), session.leader()
    with session.delay(node, BREAK_MS):
        with session.cut(node):
            last = leave_behind(session, node, objects)
        for _ in range(BREAKS):
            session.sleep(session.rng.uniform(2, 6) * BREAK_MS / 1000)
            with session.cut(node):
                pass
    objects.change()
    session.require(session.leader() is leader, f"the return of {node.name} deposed {leader.name}")
    with session.load():
        await_installation(session, node, last)
    session.reached(node, "installed a snapshot after its transfer had broken off")
    session.examine(node, objects)
