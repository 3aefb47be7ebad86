"""Read events as JSON objects, in an array or one after the other: Jepsen's histories and capsize's own.

An event has `type`, `f` and `process`. With `time_ns` it is an event of `history.jsonl` (docs/history-format.md), else
one of Jepsen's, whose `value` on an ok line is the answer. Names may begin with a colon, as in Clojure.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats import ONE_LINE, TWO_LINES
from capsize.history.formats.blocks import in_blocks
from capsize.history.formats.chosen import NOTHING_CHOSEN, Chosen
from capsize.history.formats.edn_values import MICRO
from capsize.history.formats.event_fields import as_event
from capsize.history.formats.jepsen_events import events_of_maps, read_jepsen_events
from capsize.history.formats.json_text import json_values
from capsize.history.formats.jsonl import check_history_version
from capsize.history.operation import Unordered
from capsize.history.own_events import Event, add_events
from capsize.history.pairing import Pairing

_NEEDED = ("type", "f", "process")
_WHOLE = re.compile(r"0$|-?[1-9]\d*$")


def read_json_events(path: Path, chosen: Chosen = NOTHING_CHOSEN) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong event."""
    for _, event in json_values(path):
        if isinstance(event, dict) and ("time_ns" in event or event.get("capsize") == "history"):
            pairing = Pairing(str(path))
            for block in in_blocks(_own_events(path, chosen)):
                add_events(pairing, *zip(*block, strict=True))
            return pairing.finish()
        break
    return read_jepsen_events(path, lambda: map(events_of_maps, in_blocks(_jepsen_maps(path, chosen))))


def _own_events(path: Path, chosen: Chosen) -> Iterator[tuple[int, Event]]:
    """Yield the events of `history.jsonl` with their lines; the header may be missing."""
    for number, (line, event) in enumerate(json_values(path)):
        if number == 0 and isinstance(event, dict) and "capsize" in event:
            check_history_version(event, f"{path}:{line}")
        else:
            yield line, _normalized(event, path, line, chosen, own=True)


def _jepsen_maps(path: Path, chosen: Chosen) -> Iterator[tuple[int, Event]]:
    """Yield Jepsen's events with their lines, as the reader of EDN has them."""
    for line, event in json_values(path):
        try:
            yield line, _as_jepsen(_normalized(event, path, line, chosen, own=False))
        except RecursionError:
            problem = "a value nested too deep; expected a number, a string or a short array"
            raise HistoryError(problem, where=f"{path}:{line}") from None


def _normalized(event: Any, path: Path, line: int, chosen: Chosen, *, own: bool) -> Event:
    """Return an event with our names for its fields. Raises HistoryError if `event` is no event."""
    if isinstance(event, dict):
        given: dict[str, Any] = {str(name).removeprefix(":"): value for name, value in event.items()}
        parts = as_event(given, chosen, own=own)
        if all(name in parts for name in _NEEDED):
            parts["process"] = _process(parts["process"])
            return parts
        problem = f"an object with {', '.join(map(repr, list(given)[:6])) or 'nothing'}"
    else:
        problem = f"{json.dumps(event)[:60]}"
    expected = f"expected events with type, f and process: {TWO_LINES}; or {ONE_LINE}"
    raise HistoryError(f"{problem}; {expected}", where=f"{path}:{line}")


def _process(process: Any) -> Any:
    """Return a process as an integer if it was written as text or as a float."""
    if isinstance(process, str) and _WHOLE.match(process):
        return int(process)
    return int(process) if isinstance(process, float) and process.is_integer() else process


def _as_jepsen(event: Mapping[str, Any]) -> dict[str, Any]:
    """Return an event with values like those in EDN.

    >>> _as_jepsen({"type": "ok", "f": ":txn", "process": 0, "value": [[":r", 1.0, {"2": None}]]})
    {'type': 'ok', 'f': 'txn', 'process': 0, 'value': (('r', 1, ((2, None),)),)}
    """
    return {name: _AS_JEPSEN.get(name, _value)(value) for name, value in event.items()}


def _word(word: Any) -> Any:
    return word.removeprefix(":") if isinstance(word, str) else word


def _named(process: Any) -> Any:
    return f":{process.removeprefix(':')}" if isinstance(process, str) else process


def _error(error: Any) -> str | None:
    return error if error is None or isinstance(error, str) else json.dumps(error, ensure_ascii=False)


_AS_JEPSEN = {"type": _word, "f": _word, "process": _named, "error": _error}


def _value(value: Any) -> Any:
    """Return a value with tuples for arrays, and with the likely keys of a map, which JSON made strings."""
    if isinstance(value, list):
        items = tuple(map(_value, value))
        return (_word(items[0]), *items[1:]) if len(items) == 3 and _word(items[0]) in MICRO else items
    if isinstance(value, dict):
        entries: dict[str, Any] = value
        names = {name: int(name) if _WHOLE.match(name) else name.removeprefix(":") for name in entries}
        return Unordered.of_map((names[name], _value(item)) for name, item in entries.items())
    return int(value) if isinstance(value, float) and value.is_integer() else value
