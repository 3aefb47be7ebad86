"""Advise one complete command for a log with names and words of its own.

The reader refuses such a log. `check_columns.py` looks at what its columns contain; this module prints the options that
follow, and only if the file can be read with them. The user decides: nothing is read in a way that was not stated.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.cli.check_columns import FEW, Log, TextColumns, text_of
from capsize.errors import CapsizeError
from capsize.history.formats import read_history, recognise
from capsize.history.formats.chosen import NOTHING_CHOSEN, opened, parse_chosen, part_at
from capsize.history.formats.event_fields import OWN
from capsize.history.formats.operation_answers import SYNONYMS
from capsize.history.formats.operation_fields import means_nothing, part_of
from capsize.history.formats.operation_table import read_table
from capsize.history.formats.shapes import refuse_other_shapes
from capsize.history.formats.unread import events_of
from capsize.history.formats.vocabulary import Part
from capsize.run.criterion import fitting

ROWS = 2000
"""So many lines are looked at."""

Option = tuple[str, str]
"""`--field` or `--word`, and its value."""


def advice_for(path: Path, fields: Sequence[str], words: Sequence[str], judged_by: Sequence[str]) -> str:
    """Return the complete command with which a refused log can be read; "" if its columns do not show it.

    `fields`, `words` and `judged_by` (`--model NAME`) are the options that it was refused with.
    """
    given: list[Option] = [("--field", each) for each in fields] + [("--word", each) for each in words]
    try:
        chosen = parse_chosen(fields, words)
        format = recognise(path, chosen)
        table = _columns(path, format)
        columns = {name: cells for top, column in table.items() for name, cells in _flat(top, column).items()}
        named: dict[Part, str] = {part: place.path for part, place in chosen.places.items() if place.path in columns}
        log = Log(columns, list(table), named, chosen.words)
        if format != "operations":  # further fields of events are not read
            log.readable = []
        if not log.read():
            return ""
        options = list(dict.fromkeys([*given, *_options(log)]))
        if options == given or not _reads(path, options, any_object=bool(judged_by)):
            return ""
    except (CapsizeError, ValueError, RecursionError):  # no EDN, or not even a table
        return ""
    texts = [*judged_by, *(text for option in options for text in option)]
    command = shlex.join(["capsize", "check", str(path), *texts])
    return f"{_doubt(log)}if this is what they mean, use {command}"


def _columns(path: Path, format: str) -> Mapping[str, Sequence[Any]]:
    """Return the columns of a table, or those of the clients' events. Raises HistoryError."""
    if format == "operations":
        return {name: column[:ROWS] for name, column in read_table(path, NOTHING_CHOSEN).columns.items()}
    if format not in ("json", "edn", "capsize"):
        return {}
    unlikely = OWN - {"process", "type", "f", "key", "value", "result", "error"}
    events = [{name: each[name] for name in each.keys() - unlikely} for each in islice(events_of(path, format), ROWS)]
    return {
        name: [event.get(name) for event in events] for name in dict.fromkeys(name for each in events for name in each)
    }


def _flat(name: str, column: Sequence[Any]) -> TextColumns:
    """Return the texts of a column, or of all parts of its objects and short arrays."""
    items = [opened(item) for item in column]
    steps: dict[str, None] = {}
    if any(isinstance(item, dict) for item in items):
        steps = dict.fromkeys(str(step) for item in items if isinstance(item, dict) for step in item)
    elif all(isinstance(item, list | tuple) and 0 < len(item) < 4 for item in items):
        steps = dict.fromkeys(map(str, range(max(map(len, items), default=0))))
    alone = [text_of(item) if not steps or not isinstance(item, dict | list | tuple) else "" for item in items]
    found = {name: alone} if not steps or any(alone) else {}
    for step in steps:
        found |= _flat(f"{name}.{step}", [part_at(item, step) for item in items])
    return found


def _options(log: Log) -> Iterator[Option]:
    """Yield the options for all that the reader would not understand by itself."""
    for part, name in log.parts.items():
        if log.by_name.get(part) != name or part in log.units:
            yield "--field", ":".join([f"{part}={name}", *log.units.get(part, [])])
    if ignored := _ignored(log):
        yield "--field", f"ignore={','.join(ignored)}"
    for word, meaning in log.words.items():
        if SYNONYMS.get(word.lower(), word.lower()) != meaning:
            yield "--word", f"{word}={meaning}"


def _ignored(log: Log) -> list[str]:
    """Return the columns that no part needs, and that the reader would ask about."""
    used = tuple(log.parts.values())
    return [
        name for name in log.readable
        if part_of(name) is None and not any(f"{each}.".startswith(f"{name}.") for each in used)
        and not means_nothing(log.columns.get(name, [name, ""]))
    ]  # fmt: skip


def _doubt(log: Log) -> str:
    """Return a warning if an ignored column may say how operations went: it has few words, not one per client."""
    clients = log.asked.get(log.parts.get("client", ""), [""] * len(log.f))
    for name in _ignored(log):
        column = log.answered.get(name, [])
        if 1 < len(set(column)) <= FEW and len({*zip(clients, column, strict=False)}) > len(set(clients)):
            added = shlex.quote(f"outcome={name}")
            return f"{name!r} is not read; if it says how an operation went, add --field {added}; "
    return ""


def _reads(path: Path, options: Sequence[Option], *, any_object: bool) -> bool:
    """Return whether a file can be read with these options, and has `any_object`, or one that capsize knows."""
    try:
        chosen = parse_chosen(*([text for flag, text in options if flag == kind] for kind in ("--field", "--word")))
        history = read_history(path, chosen=chosen)
        if not any_object:
            fitting(history, own_format=False)
            refuse_other_shapes(history)
    except CapsizeError:
        return False
    return True
