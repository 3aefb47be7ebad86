"""Name the fields of an event as capsize does: `output` is the result, and `--field` may name others."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from capsize.errors import UsageError
from capsize.history.formats.chosen import READS, Chosen, option
from capsize.history.formats.vocabulary import PARTS, plain
from capsize.history.operation import OUTCOME_CODES

OWN = frozenset({
    "capsize", "version", "index", "time", "time_ns", "process", "type", "f", "key", "value", "result", "error", "node",
    "final", "final?", "meta",
})  # fmt: skip
"""The fields of events in capsize's own histories and in Jepsen's."""
_NAMES = {"client": "process", "op": "f", "outcome": "type", "start": "time", "end": "time"}
_ON_CALLS = frozenset({"key", "value", "old"})
_CONFIRMING = frozenset({"write", "put", "append", "enqueue", "delete", "release"})
"""Operations whose answers say nothing about values."""


@lru_cache(1024)
def other_name(field: str) -> str:
    """Return which of `key`, `value` and `result` a field with another name has; "" if it has none of them."""
    part = "" if field in OWN else PARTS.get(plain(field), "")
    return part if part in ("key", "value", "result") else ""


def as_event(event: Mapping[str, Any], chosen: Chosen, *, own: bool) -> dict[str, Any]:
    """Return an event with only our names for its fields.

    `own`: it is one of `history.jsonl`, with the answer in `result`. Jepsen's have the answer in `value`.
    """
    named = {name: item for name, item in event.items() if name in OWN}
    for name, item in event.items():
        part = other_name(name)
        if not part or name in chosen.ignored or part in chosen.places:
            continue
        if part in named and (part not in event or name.lower() == part):
            problem = f"one event has several fields for the {part}, such as {name!r}"
            raise UsageError(f"{problem}; choose with {option(part, name)}")
        named.setdefault(part, item)
    for part, place in chosen.places.items():
        name = _NAMES.get(part, part)
        called = named.get("type") == "invoke"
        if (part in _ON_CALLS and not called) or (part == "result" and called):
            continue
        if found := place.within(event):
            if part == "result" and named.get("f") in READS and place.lacks(event[found[0]], found[1]):
                problem = f"the answer {str(event[found[0]])[:80]} has no {place.path!r}; expected null for nothing"
                raise UsageError(f"--field: {problem}")
            named[name] = place.of(event[found[0]], found[1])
    if chosen.words:
        _reword(named, chosen, "result" if "result" in named or own else "value")
    if "old" in named:
        named["value"] = [named.pop("old"), named.get("value")]
    if "value" in chosen.places and named.get("type") != "invoke":
        named.pop("value", None)
    if not own and "result" in named:
        answer = named.pop("result")
        if named.get("type") == "ok" and named.get("f") not in _CONFIRMING:
            named["value"] = answer
    return named


def _reword(event: dict[str, Any], chosen: Chosen, answer: str) -> None:
    """Replace the user's words in an event. An answer may be a word for nothing, or for the outcome."""
    event["type"], event["f"] = chosen.word(event.get("type")), chosen.word(event.get("f"))
    meaning = chosen.words.get(str(event.get(answer)))
    if event["type"] == "ok" and meaning is not None:
        event[answer] = None
        event["type"] = meaning if meaning in OUTCOME_CODES else "ok"
