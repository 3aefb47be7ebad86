"""I10, I11, I12, I17, I20: all nodes apply the same entries in order, once each, and reach the same states."""

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import NamedTuple

from capsize.checker.invariants.invariant import Invariant, by_node, fresh
from capsize.checker.invariants.reason import Hash, conflict
from capsize.history.verdict import Facts
from capsize.text.joining import joined
from capsize.trace.events import Entry, TraceEvent
from capsize.trace.replica import Remembered, Replica, changed_state, same

DISORDER = {
    "snapshot": "snapshot-beyond-applied",
    "applied": "applied-before-commit",
    "commit": "commit-beyond-log",
}
"""The kind of violation if this index of a node is higher than the next one."""


class AppliedAgreement(Invariant):
    """I10: all nodes apply the same entry at an index, and it is the committed one."""

    id = "I10"
    name = "applied-different-entries"
    title = "State Machine Safety"
    source = "Raft paper §5.4.3, Figure 3"
    needs = "apply events with their entry"
    applied: dict[int, tuple[Entry, Remembered]] = fresh(dict)

    def on_apply(self, event: TraceEvent, replica: Replica) -> None:
        for entry in event.entries():
            earlier = self.applied.get(entry.index)
            if earlier is None:
                earlier = self.applied[entry.index] = entry, self.cluster.remember(event)
            first, when = earlier
            self.checks += 1
            known = self.cluster.committed.get(entry.index)
            if not same(first, entry):
                reason = conflict(f"{event.node} applied", entry, f"{when.node} had applied", first)
                entries = [list(first[:3]), list(entry[:3])]
                self.report(reason, when, event, kind="applied-entries-differ", mutual=True, entries=entries)
            elif known is not None and not same(known.entry, entry):
                reason = conflict(f"{event.node} applied", entry, f"{known.event.node} had committed", known.entry)
                self.report(reason, known.event, event, kind="applied-other-than-committed")


class ApplyOrder(Invariant):
    """I11: a node applies each index once and in order, starting from its recovered state or installed snapshot.

    A skipped index is allowed if the node reports only some of the entries that it applies.
    """

    id = "I11"
    name = "applied-out-of-order"
    title = "entries are applied in log order, once"
    source = "Raft paper §5.3, Figure 2 (lastApplied)"
    needs = "apply events with their entry"
    at: dict[str, tuple[int, TraceEvent]] = by_node()

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        if event.state.applied is not None:
            self.at[event.node] = (event.state.applied, event)
        else:
            self.at.pop(event.node, None)

    def on_snapshot_installed(self, event: TraceEvent, replica: Replica) -> None:
        before = self.at.get(event.node)
        applied = event.state.applied
        if applied is None:
            self.at.pop(event.node, None)
            return
        self.checks += 1
        if before is not None and applied < before[0]:
            self.report(
                f"{event.node} installed a snapshot up to index {applied} after it had applied entries up to index "
                f"{before[0]}",
                before[1],
                event,
                kind="older-snapshot-installed",
            )
        self.at[event.node] = (applied, event)

    def on_apply(self, event: TraceEvent, replica: Replica) -> None:
        for entry in event.entries():
            before = self.at.get(event.node)
            snapshot = (event.state.base or (0, 0))[0]
            # A snapshot may have been installed without an event.
            if before is not None and not before[0] < snapshot == entry.index - 1:
                self.checks += 1
                if entry.index <= before[0] or (entry.index > before[0] + 1 and replica.writes("apply")):
                    again = entry.index <= before[0]
                    how = "again" if again else "and skipped entries"
                    self.report(
                        f"{event.node} applied index {entry.index} {how}; it had applied up to index {before[0]}",
                        before[1],
                        event,
                        kind="entries-applied-again" if again else "entries-skipped",
                    )
            self.at[event.node] = (entry.index, event)


class Ordering(Invariant):
    """I12: a node's snapshot index, applied index, commit index and last index are always in ascending order.

    The commit index may exceed the *durable* end of the log, because some systems write asynchronously.
    """

    id = "I12"
    name = "applied-before-committed"
    title = "snapshot ≤ applied ≤ committed ≤ log end"
    source = "Raft paper §5.3, Figure 2 (commitIndex, lastApplied)"
    needs = "commit, applied and last index in the node's state"

    def on_state(self, event: TraceEvent, replica: Replica) -> None:
        state = event.state
        base = state.base[0] if state.base is not None else None
        last = state.last[0] if state.last is not None else None
        chain = (("snapshot", base), ("applied", state.applied), ("commit", state.commit), ("last log", last))
        for (lower, low), (higher, high) in pairwise((name, value) for name, value in chain if value is not None):
            self.checks += 1
            if low > high:
                self.report(
                    f"{event.node} had a higher {lower} index ({low}) than {higher} index ({high})",
                    event,
                    kind=DISORDER[lower],
                )
                return


AGAIN = "request-applied-again"


class Known(NamedTuple):
    """The first known state hash at an index, its event, and the entry; `since` as in `ReplicaDeterminism.since`."""

    hash: str
    event: Remembered
    since: str | None
    entry: Entry | None
    agreed_before: bool
    """Whether the node had the first known hash at the index before."""


class ReplicaDeterminism(Invariant):
    """I17: nodes that have applied the same index have the same state hash, even after a restart or a snapshot.

    The detail `changed_in_two_ways` means that one entry, applied to the same state, gave two different results.
    """

    id = "I17"
    name = "state-machines-differ"
    title = "replicated state machines are deterministic"
    source = "Raft paper §2; thesis §2.1"
    needs = "state hashes in apply events"
    hashes: dict[int, Known] = fresh(dict)
    since: dict[str, str] = by_node()
    """By node whose data was replaced since its hash last agreed with another's, the kind of a difference."""
    agreed: dict[str, int] = by_node()
    """By node, the last index at which its hash was the first one known."""

    def _compare(self, index: int, event: TraceEvent, entry: Entry | None = None) -> None:
        if event.h is None:
            return
        node, since = event.node, self.since.get(event.node)
        known, agreed_before = self.hashes.get(index), self.agreed.get(node) == index - 1
        if known is None:
            known = self.hashes[index] = Known(event.h, self.cluster.remember(event), since, entry, agreed_before)
        self.checks += 1
        other = known.event.node
        if known.hash == event.h:
            self.agreed[node] = index
            if other != node:
                self.since.pop(node, None)
            return
        alike = entry is not None and known.entry is not None and same(entry, known.entry)
        before = self.hashes[index - 1].hash if index - 1 in self.hashes else None
        same_input = alike and agreed_before and known.agreed_before
        at_fault: TraceEvent | Remembered | None = None
        if event.ev != "apply" and event.state.base is not None and event.state.base[0] == index:
            at_fault, kind = event, "snapshot-state-differs"
        elif alike and other == node:
            kind = "replay-state-differs"
        elif alike and agreed_before and index - 1 <= self.agreed.get(other, 0):
            kind = "nondeterministic-apply"
            if before in (event.h, known.hash) and self._is_repeated(entry):
                at_fault, kind = known.event if before == event.h else event, AGAIN
            elif before in (event.h, known.hash):
                at_fault, kind = event if before == event.h else known.event, "command-ignored"
        elif since and not known.since:
            at_fault, kind = event, since
        elif known.since and not since:
            at_fault, kind = known.event, known.since
        else:
            kind = "states-differ"
        self.report(
            (
                f"{other} had state hash ",
                Hash(known.hash),
                f" after it applied index {index}; {node} had ",
                Hash(event.h),
                " at the same index",
            ),
            event if at_fault is known.event else known.event,
            at_fault or event,
            kind=kind,
            at_index=index,
            mutual=at_fault is None,
            changed_in_two_ways=same_input and before not in (None, event.h, known.hash),
        )

    def _is_repeated(self, entry: Entry | None) -> bool:
        """Return whether an earlier entry had the same request, so that a node is right to ignore this one."""
        if entry is None or entry.session is None:
            return False
        earlier = (known.entry for index, known in self.hashes.items() if index < entry.index)
        return any(each is not None and each.session == entry.session for each in earlier)

    def on_apply(self, event: TraceEvent, replica: Replica) -> None:
        if event.e:
            self._compare(event.e[-1]["i"], event, event.entries()[-1])

    def on_snapshot_installed(self, event: TraceEvent, replica: Replica) -> None:
        self.since[event.node] = "state-differs-after-snapshot"
        if event.state.base is not None:
            self._compare(event.state.base[0], event)

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        if event.inc > 1:
            self.since[event.node] = "state-differs-after-restart"
        if event.state.applied:
            self._compare(event.state.applied, event)


@dataclass(slots=True)
class Again:
    """A request applied again: the index of its anomaly, the reason, and the nodes whose state it changed."""

    at: int
    reason: str
    nodes: list[str]


class Session(Invariant):
    """I20: a request changes the state at most once, even if the log holds it several times.

    The client and the sequence number identify a request."""

    id = "I20"
    name = "request-applied-twice"
    title = "each request takes effect once"
    source = "Raft paper §8; thesis §6.3"
    needs = "apply events whose entries name client and sequence number, and state hashes"
    first: dict[tuple[str, int], tuple[int, Remembered]] = fresh(dict)
    hash_before: dict[str, tuple[int, str | None]] = by_node()
    """By node, the last applied index and the state hash after it."""
    again: dict[tuple[int, str, int], Again] = fresh(dict)

    def on_apply(self, event: TraceEvent, replica: Replica) -> None:
        entries = event.entries()
        if not entries:
            return
        at, before = self.hash_before.get(event.node, (0, None))
        self.hash_before[event.node] = entries[-1].index, event.h
        if at != entries[0].index - 1:
            before = None
        for entry in entries:
            if not entry.cid or entry.seq is None:
                continue
            request = entry.cid, entry.seq
            known = self.first.get(request)
            if known is None:
                known = self.first[request] = entry.index, self.cluster.remember(event)
            index, when = known
            self.checks += 1
            if index >= entry.index:
                if index > entry.index:  # a trace that begins late showed the second index first
                    self.first[request] = entry.index, self.cluster.remember(event)
                continue
            if changed_state(event, before, event.h):
                self._report_once((entry.index, entry.cid, entry.seq), index, when, event)

    def _report_once(self, repeat: tuple[int, str, int], first: int, when: Remembered, event: TraceEvent) -> None:
        """Report a repeated request once per index, and add every further node that applied it to the same anomaly."""
        index, cid, seq = repeat
        known = self.again.get(repeat)
        if known is None:
            reason = (
                f"{event.node} let request {seq} of client {cid} change its state again at index {index}, after it "
                f"had been applied at index {first}"
            )
            self.again[repeat] = Again(len(self.anomalies), reason, [event.node])
            self.report(reason, when, event, kind=AGAIN, at_index=index)
            return
        self.broken += 1
        self.violations.setdefault((AGAIN, None), {}).setdefault(event.node, 1)
        if event.node in known.nodes or known.at >= len(self.anomalies):
            return
        known.nodes.append(event.node)
        others = sorted(known.nodes[1:])
        anomaly = self.anomalies[known.at]
        reason = f"{known.reason}; {joined(others)} did the same"
        self.anomalies[known.at] = replace(
            anomaly,
            because=(self.sentence(reason),),
            facts=replace(anomaly.facts or Facts(), nodes=tuple(sorted(known.nodes)), summary=f"{reason}."),
            details={**anomaly.details, "also_on": others},
        )

    def on_snapshot_installed(self, event: TraceEvent, replica: Replica) -> None:
        self.hash_before[event.node] = event.state.applied or 0, event.h

    on_recover = on_snapshot_installed
