"""Raft's invariants in a simulated run: all of them on a full trace, and a few on what other cores report."""

from collections import Counter
from dataclasses import replace

from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import VOTE, SimulationFacts
from capsize.checker.invariants import InvariantChecker
from capsize.checker.invariants.application import AppliedAgreement
from capsize.checker.invariants.elections import ElectedByMajority, ElectionSafety, VoteOnce
from capsize.diagnosis.disagreement import why_entries_differ
from capsize.diagnosis.elections import why_both_led
from capsize.history.verdict import Anomaly, Verdict, with_each_anomaly
from capsize.trace.causality import SOME_APPLIED, EventKind
from capsize.trace.events import TraceEvent, one_by_one

REPORTED_EVENTS: set[EventKind] = {
    ("recover", None),
    ("become_leader", None),
    SOME_APPLIED,
    ("snapshot_installed", None),
}
"""The trace events of a core without its own trace. Invariants that need more are not checked."""


def check_invariants(evidence: SimulatedEvidence) -> list[Verdict]:
    """Check the trace; no verdict if no invariant can be checked on it."""
    verdict = _check_full_trace(evidence) if evidence.facts.full_traces else _check_reported_events(evidence)
    return [verdict] if verdict.figures["judged"] else []


def _check_full_trace(evidence: SimulatedEvidence) -> Verdict:
    checker = InvariantChecker()
    for event in evidence.events:
        for single in one_by_one(event) if event.ev == "apply" else (event,):
            checker.feed(single)
    return checker.verdict()


def _check_reported_events(evidence: SimulatedEvidence) -> Verdict:
    facts = evidence.facts
    has_votes = any(event.ev == VOTE for event in evidence.events)
    kinds = REPORTED_EVENTS | {("recv", "RVR")} if has_votes else REPORTED_EVENTS
    checker = InvariantChecker(kinds=dict.fromkeys(facts.nodes, kinds))
    members = tuple(facts.nodes) if has_votes and not facts.changes_members else None
    counts: Counter[tuple[str, int]] = Counter()
    for event in evidence.events:
        if event.ev == VOTE:
            own = event.x["from"] == event.node
            message = {"type": "RVR", "granted": True, **event.x}
            _feed_election(checker, replace(event, ev="send" if own else "recv", msg=message))
        elif event.ev not in ("send", "recv", "violation"):  # renumber the rest: a gap would mean that events were lost
            counts[event.node, event.inc] += 1
            checker.feed(replace(event, lc=counts[event.node, event.inc]))
            if members and event.ev == "become_leader":
                _feed_election(checker, replace(event, state=event.state._replace(cfg=members)))
    verdict = checker.verdict()
    return _add_causes(with_each_anomaly(verdict, _with_time), facts)


def _with_time(anomaly: Anomaly) -> Anomaly:
    """Return a violated invariant with the time of the event that completed it."""
    if anomaly.facts is None or not anomaly.events:
        return anomaly
    return replace(anomaly, facts=replace(anomaly.facts, time_ns=anomaly.events[-1]["mono"]))


def _feed_election(checker: InvariantChecker, event: TraceEvent) -> None:
    """Show an event only to the invariants that count votes. The others would also need the requests and refusals."""
    for invariant in checker.invariants:
        if isinstance(invariant, (VoteOnce, ElectedByMajority)):
            handler = invariant.handler(event.ev, event.msg.get("type"))
            if handler is not None:
                handler(event, checker.cluster.replica(event.node))


def _add_causes(verdict: Verdict, simulation: SimulationFacts) -> Verdict:
    """Add to terms with two leaders, and to indexes with two entries, how that could happen."""
    anomalies: list[Anomaly] = []
    extended: dict[str, str] = {}
    for anomaly in verdict.anomalies:
        cause = _find_cause(anomaly, simulation)
        if not cause:
            anomalies.append(anomaly)
            continue
        reason, *others = anomaly.because
        extended[reason] = f"{reason} {cause}"
        facts = anomaly.facts
        if facts is not None and facts.summary is not None:
            facts = replace(facts, summary=f"{facts.summary} {cause}")
        anomalies.append(replace(anomaly, because=(extended[reason], *others), facts=facts))
    if not extended:
        return verdict
    axes = {
        axis: replace(finding, because=tuple(extended.get(reason, reason) for reason in finding.because))
        for axis, finding in verdict.axes.items()
    }
    return replace(verdict, axes=axes, anomalies=tuple(anomalies))


def _find_cause(anomaly: Anomaly, facts: SimulationFacts) -> str | None:
    """Return what made an anomaly possible, if that is clear."""
    elected = {} if facts.changes_members else {(leader.name, term): leader for term, leader in facts.elections}
    if anomaly.name == ElectionSafety.name:
        leaders = dict.fromkeys((event["node"], event["st"]["term"]) for event in anomaly.events)
        first, second = map(elected.get, leaders) if len(leaders) == 2 else (None, None)
        return why_both_led(first, second, len(facts.nodes)) if first and second else None
    if anomaly.name == AppliedAgreement.name and "entries" in anomaly.details:
        (index, *first), (_, *second) = anomaly.details["entries"]
        return why_entries_differ(facts.reports, index, [tuple(first), tuple(second)], elected, len(facts.nodes))
    return None
