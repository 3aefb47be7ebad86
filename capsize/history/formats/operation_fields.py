"""Find out which column of a table has which part of the operations: by its name, or by `--field`."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from typing import Any

from capsize.errors import HistoryError
from capsize.history.formats import ONE_LINE, TWO_LINES
from capsize.history.formats.chosen import READS, Chosen, Place, option
from capsize.history.formats.operation_table import LogTable
from capsize.history.formats.vocabulary import FIELDS, PARTS, UNITS, Part, plain

Parts = dict[Part, Sequence[Any]]
"""The column of each part of the operations."""

_NUMBERED = re.compile("(?:id|no|number|name)$")
"""Ends of names such as `client id` and `thread no`."""
_UNIT = rf"({'|'.join(UNITS)})?$"
_TIMES: dict[Part, re.Pattern[str]] = {
    part: re.compile(rf"(?:time|ts|t)?(?:{'|'.join(map(plain, FIELDS[part]))})(?:time|timestamp|ts|at)?{_UNIT}")
    for part in ("start", "end", "duration")
}  # fmt: skip
_RESPONSE = re.compile(rf"(?:time|ts|t)?response(?:time|timestamp|ts|at)?{_UNIT}")
MOMENTS = ("time", "timestamp", "ts", "at")
"""Names of times where calls and answers have lines of their own."""
_INVOKED = re.compile("inv|call|request")
"""Names of starts whose end is called response."""
_LAST_WORD = re.compile(r"([a-zµ]+|[A-Z]+)\W*$")
_OUTPUT: dict[str, Part] = {"value": "result", "ok": "outcome", "success": "outcome"}
"""Fields of an object `Output` that mean something else elsewhere."""


def part_of(name: str) -> Part | None:
    """Return the part of an operation that a column has by its name; None if unknown.

    >>> part_of("Client ID"), part_of("start_time_ms"), part_of("Output.Value"), part_of("amount")
    ('client', 'start', 'result', None)
    """
    outer, _, inner = name.rpartition(".")
    word = plain(inner)
    if outer.lower() in ("output", "response") and word in _OUTPUT:
        return _OUTPUT[word]
    if word in PARTS:
        return PARTS[word]
    if PARTS.get(_NUMBERED.sub("", word)) == "client":
        return "client"
    return next((part for part, pattern in _TIMES.items() if pattern.match(word)), None)


def unit_of(name: str, place: Place | None = None) -> int:
    """Return the nanoseconds of the unit that a column of times names, or that `--field` adds; 0 if unknown.

    >>> unit_of("start_ms"), unit_of("Begin (s)"), unit_of("endus"), unit_of("asks")
    (1000000, 1000000000, 1000, 0)
    """
    if place is not None and place.pattern in UNITS:
        return UNITS[place.pattern]
    word = _LAST_WORD.search(name)
    whole = next((match for pattern in (*_TIMES.values(), _RESPONSE) if (match := pattern.match(plain(name)))), None)
    return UNITS.get((whole and whole[1]) or (word[1].lower() if word else ""), 0)


def is_header(names: Iterable[str], chosen: Chosen) -> bool:
    """Return whether these are names of columns, with an operation and its start."""
    names = list(names)
    parts = {part_of(name) for name in names}
    parts |= {part for part, place in chosen.places.items() if place.within(names)}
    return {"op", "start"} <= parts


def calls_in(table: LogTable, chosen: Chosen) -> str:
    """Return the column that says `invoke`, so that calls and answers have lines of their own; "" without one."""
    calling = {"invoke", ":invoke", "INVOKE", *(word for word, meaning in chosen.words.items() if meaning == "invoke")}
    return next((name for name, column in table.columns.items() if any(word in column for word in calling)), "")


def find_parts(table: LogTable, chosen: Chosen) -> tuple[Parts, dict[Part, str]]:
    """Return the column of each part, and its name. Raises HistoryError for unknown, missing and ambiguous columns."""
    where = f"{table.path}:{table.lines[0] if table.lines else 1}"
    names: dict[Part, str] = {}
    parts: Parts = {}
    for chosen_part, place in chosen.places.items():
        found = place.within(table.columns)
        if found is None:
            raise HistoryError(f"--field: no {place.path!r} among {_listed(table.columns)}", where=where)
        names[chosen_part], steps = found
        cells = [place.of(item, steps) for item in table.columns[found[0]]]
        parts[chosen_part] = list(map(_as_cell, cells)) if table.textual else cells
    if calls := calls_in(table, chosen):
        names["outcome"] = calls
        parts.pop("outcome", None)
    unknown: list[str] = []
    responses: list[str] = []
    taken = {*names.values(), *chosen.ignored}
    for name, column in table.columns.items():
        if name in taken:
            continue
        part = "start" if calls and plain(name) in MOMENTS else part_of(name)
        if part == "duration" or (_RESPONSE.match(plain(name)) and _are_times(column)):
            responses.append(name)
            continue
        is_id = calls and plain(name).endswith("id")
        if part is None and name and not (is_id or means_nothing(column)):  # pandas numbers rows without a name
            unknown.append(name)
        if part in (None, "ignore") or part in chosen.places:
            continue
        if part == "op" and "op" in names and "type" in (plain(name), plain(names["op"])):
            if plain(name) != "type":  # beside `op`, `type` is the outcome
                names["op"], name = name, names["op"]
            part = "outcome"
        if part in names:
            problem = f"{names[part]!r} and {name!r} both mean the {part}"
            raise HistoryError(f"{problem}; choose with {option(part, name)}", where=where)
        names[part] = name
    for name in responses:  # beside an invocation, it is its end; else a duration, or an answer
        invoked = _RESPONSE.match(plain(name)) and _INVOKED.search(plain(names.get("start", "")))
        part = "end" if invoked and "end" not in names else "result" if plain(name) == "response" else "duration"
        names.setdefault(part, name)
    if {"start", "end"} <= names.keys():
        names.pop("duration", None)
        parts.pop("duration", None)
    missing = [part for part in (("op",) if calls else ("op", "start", "end")) if part not in names]
    if "duration" in names and missing in (["start"], ["end"]):
        missing = []
    if missing:
        problem = f"no {' and no '.join(map(repr, missing))} among {_listed(table.columns)}"
        advice = f"name them with {' '.join(option(part, 'NAME') for part in missing)}"
        raise HistoryError(f"{problem}; {advice}; expected {ONE_LINE}, or {TWO_LINES}", where=where)
    if unknown:
        problem = f"unknown column{'s' * (len(unknown) > 1)} {_listed(unknown)}"
        advice = f"if it does not matter, add {option('ignore', ','.join(unknown))}"
        raise HistoryError(f"{problem}; name its part, as in {option('result', unknown[0])}; {advice}", where=where)
    for part, name in names.items():
        parts.setdefault(part, table.columns[name])
    return parts, names


def refuse_lacking(table: LogTable, chosen: Chosen, operations: Sequence[Any]) -> None:
    """Raise HistoryError if the answer to a read is an object without the part that `--field` names."""
    place = chosen.places.get("result")
    name, steps = (place and place.within(table.columns)) or ("", [])
    read = {other.path for other in chosen.places.values()}
    for row, (f, answer) in enumerate(zip(operations, table.columns.get(name, ()), strict=False)):
        if place and plain(f) in READS and place.lacks(answer, steps, read):
            problem = f"the answer {str(answer)[:80]} has no {place.path!r}"
            raise table.error(row, f"{problem}; expected null if there was nothing")


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(repr, list(names)[:12]))


def _as_cell(item: Any) -> str:
    return "" if item is None else item if isinstance(item, str) else json.dumps(item)


def _are_times(column: Sequence[Any]) -> bool:
    """Return whether these may be times: numbers or dates, most of them different."""
    return all(str(item)[:1].isdigit() for item in column) and len(set(column)) * 2 > len(column)


def means_nothing(column: Sequence[Any]) -> bool:
    """Return whether a column is the same everywhere, or numbers the rows."""
    if all(item == column[0] for item in column):
        return True
    first = str(column[0])
    return first in ("0", "1") and all(str(item) == str(number) for number, item in enumerate(column, int(first)))
