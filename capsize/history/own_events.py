"""Add the event objects of `history.jsonl` to a pairing, from a file or from memory."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import compress
from typing import Any

from capsize.history.operation import NEMESIS
from capsize.history.pairing import Events, Pairing

Event = Mapping[str, Any]
_NEEDED = ("process", "type", "f", "time_ns")
_FIELDS = (*_NEEDED, "key", "value", "result", "error", "node", "meta", "final")


def add_events(pairing: Pairing, lines: Sequence[int], objects: Sequence[Event]) -> None:
    """Add a block of events, those of the nemesis included. Raises HistoryError with the line of a wrong one."""
    columns = {name: [event.get(name) for event in objects] for name in _FIELDS}
    events = Events(lines, word=columns["f"], **columns)
    of_clients = [
        type(process) is int and kind is not None and f is not None and time_ns is not None
        for process, kind, f, time_ns in zip(events.process, events.type, events.f, events.time_ns, strict=True)
    ]
    if not all(of_clients):
        for line, event in compress(zip(lines, objects, strict=True), [not client for client in of_clients]):
            _add_fault(pairing, line, event)
        events, objects = events.where(of_clients), list(compress(objects, of_clients))
    rows = pairing.add(events)
    for line, kind, row, event in zip(events.line, events.type, rows, objects, strict=True):
        if kind == "ok" and "result" not in event and "value" in event and row >= 0:
            _refuse_other_value(pairing, line, row, event["value"])


def _add_fault(pairing: Pairing, line: int, event: Event) -> None:
    """Store an event of the nemesis; refuse any other."""
    if event.get("process") == NEMESIS and "type" in event:
        pairing.faults.append(event)
    elif missing := [name for name in _NEEDED if event.get(name) is None]:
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
