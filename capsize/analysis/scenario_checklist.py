"""Reads from a test's files which of its scenarios passed or were missed."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from capsize.analysis.ignoring import DID_NOT_RECOVER, finding_name
from capsize.analysis.scenario_results import FIGURE, Outcome, ScenarioResult, Unplayed, combine, figure_of, results_of
from capsize.checker.cluster.leaked_cuts import find_leak
from capsize.history.cluster.scenarios import EVERY_NODE, LACKS, is_reached
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict

PROBLEM = "problem"
"""In run.json and in the figure: why the cluster could take no further scenario."""
ENDED = "the run ended first"


def list_scenarios(timeline: Timeline, run: Mapping[str, Any]) -> list[Verdict]:
    """Return a verdict whose figures are the checklist, as yet without failures; none for a test without scenarios.

    The verdict is unknown if the cluster did not recover from a scenario.
    """
    recorded = [fault for fault in timeline.faults.values() if fault.step == SCENARIO]
    figures = figure_of(combine(_result(fault, timeline) for fault in recorded if fault.name != EVERY_NODE))
    for fault in recorded:
        if fault.name == EVERY_NODE:
            figures["every_node"] = dict(fault.detail("probe")) if fault.landed else {"reason": _reason(fault)}
    if problem := JsonObject.of(run).text(PROBLEM):
        return [Verdict(FIGURE, {Axis.COVERAGE: Finding("unknown", (problem,))}, figures={**figures, PROBLEM: problem})]
    return [Verdict(FIGURE, {}, figures=figures)] if recorded else []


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
    if (leak := find_leak(timeline)) and leak.cuts_within(scenario.lines[0].fault_id):
        return replace(result, outcome=Outcome.UNKNOWN, reason=leak.reason, is_reached=False)
    if scenario.landed:
        return result
    if scenario.errors:
        return replace(result, outcome=Outcome.UNKNOWN, reason=_reason(scenario))
    unplayed = None
    if detail.get("left") is True:
        unplayed = Unplayed.NO_TIME
    elif detail.get("impossible") is True:
        unplayed = Unplayed.IMPOSSIBLE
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


def with_failure(verdict: Verdict) -> Verdict:
    """Return the verdict with a checklist in which no scenario of a failed or undecided test has passed.

    A test has one verdict. So its only scenario has failed; of several, `shrink` finds those that matter.
    """
    results, safety = results_of(verdict), verdict.axes.get(Axis.SAFETY, Finding(True))
    if not results or (verdict.valid is not False and safety.valid is True):
        return verdict
    if verdict.valid is False and len(results) == 1:
        lead = next(iter(verdict.anomalies), None)
        failure = replace(results[0], outcome=Outcome.FAILED, reason=None, unplayed=None)
        known_bug = None if lead is None or lead.known_bug is None else lead.known_bug.name
        results = [replace(failure, anomaly=finding_name(lead) if lead else DID_NOT_RECOVER, known_bug=known_bug)]
    else:
        reason = "its test has failed" if verdict.valid is False else next(iter(safety.because), None)
        has_ended = (Outcome.PASSED, Outcome.WITHOUT_EVIDENCE)
        results = [replace(r, outcome=Outcome.UNKNOWN, reason=reason) if r.outcome in has_ended else r for r in results]
    return replace(verdict, figures={**verdict.figures, FIGURE: {**verdict.figures[FIGURE], **figure_of(results)}})
