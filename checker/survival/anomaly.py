"""The anomaly of a stage: the field that differs, its two values, and the step that changed it."""

from collections.abc import Iterator, Sequence
from typing import Any

from capsize.checker.spec.text import call_text
from capsize.checker.survival.comparison import Comparison
from capsize.checker.survival.differences import MISSING, Difference
from capsize.checker.survival.observations import Mismatch
from capsize.checker.survival.stages import STEP_NAMES, Refusal, SurvivalStep, query_to_json
from capsize.history.operation import thaw
from capsize.history.verdict import Anomaly, Facts
from capsize.text.formatting import count, value_text
from capsize.text.joining import joined

DIVERGED, CHANGED = "state-diverged", "state-changed"
STEP_EVENTS = {
    SurvivalStep.LEADER_CHANGE: "takes over as leader",
    SurvivalStep.RESTART: "killed and restarted",
    SurvivalStep.SNAPSHOT: "asked for a snapshot",
    SurvivalStep.SNAPSHOT_RESTART: "killed and restarted, after a snapshot",
    SurvivalStep.UPGRADE: "upgraded",
}
MAX_VALUE = 60
MAX_FIELDS, MAX_STORED_FIELDS = 4, 100


def anomaly_of(
    comparison: Comparison, mismatches: Sequence[Mismatch], proof: str, alike: Sequence[Mismatch] = ()
) -> Anomaly:
    """Return one anomaly for the mismatches of a stage. `proof` says why they are a bug.

    Its example is a lost object, or else the shortest difference. Those that are only `alike` are counted with them.
    """
    lost = {each.query.key for each in (*mismatches, *alike) if _has_vanished(comparison, each)}
    example = min(mismatches, key=lambda each: (each.query.key not in lost, _length(each.difference)))
    stage, query, mismatches = example.stage, example.query, [*mismatches, *alike]
    is_lost = query.key in lost
    fields = list(dict.fromkeys(each.name for each in (example, *mismatches)))[:MAX_STORED_FIELDS]
    expected, actual = (heard.answer(query, node) for heard, node, _ in example.sides)
    details = {
        "step": stage.step.value,
        "query": query_to_json(query),
        "path": example.difference.text,
        "fields": fields,
        "expected_answer": _as_json(expected),
        "actual_answer": _as_json(actual),
        "lost_objects": sorted(thaw(list(lost)), key=repr),
    }
    left, right = (_answer(example, value) for _, _, value in example.sides)
    if is_lost:
        left, right = (f"{call_text(query)} → {_text(answer)}" for answer in (expected, actual))
    events = [_event(example.left_nodes, example.left_round.time_ns, left, "proof")]
    if stage.step in STEP_EVENTS:
        events.append(_event(stage.facts.texts("nodes"), stage.time_ns, STEP_EVENTS[stage.step], "context"))
    events.append(_event(example.right_nodes, stage.last.time_ns, right, "violation"))
    because = [_loss(example, len(lost)) if is_lost else _headline(example), proof]
    because += _extent(comparison, example, mismatches, fields)
    if not is_lost and not comparison.seen.settings.rule(query).has_body and (name := name_to_declare(example)):
        because.append(f'If this field need not be replicated, declare it: @query(ignore=["{name}"]).')
    return Anomaly(
        DIVERGED if example.is_between_nodes else CHANGED,
        tuple(because),
        events=tuple(sorted((each for group in events for each in group), key=lambda event: event["at_s"])),
        key=query.key,
        details=details,
        facts=Facts(after=stage.step.value, nodes=example.right_nodes, time_ns=stage.last.time_ns),
    )


def name_to_declare(mismatch: Mismatch) -> str | None:
    """Return the name with which `ignore` or `compare` would reach the place; None if it has none."""
    return next((step for step in reversed(mismatch.difference.right_path) if isinstance(step, str)), None)


def _has_vanished(comparison: Comparison, mismatch: Mismatch) -> bool:
    """Return whether the left side showed an object, and the right side shows nothing of it.

    If only some nodes have lost it, their other queries may still get the leader's answers.
    """
    (before, left, _), (now, right, _) = mismatch.sides
    rule, shows_state = comparison.seen.settings.rule, comparison.exemptions.shows_state
    queries = comparison.seen.queries_about(mismatch.query.key, now)
    if mismatch.is_between_nodes:
        queries = [query for query in queries if rule(query).local == rule(mismatch.query).local]
    return shows_state(mismatch.query, before, left) and not any(shows_state(query, now, right) for query in queries)


def _length(difference: Difference) -> int:
    return len(f"{difference.left}{difference.right}")


def _as_json(answer: Any) -> Any:
    return {"refused": answer.error} if isinstance(answer, Refusal) else answer


def _event(nodes: Sequence[str], time_ns: int, text: str, kind: str) -> list[dict[str, Any]]:
    return [{"node": node, "ev": text, "at_s": time_ns / 1e9, "shown_as": kind} for node in nodes]


def _text(value: Any) -> str:
    if isinstance(value, Refusal):
        return f"refused ({value_text(value.error, MAX_VALUE)})"
    return "missing" if value is MISSING else value_text(value, MAX_VALUE)


def _element(difference: Difference) -> str | None:
    """Return the element that only one of two lists has, unless the path names it by its id."""
    if not (difference.is_presence and difference.text.endswith("[]")):
        return None
    return _text(difference.right if difference.left is MISSING else difference.left)


def _answer(example: Mismatch, value: Any) -> str:
    path = example.difference.text
    if element := _element(example.difference):
        words = [path.removesuffix("[]"), "lacks" if value is MISSING else "has", element]
    else:
        words = [f"{path}:" if path else "", _text(value)]
    return f"{call_text(example.query)} → {' '.join(words).strip()}"


def _loss(example: Mismatch, objects: int) -> str:
    step = STEP_NAMES[example.stage.step]
    lost = "a whole object" if objects == 1 else f"{objects:,} whole objects"
    shows = f"{call_text(example.query)} answers as if it had never got a command"
    if example.is_between_nodes:
        return f"After {step}, {joined(example.right_nodes)} had lost {lost}: {shows}."
    return f"{step.capitalize()} lost {lost}: {shows}."


def _headline(example: Mismatch) -> str:
    difference, step, element = example.difference, STEP_NAMES[example.stage.step], _element(example.difference)
    path, call = difference.text.removesuffix("[]") if element else difference.text, call_text(example.query)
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


def _extent(
    comparison: Comparison, example: Mismatch, mismatches: Sequence[Mismatch], fields: Sequence[str]
) -> Iterator[str]:
    stage, upgraded = example.stage, comparison.seen.settings.upgraded
    queries = len({each.query for each in mismatches})
    if queries > 1 or len(fields) > 1:
        shown = [*fields[:MAX_FIELDS], *(["more"] if len(fields) > MAX_FIELDS else [])]
        yield f"In {queries:,} of {count(len(stage.last.answers), 'answer')}: {joined(shown)}."
    if upgraded and stage.step is not SurvivalStep.UPGRADE:
        yield f"{joined(upgraded)} had been upgraded during the load."
