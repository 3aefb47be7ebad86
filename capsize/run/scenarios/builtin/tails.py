"""Scenarios in which entries that never committed are overwritten."""

from __future__ import annotations

import contextlib
from collections.abc import Generator
from functools import partial

from capsize.cluster.node import Node
from capsize.run.scenarios.objects import Objects
from capsize.run.scenarios.recording import HiddenBySnapshot
from capsize.run.scenarios.session import Session

APPEND_S = 0.1
"""Enough for a leader to append what its clients have sent."""
ROUND_S = 0.12
"""The delay of the messages to a follower: enough to cut a link while one of them is on its way."""


@contextlib.contextmanager
def _with_lost_tail(session: Session, node: Node, objects: Objects) -> Generator[Node, None, None]:
    """Cut the leader `node` off with commands in its log, and yield its successor. Afterwards `node` has caught up."""
    with session.cut(node):
        before, old_base = session.status(node).last_index, session.status(node).base_index
        objects.submit(node)
        session.sleep(APPEND_S)
        yield session.leader(without=node)
        tail = session.status(node).last_index
    session.require(
        before is None or tail is None or tail > before, f"{node.name} appended nothing while it was cut off"
    )
    session.caught_up(node)
    base = session.status(node).base_index
    if (base or 0) > (old_base or 0):
        raise HiddenBySnapshot(f"a snapshot replaced the log of {node.name}; let it take fewer")


def _event(session: Session, leader: Node) -> str:
    """Return the event text for a node that lost the tail of its log.

    The text says that entries were overwritten only if the system's status reports log indexes.
    """
    if session.status(leader).last_index is None:
        return "was cut off as the leader while its clients sent commands"
    return "was cut off as the leader, and its last entries were overwritten"


def cut_off_leader(session: Session) -> None:
    """Cut a leader off while its clients wait, let a new leader overwrite their entries, and let it lead again."""
    objects = session.objects().fill()
    node = session.subject_leader()
    with _with_lost_tail(session, node, objects[:4]) as new:
        objects[2:8].change(new)
        stale = session.beside(lambda: objects[2:8].query(node))
        session.until(stale.done, APPEND_S)
    session.reached(node, _event(session, new))
    session.examine(node, objects)


def lost_tail(session: Session) -> None:
    """A few entries replace a longer tail of a node's log, and then the node restarts."""
    objects = session.objects().fill()
    node = session.subject_leader()
    with _with_lost_tail(session, node, objects[:8]) as new:
        objects[7:10].add(new)
    objects.query(new)
    session.restart(node)
    session.reached(node, f"{_event(session, new)}; then it restarted")
    session.until(lambda: session.status(node).role, session.run.probes.limits.node_s, "the start of a node")
    session.until(session.beside(lambda: objects.query(node)).done, 5 * APPEND_S)  # a damaged log may win no election
    session.lead(node)
    objects.query(node)
    session.examine(new, objects)  # an unanswered command may take effect late, but then on every node


def figure_8(session: Session) -> None:
    """An entry of an old term reaches a majority, while another node has a newer entry at its index.

    The old entries must arrive before the first one of the new term. So a server must send few entries at a time.
    """
    objects = session.objects().fill()
    first = session.subject_leader()
    second = session.others(first)[0]
    voters, away = session.leadership.sides(second)
    elect = partial(session.leader, within_s=session.leadership.delayed_election_s)
    with session.delay(voters, ROUND_S * 1000), contextlib.ExitStack() as cuts:
        if away[1:]:
            cuts.enter_context(session.cut(away[1:]))
        with session.cut(first, voters):
            objects[:1].submit(first)  # only `second` gets this entry, so only it can be the next leader
            session.sleep(APPEND_S)
            with session.cut(first):
                objects[1:].submit(first)
                second = elect(without=away)
                cut_off = cuts.enter_context(session.cut(second))  # its first entries are still on their way
                contested = session.status(second).last_index
                if session.can("kill"):
                    session.restart(voters)  # they voted in a term that no entry in their logs has
        third = elect(without=[second, *away[1:]])
        session.require(third is first, f"{third.name} was elected in place of {first.name}")
        _await_entry(session, voters, contested)
        with session.cut(first):
            session.reached(first, f"led again, after {second.name} had been elected and cut off at once")
            session.beside(lambda: objects.query(first))
            session.nemesis.heal(cut_off)
            objects.query(elect(without=away))
    session.examine(first, objects)


def _await_entry(session: Session, nodes: list[Node], index: int | None) -> None:
    """Wait until `nodes` have received the entry at `index` from the new leader.

    If the system reports no indexes, `index` is None. Then wait for the leader's first few rounds of messages.
    """

    def has_arrived() -> bool:
        return index is not None and all((session.status(node).last_index or 0) >= index for node in nodes)

    session.until(has_arrived, (3 if index is None else 10) * ROUND_S)
    session.sleep(ROUND_S / 2)  # the nodes save it, and reply
