"""Checks a finished run, with the same checkers as for real runs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.explain.stalls import as_anomaly
from capsize.checker.invariants import InvariantChecker
from capsize.checker.invariants.application import AppliedAgreement
from capsize.checker.invariants.elections import ElectedByMajority, ElectionSafety, VoteOnce
from capsize.checker.linearizability import check_linearizable
from capsize.checker.liveness.stall import DID_NOT_RECOVER
from capsize.checker.models import MODELS
from capsize.diagnosis.crash_output import shortened, signature
from capsize.diagnosis.disagreement import why_entries_differ
from capsize.diagnosis.elections import why_both_led
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict, merge
from capsize.simulator.checks.violations import Violation
from capsize.simulator.recorder import VOTE
from capsize.simulator.run import Run
from capsize.simulator.world import Crash
from capsize.trace.causality import SOME_APPLIED, EventKind
from capsize.trace.events import TraceEvent, one_by_one

BUDGET = Budget(steps=30_000)
"""Enough for nearly every key. The few others would take longer than many runs."""
REPORTED_EVENTS: set[EventKind] = {
    ("recover", None),
    ("become_leader", None),
    SOME_APPLIED,
    ("snapshot_installed", None),
}
"""The trace events of a core without its own trace. Invariants that need more are not checked."""
NEVER = "never-succeeded"
VIOLATION = "violation"
MAX_HEADLINE = 160
"""Characters. A longer sentence of a core stands under the headline, not in it."""


def check_simulation(run: Run) -> Verdict:
    """Check linearizability, Raft's invariants, recovery and crashes."""
    invariants = _check_invariants(run)
    linearizability = check_linearizable(History.of(run.clients.history), MODELS["kv"](), budget=BUDGET)
    parts = [invariants, linearizability] if invariants.figures["judged"] else [linearizability]
    if run.world.violation is not None:
        anomaly = _violation_anomaly(run.world.violation, run)
        parts.insert(0, Verdict("core", {Axis.SAFETY: _finding([anomaly])}, (anomaly,)))
    return merge("simulation", [*parts, _check_health(run)])


def _check_invariants(run: Run) -> Verdict:
    if run.about.traces:
        checker = InvariantChecker()
        for event in run.facts:
            for single in one_by_one(event) if event.ev == "apply" else (event,):
                checker.feed(single)
        return checker.verdict()
    has_votes = any(event.ev == VOTE for event in run.facts)
    kinds = REPORTED_EVENTS | {("recv", "RVR")} if has_votes else REPORTED_EVENTS
    checker = InvariantChecker(kinds={node.name: kinds for node in run.nodes.values()})
    members = tuple(node.name for node in run.nodes.values()) if has_votes and not run.changes_members else None
    counts: Counter[tuple[str, int]] = Counter()
    for event in run.facts:
        if event.ev == VOTE:
            own = event.x["from"] == event.node
            message = {"type": "RVR", "granted": True, **event.x}
            _feed_election(checker, replace(event, ev="send" if own else "recv", msg=message))
        elif event.ev not in ("send", "recv", VIOLATION):  # renumber the rest: a gap would mean that events were lost
            counts[event.node, event.inc] += 1
            checker.feed(replace(event, lc=counts[event.node, event.inc]))
            if members and event.ev == "become_leader":
                _feed_election(checker, replace(event, state=event.state._replace(cfg=members)))
    verdict = checker.verdict()
    return _add_causes(replace(verdict, anomalies=tuple(map(_with_time, verdict.anomalies))), run)


def _with_time(anomaly: Anomaly) -> Anomaly:
    """Return a violated invariant with the time of the event that completed it."""
    if anomaly.facts is None or not anomaly.events:
        return anomaly
    return replace(anomaly, facts=replace(anomaly.facts, time_ns=anomaly.events[-1]["mono"]))


def _feed_election(checker: InvariantChecker, event: TraceEvent) -> None:
    """Show an event only to the invariants that count votes. The others would also need the requests and refusals."""
    for invariant in checker.invariants:
        handler = invariant.handler(event.ev, event.msg.get("type"))
        if handler is not None and isinstance(invariant, VoteOnce | ElectedByMajority):
            handler(event, checker.cluster.replica(event.node))


def _add_causes(verdict: Verdict, run: Run) -> Verdict:
    """Add to terms with two leaders, and to indexes with two entries, how that could happen."""
    anomalies: list[Anomaly] = []
    extended: dict[str, str] = {}
    for anomaly in verdict.anomalies:
        cause = _find_cause(anomaly, run)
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


def _find_cause(anomaly: Anomaly, run: Run) -> str | None:
    """Return what made an anomaly possible, if that is clear."""
    recorder = run.world.recorder
    elected = {} if run.changes_members else recorder.elected
    if anomaly.name == ElectionSafety.name:
        leaders = dict.fromkeys((event["node"], event["st"]["term"]) for event in anomaly.events)
        first, second = map(elected.get, leaders) if len(leaders) == 2 else (None, None)
        return why_both_led(first, second, len(run.nodes)) if first and second else None
    if anomaly.name == AppliedAgreement.name and "entries" in anomaly.details:
        (index, *first), (_, *second) = anomaly.details["entries"]
        return why_entries_differ(recorder.reports, index, [tuple(first), tuple(second)], elected, len(run.nodes))
    return None


def _check_health(run: Run) -> Verdict:
    """Check for crashes and stalls, and whether enough operations succeeded to prove anything."""
    crashes = [_crash_anomaly(crash) for crash in run.world.crashes]
    stalls = [as_anomaly(stall) for stall in run.liveness.stalls]
    not_recovered = [Anomaly(DID_NOT_RECOVER, (run.not_recovered,))] if run.not_recovered else []
    stalls, not_recovered = _with_last_states(stalls, run), _with_last_states(not_recovered, run)
    never_succeeded: list[Anomaly] = []
    if (required := run.settings.must_succeed) in run.successes.never_succeeded:
        reason = run.successes.describe_failure(required)
        never_succeeded.append(Anomaly(NEVER, (reason,), details={"signature": required}))
    succeeded = sum(operation.outcome == "ok" for operation in run.clients.history)
    axes: dict[Axis, Finding] = {}
    if run.world.violation is None:  # otherwise the run ended before liveness was checked
        axes[Axis.LIVENESS] = _finding(never_succeeded or not_recovered or stalls)
    if crashes:
        axes[Axis.SAFETY] = _finding(crashes)
    axes[Axis.COVERAGE] = _check_coverage(run, succeeded)
    figures = {
        "succeeded": succeeded,
        "operations": len(run.clients.history),
        "landed": run.nemesis.landed,
        "virtual_s": round(run.now / 1e6, 3),
        "events": run.asked,
    }
    return Verdict("health", axes, (*crashes, *not_recovered, *stalls, *never_succeeded), figures)


def _crash_anomaly(crash: Crash) -> Anomaly:
    output = shortened(crash.output, crash.end)
    reason = f"The core of {crash.node} stopped itself after {crash.at_us / 1e6:.3f} s: {output}"
    details = {"node": crash.node, "signature": signature(crash.output, crash.end)}
    facts = Facts(kind="crashed", nodes=(crash.node,), time_ns=crash.at_us * 1000)
    return Anomaly("crashed", (reason,), details=details, facts=facts)


def _violation_anomaly(violation: Violation, run: Run) -> Anomaly:
    """Return the anomaly of a broken rule. Only a recorded run has its events and messages."""
    node, recorder, at_s = violation.node, run.world.recorder, violation.at_us / 1e6
    broke = f'{node} broke the rule "{violation.name}" at {at_s:.3f} s'
    details: dict[str, Any] = {
        "node": node,
        "at_s": at_s,
        "rule": violation.name,
        "sentence": violation.sentence,
        "advice": violation.advice,
    }
    events: list[TraceEvent] = []
    if recorder.records_messages:
        named = [recorder.events_of(cause, node) for cause in violation.causes]
        known = {ends[0].msg["id"]: ends for ends in named if ends}.values()
        messages = sorted(known, key=lambda ends: (ends[-1].at_ns, ends[-1].order))
        details["messages"] = [_message_facts(*ends) for ends in messages]
        if unknown := named.count([]):
            details["unknown_messages"] = unknown
        events = [ends[-1] for ends in messages] + [event for event in run.facts if event.ev == VIOLATION]
    summary = f"{broke}." if len(violation.sentence) > MAX_HEADLINE else None
    facts = Facts(kind=VIOLATION, nodes=(node,), time_ns=violation.at_us * 1000, summary=summary)
    recorded = tuple(event.to_json() for event in events)
    return Anomaly(VIOLATION, (f"{broke}: {violation.sentence}",), events=recorded, details=details, facts=facts)


def _message_facts(sent: TraceEvent, arrived: TraceEvent | None = None) -> dict[str, Any]:
    facts = {"from": sent.node, "to": sent.msg["to"], "kind": sent.msg["type"], "sent_ns": sent.at_ns}
    return facts if arrived is None else {**facts, "arrived_ns": arrived.at_ns}


def _with_last_states(anomalies: Sequence[Anomaly], run: Run) -> list[Anomaly]:
    """Add what each node reported last; nothing for one that is down. A core with its own trace has it there."""
    if run.about.traces or not anomalies:
        return list(anomalies)
    states = {node.name: run.liveness.status(node) if node.up else {} for node in run.world.in_service}
    return [replace(anomaly, details={**anomaly.details, "last_states": states}) for anomaly in anomalies]


def _finding(anomalies: Sequence[Anomaly]) -> Finding:
    return Finding(not anomalies, tuple(anomaly.because[0] for anomaly in anomalies))


def _check_coverage(run: Run, succeeded: int) -> Finding:
    gaps: list[str] = []
    needed = run.min_successes if run.settings.load.only is None else 1  # a shrunk trial has few requests
    if succeeded < needed:
        gaps.append(f"only {succeeded} of {len(run.clients.history)} operations succeeded")
    gaps += map(run.successes.describe_failure, run.successes.never_succeeded)
    return Finding("unknown", tuple(gaps)) if gaps else Finding(True)
