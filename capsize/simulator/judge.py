"""The verdict on a finished run, by the same checkers as for real runs."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from capsize.checker.budget import Budget
from capsize.checker.explain.stalls import as_anomaly
from capsize.checker.invariants import InvariantChecker
from capsize.checker.invariants.application import AppliedAgreement
from capsize.checker.invariants.elections import ElectionSafety
from capsize.checker.linearizability import check_linearizable
from capsize.checker.liveness.stall import DID_NOT_RECOVER
from capsize.checker.models import MODELS
from capsize.diagnosis.crash_output import shortened, signature
from capsize.diagnosis.disagreement import why_entries_differ
from capsize.diagnosis.elections import why_both_led
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, merge
from capsize.simulator.run import Run
from capsize.trace.causality import SOME_APPLIED, EventKind
from capsize.trace.events import one_by_one

BUDGET = Budget(steps=30_000)
"""Enough for nearly every key. The few others would take longer than many runs."""
FACTS: set[EventKind] = {("recover", None), ("become_leader", None), SOME_APPLIED, ("snapshot_installed", None)}
"""What the judge of Raft's rules can expect of a core. Rules that need more are not checked."""
NEVER = "never-succeeded"


def judge(run: Run) -> Verdict:
    """Return the verdict: on the answers to clients, Raft's rules, recovery and crashes."""
    rules = InvariantChecker(kinds=None if run.about.traces else {node.name: FACTS for node in run.nodes.values()})
    numbers: Counter[tuple[str, int]] = Counter()
    for fact in run.facts:
        if run.about.traces:
            for single in one_by_one(fact) if fact.ev == "apply" else (fact,):
                rules.feed(single)
        elif fact.ev not in ("send", "recv"):  # a gap in the numbers would mean that facts were lost
            numbers[fact.node, fact.inc] += 1
            rules.feed(replace(fact, lc=numbers[fact.node, fact.inc]))
    answers = check_linearizable(History.of(run.clients.history), MODELS["kv"](), budget=BUDGET)
    judged = _with_causes(rules.verdict(), run)
    parts = [judged, answers] if judged.figures["judged"] else [answers]
    return merge("simulation", [*parts, _health(run)])


def _with_causes(verdict: Verdict, run: Run) -> Verdict:
    """Add to terms with two leaders, and to indexes with two entries, how that could happen."""
    if run.about.traces or not verdict.anomalies:
        return verdict
    anomalies, longer = list(verdict.anomalies), dict[str, str]()
    for place, anomaly in enumerate(anomalies):
        if why := _cause(anomaly, run):
            reason = longer[anomaly.because[0]] = f"{anomaly.because[0]} {why}"
            anomalies[place] = replace(anomaly, because=(reason, *anomaly.because[1:]))
    axes = {
        axis: replace(finding, because=tuple(longer.get(reason, reason) for reason in finding.because))
        for axis, finding in verdict.axes.items()
    }
    return replace(verdict, axes=axes, anomalies=tuple(anomalies))


def _cause(anomaly: Anomaly, run: Run) -> str:
    """Return what made an anomaly possible; "" if that is not clear."""
    elected = {} if run.changes_members else run.elected
    if anomaly.name == ElectionSafety.name:
        leaders = dict.fromkeys((event["node"], event["st"]["term"]) for event in anomaly.events)
        first, second = map(elected.get, leaders) if len(leaders) == 2 else (None, None)
        return why_both_led(first, second, len(run.nodes)) if first and second else ""
    if anomaly.name == AppliedAgreement.name and "entries" in anomaly.details:
        (index, *first), (_, *second) = anomaly.details["entries"]
        return why_entries_differ(run.reports, index, [tuple(first), tuple(second)], elected, len(run.nodes))
    return ""


def _health(run: Run) -> Verdict:
    """Judge recovery, crashes, and whether the run proved anything."""
    anomalies: list[Anomaly] = []
    for crash in run.crashes:
        because = f"The core of {crash.node} stopped itself after {crash.at_us / 1e6:.3f} s: {shortened(crash.words)}"
        details = {"node": crash.node, "signature": signature(crash.words)}
        anomalies.append(Anomaly("crashed", (because,), details=details))
    stalls = [as_anomaly(stall) for stall in run.liveness.stalls]
    stuck = [run.stuck] if run.stuck else [stall.because[0] for stall in stalls]
    axes = {Axis.LIVENESS: Finding(False, tuple(stuck)) if stuck else Finding(True)}
    if anomalies:
        axes[Axis.SAFETY] = Finding(False, tuple(anomaly.because[0] for anomaly in anomalies))
    if run.stuck:
        anomalies.append(Anomaly(DID_NOT_RECOVER, (run.stuck,)))
    anomalies += stalls
    succeeded = sum(operation.outcome == "ok" for operation in run.clients.history)
    fruitless = {f: run.successes.sentence(f) for f in run.successes.fruitless}
    enough = run.enough if run.settings.load.only is None else 1  # a shrunk trial has few requests
    missing = [f"only {succeeded} of {len(run.clients.history)} operations succeeded"] if succeeded < enough else []
    missing += fruitless.values()
    axes[Axis.COVERAGE] = Finding("unknown", tuple(missing)) if missing else Finding(True)
    if why := fruitless.get(run.settings.must_succeed):
        axes[Axis.LIVENESS] = Finding(False, (why,))
        anomalies.append(Anomaly(NEVER, (why,), details={"signature": run.settings.must_succeed}))
    figures = {
        "succeeded": succeeded,
        "operations": len(run.clients.history),
        "landed": run.nemesis.landed,
        "virtual_s": round(run.now / 1e6, 3),
        "events": run.asked,
    }
    return Verdict("health", axes, tuple(anomalies), figures)
