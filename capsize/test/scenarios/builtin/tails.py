"""Scenarios in which entries that never committed are overwritten."""

import contextlib

from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.test.scenarios.builtin.elections import APPEND_S, TAIL, await_deposition
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

SNAPSHOT_S = 1.0
ROUND_S = 0.12
"""The delay of the messages to a follower: enough to cut a link while one of them is on its way."""


def lost_tail(session: Session) -> None:
    """A few entries replace a longer tail of a node's log. The node restarts, and its vote must protect them.

    Nothing else is sent before that election: where queries go through the log, they would overwrite the whole tail.
    """
    objects = session.objects(tail := session.up_to(TAIL, TAIL + 2)).fill()
    node = session.subject_leader()
    session.start_clients(node, tail)
    with session.cut(node):
        watch = session.watch(node)
        for _ in range(tail // len(objects)):
            objects.submit(node)
        session.sleep(APPEND_S)
        new = session.leader(without=node)
        watch.require_appended(f"{node.name} appended nothing while it was cut off")
        tail_end = session.status(node).last_index
    session.caught_up(node)
    behind, away = session.sides(node)
    with session.cut(behind, away):
        with session.hold(node, "before sync **", 2 * APPEND_S, required=False):  # its old entries there were synced
            session.objects(1).add(new)
        session.require(objects[-1:].add(new), f"no command succeeded with the vote of {node.name}")
        with session.cut(node, away):
            watch.require_no_snapshot()
            event = "was cut off as the leader while its clients sent commands"
            if (end := session.status(new).last_index) is None or tail_end is None:
                session.lacks("last_index")
            else:
                session.require(end < tail_end, f"the log of {new.name} had outgrown the tail of {node.name}")
                event = f"had a log up to {tail_end}, and its last entries were overwritten by one up to {end}"
            session.restart(node, wait=True)
            saw = {node.name: {"last_index": tail_end}, new.name: {"last_index": end}}
            session.reached(node, f"{event}; then it restarted, and voted", saw=saw)
            objects.query(session.elected(node, without=away))
    _compare(session, node, new, objects)


def _compare(session: Session, old: Node, new: Node, objects: Objects) -> None:
    """Let both nodes lead and answer: an unanswered command may take effect late, but then on every node."""
    session.lead(old)
    objects.query(old)
    session.examine(new, objects)


def snapshot_within_tail(session: Session) -> None:
    """A new leader's snapshot ends with its first entry. The old leader has another entry there, and more after it."""
    objects, old = session.objects(6).fill(), session.subject_leader()
    session.start_clients(old, 4)
    common = session.status(old).last_index
    with session.cut(old):
        objects[:4].submit(old)
        new = session.leader(without=old)
        session.caught_up(session.others(old))
        session.snapshot(new, verify=False)
        session.until(lambda: (session.status(new).base_index or 0) > (common or 0), SNAPSHOT_S)
        base, tail_end = session.status(new).base_index, session.status(old).last_index
        if base is None or tail_end is None or common is None:
            session.lacks("base_index" if base is None else "last_index")
        elif base <= common:
            raise Refused(f"{new.name} did not discard its log up to its first entry")
        else:
            session.require(base <= tail_end, f"{old.name} appended too little while it was cut off")
        session.require(objects[4:].add(new), f"no command succeeded under {new.name}")
        event = f"had entries that never committed where the snapshot of {new.name} ended"
        session.reached(old, event, saw={old.name: {"last_index": tail_end}}, base_index=base)
    session.caught_up(old)
    _compare(session, old, new, objects)


def figure_8(session: Session) -> None:
    """An entry of an old term reaches a majority, while another node has a newer entry at its index.

    The old entries must arrive before the first one of the new term. So a server must send few entries at a time.
    """
    objects = session.objects().fill()
    first = session.subject_leader()
    heir = session.rng.choice(session.others(first))
    voters, away = session.sides(heir)
    session.start_clients(first, len(objects))
    with session.delay(voters, ROUND_S * 1000), contextlib.ExitStack() as cuts:
        if away[1:]:
            cuts.enter_context(session.cut(away[1:]))
        with session.cut(first, voters):
            objects[:1].submit(first)  # only `heir` gets this entry, so only it can be the next leader
            session.sleep(APPEND_S)
            with session.cut(first):
                objects[1:].submit(first)  # (a) the first leader has entries that no majority has
                second = session.elected(heir, without=away)
                cut_off = cuts.enter_context(session.cut(second))  # (b) the second one has another entry there
                status = session.status(second)
                if (contested := status.last_index) is None:
                    session.lacks("last_index")
                if session.can("kill"):
                    session.restart(voters)  # they voted in a term that no entry in their logs has
        third, term = _elected_again(session, first, status.term, [second, *away[1:]])
        session.require(third is first, f"{third.name} was elected in place of {first.name}")
        _await_entry(session, voters, contested)  # (c) the first leader spreads its old entries
        with session.cut(first):
            event = f"led again, after {second.name} had been elected and cut off at once"
            terms = f" (terms {status.term} and {term})" if term else ""
            session.reached(first, event + terms, saw={first.name: {"term": term}, second.name: {"term": status.term}})
            session.beside(lambda: objects.query(first))
            session.nemesis.heal(cut_off)  # (d) the second one may overwrite them
            objects.query(_elected_again(session, second, term, away)[0])
    session.examine(first, objects)


def _elected_again(session: Session, node: Node, term: int | None, without: list[Node]) -> tuple[Node, int | None]:
    """Return the leader of a later term, and that term."""
    session.require(await_deposition(session, node, term), f"{node.name} did not notice that it had been replaced")
    winner = session.elected(node, without=without)
    status = session.status(winner)
    session.require(status.role == "leader", f"{winner.name} lost its leadership at once")
    if term is None or status.term is None or status.term_lags:
        session.lacks("term")
        return winner, None
    session.require(status.term > term, f"no node was elected after term {term}")
    return winner, status.term


def _await_entry(session: Session, nodes: list[Node], index: int | None) -> None:
    """Wait until `nodes` have received the entry at `index` from the new leader.

    If the system reports no indexes, `index` is None. Then wait for the leader's first few rounds of messages.
    """

    def has_arrived() -> bool:
        return index is not None and all((session.status(node).last_index or 0) >= index for node in nodes)

    session.until(has_arrived, (3 if index is None else 10) * ROUND_S)
    session.sleep(ROUND_S / 2)  # the nodes save it, and reply
