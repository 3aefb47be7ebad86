"""Read events as JSON objects, in an array or one after the other: Jepsen's histories and capsize's own.

An event has `type`, `f` and `process`. With `time_ns` it is an event of `history.jsonl`
(docs/reference/history-format.md), else one of Jepsen's, whose `value` on an ok line is the answer. Names may begin
with a colon, as in Clojure.
"""

import json
import re
from collections.abc import Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.assembly.own_events import Event, add_events
from capsize.history.assembly.pairing import Pairing
from capsize.history.columns import History
from capsize.history.formats.blocks import in_blocks
from capsize.history.formats.jepsen.edn_values import MICRO, is_transaction
from capsize.history.formats.jepsen.events import events_of_maps, read_jepsen_events
from capsize.history.formats.json_text import json_values
from capsize.history.formats.jsonl import check_history_version
from capsize.history.formats.mapping.event_errors import answer_to_no_key, found_no_key
from capsize.history.formats.mapping.event_fields import OWN, Apart, EventNames, Settled, other_name
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen
from capsize.history.formats.mapping.unread import with_omissions
from capsize.history.operation import Unordered

_NEEDED = ("type", "f", "process")
ONE_LINE = "one line for each operation, in JSON or in a table, with client, op, value, result, start and end"
TWO_LINES = (
    'two lines for each operation, {"process":0,"type":"invoke","f":"write","value":1} for the call, and the same with '
    '"ok" for the answer'
)
"""What to write if a program records histories itself: either of them."""
_EXPECTED = f"expected events with type, f and process: {TWO_LINES}; or {ONE_LINE}"
PEEKED = 20
"""The number of records that decide which kind of events a file has."""
_WHOLE = re.compile(r"0$|-?[1-9]\d*$")


def read_json_events(path: Path, chosen: Chosen = NOTHING_CHOSEN) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong event."""
    first = (event for _, event in islice(json_values(path, chosen), PEEKED) if isinstance(event, dict))
    if any(event.get("capsize") == "history" or ("time_ns" in event and "type" in event) for event in first):
        pairing, omitted = Pairing(str(path)), Omissions()
        for block in in_blocks(_own_events(path, chosen, omitted)):
            add_events(pairing, *zip(*block, strict=True))
        history = pairing.finish(History)
    else:
        history, omitted = read_jepsen_events(
            path, chosen, lambda omitted: map(events_of_maps, in_blocks(_jepsen_maps(path, chosen, omitted)))
        )
    return with_omissions(history, path, "json", chosen, omitted)


def are_jepsen_events(path: Path, chosen: Chosen) -> bool:
    """Return whether the first records differ from Jepsen's events only by names that the table or `--field` settle."""
    known = OWN | chosen.ignored | {path.partition(".")[0] for path in chosen.paths}
    records = [record for _, record in islice(json_values(path, chosen), PEEKED) if isinstance(record, dict)]
    events = [
        {name.removeprefix(":") for name in record}
        for record in records
        if _word(record.get("type", record.get(":type"))) in ("invoke", "ok")
    ]
    names = set[str]().union(*events)
    return "f" in names and all(name in known or other_name(name) == "client" for name in names)


def _own_events(path: Path, chosen: Chosen, omitted: Omissions) -> Iterator[tuple[int, Event]]:
    """Yield the events of `history.jsonl` with their lines; the header may be missing."""
    for line, event in _events(path, chosen, omitted, own=True):
        kind = event["type"]
        if kind != "invoke" and found_no_key(kind, event["f"], event.get("error"), chosen, omitted):
            event |= {"type": "ok", "result": answer_to_no_key(event["f"], kind), "error": None}
        yield line, event


def _jepsen_maps(path: Path, chosen: Chosen, omitted: Omissions) -> Iterator[tuple[int, Event]]:
    """Yield Jepsen's events with their lines, as the reader of EDN has them."""
    for line, event in _events(path, chosen, omitted, own=False):
        try:
            yield line, _as_jepsen(event)
        except RecursionError:
            problem = "a value nested too deep; expected a number, a string or a short array"
            raise HistoryError(problem, where=f"{path}:{line}") from None


def _events(path: Path, chosen: Chosen, omitted: Omissions, *, own: bool) -> Iterator[tuple[int, Event]]:
    """Yield the events with our names for their fields. Raises HistoryError for a value that is no event."""
    names = EventNames(path, chosen, omitted, own=own)
    for number, (line, record) in enumerate(json_values(path, chosen, omitted)):
        if not isinstance(record, dict):
            raise HistoryError(f"{json.dumps(record)[:60]}; {_EXPECTED}", where=f"{path}:{line}")
        given: dict[str, Any] = {str(name).removeprefix(":"): value for name, value in record.items()}
        if number == 0 and "capsize" in given:
            check_history_version(given, f"{path}:{line}")
        elif (event := names.renamed(given, line)) is not None:
            if not all(name in event for name in _NEEDED) and (own or not _is_bare_transaction(event)):
                problem = f"an object with {', '.join(map(repr, list(given)[:6])) or 'nothing'}"
                raise HistoryError(f"{problem}; {_EXPECTED}", where=f"{path}:{line}")
            event |= {name: _integer(event[name]) for name in ("process", "time_ns") if name in event}
            yield line, event


def _is_bare_transaction(event: Event) -> bool:
    """Return whether an event is a transaction, which needs neither `f` nor `process`."""
    return "type" in event and is_transaction(_value(event.get("value")))


def _integer(item: Any) -> Any:
    """Return a process or a time as an integer if it was written as text or as a float."""
    if isinstance(item, str) and _WHOLE.match(item):
        return int(item)
    return int(item) if isinstance(item, float) and item.is_integer() else item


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
    if type(value) is Settled:
        return Settled(_value(value.answer))
    if type(value) is Apart:
        return Apart(_value(value.answer), _value(value.value))
    if isinstance(value, list):
        items = tuple(map(_value, value))
        return (_word(items[0]), *items[1:]) if len(items) == 3 and _word(items[0]) in MICRO else items
    if isinstance(value, dict):
        entries: dict[str, Any] = value
        names = {name: int(name) if _WHOLE.match(name) else name.removeprefix(":") for name in entries}
        return Unordered.of_map((names[name], _value(item)) for name, item in entries.items())
    return int(value) if isinstance(value, float) and value.is_integer() else value
