"""The state of a node at one time: its role and term, and whether it was down, paused or cut off."""

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import Link, Outage, UnprobedCut, outage_at
from capsize.trace.polled_roles import DOWN, MAX_GAP_US, UNKNOWN

JUST_BEFORE_NS = 1000
"""Roles are kept to the microsecond."""


@dataclass(frozen=True, slots=True)
class NodeState:
    """`fault` is "paused", "cut off" or a fault's name. `polled_us` is set if no later poll confirms the role."""

    role: str = UNKNOWN
    term: int | None = None
    fault: str | None = None
    polled_us: int | None = None

    @property
    def words(self) -> list[str]:
        role = None if self.role == UNKNOWN else self.role
        term = None if self.term is None else f"term {self.term}"
        return [word for word in (role, term, self.fault) if word]


@dataclass(frozen=True, slots=True)
class NodeStates:
    """The states of one node of `cluster` during a run."""

    node: NodeTimeline
    cluster: Sequence[str]
    outages: Sequence[Outage]
    cuts: Sequence[UnprobedCut]

    def at(self, time_ns: int) -> NodeState:
        """Return the state after all changes up to this time."""
        outage, time_us = outage_at(self.outages, time_ns), time_ns // 1000
        if self.node.name in outage.down:
            return NodeState(DOWN)
        fault = self._fault(outage, time_ns)
        spans = [span for span in self.node.spans if span.start_us <= time_us and span.role != UNKNOWN]
        if spans and spans[-1].role == DOWN and self._dies_later(time_ns, spans[-1].end_us * 1000):
            spans[-2:] = [span._replace(end_us=time_us) for span in spans[-2:-1]]
        if not spans:
            return NodeState(fault=fault)
        _, end_us, role, term = spans[-1]
        if role.startswith(DOWN):
            return NodeState(role) if time_us <= end_us else NodeState(fault=fault)
        if time_us - end_us > MAX_GAP_US:
            return NodeState(fault=fault)
        # A fault that silences a node strikes after its last poll, so that poll's role is assumed a little longer.
        polls = (since for since, until in self.node.unconfirmed if since < time_us < until)
        polled_us = None if self.node.source == "trace" else next(polls, end_us if end_us < time_us else None)
        return NodeState(role, term if term >= 0 else None, fault, polled_us)

    def was_down(self, start_ns: int, end_ns: int) -> bool:
        """Return whether the node went down in this period."""
        times = [outage.since_ns for outage in self.outages if self.node.name in outage.down]
        times += [span.end_us * 1000 - 1 for span in self.node.spans if span.role.startswith(DOWN)]
        return any(start_ns <= time_ns < end_ns and self.at(time_ns).role.startswith(DOWN) for time_ns in times)

    def _dies_later(self, time_ns: int, restart_ns: int) -> bool:
        """Return whether the node still ran: a trace ends with its last event, but the outages know when it died."""
        return self.node.source == "trace" and any(
            outage.exact or (time_ns < outage.since_ns <= restart_ns and self.node.name in outage.down)
            for outage in self.outages
        )

    def _fault(self, outage: Outage, time_ns: int) -> str | None:
        if self.node.name in outage.paused:
            return "paused"
        if cut := cut_text(self.node.name, self.cluster, outage.cut):
            return cut
        for name, targets, start_ns, end_ns in self.cuts:
            # A cut that ends when its fault is injected is not yet drawn beside that fault's row.
            is_active = start_ns <= time_ns and (end_ns is None or time_ns < end_ns - JUST_BEFORE_NS)
            if is_active and (self.node.name in targets or not targets):
                return name
        return None


def cut_text(node: str, nodes: Sequence[str], cut: frozenset[Link]) -> str | None:
    """Return how a node is cut off. A cut is drawn on its smaller side: at nodes that lost half of their links."""
    lost = {name: [other for other in nodes if {(name, other), (other, name)} & cut] for name in nodes}
    worst = [name for name in nodes if 2 * len(lost[name]) >= len(nodes)]
    if not lost[node] or (worst and node not in worst):
        return None
    is_both_ways = all({(node, other), (other, node)} <= cut for other in lost[node])
    return "cut off" if worst and is_both_ways else "partly cut off"
