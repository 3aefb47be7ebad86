"""Add the event objects of `history.jsonl` to a pairing, from a file or from memory."""

from collections.abc import Sequence
from itertools import compress, repeat
from typing import Any

from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.operation import NEMESIS

Event = dict[str, Any]
_NEEDED = ("process", "type", "f", "time_ns")
_FIELDS = (*_NEEDED, "key", "value", "result", "error", "node", "meta", "final")


def add_events(pairing: Pairing, lines: Sequence[int], objects: Sequence[Event]) -> None:
    """Add a block of events, those of the nemesis included. Raises HistoryError with the line of a wrong one."""
    of_clients = [
        type(event.get("process")) is int and "type" in event and "f" in event and "time_ns" in event
        for event in objects
    ]
    if not all(of_clients):
        for at in [at for at, of_client in enumerate(of_clients) if not of_client]:
            _add_fault(pairing, lines[at], objects[at])
        lines, objects = list(compress(lines, of_clients)), list(compress(objects, of_clients))
    columns: dict[str, list[Any]] = {name: list(map(dict.get, objects, repeat(name))) for name in _FIELDS}
    events = Events(lines, word=columns["f"], **columns)
    rows = pairing.add(events)
    for line, kind, row, event in zip(events.line, events.type, rows, objects, strict=True):
        if kind == "ok" and "result" not in event and "value" in event and row >= 0:
            _refuse_other_value(pairing, line, row, event["value"])


def _add_fault(pairing: Pairing, line: int, event: Event) -> None:
    """Store an event of the nemesis; refuse any other."""
    if event.get("process") == NEMESIS and "type" in event:
        pairing.faults.append(event)
    elif missing := [name for name in _NEEDED if name not in event]:
        pairing.refuse(f"the event has no {missing[0]!r}; expected process, type, f and time_ns", line)
    else:
        pairing.refuse(f"process is {event['process']!r}; expected an integer or {NEMESIS!r}", line)


def _refuse_other_value(pairing: Pairing, line: int, row: int, value: Any) -> None:
    """Refuse the `value` of an ok line without a result if the call has another one: it may be the answer."""
    table = pairing.table
    try:
        same = table.code(value) == table.code(table[pairing.value[row]])  # equal transactions have several codes
    except TypeError:
        same = False
    if not same:
        pairing.refuse("an ok line has another 'value'; expected the answer as 'result'", line)
