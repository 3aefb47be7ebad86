"""Reads from a run's files which scenarios passed, failed or were missed, on its own cluster and on the others."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from capsize.analysis.failed_scenarios import mark_failures
from capsize.analysis.scenario_results import (
    FIGURE,
    Outcome,
    ScenarioResult,
    Unplayed,
    combine,
    figure_of,
    results_of,
    results_of_lists,
)
from capsize.diagnosis.suspect_scenarios import with_time
from capsize.history.cluster.scenarios import EVERY_NODE, LACKS, is_reached
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict, most_severe, validity_name
from capsize.trace.clocks.origin import recorded_origin_ns

CLUSTER = "cluster"
"""In run.json, if the run may take several clusters: the `number` of this one, and its `scenarios`.

`is_again` says that it only plays scenarios again, `is_early` that it ended during them, and `problem` why it could
not take the next one.
"""
CLUSTERS = "clusters"
"""In the run.json that gives the verdict: the `number`, `folder`, `options` and `results` of each cluster."""
UNFINISHED = "unfinished"
"""In the same run.json: why no further cluster played what was left."""
SECOND_CLUSTER = "second_cluster"
"""In a run.json of release 0.10: the scenarios that a second cluster `reached`, or its `problem`."""
ENDED = "the run ended first"
MISSED_AGAIN = "missed_again"
"""In the figure: true if the cluster only played scenarios again, and reached none of them."""


def list_scenarios(timeline: Timeline, run: Mapping[str, Any]) -> list[Verdict]:
    """Return a verdict whose figures are the checklist, as yet without failures; none for a run without scenarios.

    The verdict is unknown if the cluster did not recover from a scenario, if it reached none of those that it played
    again, or if a further cluster was needed and did not run.
    """
    facts = JsonObject.of(run)
    cluster, second = facts.child(CLUSTER), facts.child(SECOND_CLUSTER)
    recorded = [fault for fault in timeline.faults.values() if fault.step == SCENARIO]
    results = [_result(fault, timeline) for fault in recorded if fault.name != EVERY_NODE]
    unrecorded = [name for name in cluster.texts("scenarios") if all(fault.name != name for fault in recorded)]
    results += [ScenarioResult(name, Outcome.MISSED, ENDED, unplayed=Unplayed.ENDED) for name in unrecorded]
    results += results_of_lists({**second, "impossible": facts.child("unplayable")}, is_valid=True)
    results = [replace(result, cluster=cluster.whole("number") or 1) for result in combine(results)]
    figures = figure_of(results)
    for fault in recorded:
        if fault.name == EVERY_NODE:
            figures["every_node"] = dict(fault.detail("probe")) if fault.landed else {"reason": _reason(fault)}
    if second.texts("reached"):
        figures[SECOND_CLUSTER] = dict(second)
    problems = [cluster.text("problem"), facts.text(UNFINISHED), second.text("problem")]
    if cluster.get("is_again") is True and all(result.outcome == Outcome.MISSED for result in results):
        figures[MISSED_AGAIN] = True
        problems.append("this cluster reached none of the scenarios that it played again")
    because = tuple(filter(None, problems))
    axes = {Axis.COVERAGE: Finding("unknown", because)} if because else {}
    return [Verdict(FIGURE, axes, figures=figures)] if axes or any(figures.values()) else []


def _result(scenario: RecordedFault, timeline: Timeline) -> ScenarioResult:
    detail = JsonObject.of(scenario.detail("probe" if scenario.landed else "skip"))
    result = ScenarioResult(
        scenario.name,
        Outcome.PASSED if is_reached(scenario) else Outcome.WITHOUT_EVIDENCE,
        seconds=round(((scenario.over_ns or scenario.lines[-1].time_ns) - scenario.start_ns) / 1e9, 3),
        is_reached=is_reached(scenario),
        lacks=tuple(detail.texts(LACKS)),
        crashed_at=tuple(detail.texts("points")),
        crash_points=tuple(detail.texts("known")),
        is_hidden=detail.get("hidden") is True,
        wants_snapshots=detail.get("wants_snapshots") is True,
    )
    if scenario.landed:
        return result
    if scenario.errors:
        return replace(result, outcome=Outcome.UNKNOWN, reason=_reason(scenario))
    unplayed = None
    if detail.get("left") is True:
        unplayed = Unplayed.NO_TIME
    elif detail.get("ended") is True or _was_cut_short(scenario, timeline):
        unplayed = Unplayed.ENDED
    return replace(result, outcome=Outcome.MISSED, reason=_reason(scenario), unplayed=unplayed)


def _was_cut_short(scenario: RecordedFault, timeline: Timeline) -> bool:
    if scenario.over_ns is None:
        return True
    ends_ns = (timeline.began_ns(phase) for phase in ("stopped", "interrupted"))
    return any(end_ns is not None and end_ns <= scenario.over_ns for end_ns in ends_ns)


def _reason(fault: RecordedFault) -> str:
    return fault.skipped or str(fault.detail("error").get("error", ENDED))


def with_failures(verdict: Verdict, timeline: Timeline, run: Mapping[str, Any]) -> Verdict:
    """Return the verdict on a cluster with its failures in the checklist, and the results of other clusters."""
    if FIGURE not in verdict.figures:
        return verdict
    cluster = JsonObject.of(run).child(CLUSTER)
    timed = tuple(with_time(anomaly, recorded_origin_ns(run)) for anomaly in verdict.anomalies)
    marked = mark_failures(results_of(verdict), replace(verdict, anomalies=timed), timeline, cluster)
    results = [replace(result, cluster=cluster.whole("number") or 1) for result in marked]
    return with_other_clusters(_with_figures(verdict, figure_of(results)), run)


def with_other_clusters(verdict: Verdict, run: Mapping[str, Any]) -> Verdict:
    """Return the verdict on one cluster with the checklist of the whole run, if its run.json lists the clusters."""
    facts = JsonObject.of(run)
    clusters, number = facts.children(CLUSTERS), facts.child(CLUSTER).whole("number")
    if not clusters:
        return verdict
    results: list[ScenarioResult] = []
    for cluster in clusters:
        is_this = cluster.whole("number") == number
        own = results_of(verdict) if is_this else list(map(ScenarioResult.from_json, cluster.children("results")))
        alone = cluster.text("alone")
        has_passed = any(each.name == alone and each.outcome == Outcome.PASSED for each in own)
        if has_passed and cluster.text("verdict") == validity_name(True):  # the last checks may have been cut short
            results = [replace(each, passes_alone=True) if each.name == alone else each for each in results]
        results += own
    figures = figure_of(combine(results))
    figures[CLUSTERS] = [{key: value for key, value in cluster.items() if key != "results"} for cluster in clusters]
    if facts.text(UNFINISHED):
        figures[UNFINISHED] = facts.text(UNFINISHED)
    return _with_figures(verdict, figures)


def with_doubt(verdict: Verdict, reason: str) -> Verdict:
    """Return the verdict as `list_scenarios` will make it, now that its run.json says why the run is unfinished."""
    coverage = verdict.axes.get(Axis.COVERAGE, Finding(True))
    because = tuple(dict.fromkeys((*coverage.because, reason)))
    doubt = Finding(most_severe([coverage.valid, "unknown"]), because, {**coverage.checkers, reason: FIGURE})
    return replace(verdict, axes={**verdict.axes, Axis.COVERAGE: doubt})


def _with_figures(verdict: Verdict, figures: Mapping[str, Any]) -> Verdict:
    return replace(verdict, figures={**verdict.figures, FIGURE: {**verdict.figures.get(FIGURE, {}), **figures}})
