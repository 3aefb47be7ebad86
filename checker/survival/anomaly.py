"""The anomaly of a survey: the field that differs, its two values, and the step that changed it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from capsize.checker.spec.text import call_text
from capsize.checker.survival.comparison import Comparison, Mismatch
from capsize.checker.survival.differences import EACH, MISSING, ORDER, Difference
from capsize.checker.survival.surveys import STEP_NAMES, Step, Survey, query_to_json
from capsize.history.verdict import Anomaly, Facts
from capsize.text.formatting import count, value_text
from capsize.text.joining import joined

DIVERGED, CHANGED = "state-diverged", "state-changed"
STEP_EVENTS = {
    Step.LEADER_CHANGE: "takes over as leader",
    Step.RESTART: "killed and restarted",
    Step.SNAPSHOT: "asked for a snapshot",
    Step.SNAPSHOT_RESTART: "killed and restarted, after a snapshot",
    Step.UPGRADE: "upgraded",
}
MAX_VALUE = 60
MAX_FIELDS = 4


def anomaly_of(comparison: Comparison, survey: Survey, mismatches: Sequence[Mismatch]) -> Anomaly:
    """Return one anomaly for all mismatches. Its example is the shortest one."""
    example = min(mismatches, key=lambda each: len(f"{each.difference.left}{each.difference.right}"))
    query, difference = example.query, example.difference
    earlier = survey.last if example.is_between_nodes else comparison.before(survey)
    fields = list(dict.fromkeys(str(each.field) for each in (example, *mismatches)))
    details = {
        "step": survey.step.value,
        "query": query_to_json(query),
        "path": difference.path,
        "fields": fields,
        "expected_answer": earlier.answers[query][example.left_nodes[0]],
        "actual_answer": survey.last.answers[query][example.right_nodes[0]],
    }
    events = [_event(example.left_nodes, earlier.time_ns, _answer(example, difference.left), "proof")]
    if survey.step in STEP_EVENTS:
        events.append(_event(survey.facts.texts("nodes"), survey.time_ns, STEP_EVENTS[survey.step], "context"))
    events.append(_event(example.right_nodes, survey.last.time_ns, _answer(example, difference.right), "violation"))
    return Anomaly(
        DIVERGED if example.is_between_nodes else CHANGED,
        (_headline(survey, example), *_reasons(comparison, survey, example, mismatches, fields)),
        events=tuple(sorted((each for group in events for each in group), key=lambda event: event["at_s"])),
        key=query.key,
        details=details,
        facts=Facts(after=survey.step.value, nodes=example.right_nodes, time_ns=survey.last.time_ns),
    )


def _event(nodes: Sequence[str], time_ns: int, text: str, kind: str) -> list[dict[str, Any]]:
    return [{"node": node, "ev": text, "at_s": time_ns / 1e9, "shown_as": kind} for node in nodes]


def _text(value: Any) -> str:
    return "missing" if value is MISSING else value_text(value, MAX_VALUE)


def _element(difference: Difference) -> str | None:
    """Return the element that only one of two lists has, unless the path names it by its id."""
    if not (difference.is_presence and difference.path.endswith("[]")):
        return None
    return _text(difference.right if difference.left is MISSING else difference.left)


def _answer(example: Mismatch, value: Any) -> str:
    path = example.difference.path
    if element := _element(example.difference):
        words = [path.removesuffix("[]"), "lacks" if value is MISSING else "has", element]
    else:
        words = [f"{path}:" if path else "", _text(value)]
    return f"{call_text(example.query)} → {' '.join(words).strip()}"


def _headline(survey: Survey, example: Mismatch) -> str:
    difference, step, element = example.difference, STEP_NAMES[survey.step], _element(example.difference)
    path, call = difference.path.removesuffix("[]") if element else difference.path, call_text(example.query)
    subject = f"{path} in {call}" if path else f"the answer to {call}"
    left, right = _text(difference.left), _text(difference.right)
    suspects, others = joined(example.right_nodes), joined(example.left_nodes)
    if element and example.is_between_nodes:
        verb = "lacks" if difference.right is MISSING else "has"
        return f"After {step}, {subject} {verb} {element} on {suspects}, but not on {others}."
    if example.is_between_nodes:
        return f"After {step}, {subject} is {right} on {suspects}, but {left} on {others}."
    if element:
        change = f"removed {element} from" if difference.right is MISSING else f"added {element} to"
        return f"{step.capitalize()} {change} {subject}."
    return f"{step.capitalize()} changed {subject} from {left} to {right}."


def _reasons(
    comparison: Comparison, survey: Survey, example: Mismatch, mismatches: Sequence[Mismatch], fields: Sequence[str]
) -> Iterator[str]:
    if example.is_between_nodes:
        yield f"The cluster was healed and idle, and the nodes still differed after {survey.watched_s:.0f} s."
    else:
        control = comparison.surveys[comparison.surveys.index(survey) + 1]
        yield f"The cluster was idle. Left alone for {control.watched_s:.0f} s, the field did not change by itself."
    queries = len({each.query for each in mismatches})
    if queries > 1 or len(fields) > 1:
        shown = [*fields[:MAX_FIELDS], *(["more"] if len(fields) > MAX_FIELDS else [])]
        yield f"In {queries:,} of {count(len(survey.last.answers), 'answer')}: {joined(shown)}."
    if comparison.settings.upgraded and survey.step is not Step.UPGRADE:
        yield f"{joined(comparison.settings.upgraded)} had been upgraded during the load."
    names = [name for name in example.difference.field if name not in (EACH, ORDER)]
    if names:
        yield f'If this field need not be replicated, declare it: @query(ignore=["{names[-1]}"]).'
