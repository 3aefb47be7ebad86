"""Scenarios about what a leader counts as a majority, and about the commit index that it passes on."""

import contextlib
from collections.abc import Generator

from capsize.cluster.node import Node
from capsize.history.cluster.scenarios import FULL_FAULT
from capsize.test.scenarios.builtin.leaders import REPLICATION_S
from capsize.test.scenarios.session import Session

NEWS_ELECTIONS = 0.3
"""The delay of messages to the future leader, so that it learns late of a commit. The second try halves it."""


def _await_entries(session: Session, nodes: list[Node], after: int | None) -> int | None:
    """Wait until the logs of these nodes have grown beyond `after`, and return where the shortest one ends."""
    session.sleep(REPLICATION_S)
    if after is None:
        session.lacks("last_index")
        return None

    def shortest() -> int:
        return min(session.status(each).last_index or 0 for each in nodes)

    session.require(session.until(lambda: shortest() > after, 2 * REPLICATION_S), "the leader sent no entries")
    return shortest()


def half_of_the_voters(session: Session) -> None:
    """A leader keeps exactly half of the voters, or one less than a majority of an odd number."""
    objects, election_s = session.objects(6).fill(), session.election_s()
    old = session.subject_leader()
    half = [old, *session.rng.sample(session.others(old), len(session.voters()) // 2 - 1)]
    rest, before = session.others(half), session.status(old).last_index
    with session.cut(half):
        objects[:4].submit(old)
        end = _await_entries(session, half, before)
        event = f"reached {len(half)} of {len(session.voters())} voters{f' with entry {end}' if end else ''}"
        session.reached(old, event, saw={each.name: {"last_index": end} for each in half[1:]})
        new = session.until(lambda: [each for each in rest if session.status(each).role == "leader"], 3 * election_s)
        if new:
            objects[2:].change(leader := session.leader(without=half))
            objects.query(leader)
    session.caught_up()
    objects.examine()


def stale_acknowledgements(session: Session) -> None:
    """A node leads again after the entries that a follower had acknowledged to it were overwritten by fewer.

    Its next entries then have indexes that this follower has once acknowledged, but they reach no majority. In the
    first try, its last acknowledgements also arrive only now.
    """
    objects = session.objects(4).fill()
    leader = session.subject_leader()
    others = session.rng.sample(session.others(leader), len(session.voters()) - 1)
    size = (len(session.voters()) - 1) // 2 - 1
    earlier, later = [leader, *others[:size]], [leader, *others[size : 2 * size]]
    session.start_clients(leader, tail := session.up_to(12, 16))
    before = session.status(leader).last_index
    follower, may_be_late = earlier[1], session.can("one-way") and session.can("transfer-leader")
    is_late = may_be_late and session.tries == 1
    if may_be_late and not is_late:
        session.lacks(FULL_FAULT)
    with contextlib.ExitStack() as held:
        with session.cut(earlier):
            session.objects(tail).submit(leader)
            if is_late:
                session.sleep(REPLICATION_S / 2)
                held.enter_context(session.cut(follower, leader, shape="mute"))
            acknowledged = _await_entries(session, earlier, before)
            session.leader(without=earlier)
        session.caught_up()
        session.lead(leader)
        session.caught_up(session.others(follower))
        before = session.status(leader).last_index
        with _cut_but_hearing(session, later, follower) if is_late else session.cut(later):
            objects.submit(leader)
            session.sleep(REPLICATION_S / 2)
            held.close()
            end = _await_entries(session, later, before)
            session.require(not end or not acknowledged or end <= acknowledged, "the log had outgrown its old end")
            indexes = f" up to {acknowledged}; its new ones end at {end}" if end and acknowledged else ""
            event = f"led again, after {follower.name} had acknowledged entries that were then overwritten{indexes}"
            session.reached(leader, event, saw={leader.name: {"last_index": end}})
            objects.query(session.leader(without=later))
    objects.examine()


@contextlib.contextmanager
def _cut_but_hearing(session: Session, nodes: list[Node], heard: Node) -> Generator[None]:
    """Cut nodes off, but let the messages of one other node still reach them."""
    with session.cut(heard, nodes, shape="deaf"), session.cut(nodes, session.others(nodes, heard)):
        yield


def lower_commit(session: Session) -> None:
    """A node gets its first message from a new leader that knows of fewer commits than the node itself.

    Its commit index may fall, but it must neither take back nor repeat what it has applied.
    """
    election_s = session.election_s()
    objects, node = session.objects(4).fill(), session.follower()
    session.caught_up()
    behind, away = session.sides(node)
    old = away[0]
    delay_ms = 1000 * NEWS_ELECTIONS * election_s / session.tries
    with session.delay(node, delay_ms), session.cut(behind, away), contextlib.ExitStack() as cuts:
        session.require(objects.add(old), f"no command succeeded with the vote of {node.name}")
        with session.cut(node, away):
            new = session.elected(node, without=away)
            session.require(new is node, f"{new.name} was elected in place of {node.name}")
            cuts.enter_context(session.cut(node, behind))  # it can commit only with `old` now
            known, lower = session.status(old).commit_index, session.status(node).commit_index
        if known is None or lower is None:
            session.lacks("commit_index")
            session.reached(old, f"followed {node.name}, which was elected right after a commit")
            session.sleep(election_s)
        else:
            session.require(lower < known, f"{node.name} already knew of the last commit")
            saw = {old.name: {"commit_index": known}, node.name: {"commit_index": lower}}
            session.reached(old, f"had the commit index {known}, and its new leader {node.name} {lower}", saw=saw)
            has_followed = session.until(lambda: (session.status(node).commit_index or 0) >= known, 3 * election_s)
            session.require(has_followed, f"{node.name} stepped down before it had reached {old.name}")
    session.examine(old, objects)
