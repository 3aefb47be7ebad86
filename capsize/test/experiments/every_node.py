"""The last phase of a default run: each voter leads once, and is queried about everything that was written."""

import contextlib

from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.operation import Invocation, Value, freeze
from capsize.test.liveness.probe_client import REPEATED
from capsize.test.output.progress_listener import Phase
from capsize.test.plan.scenarios import OBJECTS_AT_ONCE
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.recording import Recording
from capsize.test.scenarios.session import Session
from capsize.text.formatting import count

MAX_QUERIES = 250
"""The most queries that one node gets. If the test has written too many objects for that, a sample is queried."""


def each_voter_leads(session: Session) -> None:
    """Play `look_at_every_node` as a scenario of its own, after the load has ended."""
    test, number = session.test, session.test.nemesis.next_number()
    test.show(Phase.FINAL_READS, "each voter to lead and answer")
    test.clients.resume_probes()
    recording = Recording(test.recorder, EVERY_NODE, {"id": number, "step": SCENARIO})
    with contextlib.suppress(NotLanded, Refused), recording.recorded(), session.playing(recording, number, test.waiter):
        session.caught_up()
        look_at_every_node(session)
    if recording.seen.get("unasked") != {}:  # no later check would notice if the elections broke the cluster
        with session.playing(None, number, test.waiter):
            serves = _still_serves(session)
        if not serves and not test.waiter.is_cancelled:
            reason = "the cluster did not serve any more after its voters had been made to lead"
            recording.write("heal-probe", landed=False, detail={"reason": reason})
    test.clients.end_probes()


def look_at_every_node(session: Session) -> None:
    """Make each voter the leader and query it, starting with the current leader.

    If all queries of the class are local, each node answers from its own state, so no elections are needed.
    """
    workload = session.test.plan.workload
    if not (written := _written(session)):
        raise Refused("no key was left that the last probes had not changed")
    keys = _sample(session, written)
    is_local = bool(workload.query_rules) and all(rule.local for rule in workload.query_rules.values())
    answered: dict[str, set[Invocation]] = {}
    unasked: dict[str, str] = {}
    leader = session.leader()
    for node in [leader, *session.others(leader)]:
        try:
            if is_local:
                _require_own_answers(session, node)
            else:
                session.lead(node)
            unchanged = set(map(repr, _written(session)))  # an election's write may change a key if no object is spare
            left = [key for key in keys if repr(key) in unchanged]
            session.require(left, "the write that its election needed left no key to ask about")
            keys = left
            answered[node.name] = _ask(session, node, _queries(session, keys), as_leader=not is_local)
        except (NotLanded, Refused) as reason:
            session.require(not session.waiter.is_cancelled, str(reason))
            unasked[node.name] = str(reason)
    # Refusals may concern objects that do not exist. So a key counts if some node has answered for it.
    queries = set(_queries(session, keys)).intersection(set[Invocation]().union(*answered.values()))
    for name, own in answered.items():
        if (refused := len(queries - own)) or not queries:
            unasked[name] = (
                f"it refused {count(refused, 'query', 'queries')} that another node answered"
                if refused
                else "it answered no query"
            )
    keys = [key for key in keys if not queries.isdisjoint(workload.final_reads([key]))]
    asked = [name for name in answered if name not in unasked]
    facts = {"keys": len(keys), "written": len(written), "is_local": is_local, "group": session.test.cluster.main_group}
    session.reached(None, "each voter was asked", asked=asked, unasked=unasked, **facts)


def _require_own_answers(session: Session, node: Node) -> None:
    """Raise Refused if queries for `node` may go to another node, which would answer them from its own state."""
    if node not in session.test.cluster.client_nodes:
        raise Refused("it takes no clients")
    if session.test.plan.system.client_routes and len(session.nodes) > 1:
        raise Refused("the client chooses which node answers")


def _still_serves(session: Session) -> bool:
    """Return whether the cluster has a leader and answers a query, within the time for several elections."""
    try:
        session.leader()
        queries = _queries(session, _written(session)[:1])
        return all(session.sender.is_final(op, session.send(op)) for op in queries[:1])
    except NotLanded:
        return False


def _written(session: Session) -> list[Value]:
    """Return the keys of the test, without those that a probe has changed outside the history."""
    recorder = session.test.recorder
    with recorder.live.timeline() as timeline:
        changed = [repr(freeze(line.value["request"]["key"])) for line in timeline.lines(REPEATED)]
    used: list[Value] = [*recorder.keys.values(), *recorder.scripted]
    return [] if repr(None) in changed else [key for key in used if repr(key) not in changed]


def _sample(session: Session, written: list[Value]) -> list[Value]:
    """Return as many keys as `MAX_QUERIES` can cover."""
    workload = session.test.plan.workload
    queries: dict[Invocation, None] = {}
    keys: list[Value] = []
    for key in session.rng.sample(written, len(written)):
        more = workload.final_reads([key])
        if queries and len(queries) + len(more) > MAX_QUERIES:
            break
        queries.update(dict.fromkeys(more))
        if more:
            keys.append(key)
    return keys


def _queries(session: Session, keys: list[Value]) -> list[Invocation]:
    return list(dict.fromkeys(op for key in keys for op in session.test.plan.workload.final_reads([key])))


def _ask(session: Session, node: Node, queries: list[Invocation], *, as_leader: bool) -> set[Invocation]:
    """Return the queries that the node has answered. Raises NotLanded if it has stopped serving, or leading."""
    answers, left, answered = session.requests.answers, iter(queries), set[Invocation]()

    def work() -> bool:
        for op in left:
            answer = session.send(op, node)
            answers.note_query(op, answer.outcome)
            if answer.outcome == "ok":
                answered.add(op)
            elif not session.sender.is_final(op, answer):
                return False
        return True

    results = [helper.result() for helper in [session.beside(work) for _ in range(OBJECTS_AT_ONCE)]]
    if as_leader and (owed := answers.owed(queries)):
        session.require(answers.insist(session, node, queries), "it refused a query that had succeeded before")
        answered.update(owed)
    session.require(all(results) and (not as_leader or session.leader() is node), "it did not answer as the leader")
    return answered
