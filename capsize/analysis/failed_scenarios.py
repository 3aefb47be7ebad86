"""Assigns the failures of one cluster to its scenarios. That changes the checklist, never the verdict."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from capsize.analysis import library_verdict
from capsize.analysis.ignoring import DID_NOT_RECOVER, finding_name
from capsize.analysis.scenario_results import Outcome, ScenarioResult, Unplayed
from capsize.diagnosis.answering_node import AnsweringNodes
from capsize.diagnosis.root_cause import find_root_cause, first_sentence
from capsize.diagnosis.root_cause.consequences import DISKS
from capsize.diagnosis.suspect_scenarios import shown_ns, suspect_scenarios
from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Verdict

MAX_ANOMALIES = 500


def mark_failures(
    results: Sequence[ScenarioResult], verdict: Verdict, timeline: Timeline, cluster: JsonObject
) -> list[ScenarioResult]:
    """Return the results with the scenarios that failed or are unknown, and one more for a failure outside them.

    `cluster` is that key of run.json.
    """
    if verdict.valid is True:
        return list(results)
    last = _last_before_early_end(results, timeline, cluster)
    is_interrupted = "interrupted" in timeline.phases and "stopped" not in timeline.phases
    marks = _failures(verdict, timeline, last) if verdict.valid is False else {}
    if verdict.valid == "unknown" and last is not None and _is_early(results, cluster) and not is_interrupted:
        marks[last] = ScenarioResult(last, Outcome.UNKNOWN, cluster.text("problem") or _first_reason(verdict))
    safety = verdict.axes.get(Axis.SAFETY)
    if safety is not None and safety.valid == "unknown":
        for result in results:
            if result.outcome in (Outcome.PASSED, Outcome.WITHOUT_EVIDENCE):
                unknown = ScenarioResult(result.name, Outcome.UNKNOWN, next(iter(safety.because), None))
                marks.setdefault(result.name, unknown)
    marked = [_with_mark(result, marks[result.name]) if result.name in marks else result for result in results]
    return [*marked, marks[None]] if None in marks else marked


def _with_mark(result: ScenarioResult, mark: ScenarioResult) -> ScenarioResult:
    return replace(mark, seconds=result.seconds, is_reached=result.is_reached)


def _last_before_early_end(results: Sequence[ScenarioResult], timeline: Timeline, cluster: JsonObject) -> str | None:
    """Return the last scenario that began, if the cluster then ended early, or if it had nothing else to play."""
    begun = begun_scenarios(timeline)
    is_alone = len(begun) == 1 and (not cluster or cluster.get("is_again") is True)
    is_last = is_alone or _is_early(results, cluster)
    return begun[-1].name if begun and is_last and not _has_random_faults(timeline) else None


def _has_random_faults(timeline: Timeline) -> bool:
    return any(each.step is None and each.within is None and "intend" in each.last for each in timeline.faults.values())


def _is_early(results: Sequence[ScenarioResult], cluster: JsonObject) -> bool:
    return cluster.get("is_early") is True or any(result.unplayed == Unplayed.ENDED for result in results)


def _failures(verdict: Verdict, timeline: Timeline, last: str | None) -> dict[str | None, ScenarioResult]:
    """Return the first failure of each scenario, and under None the first one outside them."""
    faults_ns = [each.start_ns for each in timeline.faults.values() if each.step is None and "intend" in each.last]
    root_cause, answering = find_root_cause(verdict), AnsweringNodes(timeline)
    failures: dict[str | None, ScenarioResult] = {}
    has_other_causes = len({each.name for each in begun_scenarios(timeline)}) > 1 or _has_random_faults(timeline)
    for anomaly in _original(root_cause.order[:MAX_ANOMALIES], timeline, has_ended_early=last is not None):
        (name, is_in_doubt), at_ns = _scenario_of(anomaly, timeline, answering, last), shown_ns(anomaly)
        failure = ScenarioResult(
            name,
            Outcome.FAILED,
            first_sentence(anomaly),
            anomaly=finding_name(anomaly),
            known_bug=None if anomaly.known_bug is None else anomaly.known_bug.name,
            is_before_faults=all(at_ns is not None and at_ns < fault_ns for fault_ns in faults_ns),
            is_in_doubt=is_in_doubt and name is not None and has_other_causes,
        )
        failures.setdefault(name, failure)
    if not failures:
        reason = root_cause.sentence or None
        failures[last] = ScenarioResult(
            last, Outcome.FAILED, reason, anomaly=DID_NOT_RECOVER, is_before_faults=not faults_ns
        )
    return failures


def _scenario_of(
    anomaly: Anomaly, timeline: Timeline, answering: AnsweringNodes, last: str | None
) -> tuple[str | None, bool]:
    """Return the scenario that an anomaly belongs to, and whether that is in doubt.

    `last` is the one after which the cluster ended, if it did.
    """
    at_ns = shown_ns(anomaly)
    is_before = at_ns is not None and all(at_ns < each.start_ns for each in begun_scenarios(timeline))
    if is_before or anomaly.name.startswith(f"{library_verdict.FOLDER}-"):
        return None, False
    suspects = suspect_scenarios(timeline, anomaly, answering.of_anomaly(anomaly))
    # All voters had caught up before the last scenario began, so no earlier one has left a node behind.
    if last is not None and not anomaly.operations and all(each.was_over for each in suspects):
        return last, False
    return (suspects[0].scenario.name, suspects[0].was_over or suspects[0].is_idle) if suspects else (last, True)


def _original(anomalies: Sequence[Anomaly], timeline: Timeline, *, has_ended_early: bool) -> list[Anomaly]:
    """Return the anomalies that may be failures of their own.

    A cluster that failed during the load often fails the final checks, too, also on the keys of earlier scenarios.
    A missing sync does no harm by itself, and may show from the first write on, so it stands for no other failure.
    """
    end_ns = timeline.began_ns("recover")
    of_disks = [anomaly for anomaly in anomalies if anomaly.name in DISKS]
    others = [anomaly for anomaly in anomalies if anomaly.name not in DISKS]
    timed = [(anomaly, at_ns) for anomaly in others if (at_ns := shown_ns(anomaly)) is not None]
    if during_load := [anomaly for anomaly, at_ns in timed if end_ns is None or at_ns < end_ns]:
        return [*during_load, *of_disks]
    at_end = [anomaly for anomaly, _ in timed] or others
    return [*(at_end[:1] if has_ended_early else at_end), *of_disks]


def _first_reason(verdict: Verdict) -> str | None:
    axes = (Axis.SAFETY, Axis.LIVENESS, Axis.HARNESS, Axis.COVERAGE)
    return next((reason for axis in axes for reason, _ in verdict.reasons(axis)), None)
