"""Scenarios in which a snapshot is hard to deliver."""

import contextlib

from capsize.cluster.node import Node
from capsize.test.scenarios.session import Session

DELAY_S = 0.2
OPEN_FOR = (0, 0.4, 0.8, 1.2, 1.6, 2, 3)
"""How long the links stay open before each break, in units of `DELAY_S`.

The times vary so that one of the breaks happens while the snapshot is in transit.
"""
LARGE_VALUES = (104, 120)
"""Each has 50 KB, so the snapshot exceeds the 4 MB that gRPC and others allow for a message."""
BATCH = 8
HELD_S = 60.0
"""Longer than the others need to leave a node behind. The scenario ends the hold itself."""
SAVE_S = 0.3
"""How long a server may go on with its snapshot after its status has shown it, or after a hold."""
INSTALL_ELECTIONS = 3
"""How long a node gets to install a snapshot beside its own. Many servers do one after the other."""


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


def racing_snapshots(session: Session) -> None:
    """A follower is sent a snapshot while its disk holds an older one of its own. That one ends last; then it restarts.

    Only a write or an fsync is held: a new name would lock the whole folder, and keep the other snapshot out.
    """
    objects, election_s = session.objects(4).fill(), session.election_s()
    node = session.follower()
    watch = session.watch(node)
    session.snapshot(node)
    session.sleep(SAVE_S)
    operations = watch.without_timers(watch.snapshot_operations())
    files = [name.removeprefix("write ") for name in operations if name.startswith("write ")]
    session.require(files, f"the snapshot of {node.name} showed no write of its own")
    points = [f"before {'sync' if f'sync {file}' in operations else 'write'} {file}" for file in files]
    objects.add()
    session.caught_up(node)
    with session.hold(node, points, HELD_S) as is_held:
        session.provoke_snapshot(node, until=is_held)
        session.require(session.until(is_held, SAVE_S), f"{node.name} took no further snapshot", snapshots="more")
        with session.cut(node):
            last = _progress(session, session.leader(without=node))
            objects.change()
            session.leave_behind(node)
            watch = session.watch(node, status=False)
        if last is None:
            session.lacks("applied_index")
        within_s = INSTALL_ELECTIONS * election_s
        has_overtaken = session.until(lambda: last is not None and (_progress(session, node) or 0) > last, within_s)
        session.sleep(SAVE_S)
    session.caught_up(node)
    session.sleep(SAVE_S)
    event = "installed a snapshot" if session.received_snapshot(watch) else "caught up"
    when = "while it still saved" if has_overtaken else f"but not in the {within_s:.1f} s in which it still saved"
    session.reached(node, f"{event}, {when} an older snapshot of its own")
    session.restart(node)
    session.caught_up(node)
    session.examine(node, objects)


def _progress(session: Session, node: Node) -> int | None:
    status = session.status(node)
    return status.applied_index or status.commit_index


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
