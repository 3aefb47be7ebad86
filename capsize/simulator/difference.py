"""Describes the first difference between two answers of a core to the same event, in one short line."""

import base64
import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import zip_longest
from typing import Any

from capsize.simulator.drivers.core import Answer, Event
from capsize.text.formatting import count, visible

BEFORE, AFTER = 20, 28
"""Bytes or characters that are shown around the first one that differs."""
DECODERS: tuple[Callable[[str], bytes], ...] = (bytes.fromhex, partial(base64.b64decode, validate=True))
OTHER_ORDER = "in another order: does the driver or the library iterate over a hash map?"


def describe_event(event: Event) -> str:
    """Return an event without its data.

    >>> describe_event((65, 0, "message", 2, "AAE=", 3, "AAI="))
    '2 messages, the first from n2'
    """
    kind = event[2]
    if kind == "message":
        number = (len(event) - 3) // 2
        return f"{count(number, 'message')}{', the first' if number > 1 else ''} from n{event[3]}"
    return f"a {event[4]} request" if kind == "request" else f'the event "{kind}"'


def describe_difference(first: Answer, second: Answer) -> str:
    """Return where two unequal answers begin to differ.

    >>> describe_difference({"wake": 5}, {"wake": 7})
    '"wake" was 5, then 7.'
    """
    steps, others = first.get("do") or [], second.get("do") or []
    if steps == others or first.keys() != second.keys():
        return f"{_values(dict(first), dict(second))}."
    number, step, other = next((n, *pair) for n, pair in enumerate(zip_longest(steps, others), 1) if pair[0] != pair[1])
    if _step_text(step) != _step_text(other):
        text = f"step {number} was {_step_text(step)}, then {_step_text(other)}."
    else:
        text = f"in step {number}, {_step_text(step)}, {_values(step, other)}."
    sends, other_sends = _sends(steps), _sends(others)
    if sends != other_sends and sorted(sends) == sorted(other_sends):
        return f"{text} The same messages came {OTHER_ORDER}"
    if sorted(map(repr, steps)) == sorted(map(repr, others)):
        return f"{text} The same steps came {OTHER_ORDER}"
    return text


def _sends(steps: Sequence[Any]) -> list[str]:
    """Return the receivers and kinds. The data may have a counter, which differs with the order."""
    return [_step_text(step) for step in steps if step[0] == "send"]


def _step_text(step: Sequence[Any] | None) -> str:
    if step is None:
        return "missing"
    return visible(f'"send {step[3]} to n{step[1]}"' if step[0] == "send" else f'"{step[0]}"', 60)


def _values(first: Any, second: Any, name: str = "the data") -> str:
    """Return the innermost parts of two unequal JSON values that differ."""
    if isinstance(first, dict) and isinstance(second, dict):
        names: set[str] = {*first, *second}
        keys = sorted(names, key=lambda key: (key not in ("died", "stopped"), key))
        key = next(key for key in keys if key not in first or key not in second or first[key] != second[key])
        return _values(first.get(key), second.get(key), f'"{visible(key, 40)}"')
    if isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        return _values(*next(pair for pair in zip(first, second, strict=True) if pair[0] != pair[1]), name)
    if isinstance(first, str) and isinstance(second, str):
        for decode in DECODERS:
            with suppress(ValueError):
                return _excerpts(decode(first), decode(second), f"{name} (decoded)")
        return _excerpts(first, second, name)
    return _excerpts(json.dumps(first), json.dumps(second), name)


def _excerpts(first: str | bytes, second: str | bytes, name: str) -> str:
    at = next((at for at, (one, other) in enumerate(zip_longest(first, second)) if one != other), 0)
    start = max(0, at - BEFORE)

    def excerpt(data: str | bytes) -> str:
        part = data[start : at + AFTER]
        text = visible(part) if isinstance(part, str) else repr(part).removeprefix("b")
        return f"{'…' if start else ''}{text}{'…' if len(data) > at + AFTER else ''}"

    return f"{name} was {excerpt(first)}, then {excerpt(second)}"
