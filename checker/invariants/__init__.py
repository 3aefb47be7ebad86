"""Check Raft's invariants on the traces of the nodes, in one pass over all events in causal order.

`check_traces` checks recorded traces; an `InvariantChecker` is fed events one by one.

A partial trace is checked as far as it goes; missing events never count as violations. The verdict's figures show how
often each invariant was checked (`judged`), what the others need (`not_judged`), and which were checked on some nodes
only (`partly_judged`). If none could be checked, the verdict is `unknown`.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from capsize.checker.invariants.application import AppliedAgreement, ApplyOrder, Ordering, ReplicaDeterminism, Session
from capsize.checker.invariants.commitment import CommitRule, CommittedStays, LeaderCompleteness, QuorumCommit
from capsize.checker.invariants.configuration import Configurations
from capsize.checker.invariants.durability import Monotonic, PersistBeforeSend, Recovery
from capsize.checker.invariants.elections import (
    ElectedByMajority,
    ElectionSafety,
    LogTerms,
    NewerTermTaken,
    VoteNotRefused,
    VoteOnce,
)
from capsize.checker.invariants.invariant import Handler, Invariant
from capsize.checker.invariants.leases import LeaseKept
from capsize.checker.invariants.logs import FittingEntriesTaken, LeaderAppendOnly, LogMatching, TruncateOnConflict
from capsize.checker.invariants.reads import ReadIndex
from capsize.checker.invariants.refusals import RefusedForGood
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.trace.causality import EventKind, TraceContents, causal_order
from capsize.trace.events import TraceEvent, follows
from capsize.trace.replica import Replica, TracedCluster

NAME = "raft-invariants"
INVARIANTS: dict[str, type[Invariant]] = {
    invariant.id: invariant
    for invariant in (
        ElectionSafety,
        VoteOnce,
        LeaderAppendOnly,
        LogMatching,
        LogTerms,
        LeaderCompleteness,
        CommitRule,
        CommittedStays,
        Monotonic,
        AppliedAgreement,
        ApplyOrder,
        Ordering,
        Recovery,
        PersistBeforeSend,
        TruncateOnConflict,
        QuorumCommit,
        ReplicaDeterminism,
        Configurations,
        ReadIndex,
        Session,
        ElectedByMajority,
        VoteNotRefused,
        NewerTermTaken,
        FittingEntriesTaken,
        LeaseKept,
        RefusedForGood,
    )
}
"""By their numbers, which verdicts store; docs/reference/invariants.md lists them."""


class InvariantChecker:
    """Checks events one by one; a message's `send` must come before its `recv`. `broken` counts violations so far.

    `kinds` lists the kinds of events in each node's trace (`TraceContents.kinds`). Without it, traces count as
    complete.
    """

    def __init__(self, only: Iterable[str] | None = None, *, kinds: Mapping[str, set[EventKind]] | None = None) -> None:
        self.cluster = TracedCluster(None if kinds is None else dict(kinds))
        names = INVARIANTS if only is None else only
        self.invariants = [INVARIANTS[name](self.cluster) for name in names]
        self.gaps: dict[str, str] = {}
        """By node, the first gap in its trace."""
        self._handlers: dict[tuple[str, str | None], list[Handler]] = {}
        """By event and message type, filled on first use."""
        self._on_state = self._handlers_for("state")

    @property
    def broken(self) -> int:
        return sum(invariant.broken for invariant in self.invariants)

    def feed(self, event: TraceEvent) -> None:
        """Check one event."""
        kind = event.ev
        replica = self.cluster.replica(event.node)
        if replica.latest is None or replica.gap or not follows(event, replica.latest):
            if replica.is_past(event):
                return
            replica = self._resumed(event, replica)
        replica.latest = event
        if replica.gap:
            return
        self.cluster.events += 1
        if event.e:
            self.cluster.share_entries(event)
        if kind == "commit" or kind == "recover":
            self.cluster.note_commit(event, replica)
        what = kind, event.msg.get("type")
        handlers = self._handlers.get(what)
        if handlers is None:
            handlers = self._handlers[what] = self._handlers_for(*what)
        for handler in handlers:
            handler(event, replica)
        if (event.state is not replica.state and event.state != replica.state) or kind == "recover":
            for handler in self._on_state:
                handler(event, replica)
        replica.update(event)

    def _resumed(self, event: TraceEvent, before: Replica) -> Replica:
        """Return the replica of a node whose `event` does not directly follow the previous one.

        After a `recover` event the old replica stays valid, unless the node is a new server with the same name or its
        trace had a gap. In all other cases the replica starts empty. After a gap even the node's state is unknown,
        because trace lines record changes only.
        """
        latest = before.latest
        if event.lc == 0 and latest is not None and event.inc == latest.inc and event.ev != "recover":  # not numbered
            return before
        incarnation_missing = latest is not None and event.inc > latest.inc + 1  # it may have recorded "reborn"
        reborn = event.x.get("reborn") or (incarnation_missing and not event.state.term)
        if event.ev == "recover" and not before.gap and not reborn:
            return before
        for invariant in self.invariants:
            invariant.forget(event.node)
        replica = self.cluster.forget(event.node)
        if event.ev != "recover" and (event.lc > 1 or event.part[0] > 1):
            since = "the beginning" if latest is None else f"event {latest.inc}.{latest.lc}"
            replica.gap = before.gap or (
                f"events are missing between {since} and {event.inc}.{event.lc}; later events are ignored until "
                "the node recovers"
            )
            self.gaps.setdefault(event.node, replica.gap)
        return replica

    def _handlers_for(self, event: str, message: str | None = None) -> list[Handler]:
        """Return the handlers for such an event, in the order of the invariants."""
        return [found for invariant in self.invariants if (found := invariant.handler(event, message)) is not None]

    def anomalies(self) -> tuple[Anomaly, ...]:
        """Return all violations, in the order of the invariants."""
        return tuple(anomaly for invariant in self.invariants for anomaly in invariant.anomalies)

    def verdict(self) -> Verdict:
        """Return the verdict on all events fed so far."""
        checks = {invariant.id: invariant.checks for invariant in self.invariants if invariant.checks}
        figures: dict[str, Any] = {
            "events": self.cluster.events,
            "nodes": sorted(self.cluster.replicas),
            "judged": checks,
            "not_judged": {
                invariant.id: f"needs {invariant.needs}" for invariant in self.invariants if not invariant.checks
            },
            "partly_judged": self._partly_checked(),
            "broken": {invariant.id: invariant.broken for invariant in self.invariants if invariant.broken},
            "violations": [
                {"invariant": invariant.id, "kind": kind, "after": after, "nodes": by_node}
                for invariant in self.invariants
                for (kind, after), by_node in invariant.violations.items()
            ],
        }
        anomalies = self.anomalies()
        if anomalies:
            finding = Finding(
                False, tuple(dict.fromkeys(reason for anomaly in anomalies for reason in anomaly.because))
            )
        elif checks:
            finding = Finding(True)
        else:
            finding = Finding("unknown", ("the traces hold no event that a Raft invariant can be checked on",))
        return Verdict(NAME, {Axis.SAFETY: finding}, anomalies, figures)

    def _partly_checked(self) -> dict[str, dict[str, str]]:
        """Return invariant -> node -> why it could not, or not always, be checked there."""
        partly = {
            invariant.id: {
                node: f"its trace holds no {', '.join(sorted(kinds))} events"
                for node, kinds in invariant.missing.items()
            }
            for invariant in self.invariants
        }
        for node, gap in self.gaps.items():
            for reasons in partly.values():
                reasons[node] = gap
        return {name: dict(sorted(reasons.items())) for name, reasons in partly.items() if reasons}


def _is_messages_alone(kinds: set[EventKind]) -> bool:
    """Return whether a trace holds only observed messages (`cluster/network/message_trace.py`), without terms."""
    return ("boot", None) in kinds and {event for event, _ in kinds} <= {"boot", "send", "recv"}


def check_traces(traces: Iterable[Iterable[TraceEvent]], *, only: Iterable[str] | None = None) -> Verdict:
    """Check recorded traces: one iterable of events per node, in that node's order. Each is read twice.

    `only` names the invariants to check (for a system that breaks one by design).
    """
    traces = list(traces)
    contents = TraceContents.of(traces)
    if contents.kinds and all(_is_messages_alone(kinds) for kinds in contents.kinds.values()):
        return Verdict(NAME, {}, figures={"messages_alone": sorted(contents.kinds)})
    checker = InvariantChecker(only, kinds=contents.kinds)
    for event in causal_order(traces, contents):
        checker.feed(event)
    return checker.verdict()
