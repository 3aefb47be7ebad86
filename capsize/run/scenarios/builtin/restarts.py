"""Scenarios in which nodes must rebuild their state from their disks."""

from __future__ import annotations

import contextlib
from collections.abc import Generator

from capsize.cluster.node import Node
from capsize.run.scenarios.builtin.syncs import holding_syncs
from capsize.run.scenarios.compaction import SnapshotWatch
from capsize.run.scenarios.control import progress_of
from capsize.run.scenarios.manual_nemesis import InjectedFault
from capsize.run.scenarios.objects import Objects
from capsize.run.scenarios.recording import HiddenBySnapshot
from capsize.run.scenarios.session import Session

WRITES_S = 0.3
"""How long clients write before the power fails, or while writes fail."""
SNAPSHOT_BEGINS = ("before create **", "before truncate **")
"""Patterns for the first file operation of a snapshot.

At that moment the server has chosen the snapshot's index, but may not have copied its state yet.
"""


def restart(session: Session) -> None:
    """A node replays the last changes from its log: as a follower, and again after it has led."""
    objects = session.objects().fill()
    node = session.follower()
    _replay_changes(session, node, objects)
    session.lead(node)
    objects.query(node)
    with contextlib.suppress(HiddenBySnapshot):  # the first replay is enough for the scenario to count as reached
        _replay_changes(session, node, objects)
    session.examine(node, objects)


def _replay_changes(session: Session, node: Node, objects: Objects) -> None:
    if session.status(node).base_index:  # so that no snapshot is due soon
        session.compaction.request([node])
    watch = SnapshotWatch(session, node)
    for _ in range(2 if session.tries == 1 else 1):
        objects.add()
        objects.change()
    session.caught_up(node)
    last, base = progress_of(session.status(node)), session.status(node).base_index
    if last is not None and base is not None and last - base < len(objects):
        raise HiddenBySnapshot(f"a snapshot had replaced the log of {node.name}; let it take fewer")
    if base is None and (watch.has_ever_switched() or not watch.rules_out_snapshot()):
        event = "restarted, perhaps from a snapshot"
    else:
        event = "restarted from an older snapshot and its log" if base else "restarted from its log"
    session.restart(node)
    session.reached(node, event, base_index=base, last_index=last)


def restart_from_snapshot(session: Session) -> None:
    """A node is slow to write a snapshot while objects change, and then restarts from it."""
    objects = session.objects().fill()
    objects.remove()
    node = session.follower()
    can_tell = SnapshotWatch(session, node).can_tell
    if session.can("slow-disk:fsync"):
        with session.hold(node, SNAPSHOT_BEGINS, seconds=5) as is_held:
            taken = session.beside(lambda: session.snapshot(node))
            session.until(lambda: is_held() or taken.done(), 10)
            if is_held():
                objects[:-1].add(times=2)
                session.sleep(0.15)  # until the node has applied these changes; its status may wait for the snapshot
    else:
        taken = session.beside(lambda: session.snapshot(node))
        objects[:-1].add(times=2)
    taken.result()
    session.restart(node)
    session.reached(node, "restarted from a snapshot" if can_tell else "restarted after it was asked for a snapshot")
    session.examine(node, objects)


def power_loss(session: Session) -> None:
    """Cut the power of all nodes three times: soon after they renamed files, during a write, and soon after that.

    The third power loss shows whether a node can read the records that it appended after a torn record.
    """
    objects = session.objects().fill()
    session.compaction.request(session.voters())
    with session.load():
        session.sleep(WRITES_S)
        objects.change()  # the last writes should go to the objects that are queried next
        lost = _cut_power(session, "power-loss:renames")
    _recover(session, lost, objects)
    with _unsynced_writes(session, objects[:4]):
        lost = _cut_power(session, "power-loss:all")
    _recover(session, lost, objects[:4])
    objects[4:8].add()
    _recover(session, _cut_power(session, "power-loss"), objects)
    objects.examine()


@contextlib.contextmanager
def _unsynced_writes(session: Session, objects: Objects) -> Generator[None, None, None]:
    """Keep each voter between a write and its fsync during the block. If that cannot be done, let clients write."""
    if not session.has("status") or not session.can("slow-disk:fsync"):
        with session.load():
            session.sleep(WRITES_S)
            yield
        return
    leader = session.leader()
    with holding_syncs(session, session.others(leader), 5):  # followers first: a blocked leader may not send
        objects.submit(leader)
        session.sleep(WRITES_S / 3)
        with holding_syncs(session, [leader], 5):
            objects.submit(leader)
            session.sleep(WRITES_S / 3)
            yield


def _cut_power(session: Session, fault: str) -> InjectedFault:
    return session.nemesis.strike(fault if session.can(fault) else "power-loss", on="all")


def _recover(session: Session, lost: InjectedFault, objects: Objects) -> None:
    session.nemesis.heal(lost)
    session.reached(None, "all nodes lost their power")
    if session.has("status"):
        session.leader()
    objects.query()


def failing_disk(session: Session) -> None:
    """Make disk writes fail on a bare majority that includes the leader, and then restart these nodes.

    The other nodes are cut off if possible, so the majority cannot recover its data from them.
    """
    objects = session.objects().fill()
    leader = session.subject_leader()
    majority = [leader, *session.others(leader)[: len(session.voters()) // 2]]
    rest = session.others(*majority) if session.can("partition") else []
    with session.cut(rest) if rest else contextlib.nullcontext():
        with session.nemesis("dead-disk" if session.can("dead-disk") else "full-disk", on=session.names_of(majority)):
            answers = session.beside(lambda: objects[:8].change(leader, times=2))
            session.until(answers.done, WRITES_S)
        if not session.can("dead-disk"):  # healing dead-disk has already restarted the nodes
            session.restart(majority)
        session.reached(leader, "restarted after its writes had failed")
        objects.examine(session.leader(without=rest))
