"""Scenarios in which an election depends on one rule of voting.

Most only arrange the election, and wait for its winner. If there is none, the liveness check judges the stall.
"""

import contextlib
import itertools
from collections.abc import Generator
from functools import partial

from capsize.checker.cluster.expectations import OWN_VOTE_GIVEN_AWAY, TERM_FORGOTTEN, VOTE_FORGOTTEN
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.errors import Refused
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

APPEND_S = 0.1
"""Enough for a leader to append what its clients have sent."""
STANDING = ("candidate", "pre-candidate")
TAIL = 8
"""The commands that wait at a leader which is cut off: more than the entries that its successor will have."""
MISSED_TERMS = 2
ROUNDS = 4
"""How often a scenario tries to make two timeouts coincide."""
SLOW_SHARE, SLOW_ELECTIONS = 0.3, 2.5
"""The first delay of messages, and the wait for a candidate, in elections. If no node stands, the next round has less
delay: a pre-vote fails if its answers come after the timeout."""
RIVALS_SHARE = 0.45
"""The first delay of messages to the deciding voter, in elections. Its replies are not delayed, so it can be longer."""
HEAD_START_SHARE = 0.4
"""By this share of an election a rival starts before the voter: it times out first, but the voter listens by then."""
HELD_S, HELD_SYNCS = 10.0, 100
"""Enough to keep a node from syncing anything during an election."""


def _term(session: Session, node: Node) -> int | None:
    status = session.status(node)
    if status.term is None or status.term_lags:
        session.lacks("term")
        return None
    return status.term


def _last_index(session: Session, node: Node) -> int | None:
    if (index := session.status(node).last_index) is None:
        session.lacks("last_index")
    return index


def _minority_with(session: Session, node: Node) -> list[Node]:
    """Return the largest group that leaves a majority outside, with `node` first."""
    return [node, *session.others(node)][: (len(session.voters()) - 1) // 2]


@contextlib.contextmanager
def _paused(session: Session, nodes: Node | list[Node]) -> Generator[None]:
    """Let messages pile up and timeouts pass during the block, if nodes may be paused."""
    with session.nemesis("pause-process", on=nodes) if session.can("pause-process") else contextlib.nullcontext():
        yield


@contextlib.contextmanager
def _timed_out_together(session: Session, nodes: list[Node], share: float) -> Generator[None]:
    """Let the timeouts of these nodes pass at once. In the block, their messages take this share of an election."""
    election_s = session.election_s()
    with contextlib.ExitStack() as slow:
        with _paused(session, nodes):
            slow.enter_context(session.delay(nodes, 1000 * election_s * share))
            session.sleep(2 * election_s if session.can("pause-process") else 0.0)
        yield


def remembered_vote(session: Session) -> None:
    """A node whose vote has decided an election loses its power, or is killed, and must still know that vote.

    If it can, capsize keeps the node from syncing during the election. A sound node then does not vote until it may.
    """
    objects, election_s = session.objects(3).fill(), session.election_s()
    node = session.follower()
    heir = session.sides(node).behind[0]
    if session.subject is None and _has_voted_for_another(session, node) and not _has_voted_for_another(session, heir):
        node = heir  # the winner should have an older vote that it must not keep
    behind, away = session.sides(node)
    crash = "power-loss" if session.can("power-loss") else "kill"

    def has_winner() -> bool:
        return any(session.status(each).role == "leader" for each in (node, *behind))

    with session.cut(node, away), contextlib.ExitStack() as cuts, contextlib.ExitStack() as held:
        objects[:1].change(away[0])  # so `node` cannot win, and votes for another
        if crash == "power-loss":
            held.enter_context(session.hold(node, "before sync **", HELD_S, times=HELD_SYNCS, required=False))
        cuts.enter_context(session.cut(behind, away))
        earlier = [_term(session, each) for each in away]
        if not session.until(has_winner, 4 * election_s):
            held.close()
        winner = session.elected(behind[0], without=away)
        status = session.status(winner)
        session.require(status.role == "leader", f"{winner.name} did not stay the leader")
        term, vote = None if None in earlier else status.term, _vote_in(session, node, status.term)
        is_needed = term is None or all((each or 0) < term for each in earlier)
        session.require(is_needed, f"{winner.name} may have won without the vote of {node.name}")
        is_for_another = any(status.vote == each.name for each in session.others(winner))
        session.expect(
            term is None or not is_for_another or _vote_in(session, winner, term) != status.vote,
            f"{winner.name} leads term {term}, but its own vote in that term is for {status.vote}",
            on=winner,
            anomaly=OWN_VOTE_GIVEN_AWAY,
        )
        with session.cut(node):  # a leader would tell it the term
            down = session.nemesis.strike(crash, on=node)
            held.close()
            session.nemesis.heal(down)
            session.await_start(node)
            event = f"had voted for {winner.name}{f' in term {term}' if term else ''}, and restarted alone"
            session.reached(node, event, saw={winner.name: {"term": term}})
            if term is not None:
                _expect_vote(session, node, term, vote)
    session.examine(node, objects)
    if vote is None:
        _ask_again(session, node, crash)


def _ask_again(session: Session, node: Node, crash: str) -> None:
    """Let a node decide an election, and restart it just before a rival stands in that same term.

    If it votes again, the term has two leaders. A pre-vote stops the rival unless the node has forgotten the term, too.
    """
    objects, election_s = session.objects(3).fill(), session.election_s()
    session.lead(session.others(node)[0])
    session.caught_up()
    behind, away = session.sides(node)
    rival, rival_term = away[0], _term(session, away[0])
    with contextlib.ExitStack() as apart:
        with session.cut(node, away):
            objects[:1].change(rival)  # so `node` cannot win
            apart.enter_context(session.cut(behind, away))
            rivals_down = session.nemesis.strike("kill", on=away)
        with session.delay(node, 1000 * election_s * SLOW_SHARE):
            winner = session.until(partial(_find_winner, session, (behind, []), {}), 4 * SLOW_ELECTIONS * election_s)
            down = session.nemesis.strike(crash, on=node)  # before the winner's entry, which would stop a second vote
            unheard = apart.enter_context(session.cut(node, behind))
        if winner and winner.term and rival_term and rival_term < winner.term - 1:  # it must count up by its timeouts
            session.nemesis.heal(rivals_down)
            session.await_start(rival)
            behind_s = 2 * election_s * (winner.term - rival_term)
            session.until(partial(_has_entered, session, rival, winner.term - 1), behind_s)
            session.sleep(APPEND_S)  # until that term is on its disk
            rivals_down = session.nemesis.strike("kill", on=away)
        started = session.beside(partial(session.nemesis.heal, rivals_down))
        session.sleep(HEAD_START_SHARE * election_s)
        session.nemesis.heal(down)
        started.result()
        session.await_start(node)
        second = session.until(partial(_find_winner, session, (away, []), {}), SLOW_ELECTIONS * election_s)
        if winner and second and winner.term == second.term:
            session.nemesis.heal(unheard)
            _write_through_each(session, objects, [session.node(winner.node), session.node(second.node)])
    session.caught_up()
    objects.examine()


def _has_voted_for_another(session: Session, node: Node) -> bool:
    return session.status(node).vote not in (None, node.name)


def _vote_in(session: Session, node: Node, term: int | None) -> str | None:
    status = session.status(node)
    if status.vote is None:
        session.lacks("vote")
    return status.vote if status.term == term else None


def _expect_vote(session: Session, node: Node, term: int, vote: str | None) -> None:
    """Judge what a restarted node reports last before it stands, and when it does: until then it may be loading."""
    if session.status(node).role is None:  # some servers answer nothing before they reach another node
        session.lacks("term")
        return
    answers = [session.status(node)]

    def remembers(status: NodeStatus) -> bool:
        abstains = status.vote == node.name and status.role not in STANDING  # it gives no further vote in that term
        return vote is None or status.vote == vote or abstains

    def has_loaded() -> bool:
        if (status := session.status(node)).role is not None:
            answers.append(status)
        return answers[-1].role in STANDING or ((answers[-1].term or 0) >= term and remembers(answers[-1]))

    has_stood = session.until(has_loaded)
    if (last := answers[-1]).term is not None and (has_stood or last.term > 0):
        session.expect(
            last.term >= term,
            f"{node.name} voted in term {term}, but is in term {last.term} after a restart",
            on=node,
            anomaly=TERM_FORGOTTEN,
        )
    in_term = [each for each in answers if each.term == term][-2:]
    session.expect(
        len(in_term) < 2 or any(map(remembers, in_term)),
        f"{node.name} voted for {vote} in term {term}, but has forgotten that after a restart",
        on=node,
        anomaly=VOTE_FORGOTTEN,
    )


def longer_log(session: Session) -> None:
    """A long log of an old term stands against a short log of a later term, which has a committed entry more.

    The long log must ask first. So its node learns the later term from followers that still hear their leader, and is
    already standing when they restart with a whole timeout ahead of them.
    """
    objects, election_s = session.objects(TAIL + 1).fill(), session.election_s()
    old, tail = session.subject_leader(), objects[:TAIL]  # an open command would explain the loss of a later one
    stale, old_term = _minority_with(session, old), _term(session, old)
    session.start_clients(old, TAIL)
    with contextlib.ExitStack() as cuts:
        with session.cut(stale):
            for _ in range(TAIL // len(tail)):
                tail.submit(old)
            new = session.leader(without=stale)
            session.require(objects[-1:].add(new), f"no command succeeded under {new.name}")
            away = [new, *session.others(new, stale)][: len(stale)]
            voter = (voters := session.others(stale, away))[0]
            long, short, term = _last_index(session, old), _last_index(session, voter), _term(session, voter)
            session.require(not long or not short or long > short, f"the log of {old.name} was not the longer one")
            cuts.enter_context(session.cut(stale, away))
        saw = {old.name: {"term": old_term, "last_index": long}, voter.name: {"term": term, "last_index": short}}
        sizes = f" ({long} entries against {short})" if long and short else ""
        session.reached(old, f"had the longer log{sizes}, and {voter.name} the later term", saw=saw)
        session.until(partial(_has_entered, session, old, term), 4 * election_s)
        with session.nemesis("kill", on=voters):
            cuts.enter_context(session.cut(away))
        objects.query(_successor(session, old, term, away))
    session.examine(old, objects)


def _has_entered(session: Session, node: Node, term: int | None) -> bool:
    """Return whether a node is in this term or a later one; without terms, whether it stands for a new one."""
    status = session.status(node)
    return status.role == "candidate" if term is None else (status.term or 0) >= term


def await_deposition(session: Session, old: Node, term: int | None) -> bool:
    """Wait until `old` no longer claims to lead, except in a term after `term`; return False if it still does."""

    def has_noticed() -> bool:
        status = session.status(old)
        return status.role != "leader" or (term is not None and (status.term or 0) > term)

    return bool(session.until(has_noticed))


def _successor(session: Session, old: Node, term: int | None, without: list[Node]) -> Node:
    """Return the leader of a term after `term`."""
    await_deposition(session, old, term)
    winner = session.leader(without=without)
    later = _term(session, winner)
    session.require(term is None or later is None or later > term, f"no node was elected after term {term}")
    return winner


def higher_term(session: Session) -> None:
    """The only node that can win needs the vote of a node that is in a later term, without an entry of that term."""
    objects, election_s = session.objects(2).fill(), session.election_s()
    reasons: list[str] = []
    for number in range(ROUNDS):
        if (reason := _outvote(session, objects, election_s, SLOW_SHARE / 2 ** (number / 2))) is None:
            return
        reasons.append(reason)
        session.caught_up()
    session.require(False, reasons[-1])


def _outvote(session: Session, objects: Objects, election_s: float, share: float) -> str | None:
    """Play one round, with a delay of this share of an election. Return why it has not reached the state."""
    old = session.subject_leader()
    stale, old_term = _minority_with(session, old), _term(session, old)
    rest = session.others(stale)

    def find_candidate() -> Node | None:
        statuses = {each: session.status(each) for each in rest}
        if old_term is None:
            return next((each for each, status in statuses.items() if status.role == "candidate"), None)
        return next((each for each, status in statuses.items() if (status.term or 0) > old_term), None)

    with contextlib.ExitStack() as cuts:
        with session.delay(rest, 1000 * election_s * share), session.cut(stale):
            objects.submit(old)
            high = session.until(find_candidate, election_s * (1 if old_term is None else SLOW_ELECTIONS))
            if high is None and old_term is None:  # such a status may name no candidate; the test is only played
                high = rest[0]
            if high is None:
                return "no node stood for an election"
            away = session.others(high, stale)[: len(stale)]
            cuts.enter_context(session.cut(away))
            term = _term(session, high)
            if session.status(high).role == "leader":
                return f"{high.name} won before it was cut off"
            long, short = _last_index(session, old), _last_index(session, high)
            if long and short and long <= short:
                return f"the log of {old.name} was not the longer one"
        saw = {old.name: {"term": old_term, "last_index": long}, high.name: {"term": term, "last_index": short}}
        terms = f" ({term} against {old_term})" if term and old_term else ""
        session.reached(old, f"had the longer log, and needed {high.name}, which had the higher term{terms}", saw=saw)
        objects.query(_successor(session, old, term, away))
    objects.examine()
    return None


def lower_term(session: Session) -> None:
    """A node misses several terms. It is needed for an election before a leader has told it the current one."""
    objects, node = session.objects(2).fill(), session.follower()
    low = _term(session, node)
    with contextlib.ExitStack() as cuts:
        with session.nemesis("kill", on=node):
            for _ in range(MISSED_TERMS):
                _begin_term(session, without=node)
            old = session.leader(without=node)
            session.require(objects.change(old), f"no command succeeded under {old.name}")
            away, high = [old, *session.others(node, old)][: (len(session.voters()) - 1) // 2], _term(session, old)
            session.require(not low or not high or high > low + 1, "the restarts of the leader began no new terms")
            cuts.enter_context(session.cut(away))
        event = f"had missed several terms{f' ({low} against {high})' if low and high else ''}, and was needed to vote"
        session.reached(node, event, saw={node.name: {"term": low}, old.name: {"term": high}})
        objects.query(session.leader(without=away))
    session.examine(node, objects)


def _begin_term(session: Session, without: Node) -> None:
    """Restart the leader. One that resumes its term is also cut off, until another node stands."""
    old = session.leader(without=without)
    term = _term(session, old)
    session.restart(old, wait=True)
    if _has_resumed(session, old, term):
        with session.cut(old):
            session.until(lambda: any(session.status(each).role != "follower" for each in session.others(old, without)))
        await_deposition(session, old, term)


def _has_resumed(session: Session, node: Node, term: int | None) -> bool:
    """Return whether a restarted leader leads its old term again, without an election."""
    status = session.status(node)
    return term is not None and (status.role, status.term) == ("leader", term)


def split_vote(session: Session) -> None:
    """All voters stand at once while messages are slow. Then only a bare majority does, so that no node wins."""
    objects, election_s = session.objects(3).fill(), session.election_s()
    share = SLOW_SHARE * session.rng.uniform(1, 1.5)
    with _timed_out_together(session, session.voters(), share):
        if leaders := session.until(partial(_leaders_of_one_term, session), 4 * share * election_s):  # two round trips
            with session.cut(leaders[0], leaders[1:]):
                _write_through_each(session, objects, leaders)
    for _ in range(ROUNDS):
        old = session.subject_leader()
        away, old_term = _minority_with(session, old), _term(session, old)
        rest = session.others(away)  # a bare majority, so each candidate needs the vote of the other
        with session.nemesis("kill", on=away):
            with _timed_out_together(session, rest, share):
                outcome = session.until(partial(_outcome, session, rest, old_term), SLOW_ELECTIONS * election_s)
            rivals, term = outcome or ([], None)
            if rivals:
                event = f"stood against {rivals[1].name}{f' in term {term}' if term else ''}, so the vote was split"
                session.reached(rivals[0], event, saw={each.name: {"term": term} for each in rivals})
            elif old_term is None:  # its status may name no candidate, so further rounds would show no more
                session.reached(rest[0], "lost its leader while messages were slow")
            if rivals or old_term is None:
                objects.examine(session.leader(without=away))
                return
        share *= 1.25 if outcome else 0.5
    session.require(False, f"no vote was split in {ROUNDS} elections")


def _leaders_of_one_term(session: Session) -> list[Node] | None:
    """Return the nodes that claim to lead, if several do so in one term."""
    terms = {each: status.term for each in session.voters() if (status := session.status(each)).role == "leader"}
    return list(terms) if len(set(terms.values())) < len(terms) else None


def _write_through_each(session: Session, objects: Objects, leaders: list[Node]) -> None:
    """Let clients confirm what `status` says: if all of these nodes lead, their states will differ."""
    for write in [session.beside(partial(objects.add, each)) for each in leaders]:
        session.until(write.done, session.election_s())


def _outcome(session: Session, nodes: list[Node], after: int | None) -> tuple[list[Node], int | None] | None:
    """Return two or more candidates of one term later than `after`, and that term; no node if one has won instead."""
    statuses = {each: session.status(each) for each in nodes}
    standing = [each for each, status in statuses.items() if status.role == "candidate"]
    terms = {statuses[each].term for each in standing}
    if len(standing) > 1 and after is None:
        return standing, None
    if len(standing) > 1 and len(terms) == 1 and (term := terms.pop() or 0) > (after or 0):
        return standing, term
    return ([], None) if any(status.role == "leader" for status in statuses.values()) else None


def rival_candidates(session: Session) -> None:
    """Two candidates of one term cannot reach each other, and both need the vote of the same node.

    Both must stand before either has won: once the voter has the winner's first entry, its log refuses the other. And
    the loser must still be in that term, or it would ignore a second vote.
    """
    if len(session.voters()) % 2 == 0:
        raise Refused("with an even number of voters, no single node decides between two candidates")
    objects, election_s = session.objects(4).fill(), session.election_s()
    for number in range(ROUNDS):
        old = session.subject_leader()
        voter, left = session.others(old)[-1], _minority_with(session, old)
        sides = left, session.others(voter, left)
        old_term, delay_s = _term(session, old), election_s * RIVALS_SHARE / 2 ** (number / 3)
        contests: dict[int | None, list[Node]] = {}
        find_winner = partial(_find_winner, session, sides, contests)
        with contextlib.ExitStack() as apart:
            with contextlib.ExitStack() as paused:
                with session.cut(voter):
                    objects[:1].change(old)  # so `voter` cannot win
                    paused.enter_context(session.nemesis("pause-process", on=voter))
                    session.caught_up(session.others(voter))
                    apart.enter_context(session.cut(*sides))
                    session.restart(session.others(voter), wait=True)
                    if _has_resumed(session, old, old_term):
                        raise Refused("a restarted leader resumes its term, so it never stands against a rival")
                apart.enter_context(session.delay(voter, 1000 * delay_s))
                session.until(find_winner, 2 * election_s)
            winner = session.until(find_winner, 2 * SLOW_ELECTIONS * election_s)
            term = None if winner is None or old_term is None else winner.term
            if old_term is None:  # such a status may name no candidate either, so the test is only played
                session.reached(voter, "had the deciding vote between two sides that could not reach each other")
            elif term in contests and all(session.status(each).term == term for each in contests[term]):
                one, other = (each.name for each in contests[term])
                event = f"had the deciding vote between {one} and {other}, which stood together in term {term}"
                session.reached(voter, event, saw={one: {"term": term}, other: {"term": term}})
            else:
                continue
            if leaders := session.until(partial(_leaders_of_one_term, session), 2 * delay_s):
                _write_through_each(session, objects, leaders)
        session.caught_up()
        objects.examine()
        return
    session.require(False, f"no two nodes stood together in {ROUNDS} elections")


def _find_winner(
    session: Session, sides: tuple[list[Node], list[Node]], contests: dict[int | None, list[Node]]
) -> NodeStatus | None:
    """Return the status of a node that leads. If a node of each side stands in one term, add both to `contests`."""
    statuses = {each: session.status(each) for each in (*sides[0], *sides[1])}
    for pair in itertools.product(*sides):
        one, other = (statuses[each] for each in pair)
        if one.role == other.role == "candidate" and one.term == other.term:
            contests[one.term] = list(pair)
    return next((each for each in statuses.values() if each.role == "leader"), None)


@contextlib.contextmanager
def _blocking(session: Session, leader: Node) -> Generator[None]:
    """Leave a bare majority of other nodes, of which only one hears the leader."""
    others, majority = session.others(leader), len(session.voters()) // 2 + 1
    spare = others[majority:]
    with session.cut(spare) if spare else contextlib.nullcontext(), session.cut(leader, others[1:majority]):
        yield


def useless_leader(session: Session) -> None:
    """A leader reaches no majority, but a follower that every majority needs; then a leader cannot write."""
    hears, writes = session.system.survives_partial_partitions, session.system.survives_stalled_disks
    writes = writes and session.can("pause-disk")
    if not hears and not writes:
        raise Refused("the adapter promises neither survives_partial_partitions nor survives_stalled_disks")
    objects = session.objects(2).fill()
    for fault in [name for name, is_promised in (("partition", hears), ("pause-disk", writes)) if is_promised]:
        old = session.subject_leader()
        term = _term(session, old)
        with _blocking(session, old) if fault == "partition" else session.nemesis(fault, on=old):
            for node, each in zip(session.serving_nodes, session.objects(len(session.serving_nodes)), strict=False):
                each.submit(node)
            trouble = "reached only one follower" if fault == "partition" else "could not write"
            session.reached(old, f"{trouble} as the leader{f' of term {term}' if term else ''}")
            objects.change(session.leader(without=old))
    session.caught_up()
    objects.examine()
