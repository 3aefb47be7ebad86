"""The base class of all invariants: a name, its source, the events it needs, and handlers for these events.

The method `on_append` is called for every `append` event, `on_state` whenever an event changed the node's state,
`on_send` and `on_recv` for the message types in `sends` and `receives`. It counts its comparisons in `checks`; with
none, it counts as not checked.
"""

from collections.abc import Callable
from typing import Any, ClassVar, NamedTuple

from capsize.checker.invariants.reason import Pieces, hashes_in, in_full, summarize
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Facts
from capsize.trace.causality import EventKind
from capsize.trace.events import Entry, TraceEvent
from capsize.trace.replica import Remembered, Replica, TracedCluster

Handler = Callable[[TraceEvent, Replica], None]


class _State(NamedTuple):
    """Stands in the body of an invariant for an attribute that each instance gets anew."""

    new: Callable[[], Any]
    is_by_node: bool = False
    until_restart: bool = False


def fresh(new: Callable[[], Any]) -> Any:
    """Declare an attribute that starts as `new()`."""
    return _State(new)


def by_node(*, until_restart: bool = False) -> Any:
    """Declare a dict by node name. `forget` drops a node's entry; with `until_restart`, so does a `recover` event."""
    return _State(dict, True, until_restart)


class Invariant:
    """One invariant over the events of all nodes. The sending of a message must be fed before its receipt."""

    id: ClassVar[str]
    name: ClassVar[str]
    """The anomaly's name when the invariant is violated."""
    title: ClassVar[str]
    source: ClassVar[str]
    """Section of the Raft paper (Ongaro & Ousterhout 2014, extended version) or of Ongaro's thesis (2014)."""
    needs: ClassVar[str]
    """The events that a trace needs for this invariant."""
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
        self.violations: dict[tuple[str, str | None], dict[str, int]] = {}
        """By `kind` and `after`, how often each node violated the invariant."""
        self.missing: dict[str, set[str]] = {}
        """By node, the missing kinds of events that prevented a check."""
        declared = {name: each for name, each in vars(type(self)).items() if isinstance(each, _State)}
        for name, each in declared.items():
            setattr(self, name, each.new())
        self._by_node = [getattr(self, name) for name, each in declared.items() if each.is_by_node]
        self._until_restart = [getattr(self, name) for name, each in declared.items() if each.until_restart]

    def handler(self, event: str, message: str | None = None) -> Handler | None:
        """Return the handler for an event and its message type, or None; "state" stands for every change of state."""
        wanted = self.sends if event == "send" else self.receives if event == "recv" else None
        return getattr(self, f"on_{event}", None) if wanted is None or message in wanted else None

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        """Drop what was kept until the node's restart."""
        for kept in self._until_restart:
            kept.pop(event.node, None)

    def forget(self, node: str) -> None:
        """Drop all data about a node, because it returned as a new server or its trace has a gap."""
        for kept in self._by_node:
            kept.pop(node, None)

    def can_check(self, replica: Replica, *kinds: EventKind) -> bool:
        """Return whether a node's trace records these kinds of events, so that a missing one did not happen."""
        missing = [" ".join(filter(None, kind)) for kind in kinds if not replica.writes(*kind)]
        if missing:
            self.missing.setdefault(replica.node, set()).update(missing)
        return not missing

    def knows_acknowledgements(self, replica: Replica) -> bool:
        """Return whether all acknowledgements to a leader since its election are known."""
        return replica.acknowledged is not None and self.can_check(replica, ("recv", "AER"))

    def report(
        self,
        reason: str | Pieces,
        *events: TraceEvent | Remembered | None,
        kind: str,
        after: str | None = None,
        at_index: int | None = None,
        mutual: bool = False,
        rid: str | None = None,
        **details: Any,
    ) -> None:
        """Record a violation, with the events that prove it. The node of the last event is the offender.

        `kind` and `after` are as in `Facts`; `diagnosis/root_cause/violations.py` has a sentence for each. `at_index`
        defaults to the index of the first entry in `reason`. If the invariant compares nodes and either may be wrong,
        the violation is `mutual`: the nodes of all events are offenders. If `reason` names a read as
        "read {rid}", the summary says "a read".
        """
        self.broken += 1
        proof = [event for event in events if event is not None]
        offenders = sorted({event.node for event in (proof if mutual else proof[-1:])})
        counts = self.violations.setdefault((kind, after), {})
        if len(self.anomalies) < self.kept or not counts:
            pieces = (reason,) if isinstance(reason, str) else reason
            if at_index is None:
                at_index = next((piece.index for piece in pieces if isinstance(piece, Entry)), None)
            stored = tuple(event.to_json() for event in proof)
            term = JsonObject(stored[-1]).child("st").whole("term")
            summary = summarize(pieces) if rid is None else summarize(pieces).replace(f"read {rid}", "a read", 1)
            facts = Facts(
                kind=kind,
                after=after,
                nodes=tuple(offenders),
                term=term or None,  # 0: the trace has no terms
                index=at_index,
                summary=f"{summary}.",
                hashes=hashes_in(pieces),
            )
            details = {"invariant": self.id, "node": proof[-1].node, "event": self.cluster.events, **details}
            because = (self.sentence(in_full(pieces)),)
            self.anomalies.append(Anomaly(self.name, because, events=stored, details=details, facts=facts))
        for offender in offenders:
            counts[offender] = counts.get(offender, 0) + 1

    def sentence(self, because: str) -> str:
        """Return `because` with the invariant that it violates, and its source."""
        return f"{because} (breaks {self.id}, {self.title}: {self.source})."
