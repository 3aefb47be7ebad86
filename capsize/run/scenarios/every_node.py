"""The last act of a default run: each voter leads once, and is asked about everything that was written."""

from __future__ import annotations

from collections.abc import Iterator

from capsize.cluster.client import in_background
from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.history.operation import Invocation, Value
from capsize.run.manual_nemesis import NotLanded
from capsize.run.scenarios.objects import AT_ONCE
from capsize.run.scenarios.session import Session

MAX_QUERIES = 400
"""The most queries that one node gets. If the run has written more objects than these can cover, it takes a sample."""


def look_at_every_node(session: Session) -> None:
    """Ask the present leader first. A class whose queries are all local shows each node's state without elections."""
    run, workload = session.run, session.run.plan.workload
    written: list[Value] = [*run.recorder.keys.values(), *sorted(run.recorder.scripted)]
    queries, keys = _sample(session, written)
    is_local = bool(workload.query_rules) and all(rule.local for rule in workload.query_rules.values())
    asked: list[str] = []
    unasked: dict[str, str] = {}
    leader = session.leader()
    for node in sorted(session.voters(), key=lambda node: node is not leader):
        try:
            if not is_local:
                session.lead(node)
            is_answered = _ask(session, node, queries) and (is_local or session.leader() is node)
            session.require(is_answered, "it did not answer as the leader")
            asked.append(node.name)
        except (NotLanded, Refused) as reason:
            session.require(not session.waiter.is_cancelled, str(reason))
            unasked[node.name] = str(reason)
    session.reached(None, "each voter was asked", asked=asked, unasked=unasked, keys=keys, written=len(written))
    session.caught_up()


def _sample(session: Session, written: list[Value]) -> tuple[list[Invocation], int]:
    """Return the queries, and how many keys they cover."""
    workload = session.run.plan.workload
    queries: dict[Invocation, None] = {}
    keys = 0
    for key in session.rng.sample(written, len(written)):
        more = workload.final_reads([key])
        if queries and len(queries) + len(more) > MAX_QUERIES:
            break
        queries.update(dict.fromkeys(more))
        keys += 1
    return list(queries), keys


def _ask(session: Session, node: Node, queries: list[Invocation]) -> bool:
    """Return whether the node answered or refused every query. Refusals may concern objects that do not exist."""

    def work(share: Iterator[Invocation]) -> bool:
        return all(session.sender.is_final(op, session.send(op, node)) for op in share)

    left = iter(queries)
    helpers = [in_background("every-node", lambda: work(left)) for _ in range(AT_ONCE)]
    return all([helper.result() for helper in helpers])  # noqa: C419 (all must end)
