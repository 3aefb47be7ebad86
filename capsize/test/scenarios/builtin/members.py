"""Scenarios in which the members change. Most of them need a change that is logged, but not committed."""

import contextlib

from capsize.checker.cluster.expectations import VOTERS_DIFFER
from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

OBJECTS = 4
ANSWER_S = 0.3
"""How long a node gets for answers that it must not give."""
APPEND_S = 1.0
SNAPSHOT_S = 2.0
LIST_S = 10.0
"""How long two nodes that have caught up may name different voters."""
ROUND_S = 0.12
"""The delay of the messages to a voter: enough to cut its links between its vote and the winner's first entry."""


def join(session: Session, *, replays: bool = False) -> None:
    """An empty node replaces a member, and finds no leader at its first start. Another voter restarts in between.

    With `replays` the member is dead when it is removed, and all nodes read the log. Otherwise they load snapshots.
    """
    objects = session.objects(2 * OBJECTS).fill()
    node, election_s = session.follower(), session.election_s()
    with session.nemesis("kill", on=node) if replays else contextlib.nullcontext():
        session.remove_member(node, wipe=True)
    objects.change()
    if not replays:
        session.leave_behind(node)
    witness = session.leader()
    restarted = session.others(witness)[0]
    session.caught_up(restarted)
    session.restart(restarted, wait=True)
    _compare_members(session, restarted, witness, "after its restart")
    watch = session.watch(node, status=False)
    with session.cut(node):
        joined = session.beside(lambda: session.add_member(node))
        if session.until(lambda: node.process().alive):
            _comes_to_lead(session, node, election_s)
            _ask(session, node, objects)
            _ask_while_it_leads(session, node, objects)
    joined.result()
    session.caught_up(node)
    base = session.status(node).base_index
    if replays:
        session.require(not base, f"{node.name} has a snapshot; let the nodes take fewer", snapshots="fewer")
        if base is None:
            session.lacks("base_index")
    how = "replayed the log" if base == 0 and replays else "caught up"
    if not replays and session.received_snapshot(watch):
        how = "installed a snapshot"
    session.reached(node, f"joined with an empty disk, and {how}", base_index=base)
    session.examine(node, objects)


def _compare_members(session: Session, node: Node, witness: Node, when: str) -> None:
    """The next change would repair a node that names the wrong voters, so the end of the test is too late to ask."""
    session.caught_up(node, witness)
    lists: list[list[str]] = []

    def agree() -> bool:
        with contextlib.suppress(Exception):  # a client call
            lists[:] = [sorted(session.system.members(each)) for each in (node, witness)]
            return lists[0] == lists[1]
        lists.clear()
        return False

    if session.until(agree, LIST_S):
        return
    session.require(lists, f"{node.name} or {witness.name} did not name the members")
    own, others = (", ".join(names) for names in lists)
    with contextlib.suppress(NotLanded, Refused):  # with the wrong voters, it might refuse the members that return
        session.lead(witness)
    message = f"{when}, {node.name} names the voters {own}, but {witness.name} names {others}"
    session.expect(False, message, in_time=True, on=node, anomaly=VOTERS_DIFFER)


def learner(session: Session) -> None:
    """A learner restarts, and is then cut off with the leader. Together they must not be a majority."""
    objects = session.objects(OBJECTS).fill()
    node = session.follower()
    session.remove_member(node, wipe=True)
    session.add_member(node, learner=True)
    session.caught_up(node)
    session.restart(node)
    session.caught_up(node)
    leader = _reduce_voters(session, 3)
    watch = session.watch(node)
    with session.cut([leader, node]):
        _submit(session, leader, objects[:2])
        watch.require_appended(f"the learner {node.name} got no entry during the cut")
        new = session.leader(without=[leader, node])
        _reached(session, leader, f"shared entries only with the learner {node.name}, while {new.name} was elected")
        _contradict(session, new, leader, objects)
    session.add_member(node)
    session.examine(node, objects)


def overwritten_change(session: Session) -> None:
    """A leader that is cut off is asked to remove all others, one after the other. Its successor overwrites that."""
    objects = session.objects(OBJECTS).fill()
    old = session.subject_leader()
    watch = session.watch(old)
    first, *rest = session.rng.sample(session.others(old), len(session.others(old)))
    with session.cut(old):
        _log_removal(session, first, via=old)
        _reached(session, old, f"alone had logged the removal of {first.name}")
        were_asked = [_ask_to_remove(session, node, leader=old) for node in rest]
        _submit(session, old, objects[:2])
        _contradict(session, session.leader(without=old), old, objects)
    _overwrite(session, old, [first, *rest], watch)
    _compare_members(session, old, session.others(old)[0], "after its change was overwritten")
    session.require(were_asked[0], f"{old.name} stepped down before it was asked for a second change")
    _reached(session, old, f"was asked for a second change, and its removal of {first.name} was overwritten")
    session.examine(old, objects)


def snapshot_during_change(session: Session) -> None:
    """A leader takes a snapshot while its change is open. The change is overwritten, and the node restarts."""
    objects = session.objects(OBJECTS).fill()
    old = session.subject_leader()
    node = session.rng.choice(session.others(old))
    with session.cut(old):
        _log_removal(session, node, via=old)
        watch = session.watch(old)
        session.snapshot(old, verify=False)
        session.until(lambda: watch.took_snapshot() is not False, SNAPSHOT_S)
        if (took_snapshot := watch.took_snapshot()) is False:
            raise Refused(f"{old.name} takes no snapshot while it is cut off with an open change")
        if took_snapshot is None:
            session.lacks("base_index")
        session.require(objects.change(session.leader(without=old)), "no command succeeded under the new leader")
        watch = session.watch(old)
    _overwrite(session, old, [node], watch)
    session.restart(old, wait=True)
    _reached(session, old, f"restarted from a snapshot that it took before the removal of {node.name} was overwritten")
    _compare_members(session, old, session.others(old)[0], "after its restart from that snapshot")
    session.examine(old, objects)


def installed_change(session: Session) -> None:
    """A voter learns of a removal only from a snapshot. Its own next snapshot must hold all that it has received."""
    objects, node = session.objects(OBJECTS).fill(), session.follower()
    removed = session.others(node, session.leader())[-1]
    with session.cut(node):
        session.remove_member(removed)
        objects.change()
        session.leave_behind(node)
        watch = session.watch(node, status=False)
    session.caught_up(node)
    how = "a snapshot" if session.received_snapshot(watch) else "catching up"
    objects[:1].add()
    session.caught_up(node)
    session.snapshot(node)
    session.restart(node, wait=True)
    _reached(session, node, f"learned of the removal of {removed.name} by {how}, and restarted from its own snapshot")
    _compare_members(session, node, session.others(node)[0], "after its restart from its own snapshot")
    session.examine(node, objects)
    with session.cut(removed):
        session.lead(node, election=True)  # the hook `members` may not show the list that Raft counts by
    session.add_member(removed)


def _overwrite(session: Session, old: Node, nodes: list[Node], watch: NodeWatch) -> None:
    """Close the changes. The old leader must get entries in place of its own, for a snapshot would repair it."""
    session.add_member(nodes)
    session.caught_up(old)
    watch.require_no_snapshot()


def change_by_new_leader(session: Session) -> None:
    """Two leaders of four voters each begin a removal, the second before it has committed an entry.

    The majorities of the two configurations have no node in common (Ongaro, "bug in single-server membership changes").
    """
    objects, election_s = session.objects(OBJECTS).fill(), session.election_s()
    first = _reduce_voters(session, 4)
    behind, removed, other = session.rng.sample(session.others(first), 3)
    with session.delay(behind, 1000 * ROUND_S), contextlib.ExitStack() as cuts:
        lagging = cuts.enter_context(session.cut(behind, first))  # it misses entries, so it votes, but cannot win
        session.require(objects[:1].add(first), f"no command succeeded without {behind.name}")
        alone = cuts.enter_context(session.cut(first))
        _log_removal(session, removed, via=first)
        watch = session.watch(behind)
        second = session.elected(other, without=[first, behind])
        cuts.enter_context(session.cut([first, behind], [removed, other]))
        session.require(_ask_to_remove(session, first, leader=second), f"{second.name} stepped down too early")
        if session.status(behind).last_index is None:  # its disk would show the vote, too
            session.lacks("last_index")
        else:
            session.require(not watch.appended(), f"{behind.name} got the first entry of {second.name}")
        _reached(session, second, f"was asked to remove {first.name} before it had committed an entry of its term")
        _submit(session, second, objects)
        session.nemesis.heal(lagging)
        session.nemesis.heal(alone)
        session.restart(first)
        session.until(lambda: session.status(first).role)
        if _comes_to_lead(session, first, election_s + 2 * ROUND_S):  # if its change counts before the commit
            _ask_while_it_leads(session, first, objects)
    session.add_member([first, removed])
    session.examine(session.leader(), objects)


def leader_leaves(session: Session) -> None:
    """One of two voters leads, and removes itself. It never hears that the other one has the entry."""
    objects = session.objects(OBJECTS).fill()
    old = _reduce_voters(session, 2)
    (heir,) = session.others(old)
    with session.cut(old, shape="deaf"):
        _log_removal(session, old, via=old, at=heir)
        with session.cut(old, shape="mute"):
            _reached(session, old, f"removed itself, and did not hear that {heir.name} had the entry")
            if _comes_to_lead(session, heir, session.election_s()):  # if the change counts before its commit
                _ask_while_it_leads(session, heir, objects)
                _contradict(session, heir, old, objects)
    session.add_member(old)
    session.examine(session.leader(), objects)


def leader_leaves_and_restarts(session: Session) -> None:
    """One of two voters logs its own removal alone, and restarts. Only it can win an election (thesis §4.2.2)."""
    objects = session.objects(OBJECTS).fill()
    old = _reduce_voters(session, 2)
    watch = session.watch(old)
    with contextlib.ExitStack() as cut_off:
        with session.cut(old, shape="mute"):  # a leader that sees its connections break may refuse every change
            _log_removal(session, old, via=old)
            cut_off.enter_context(session.cut(old))
        has_index = session.status(old).last_index is not None
        session.restart(old)
        if has_index and not session.until(lambda: session.status(old).role):
            session.lacks("last_index")  # some servers answer nothing before they know a leader
        session.require(watch.appended() is not False, f"the restart of {old.name} lost its last entry")
        _reached(session, old, "alone had the entry of its own removal, and restarted")
    session.leader()
    session.add_member(old)
    session.examine(session.leader(), objects)


def _comes_to_lead(session: Session, node: Node, election_s: float) -> bool:
    """Give a node the time for an election that it need not win; return whether it has won."""
    return bool(session.until(lambda: session.status(node).role == "leader", 3 * election_s))


def _reduce_voters(session: Session, count: int) -> Node:
    """Remove followers until this many voters are left, and return the leader."""
    if len(session.voters()) < count:
        raise Refused(f"it needs {count} voters; raise --nodes")
    leader = session.subject_leader()
    session.remove_member(session.others(leader)[count - 1 :])
    session.caught_up()
    return session.leader()


def _log_removal(session: Session, node: Node, *, via: Node, at: Node | None = None) -> None:
    """Begin a removal that cannot commit, and wait until its entry is in the log of `at`, by default of `via`."""
    watch = session.watch(at or via)
    removal = session.begin_removal(node, via=via)
    was_leader = session.status(via).role == "leader"
    session.until(lambda: watch.appended() or removal.done(), APPEND_S)
    appended = watch.appended()
    is_left_out = appended is False or (appended is None and removal.done())
    if node is via and was_leader and is_left_out and session.until(removal.done) and removal.result() == "fail":
        raise Refused(f"the leader {via.name} refused to remove itself")  # it may have tried to hand over first
    session.require(appended or not removal.done(), f"{via.name} did not accept the removal of {node.name}")
    watch.require_appended(f"{(at or via).name} did not log the removal of {node.name}")


def _ask_to_remove(session: Session, node: Node, *, leader: Node) -> bool:
    """Ask for a change that a leader must refuse, or hold back; return False if the node had stepped down."""
    removal = session.begin_removal(node, via=leader)
    is_refused = session.until(removal.done, ANSWER_S) and removal.result() == "fail"
    return not is_refused or session.status(leader).role == "leader"


def _reached(session: Session, node: Node, event: str) -> None:
    status = session.status(node)
    fields = {"term": status.term, "last_index": status.last_index, "commit_index": status.commit_index}
    session.reached(node, event, saw={node.name: {name: value for name, value in fields.items() if value}})


def _contradict(session: Session, new: Node, old: Node, objects: Objects) -> None:
    """Let the new leader show what it has and change it, and then ask the old one."""
    objects.query(new)
    session.require(objects.add(new), f"no command succeeded under {new.name}")
    _ask(session, old, objects)


def _submit(session: Session, node: Node, objects: Objects) -> None:
    answers = objects.submit(node)
    session.until(lambda: all(each.done() for each in answers), ANSWER_S)


def _ask_while_it_leads(session: Session, node: Node, objects: Objects) -> None:
    """A new leader may refuse queries until it has committed an entry. So ask until it answers, and then once more."""
    session.until(lambda: session.status(node).role != "leader" or objects.query(node))
    if session.status(node).role == "leader":
        objects.query(node)


def _ask(session: Session, node: Node, objects: Objects) -> None:
    session.until(session.beside(lambda: objects.query(node)).done, ANSWER_S)
