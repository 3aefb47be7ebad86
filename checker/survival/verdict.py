"""The verdict on whether the state survived.

state-diverged   idle nodes keep giving different answers to the same query
state-changed    a change of leader, a restart, a snapshot or an upgrade changed the answer of an idle cluster
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.trouble import Trouble, trouble_after_heal
from capsize.checker.spec.text import call_text
from capsize.checker.survival.anomaly import anomaly_of
from capsize.checker.survival.comparison import Assessment, Comparison, Result
from capsize.checker.survival.ignored_fields import Why
from capsize.checker.survival.surveys import SETTINGS, STEP_NAMES, Settings, Step, Survey, read_surveys
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.text.joining import joined

NAME = "survival"
DOUBTS = {
    Result.UNSETTLED: "did not settle; if that is expected, name the field in the query's `ignore`",
    Result.BEHIND: "differed, but the nodes are not known to have applied all entries (`applied_index` in the status)",
    Result.NEEDS_CONTROL: "changed, but the run ended before it could tell whether that happens by itself",
    Result.NEEDS_REPEAT: "changed once, which a late command with an unknown outcome can explain",
}


def check_survival(timeline: Timeline) -> Verdict | None:
    """Return the verdict on the surveys of a run; None if it has none. It names only the first step that failed."""
    surveys = read_surveys(timeline)
    if not surveys:
        return None
    if not timeline.lines(SETTINGS):
        reason = surveys[-1].facts.text("skipped") or "the run ended before"
        return Verdict(NAME, {Axis.COVERAGE: Finding("unknown", (f"the nodes' state was not compared: {reason}",))})
    comparison = Comparison(Settings.from_json(JsonObject.of(timeline.lines(SETTINGS)[-1].value)), surveys)
    unchecked = {_subject(each): each.facts.text("skipped") for each in surveys if "skipped" in each.facts}
    passed: list[Survey] = []
    doubts: list[str] = []
    was_cut_short = "interrupted" in timeline.phases or "done" not in timeline.phases
    for survey in comparison.surveys:
        if survey.step is Step.CONTROL:
            continue
        assessment = comparison.assess(survey)
        if assessment.result is Result.SAME:
            passed.append(survey)
            unchecked |= _unanswered_parts(comparison, survey)
        elif assessment.result is Result.UNANSWERED and was_cut_short:
            break
        elif assessment.result is Result.NEEDS_REPEAT:
            unchecked[_subject(survey)] = _doubt(survey, assessment)
        elif assessment.result not in (Result.DIVERGED, Result.CHANGED):
            doubts.append(f"after {STEP_NAMES[survey.step]}, {_doubt(survey, assessment)}")
        elif trouble := _trouble(timeline, comparison, survey, assessment):
            doubts.append(f"after {STEP_NAMES[survey.step]}, {_fields(assessment)} differed, but {trouble.reason}")
        else:
            anomaly = anomaly_of(comparison, survey, assessment.mismatches)
            return safety_verdict(NAME, [anomaly], _figures(comparison, passed, unchecked))
    figures = _figures(comparison, passed, unchecked)
    if doubts:
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", tuple(doubts))}, figures=figures)
    if was_cut_short:  # no answer differed, so this is no sign of a bug
        gap = Finding("unknown", ("the run ended while it checked that the state survives",))
        return Verdict(NAME, {Axis.COVERAGE: gap}, figures=figures)
    return safety_verdict(NAME, [], figures)


def _trouble(timeline: Timeline, comparison: Comparison, survey: Survey, assessment: Assessment) -> Trouble | None:
    """Return trouble of the machine that may have kept a node from catching up."""
    if not all(comparison.rests_on_time(survey, survey.last, each) for each in assessment.mismatches):
        return None
    return trouble_after_heal(timeline)


def _subject(survey: Survey) -> str:
    return f"the state after {STEP_NAMES[survey.step]}"


def _fields(assessment: Assessment) -> str:
    return joined(sorted({str(mismatch.field) for mismatch in assessment.mismatches})[:3])


def _doubt(survey: Survey, assessment: Assessment) -> str:
    if assessment.result is not Result.UNANSWERED:
        return f"{_fields(assessment)} {DOUBTS[assessment.result]}"
    query = next((f"{call_text(each)} of key {each.key}" for each in assessment.unanswered), "a query")
    errors = "; ".join(f"{node}: {error}" for node, error in survey.last.errors.items())
    return f"no node answered {query} within {(survey.last.time_ns - survey.time_ns) / 1e9:.0f} s ({errors})"


def _unanswered_parts(comparison: Comparison, survey: Survey) -> dict[str, str]:
    """Return what a survey without a difference could not compare, each with the reason."""
    answers = survey.last.answers
    answered = {query.f for query in answers}
    parts = {f"the query {f}": "no node answered it" for f in survey.facts.texts("queries") if f not in answered}
    if all(len(by_node) == 1 for by_node in answers.values()):
        parts["that the nodes agree"] = "only one node could be asked, or answered"
    elif comparison.settings.local:
        heard = {node for query in answers if query.f in comparison.settings.local for node in answers[query]}
        for node in sorted(survey.last.errors.keys() - heard):
            parts[f"the state of {node}"] = f"it did not answer: {survey.last.errors[node]}"
    return parts


def _figures(comparison: Comparison, passed: Sequence[Survey], unchecked: dict[str, str]) -> dict[str, Any]:
    ignored = dict.fromkeys(comparison.settings.ignored, Why.DECLARED.value)
    ignored |= {str(field): why.value for field, why in sorted(comparison.ignored.reasons.items())}
    answers = comparison.surveys[0].last.answers if comparison.surveys else {}
    return {
        "queries": len(answers),
        "nodes": max(map(len, answers.values()), default=0),
        "survived": list(dict.fromkeys(each.step.value for each in passed if _subject(each) not in unchecked)),
        "ignored": ignored,
        "unchecked": unchecked,
    }
