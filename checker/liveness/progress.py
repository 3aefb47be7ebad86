"""A majority that works must serve (docs/explanation/verdicts.md, "Liveness").

    majority-stalled      no write succeeded for several election times, although a working majority existed
    node-stalled          a node of that majority no longer took writes, and did not say that it is not the leader
    did-not-recover       no write succeeded after the last heal
    replica-left-behind   a member did not reach the index that the leader had after that write

Any acknowledged write of the workload is progress. But a workload's requests may fail for reasons of its own, such as a
lock that is held, so only failed `write-probe` lines prove a stall. `vitals` lines show that the machine was not the
cause. A run without a `liveness` line has neither, and is not checked.
"""

from __future__ import annotations

import statistics
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import numpy as np

from capsize.checker.cluster.readmission import refusals
from capsize.checker.cluster.replica_digests import STILL_S
from capsize.checker.explain.stalls import as_anomaly, as_note, as_read_note, headline
from capsize.checker.failure_reasons import NO_ANSWER, UNREACHABLE, reason_of
from capsize.checker.liveness.majorities import CLAIMS, Period, periods, steady_effect
from capsize.checker.liveness.reads import read_stalls
from capsize.checker.liveness.stall import (
    DID_NOT_RECOVER,
    LEFT_BEHIND,
    MAJORITY_STALLED,
    NODE_STALLED,
    READS_STALLED,
    Stall,
    frequent_errors,
)
from capsize.checker.liveness.tally import is_excused
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.columns import INFO, OK, History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict

NAME = "progress"
ELECTIONS = 3
"""A majority must serve after this many election times: the first elections may end in split votes."""
MIN_LIMIT_S = 5.0
UNDECLARED_SPREAD = 2
"""Without a declared election time, an election may take this many times the median failover of the run."""
PROOF_S = 6.0
"""What a proof needs beyond the limit: the backoff after the fault before, and the timeout of the last probe."""
MIN_PROBES = 2
STARVED_CPUS, ENOUGH_CPUS = 0.1, 0.3
"""Below the first share of a CPU a stall proves nothing. Below the second, only that part of its time counts."""
SLOW_FSYNC_S = 0.5


def limit_s(election_s: float) -> float:
    """Return how long a working majority may be without a write, if an election may take `election_s`."""
    return max(MIN_LIMIT_S, ELECTIONS * election_s)


def hold_s(election_s: float) -> float:
    """Return how long a fault must last, while the majority does not serve, to prove a stall."""
    return limit_s(election_s) + PROOF_S


@dataclass(frozen=True, slots=True)
class Probe:
    """A write that capsize sent to one node, outside the workload."""

    node: str
    call_ns: int
    return_ns: int
    ok: bool
    error: str
    final: bool
    owed: bool
    """Whether the node took writes before, and has no excuse for this one."""

    @classmethod
    def of(cls, line: Line) -> Probe:
        """Return the probe in a `write-probe` line."""
        value = JsonObject.of(line.value)
        outcome, error = value.text("outcome"), value.text("error")
        owed = value.get("took_writes") is True and not is_excused(value.text("followers"), outcome, error)
        call_ns, ok = value.whole("call_ns") or line.time_ns, outcome == "ok"
        return cls(value.text("node"), call_ns, line.time_ns, ok, error, value.get("final") is True, owed and not ok)


def check_progress(history: History, nodes: Sequence[str], reads: Collection[str]) -> Verdict:
    """Return the verdict on liveness; `reads` are the operations that change nothing."""
    if not Timeline.of(history).lines("liveness"):
        return Verdict(NAME, {})
    run = _Progress(history, nodes, reads)
    proven: list[Stall] = []
    doubts: list[str] = []
    notes: list[tuple[Stall, str]] = []
    for stall in (*run.during_faults(), *run.after_the_last_heal()):
        unclaimed = frozenset(stall.conditions) - run.claims
        if unclaimed or stall.limit_s is None:
            notes.append((stall, as_note(stall, unclaimed)))
        elif doubt := run.doubt(stall):
            doubts.append(f"{headline(stall)}, but {doubt}")
        else:
            proven.append(stall)
    anomalies = tuple(map(as_anomaly, proven))
    finding = Finding("unknown", tuple(doubts)) if doubts else Finding(True)
    if proven:
        finding = Finding(False, tuple(anomaly.because[0] for anomaly in anomalies))
    if run.election_s:
        min_ns = int(limit_s(run.election_s) / ELECTIONS * 1e9)
        notes += [(stall, as_read_note(stall)) for stall in read_stalls(history, reads, min_ns)]
    # The summary shows the first note, and no fault explains a stall of reads.
    notes.sort(key=lambda note: (note[0].name != READS_STALLED, -note[0].seconds))
    figures = {
        "limit_s": run.limit_s,
        "failover_s": run.failover_s,
        "stalls": [{**stall.to_json(), "note": note} for stall, note in notes],
    }
    return Verdict(NAME, {Axis.LIVENESS: finding}, anomalies, figures)


class _Progress:
    """The writes, probes and faults of one run."""

    def __init__(self, history: History, nodes: Sequence[str], reads: Collection[str]) -> None:
        self.history, self.nodes, self.timeline = history, tuple(nodes), Timeline.of(history)
        terms = JsonObject.of(self.timeline.lines("liveness")[0].value)
        self.claims = frozenset(condition for condition, key in CLAIMS.items() if terms.get(key) is True)
        self.probes = [Probe.of(line) for line in self.timeline.lines("write-probe")]
        self._writes = ~history.has_f(reads)
        self.election_s = terms.number("election_s") or 0.0
        self.failover_s = self._failover_s()
        is_declared = terms.get("declared") is True
        measured_s = (self.failover_s or 0.0) * (1 if is_declared else UNDECLARED_SPREAD)
        self.limit_s = round(limit_s(max(self.election_s, measured_s)), 1)
        self._usual_limit_s = self.limit_s
        self._recovery_s = terms.number("recovery_s") or 0.0
        if not is_declared and self.failover_s is None:  # nothing shows how fast this system is
            self.limit_s = max(self.limit_s, self._recovery_s)
        damaged = {node for fault in self.timeline.intended() if fault.facts.may("damages") for node in fault.targets}
        self._exempt = damaged | refusals(self.timeline).keys()
        """Nodes that may stay out of service."""

    # -- evidence ----------------------------------------------------------------------------------------------------
    def _rows(self, nodes: Collection[str]) -> np.ndarray[Any, np.dtype[np.bool_]]:
        """Return which operations went to these nodes."""
        codes = [code for code, name in enumerate(self.history.nodes) if name in nodes]
        return np.isin(self.history.columns.node, codes)

    def _acknowledged_ns(self, nodes: Collection[str], start_ns: int, end_ns: int) -> list[int]:
        """Return when these nodes acknowledged writes, in order."""
        columns = self.history.columns
        times = columns.return_ns[self._writes & (columns.outcome == OK) & self._rows(nodes)]
        probed = [probe.return_ns for probe in self._probes(nodes, 0, end_ns) if probe.ok]
        return sorted(time for time in (*times.tolist(), *probed) if start_ns <= time <= end_ns)

    def _probes(self, nodes: Collection[str], start_ns: int, end_ns: int) -> list[Probe]:
        return [p for p in self.probes if p.node in nodes and start_ns <= p.call_ns and p.return_ns <= end_ns]

    def _vitals(self, start_ns: int, end_ns: int) -> list[JsonObject]:
        lines = self.timeline.lines("vitals")
        return [JsonObject.of(line.value) for line in lines if start_ns <= line.time_ns <= end_ns]

    def _alive_again_ns(self, node: str, since_ns: int) -> int | None:
        """Return when the node first answered a status request or a client after this time."""
        polled = (s.time_ns for s in self.timeline.statuses if s.node == node and s.time_ns >= since_ns)
        first_ns = next(polled, None)
        columns = self.history.columns
        for row in np.flatnonzero(self._rows([node]) & (columns.call_ns >= since_ns) & (columns.outcome != INFO)):
            return_ns = int(columns.return_ns[row])
            if first_ns is not None and return_ns >= first_ns:
                break
            op = self.history[int(row)]
            if op.outcome == "ok" or reason_of(op.error or "") not in (NO_ANSWER, UNREACHABLE):
                return return_ns
        return first_ns

    def _failover_s(self) -> float | None:
        """Return the median failover after a leader was cut off or paused; None if there was none.

        It lasts until the next write, or, without one, until the next leader.
        Killed leaders do not count: some systems notice a closed connection at once, but silence only after long.
        """
        columns, samples = self.history.columns, list[float]()
        acknowledged = self._writes & (columns.outcome == OK)
        for effect in filter(None, map(steady_effect, self.timeline.faults.values())):
            start_ns = effect.fault.start_ns
            leader = next((one.node for one in reversed(self.timeline.leaders) if one.time_ns <= start_ns), None)
            unreached = sum((leader, node) in effect.cut for node in self.nodes)
            if leader in effect.paused or 2 * unreached > len(self.nodes):
                others = self._rows([node for node in self.nodes if node != leader])
                during = (columns.call_ns >= effect.start_ns) & (columns.return_ns <= effect.end_ns)
                times = columns.return_ns[acknowledged & others & during]
                elected = [
                    one.time_ns
                    for one in self.timeline.leaders
                    if start_ns < one.time_ns <= effect.end_ns and one.node not in (None, leader)
                ]
                samples += [(time_ns - start_ns) / 1e9 for time_ns in (sorted(times.tolist()) or elected)[:1]]
        return round(statistics.median(samples), 3) if samples else None

    def _with_facts(self, stall: Stall) -> Stall:
        """Return the stall with the errors of its writes, and the nodes' last statuses."""
        columns = self.history.columns
        during = (columns.call_ns >= stall.start_ns) & (columns.call_ns <= stall.end_ns)
        rows = np.flatnonzero(self._writes & during & (columns.outcome != OK) & self._rows(stall.nodes))
        probed = [probe.error for probe in self._probes(stall.nodes, stall.start_ns, stall.end_ns) if not probe.ok]
        errors = frequent_errors(self.history.take(rows), probed)
        vitals = self._vitals(stall.start_ns, stall.end_ns)
        standing = vitals[-1].child("statuses") if vitals else JsonObject.of({})
        statuses = {node: dict(standing.child(node)) for node in standing}
        written = {node: ns for node in stall.nodes for ns in self._acknowledged_ns([node], 0, stall.start_ns)[-1:]}
        return replace(stall, errors=errors, last_write_ns=written, standing=statuses)

    def doubt(self, stall: Stall) -> str:
        """Return why a stall may not be the system's own; "" if it is."""
        vitals = self._vitals(stall.start_ns, stall.end_ns)
        shares = [cpus for line in vitals if (cpus := line.number("cpus")) is not None]
        if not shares:
            return "the load of the machine was not measured meanwhile"
        for line in self.timeline.lines("stood-still"):
            still_s = JsonObject.of(line.value).number("for_s") or 0.0
            if line.time_ns >= stall.start_ns and line.time_ns - still_s * 1e9 <= stall.end_ns:
                return f"capsize itself stood still for {still_s:g} s"
        down = sorted({node for line in vitals for node in line.texts("down") if node in stall.nodes})
        if down and (stall.name != DID_NOT_RECOVER or 2 * len(down) >= len(self.nodes)):
            return f"the process of {down[0]} was not running"
        cpus = statistics.mean(shares)
        if cpus < STARVED_CPUS or (cpus < ENOUGH_CPUS and stall.seconds * cpus / ENOUGH_CPUS < self._usual_limit_s):
            return f"the machine was busy: a process got only {cpus:.2f} of a processor"
        if (fsync_s := max(line.number("fsync_s") or 0.0 for line in vitals)) >= SLOW_FSYNC_S:
            return f"the machine was busy: an fsync took {fsync_s:.1f} s"
        return ""

    # -- while faults last -------------------------------------------------------------------------------------------
    def during_faults(self) -> Iterator[Stall]:
        """Yield the stalls during the load. Those without a `limit_s` are not proven to be too long."""
        end_ns = self.timeline.began_ns("recover")
        if end_ns is None or not self.election_s or "by-hand" in self.timeline.phases:
            return
        backoff_ns = int(self.limit_s * 1e9)
        for period in periods(
            self.timeline, self.nodes, end_ns, max_backoff_ns=backoff_ns, alive_again=self._alive_again_ns
        ):
            if period.end_ns - period.start_ns >= self.election_s * 1e9:
                yield from map(self._with_facts, self._of_the_majority(period))
                yield from map(self._with_facts, self._of_single_nodes(period))

    def _of_the_majority(self, period: Period) -> Iterator[Stall]:
        served_ns = self._acknowledged_ns(self.nodes, period.start_ns, period.end_ns)
        columns = self.history.columns
        for start_ns, end_ns in pairwise([period.start_ns, *served_ns, period.end_ns]):
            if end_ns - start_ns < max(self.election_s, MIN_LIMIT_S / ELECTIONS) * 1e9:
                continue
            stall = self._in(period, MAJORITY_STALLED, period.majority, start_ns, end_ns)
            if period.conditions - self.claims:
                during = (columns.call_ns >= start_ns) & (columns.call_ns <= end_ns) & self._rows(period.majority)
                if np.any(self._writes & during & (columns.outcome == INFO)):
                    yield stall
                continue
            failed = [self._probes([node], start_ns, end_ns) for node in period.majority]
            if all(len(probes) >= MIN_PROBES for probes in failed):
                yield from self._if_long(replace(stall, end_ns=min(probes[-1].return_ns for probes in failed)))

    def _of_single_nodes(self, period: Period) -> Iterator[Stall]:
        if period.conditions:
            return
        stalls: list[Stall] = []
        for node in (node for node in period.majority if node not in self._exempt):
            probes = self._probes([node], period.start_ns, period.end_ns)
            marks = self._acknowledged_ns([node], period.start_ns, period.end_ns) if probes else []
            marks += [probe.return_ns for probe in probes if not probe.owed]
            for start_ns, end_ns in pairwise([period.start_ns, *sorted(marks), period.end_ns]):
                owed = [probe for probe in probes if probe.owed and start_ns <= probe.call_ns <= end_ns]
                if len(owed) >= MIN_PROBES and (since_ns := self._others_served_ns(start_ns, owed[-1].return_ns)):
                    stall = self._in(period, NODE_STALLED, (node,), since_ns, owed[-1].return_ns)
                    stalls += [] if self._is_catching_up(stall) else self._if_long(stall)
        yield from _joined(stalls)

    def _others_served_ns(self, start_ns: int, end_ns: int) -> int | None:
        """Return since when the cluster acknowledged writes until `end_ns`, without a pause of an election time."""
        since_ns = end_ns
        for time_ns in reversed(self._acknowledged_ns(self.nodes, start_ns, end_ns)):
            if since_ns - time_ns > limit_s(self.election_s) / ELECTIONS * 1e9:
                break
            since_ns = time_ns
        return since_ns if since_ns < end_ns else None

    def _is_catching_up(self, stall: Stall) -> bool:
        """Return whether the node was still applying entries that others had applied long before: slow, not stuck."""
        for earlier, later in pairwise(line.child("statuses") for line in self._vitals(stall.start_ns, stall.end_ns)):
            before, after = (statuses.child(stall.nodes[0]).whole("applied_index") for statuses in (earlier, later))
            ahead = max((earlier.child(node).whole("applied_index") or 0 for node in earlier), default=0)
            if before is not None and after is not None and before < after < ahead:
                return True
        return False

    def _in(self, period: Period, name: str, nodes: tuple[str, ...], start_ns: int, end_ns: int) -> Stall:
        others = tuple(node for node in self.nodes if node not in period.majority)
        return Stall(name, nodes, start_ns, end_ns, tuple(period.faults), others, tuple(sorted(period.conditions)))

    def _if_long(self, stall: Stall) -> list[Stall]:
        if stall.seconds >= self.limit_s:
            return [replace(stall, limit_s=self.limit_s)]
        return [stall] if stall.seconds >= self._usual_limit_s else []

    # -- after the last heal -----------------------------------------------------------------------------------------
    def after_the_last_heal(self) -> Iterator[Stall]:
        """Yield the stalls of the last write and of catching up; none if the run did not end as planned."""
        timeline = self.timeline
        unhealed = [fault for fault in timeline.faults.values() if fault.errors or fault.healed is False]
        broke = timeline.errors or any(self._exempt.isdisjoint(fault.targets) for fault in unhealed)
        if broke or "interrupted" in timeline.phases or "done" not in timeline.phases:
            return
        probes = [probe for probe in self.probes if probe.final]
        if not probes:
            return
        start_ns, end_ns = min(probe.call_ns for probe in probes), probes[-1].return_ns
        if not any(probe.ok for probe in probes):
            yield self._at_the_end(DID_NOT_RECOVER, self.nodes, start_ns, end_ns)
            return
        last = {probe.node: probe for probe in probes}
        since_ns = min(probe.return_ns for probe in probes if probe.ok)
        stalls = [
            self._at_the_end(NODE_STALLED, (node,), since_ns, probe.return_ns)
            for node, probe in sorted(last.items())
            if probe.owed and node not in self._exempt and not self._is_down(node, since_ns)
        ]
        long = [stall for stall in stalls if stall.seconds >= MIN_LIMIT_S and not self._is_catching_up(stall)]
        yield from map(self._with_facts, _joined(long))
        yield from self._left_behind()

    def _is_down(self, node: str, since_ns: int) -> bool:
        """Return whether the node's process had ended: that is a crash, which another checker reports."""
        return any(node in line.texts("down") for line in self._vitals(since_ns, self.history.last_ns))

    def _left_behind(self) -> Iterator[Stall]:
        compared = [JsonObject.of(line.value).child("behind") for line in self.timeline.lines("replicas")]
        reported = {n for behind in compared for n in behind if (behind.child(n).number("still_s") or 0) >= STILL_S}
        for line in self.timeline.lines("catch-up")[-1:]:
            value = JsonObject.of(line.value)
            behind = value.child("behind")
            stuck = [node for node in behind if (behind.child(node).number("still_s") or 0) >= STILL_S]
            if nodes := tuple(node for node in stuck if node not in self._exempt | reported):
                stall = self._at_the_end(LEFT_BEHIND, nodes, value.whole("since_ns") or 0, line.time_ns)
                yield replace(stall, goal=value.whole("goal"), errors={}, last_write_ns={})

    def _at_the_end(self, name: str, nodes: tuple[str, ...], start_ns: int, end_ns: int) -> Stall:
        """Return a stall that lasted until capsize gave up."""
        return self._with_facts(Stall(name, nodes, start_ns, end_ns, limit_s=self._recovery_s, final=True))


def _joined(stalls: Sequence[Stall]) -> Iterator[Stall]:
    """Yield one stall for nodes that stalled at the same time, with the time that they have in common."""
    if len(stalls) > 1 and len({stall.limit_s is None for stall in stalls}) == 1:
        start_ns, end_ns = max(stall.start_ns for stall in stalls), min(stall.end_ns for stall in stalls)
        if end_ns - start_ns >= min(stall.end_ns - stall.start_ns for stall in stalls) * 0.9:
            nodes = tuple(node for stall in stalls for node in stall.nodes)
            yield replace(stalls[0], nodes=nodes, start_ns=start_ns, end_ns=end_ns)
            return
    yield from stalls
