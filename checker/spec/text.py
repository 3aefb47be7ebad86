"""Requests and answers of a `Spec` as text."""

import json
from typing import Any

from capsize.checker.spec.answers import SCALARS, AnyOrder, Including, as_answer
from capsize.checker.spec.ids import IdTable
from capsize.checker.spec.matching import Matcher
from capsize.checker.spec.timers import Timer
from capsize.history.operation import Invocation, Operation, thaw
from capsize.text.formatting import middle_out

LONGEST = 80
"""Of a longer answer, only the part that differs is shown."""
SAME_CHARACTERS = 10
"""Two long strings are shown from this many characters before their first difference."""


def json_text(value: Any) -> str:
    """Return an expected or an actual answer as JSON."""
    if isinstance(value, tuple):
        value = thaw(value)
    if isinstance(value, dict):
        fields = sorted(f"{json_text(name)}: {json_text(item)}" for name, item in value.items())
        return "{" + ", ".join([*fields, "…"] if isinstance(value, Including) else fields) + "}"
    if isinstance(value, list):
        items = map(json_text, value)
        return "[" + ", ".join(sorted(items) if isinstance(value, AnyOrder) else items) + "]"
    return json.dumps(value, ensure_ascii=False) if type(value) in SCALARS else repr(value)


def call_text(op: Invocation | Operation) -> str:
    """Return a request as the call of a method.

    >>> call_text(Invocation("finish", 3, {"job": "j1"}))
    'finish(job="j1")'
    """
    arguments = {} if op.value in (None, ()) else thaw(op.value)
    if not isinstance(arguments, dict):
        return f"{op.f}({brief(arguments)})"
    return f"{op.f}({', '.join(f'{name}={brief(value)}' for name, value in arguments.items())})"


def assertion_of(op: Operation, why: str, state: str) -> dict[str, Any]:
    """Return the facts of a wrong answer for a verdict. `why` is the model's reason, such as "expected 9"."""
    facts = {"call": call_text(op), "answer": brief(op.result), "why": why, "state": state}
    return facts | {"is_long": True} if len(json_text(op.result)) > LONGEST else facts


def brief(value: Any) -> str:
    """Return a value as JSON, without the middle of a long one."""
    return middle_out(json_text(value), LONGEST)


def state_text(value: Any, table: IdTable) -> str:
    """Return a part of a state as `brief` does, with words for its unknown ids."""
    try:
        return brief(table.marked(as_answer(value)))
    except TypeError, RecursionError:
        return f"<{type(value).__name__}>"


def timer_text(timer: Timer, table: IdTable) -> str:
    return f"{timer.method}({', '.join(state_text(each, table) for each in timer.arguments)})"


def _part(text: str, start: int) -> str:
    """Return a short part of a long string, as JSON."""
    end = start + 3 * SAME_CHARACTERS
    return json_text(("…" if start else "") + text[start:end] + ("…" if text[end:] else ""))


def expectation(expected: Any, actual: Any, matcher: Matcher, path: str = "") -> str:
    """Return the words after "expected": all of a short answer, or the first part of a long one that differs."""
    where = f" in {path.removeprefix('.')}" if path else ""
    # Within a part, both values are shown, so they share the room.
    is_long = max(len(json_text(expected)), len(json_text(actual))) > (LONGEST // 2 if path else LONGEST)
    if is_long and isinstance(expected, str) and isinstance(actual, str):
        differences = (at for at, pair in enumerate(zip(expected, actual, strict=False)) if pair[0] != pair[1])
        start = max(0, next(differences, min(len(expected), len(actual))) - SAME_CHARACTERS)
        return f"{_part(expected, start)}{where}, not {_part(actual, start)}"
    if is_long and isinstance(expected, dict) and isinstance(actual, dict):
        named = {name: item for name, item in expected.items() if isinstance(name, str)}
        for name in sorted(named):
            if name not in actual:
                return f"the field {brief(name)}{where}"
            if not matcher.match(named[name], actual[name], {}):
                return expectation(named[name], actual[name], matcher, f"{path}.{name}")
        if len(named) == len(expected) < len(actual):
            return f"no field {brief(min(actual.keys() - named.keys()))}{where}"
    if is_long and isinstance(expected, list) and isinstance(actual, list):
        if len(expected) == len(actual) and not isinstance(expected, AnyOrder):
            for index, (wanted, item) in enumerate(zip(expected, actual, strict=True)):
                if not matcher.match(wanted, item, {}):
                    return expectation(wanted, item, matcher, f"{path}[{index}]")
        left = list(actual)
        for wanted in sorted(expected, key=json_text):
            partner = next((index for index, item in enumerate(left) if matcher.match(wanted, item, {})), None)
            if partner is None:
                return f"the item {brief(wanted)}{where}"
            del left[partner]
        if left:
            return f"no further item {brief(left[0])}{where}"
    return f"{brief(expected)}{where}, not {brief(actual)}" if path else brief(expected)
