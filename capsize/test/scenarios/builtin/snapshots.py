"""Scenarios in which a snapshot is hard to deliver."""

import contextlib

from capsize.test.scenarios.session import Session

DELAY_S = 0.2
OPEN_FOR = (0, 0.4, 0.8, 1.2, 1.6, 2, 3)
"""How long the links stay open before each break, in units of `DELAY_S`.

The times vary so that one of the breaks happens while the snapshot is in transit.
"""
LARGE_VALUES = (104, 120)
"""Each has 50 KB, so the snapshot exceeds the 4 MB that gRPC and others allow for a message."""
BATCH = 8


def large_snapshot(session: Session) -> None:
    """A follower needs a snapshot of more than 5 MB."""
    node = session.follower()
    with session.cut(node):
        objects, wanted = session.objects(BATCH, large=True), session.up_to(*LARGE_VALUES)
        written = objects.add()
        for _ in range(2 * wanted // BATCH):  # a server that writes a large snapshot may miss some timeouts
            if written < wanted:
                written += session.objects(BATCH, large=True).add()
        session.require(written >= wanted, f"only {written} of {wanted} large values were written")
        session.leave_behind(node)
        watch = session.watch(node)
    session.reached(node, f"needed a snapshot with {written} values of 50 KB")
    session.caught_up(node)
    if session.received_snapshot(watch):
        session.reached(node, f"installed a snapshot with {written} values of 50 KB", is_late=True)
    session.examine(node, objects)


def broken_transfer(session: Session) -> None:
    """Break a node's connections repeatedly while it needs a snapshot, so the snapshot is outdated when it arrives."""
    objects = session.objects(4).fill()
    node = session.follower()
    breaks = 0
    with session.delay(node, DELAY_S * 1000) if session.can("shape") else contextlib.nullcontext():
        with session.cut(node):
            objects.change()
            objects.remove()
            session.leave_behind(node)
            leader, watch = session.leader(without=node), session.watch(node)
        for delays in OPEN_FOR:
            session.sleep(delays * DELAY_S)
            with session.cut(node):
                breaks += 1
                if watch.took_snapshot() or watch.applied():
                    break
    session.require(breaks > 1, f"{node.name} had caught up before its connections broke")
    objects.change()
    session.require(session.leader() is leader, f"the return of {node.name} deposed {leader.name}")
    session.reached(node, f"needed a snapshot, and its connections broke {breaks} times", breaks=breaks)
    with session.load():
        session.caught_up(node)
    if session.received_snapshot(watch):
        session.reached(node, f"installed a snapshot, after its connections had broken {breaks} times", breaks=breaks)
    session.examine(node, objects)
