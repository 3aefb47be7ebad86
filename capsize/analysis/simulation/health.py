"""Crashes and stalls of a simulated run, and whether it proves anything."""

from collections.abc import Sequence
from dataclasses import replace

from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import Crash, SimulationFacts
from capsize.analysis.simulation.missed_deadlines import missed_anomaly
from capsize.checker.explain.stalls import as_anomaly
from capsize.checker.liveness.stall import DID_NOT_RECOVER
from capsize.diagnosis.crash_output import shortened, signature
from capsize.history.columns import OK
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict

NEVER = "never-succeeded"


def check_health(evidence: SimulatedEvidence) -> list[Verdict]:
    """Check for crashes and stalls, and whether enough operations succeeded to prove anything."""
    facts, history = evidence.facts, evidence.history
    crashes = [_crash_anomaly(crash) for crash in facts.crashes]
    stalls = [as_anomaly(stall) for stall in facts.stalls]
    if facts.missed is not None:
        stalls.append(missed_anomaly(facts.missed))
    not_recovered = [Anomaly(DID_NOT_RECOVER, (facts.not_recovered,))] if facts.not_recovered else []
    stalls, not_recovered = _with_last_states(stalls, facts), _with_last_states(not_recovered, facts)
    never_succeeded = [
        Anomaly(NEVER, (reason,), details={"signature": f})
        for f, reason in facts.never_succeeded.items()
        if f == facts.must_succeed
    ]
    succeeded = int((history.columns.outcome == OK).sum())
    axes: dict[Axis, Finding] = {}
    if facts.broken_rule is None:  # otherwise the run ended before liveness was checked
        axes[Axis.LIVENESS] = _finding(never_succeeded or not_recovered or stalls)
    if crashes:
        axes[Axis.SAFETY] = _finding(crashes)
    axes[Axis.COVERAGE] = _check_coverage(facts, succeeded, len(history))
    figures = {
        "succeeded": succeeded,
        "operations": len(history),
        "keys": len(history.keys()),
        "landed": facts.landed,
        "virtual_s": facts.virtual_s,
        "events": facts.answered,
    }
    return [Verdict("health", axes, (*crashes, *not_recovered, *stalls, *never_succeeded), figures)]


def _crash_anomaly(crash: Crash) -> Anomaly:
    output = shortened(crash.output, crash.end)
    reason = f"The core of {crash.node} stopped itself after {crash.at_us / 1e6:.3f} s: {output}"
    details = {"node": crash.node, "signature": signature(crash.output, crash.end)}
    facts = Facts(kind="crashed", nodes=(crash.node,), time_ns=crash.at_us * 1000)
    return Anomaly("crashed", (reason,), details=details, facts=facts)


def _with_last_states(anomalies: Sequence[Anomaly], facts: SimulationFacts) -> list[Anomaly]:
    """Add what each node reported last. A core with its own trace has it there."""
    if facts.full_traces:
        return list(anomalies)
    return [replace(anomaly, details={**anomaly.details, "last_states": facts.last_states}) for anomaly in anomalies]


def _finding(anomalies: Sequence[Anomaly]) -> Finding:
    return Finding(not anomalies, tuple(anomaly.because[0] for anomaly in anomalies))


def _check_coverage(facts: SimulationFacts, succeeded: int, operations: int) -> Finding:
    gaps: list[str] = []
    if succeeded < facts.min_successes:
        gaps.append(f"only {succeeded} of {operations} operations succeeded")
    gaps += facts.never_succeeded.values()
    return Finding("unknown", tuple(gaps)) if gaps else Finding(True)
