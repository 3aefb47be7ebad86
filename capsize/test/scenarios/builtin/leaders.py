"""Scenarios about what leaders answer when they are new, replaced, or lead a second time."""

import contextlib
from concurrent.futures import Future
from functools import partial
from typing import Any

from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.history.cluster.scenarios import FULL_FAULT
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

REPLICATION_S = 0.15
"""Enough for entries to reach the other nodes, and too short for an election."""
ANSWER_S = 0.5
"""How long a scenario waits for answers that may never come. Their clients go on waiting."""
NEWS_ELECTIONS = 0.25
"""The delay of messages to the future leader, so that it learns late of a commit.

The second try halves the delay, because votes are delayed too and may arrive after the election has timed out.
"""


def new_leader(session: Session) -> None:
    """Elect and query a node that has acknowledged entries, but does not know yet that they are committed."""
    delay_ms = session.eased(1000 * NEWS_ELECTIONS * session.election_s())
    objects = session.objects(4).fill()
    node = session.follower()
    session.caught_up()
    behind, away = session.sides(node)
    with session.delay(node, delay_ms) if session.can("shape") else contextlib.nullcontext(), session.cut(behind, away):
        acknowledged = objects.add(away[0])
        with session.cut(node, away):
            new = session.elected(node, without=away)
            session.require(new is node and acknowledged, f"{node.name} did not follow {away[0].name} as the leader")
            answers = session.beside(lambda: objects.query(node))
            with session.hold(behind, "before sync **", ANSWER_S, required=False):  # heartbeats go on; nothing commits
                session.reached(node, "was elected right after its last entries had been acknowledged")
                answers.result()
    objects.examine(node)


def second_term(session: Session) -> None:
    """Let a node lead, follow while the objects change, and then lead again without a restart in between."""
    node = session.subject_leader()
    objects = session.objects(8).fill(node)
    objects.query(node)
    session.lead(session.others(node)[0])
    session.caught_up(node)
    session.require(objects.change(times=2) + objects.remove(), "no command succeeded under the other leader")
    session.caught_up(node)
    session.require(session.leader() is not node, f"{node.name} led again while the objects changed")
    session.reached(node, "had led before, and followed while objects changed")
    session.examine(node, objects)


def deaf_leader(session: Session) -> None:
    """Let a leader send its last entries but receive no replies, so that the next leader commits them.

    The clients of the old leader are still waiting for their answers at that time.
    """
    objects = session.objects(6).fill()
    old = session.subject_leader()
    session.start_clients(old, 4)
    with session.cut(old, shape="deaf"):
        watches = [session.watch(each) for each in session.others(old)]
        answers = objects[:4].submit(old)
        session.sleep(REPLICATION_S)
        has_sent = session.until(lambda: [each for each in watches if each.appended() is not False], REPLICATION_S)
        (has_sent or watches)[0].require_appended(f"{old.name} sent no entry while it heard no replies")
        with session.cut(old):
            new = session.leader(without=old)
            session.reached(old, f"heard no replies while its clients waited, and was replaced by {new.name}")
            objects.query(new)
            objects[4:].change(new, times=15)  # `old` may need a snapshot, and then never sees its entries commit
    session.until(lambda: all(answer.done() for answer in answers), ANSWER_S)
    objects.examine()


def paused_leader(session: Session) -> None:
    """Pause a leader until it is replaced, and queue requests at it; then do the same with a paused disk.

    A process that resumes may notice at once how much time has passed. A thread that is blocked on its disk cannot step
    down at all.
    """
    objects = session.objects(6).fill()
    _replace_while_paused(session, "pause-process", objects)
    if session.can("pause-disk"):
        _replace_while_paused(session, "pause-disk", objects)
    objects.examine()


def _replace_while_paused(session: Session, fault: str, objects: Objects) -> None:
    old = session.subject_leader()
    objects[:4].query(old)
    outdated = objects[:4].commands()  # they will succeed only at a node that answers from its old state
    paused = session.nemesis.strike(fault, on=old)
    answers: list[Future[Any]] = [*objects[-1:].submit(old)]
    with session.cut(old):
        new = session.leader(without=old)
        objects[1:2].add(new)
        answers.append(session.beside(partial(objects[1:2].query, old)))  # at once, for it may soon step down
        objects.change(new)
        objects.remove(new)
        session.reached(old, f"was replaced as the leader by {new.name} during {fault}")
        answers += [session.beside(partial(each.query, old)) for each in objects[:4]]
        answers += [*objects[4:-1].submit(old), *objects[:4].submit(old, outdated)]
        session.sleep(REPLICATION_S)
        session.nemesis.heal(paused)
        session.until(lambda: all(answer.done() for answer in answers), ANSWER_S)


def transferring_leader(session: Session) -> None:
    """Ask a leader that has just handed over, and hears nothing. Its heir has not waited for any lease to end.

    In the second try it hears late instead, because some transfers need a reply.
    """
    objects, election_s = session.objects(2).fill(), session.election_s()
    delay_ms = 1000 * NEWS_ELECTIONS * election_s
    for each in objects:  # a lease is short, so each round has only one object
        old = session.subject_leader()
        heir = session.rng.choice(session.others(old))
        each.query(old)
        with session.cut(old, shape="deaf") if session.tries == 1 else session.delay(old, delay_ms):
            transfer = session.beside(partial(_hand_over, session, old, heir))
            within_s = election_s / 2 if session.tries == 1 else election_s  # too soon for a timeout
            new = session.leader(within_s=within_s, without=old)
            session.require(new is heir, f"{old.name} did not hand over to {heir.name}")
            session.require(each.add(new), f"no command succeeded under {new.name}")
            query = session.beside(partial(each.query, old))
            is_unaware = session.tries == 1 or _is_in_earlier_term(session, old, new)
            session.until(query.done, REPLICATION_S)
        if not is_unaware:
            session.lacks(FULL_FAULT)
        when = "before it heard of that election" if is_unaware else "while its messages were late"
        session.reached(old, f"had handed over to {new.name}, and was asked {when}")
        session.until(transfer.done)
    objects.examine()


def _is_in_earlier_term(session: Session, old: Node, new: Node) -> bool:
    own, other = session.status(old), session.status(new)
    return own.term is not None and other.term is not None and not own.term_lags and own.term < other.term


def _hand_over(session: Session, old: Node, heir: Node) -> None:
    with contextlib.suppress(Exception):  # a client call, whose answer needs the news that `old` does not get
        session.system.transfer_leadership(old, heir)


def forwarding_follower(session: Session) -> None:
    """Let a follower forward commands, and drop the replies that say that they committed.

    A second round of commands gets its replies only after a long time. During a third one, the leader is replaced.
    """
    objects, election_s = session.objects(8).fill(), session.election_s()
    node, leader = session.follower(), session.leader()
    outcomes = {answer.result().outcome for answer in objects[:4].submit(node)}
    if outcomes == {"fail"} or ("ok" not in outcomes and not objects[:4].change(node)):
        raise Refused("followers do not forward commands, so there is nothing to lose")
    for via in (node, leader, node):  # the liveness check then expects followers to serve
        objects[:1].add(via)
    with session.nemesis.healing(session.nemesis.begin("lose-replies", on=node, times=1)) as lost:
        objects[:4].submit(node)
        session.sleep(REPLICATION_S / 3)
        objects[:3].change(leader)  # if the follower resends a command, that undoes these changes
        session.nemesis.confirm(lost)
    objects[:4].query()
    objects[:2].query(node)
    watch = session.watch(leader)
    with session.cut(node, shape="deaf"):
        answers = objects[4:6].submit(node)
        session.until(lambda: all(answer.done() for answer in answers), 2 * election_s)
        is_redirected = any(answer.done() and answer.result().outcome == "ok" for answer in answers)
        if (committed := watch.applied()) is None:
            session.lacks("commit_index")
    if is_redirected:
        raise Refused(f"commands succeeded while {node.name} heard nothing, so its clients go to the leader themselves")
    session.require(committed is not False, f"no command that {node.name} forwarded committed")
    session.reached(node, "lost the replies to the commands that it had forwarded")
    session.caught_up(node)
    with session.cut(leader := session.leader(), shape="mute"):
        objects[6:].submit(node)
        session.leader(without=leader)
    if session.leader() is node:
        session.lead(leader)
    session.caught_up(node)  # until it hears from the leader again, it may refuse every request
    objects.examine(node)
