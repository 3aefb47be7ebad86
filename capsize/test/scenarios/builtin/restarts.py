"""Scenarios in which nodes must rebuild their state from their disks."""

import contextlib
from collections.abc import Generator
from functools import partial

from capsize.cluster.node import Node
from capsize.test.scenarios.manual_nemesis import InjectedFault
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

WRITES_S = 0.3
"""How long clients write before the power fails, or while writes fail."""
MAX_HELD_WRITES, MAX_TEARS = 16, 6
"""How many writes are held, or else how often the power fails during writes. Those of some servers never tear."""
SLOW_SYNC_ELECTIONS = 0.04
"""The delay of each fsync after a restart. The second try halves it.

An election must fit into its timeout, and can need a dozen fsyncs: some stores sync twice for each field of a vote.
"""
SLOW_START_ELECTIONS = 8
"""A cluster that needs longer after its restart loses its elections to the slow disks."""
ALONE_S = (5, 35)
"""How long a node finds no leader. Servers often give up after 10 or 30 s."""
SNAPSHOT_BEGINS = ("before create **", "before truncate **")
"""Patterns for the first file operation of a snapshot.

At that moment the server has chosen the snapshot's index, but may not have copied its state yet.
"""


def restart(session: Session) -> None:
    """A node replays the last changes from its log: as a follower, and again after it has led."""
    objects = session.objects().fill()
    node = session.follower()
    reason = f"a snapshot had replaced the log of {node.name}; let it take fewer"
    session.require(_replay_changes(session, node, objects), reason, snapshots="fewer")
    session.lead(node)
    objects.query(node)
    is_replayed = any(_replay_changes(session, node, objects) for _ in range(2))  # after one snapshot, none is due
    session.require(is_replayed, reason, snapshots="fewer")
    session.examine(node, objects)


def _replay_changes(session: Session, node: Node, objects: Objects) -> bool:
    """Change the objects, and restart the node; return False, without a restart, if a snapshot has the changes."""
    if session.status(node).base_index:  # so that no snapshot is due soon
        session.snapshot(node, verify=False)
    watch = session.watch(node)
    for _ in range(2 if session.tries == 1 else 1):
        objects.add()
        objects.change()
    session.caught_up(node)
    status = session.status(node)
    last, base = status.applied_index or status.commit_index, status.base_index
    is_hidden = watch.took_snapshot() if last is None or base is None else last - base < len(objects)
    if is_hidden:
        return False
    session.restart(node)
    if is_hidden is None:
        session.lacks("base_index")
    event = "restarted, perhaps from a snapshot" if is_hidden is None else "restarted, and replayed its log"
    session.reached(node, event, base_index=base, last_index=last)
    return True


def restart_from_snapshot(session: Session) -> None:
    """A node begins a snapshot while it applies commands, is slow to write it, and then restarts from it."""
    objects, busy = session.objects().fill(), session.objects()
    objects.remove()
    node = session.follower()
    watch, can_hold = session.watch(node), session.can("slow-disk:fsync")
    with session.hold(node, SNAPSHOT_BEGINS, seconds=5, required=False) as is_held:
        busy[:4].change()
        applying = session.beside(busy[4:].change)  # no later command may hide that the snapshot lacks one of these
        taken = session.beside(lambda: session.snapshot(node))
        session.until(lambda: is_held() or taken.done(), 10)
        added = session.beside(lambda: objects[:-1].add(times=2) if is_held() else 0)
        session.until(added.done, 2 * WRITES_S)  # a single node cannot answer while it is held
        if can_hold:
            session.sleep(0.15)  # until the node has applied these changes; its status may wait for the snapshot
    for call in (applying, added, taken):
        call.result()
    event = "restarted from a snapshot" if watch.took_snapshot() else "restarted after it was asked for a snapshot"
    session.caught_up(node)  # or the leader sends it a snapshot after the restart, which repairs it
    # The status may show a snapshot that a kill would lose. If the leader sent it again, base_index would be the same.
    is_stored = session.status(node).base_index is not None and session.commit_with(node)
    watch, base = session.watch(node), session.status(node).base_index if is_stored else None
    session.restart(node)
    session.lead(node)
    if (is_replaced := watch.took_snapshot()) is None:
        session.lacks("base_index")
    objects.query(node)
    busy.query(node)
    reason = f"{node.name} had another snapshot before it was asked; let it take fewer"
    session.require(not is_replaced, reason, snapshots="fewer" if session.can("snapshot") else None)
    session.reached(node, f"{event}{f' at {base}' if base else ''}, and led with it", is_late=True, base_index=base)
    session.examine(node, objects)


def start_without_leader(session: Session) -> None:
    """A node starts while it is cut off, and finds no leader for a while. The others go on without it."""
    objects, node = session.objects(3).fill(), session.follower()
    alone_s = session.up_to(*ALONE_S)
    with session.cut(node):
        session.restart(node)
        objects.change(times=session.up_to(10, 20))
        session.sleep(alone_s)
        session.until(objects[:1].change)  # if they refuse, the liveness check needs time to confirm that
        session.reached(node, f"started, and found no leader for {alone_s} s")
    session.caught_up(node)
    session.examine(node, objects)


def restart_on_slow_disks(session: Session) -> None:
    """Restart all nodes while queries wait. The new leader must hold them until its first entry commits."""
    objects, election_s = session.objects(4).fill(), session.election_s()
    objects.add()
    stall_ms = session.eased(max(40.0, 1000 * SLOW_SYNC_ELECTIONS * election_s))
    with session.nemesis("slow-disk:fsync", on=session.nodes, stall_ms=stall_ms):
        session.restart(session.nodes, wait=True)
        session.reached(None, "all nodes restarted on slow disks")
        answered: list[Node] = []
        has_ended = False

        def ask(node: Node) -> None:
            while not answered and not has_ended:
                if objects[-2:].query(node):
                    answered.append(node)
                session.sleep(stall_ms / 2000)  # the first commit takes at least one stall

        for node in session.serving_nodes:
            session.beside(partial(ask, node))
        session.until(lambda: answered, max(2.0, SLOW_START_ELECTIONS * election_s) if session.tries == 1 else None)
        has_ended = True
    session.require(answered, "no query was answered while the disks were slow")
    session.examine(session.leader(), objects)


def power_loss(session: Session) -> None:
    """Cut the power of all nodes: twice soon after they renamed files, during a write, and soon after that.

    The last power loss shows whether a node can read the records that it appended after a torn record.
    """
    objects = session.objects(8).fill()
    for is_busy in (True, False):  # which renames a power loss undoes is a matter of luck
        session.snapshot(session.voters(), verify=False)
        with session.load() if is_busy else contextlib.nullcontext():
            session.sleep(WRITES_S if is_busy else 0.0)
            objects.change()  # the last writes should go to the objects that are queried next
            lost = _cut_power(session, "power-loss:renames")
        _recover(session, lost, objects)
    _tear_writes(session, objects[:4])
    objects[-1:].add()  # more commands might cause a snapshot, which discards the torn record
    _recover(session, _cut_power(session, "power-loss"), objects)
    objects.examine()
    if _can_hold(session) and len(session.voters()) > 1:
        _lose_sent_entries(session)


def _lose_sent_entries(session: Session) -> None:
    """Cut the power while only the followers can have synced the leader's last entries; then ask each node."""
    objects, leader = session.objects(4).fill(), session.leader()
    with session.hold(leader, "before sync **", 5, required=False):
        objects[1:].submit(leader)
        session.sleep(WRITES_S)
        lost = _cut_power(session, "power-loss")
    session.nemesis.heal(lost)
    objects[:1].add(session.leader())
    for node in session.serving_nodes:
        session.until(session.beside(partial(objects.query, node)).done, WRITES_S)


def _tear_writes(session: Session, objects: Objects) -> None:
    """Cut the power during writes, until a majority has had a torn one: the others would repair a minority.

    A write tears only if it crosses the end of a sector, which a short record seldom does. So writes that are held
    before their fsync go on until one does.
    """
    torn: set[str] = set()
    half, may_tear = len(session.voters()) // 2, session.can("power-loss:all")
    watches = [session.watch(node, status=False) for node in session.voters()]
    for left in reversed(range(MAX_HELD_WRITES if _can_hold(session) else MAX_TEARS)):
        with _unsynced_writes(session, objects):
            tearing = (each.node.name for each in watches if each.can_tear())
            if left and may_tear and _can_hold(session) and len(torn.union(tearing)) <= half:
                continue
            lost = _cut_power(session, "power-loss:all")
        _recover(session, lost, objects)
        torn |= lost.torn
        if len(torn) > half or not may_tear:
            return
        objects = session.objects(len(objects))  # an object takes only a few commands whose outcome is unknown


def _can_hold(session: Session) -> bool:
    return session.has("status") and session.can("slow-disk:fsync")


@contextlib.contextmanager
def _unsynced_writes(session: Session, objects: Objects) -> Generator[None]:
    """Keep each voter between a write and its fsync during the block. If that cannot be done, let clients write."""
    if not _can_hold(session):
        with session.load():
            session.sleep(WRITES_S)
            yield
        return
    leader = session.leader()
    with session.hold(session.others(leader), "before sync **", 5, required=False):  # a blocked leader may not send
        objects.submit(leader)
        session.sleep(WRITES_S / 3)
        with session.hold(leader, "before sync **", 5, required=False):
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
    objects = session.objects(6).fill()
    leader = session.subject_leader()
    majority = [leader, *session.others(leader)[: len(session.voters()) // 2]]
    rest = session.others(*majority) if session.can("partition") else []
    with session.cut(rest) if rest else contextlib.nullcontext():
        with session.nemesis("dead-disk" if session.can("dead-disk") else "full-disk", on=majority):
            answers = session.beside(lambda: objects.change(leader, times=2))
            session.until(answers.done, WRITES_S)
        if not session.can("dead-disk"):  # healing dead-disk has already restarted the nodes
            session.restart(majority)
        state = "dead" if session.can("dead-disk") else "full"
        session.reached(leader, f"got commands while its disk was {state}, and restarted")
        objects.examine(session.leader(without=rest))
