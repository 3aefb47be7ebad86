"""Scenarios in which entries that never committed are overwritten."""

from __future__ import annotations

import contextlib

from capsize.cluster.node import Node
from capsize.run.scenarios.session import Session

APPEND_S = 0.1
"""Enough for a leader to append what its clients have sent."""
ROUND_S = 0.12
"""The delay of the messages to a follower: enough to cut a link while one of them is on its way."""


def lost_tail(session: Session) -> None:
    """A few entries replace a longer tail of a node's log, and then the node restarts."""
    objects = session.objects().fill()
    node = session.subject_leader()
    unfinished, overwriting = objects[:8], objects[7:10]
    with session.cut(node):
        watch = session.watch(node)
        unfinished.submit(node)
        session.sleep(APPEND_S)
        new = session.leader(without=node)
        overwriting.add(new)
        appended = watch.appended()
    session.require(appended is not False, f"{node.name} appended nothing while it was cut off")
    session.caught_up(node)
    took_snapshot = watch.took_snapshot()
    session.require(
        not took_snapshot, f"a snapshot replaced the log of {node.name}; let it take fewer", snapshots="fewer"
    )
    if appended is None:
        session.lacks("last_index")
    if took_snapshot is None:
        session.lacks("base_index")
    objects.query(new)
    session.restart(node, wait=True)
    tail = ", and its last entries were overwritten" if appended else " while its clients sent commands"
    session.reached(node, f"was cut off as the leader{tail}; then it restarted")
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
    heir = session.rng.choice(session.others(first))
    voters, away = session.sides(heir)
    with session.delay(voters, ROUND_S * 1000), contextlib.ExitStack() as cuts:
        if away[1:]:
            cuts.enter_context(session.cut(away[1:]))
        with session.cut(first, voters):
            objects[:1].submit(first)  # only `heir` gets this entry, so only it can be the next leader
            session.sleep(APPEND_S)
            with session.cut(first):
                objects[1:].submit(first)  # (a) the first leader has entries that no majority has
                second = session.elected(heir, without=away, is_delayed=True)
                cut_off = cuts.enter_context(session.cut(second))  # (b) the second one has another entry there
                if (contested := session.status(second).last_index) is None:
                    session.lacks("last_index")
                if session.can("kill"):
                    session.restart(voters)  # they voted in a term that no entry in their logs has
        third = session.elected(first, without=[second, *away[1:]], is_delayed=True)
        session.require(third is first, f"{third.name} was elected in place of {first.name}")
        _await_entry(session, voters, contested)  # (c) the first leader spreads its old entries
        with session.cut(first):
            session.reached(first, f"led again, after {second.name} had been elected and cut off at once")
            session.beside(lambda: objects.query(first))
            session.nemesis.heal(cut_off)  # (d) the second one may overwrite them
            objects.query(session.elected(second, without=away, is_delayed=True))
    session.examine(first, objects)


def _await_entry(session: Session, nodes: list[Node], index: int | None) -> None:
    """Wait until `nodes` have received the entry at `index` from the new leader.

    If the system reports no indexes, `index` is None. Then wait for the leader's first few rounds of messages.
    """

    def has_arrived() -> bool:
        return index is not None and all((session.status(node).last_index or 0) >= index for node in nodes)

    session.until(has_arrived, (3 if index is None else 10) * ROUND_S)
    session.sleep(ROUND_S / 2)  # the nodes save it, and reply
