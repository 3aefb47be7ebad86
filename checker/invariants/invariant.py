"""The base class of all invariants: a name, its source, the events it needs, and handlers for these events.

A rule's method `on_append` is called for every `append` event, `on_state` whenever an event changed the node's state,
`on_send` and `on_recv` for the message types in `sends` and `receives`. A rule counts its comparisons in `checks`; with
none, it counts as not checked.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ClassVar, TypeVar

from capsize.history.verdict import Anomaly
from capsize.trace.causality import EventKind
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Remembered, Replica, TracedCluster

Handler = Callable[[TraceEvent, Replica], None]
V = TypeVar("V")


class Invariant:
    """One invariant over the events of all nodes. The sending of a message must be fed before its receipt."""

    id: ClassVar[str]
    name: ClassVar[str]
    """The anomaly's name when the rule is broken."""
    title: ClassVar[str]
    source: ClassVar[str]
    """Section of the Raft paper (Ongaro & Ousterhout 2014, extended version) or of Ongaro's thesis (2014)."""
    needs: ClassVar[str]
    """The events that a trace needs for this rule."""
    sends: ClassVar[frozenset[str] | None] = None
    receives: ClassVar[frozenset[str] | None] = None
    """The message types that `on_send` and `on_recv` handle; None: all."""
    kept: ClassVar[int] = 5
    """Anomalies reported in full; further ones are counted."""

    def __init__(self, cluster: TracedCluster) -> None:
        self.cluster = cluster
        self.checks = 0
        self.broken = 0
        self.anomalies: list[Anomaly] = []
        self.deeds: dict[str, dict[str, int]] = {}
        """How often each node broke the rule, by what it did."""
        self.missing: dict[str, set[str]] = {}
        """By node, the missing kinds of events that kept the rule from a check."""
        self._by_node: list[dict[str, Any]] = []

    def handler(self, event: str, message: str | None = None) -> Handler | None:
        """Return the handler for an event and its message type, or None; "state" stands for every change of state."""
        wanted = self.sends if event == "send" else self.receives if event == "recv" else None
        return getattr(self, f"on_{event}", None) if wanted is None or message in wanted else None

    def of_nodes(self, kept: dict[str, V]) -> dict[str, V]:
        """Register `kept`, a dict by node name, so that `forget` drops a node's entry; return it."""
        self._by_node.append(kept)
        return kept

    def forget(self, node: str) -> None:
        """Drop all data about a node, because it returned as a new server or its trace has a gap."""
        for kept in self._by_node:
            kept.pop(node, None)

    def can_judge(self, replica: Replica, *kinds: EventKind) -> bool:
        """Return whether a node's trace records these kinds of events, so that a missing one did not happen."""
        missing = [" ".join(filter(None, kind)) for kind in kinds if not replica.writes(*kind)]
        if missing:
            self.missing.setdefault(replica.node, set()).update(missing)
        return not missing

    def knows_acknowledgements(self, replica: Replica) -> bool:
        """Return whether all acknowledgements to a leader since its election are known."""
        return replica.acknowledged is not None and self.can_judge(replica, ("recv", "AER"))

    def report(
        self, because: str, *events: TraceEvent | Remembered | None, deed: str, mutual: bool = False, **details: Any
    ) -> None:
        """Record that the rule is broken, with the events that prove it.

        `deed` says what the node of the last event did, for all cases alike: "voted for two candidates in one term".
        If the rule compares nodes, and either may be wrong, the deed is `mutual`: that of the nodes of all events.
        """
        self.broken += 1
        node = events[-1].node if events and events[-1] else None
        doers = {event.node for event in events if event} if mutual else {node} - {None}
        by_node = self.deeds.setdefault(deed, {})
        if len(self.anomalies) < self.kept or not by_node:
            self.anomalies.append(
                Anomaly(
                    name=self.name,
                    because=(self.sentence(because),),
                    events=tuple(event.to_json() for event in events if event is not None),
                    details={"invariant": self.id, "node": node, "deed": deed, "event": self.cluster.events, **details},
                )
            )
        for doer in filter(None, doers):
            by_node[doer] = by_node.get(doer, 0) + 1

    def sentence(self, because: str) -> str:
        """Return `because` with the rule that it breaks and that rule's source."""
        return f"{because} (breaks {self.id}, {self.title}: {self.source})."
