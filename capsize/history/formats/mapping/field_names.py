"""What the name of a field means by the documented table: a part of an operation, and the unit of a time."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache

from capsize.history.formats.mapping.options import Chosen, FieldPath
from capsize.history.formats.mapping.vocabulary import FIELDS, PARTS, UNITS, Part, plain

_NUMBERED = re.compile("(?:id|no|number|name)$")
"""Ends of names such as `client id` and `thread no`."""
_UNIT = rf"({'|'.join(UNITS)})?$"
_TIMES: dict[Part, re.Pattern[str]] = {
    part: re.compile(rf"(?:time|ts|t)?(?:{'|'.join(map(plain, FIELDS[part]))})(?:time|timestamp|ts|at)?{_UNIT}")
    for part in ("start", "end", "duration")
}
RESPONSE = re.compile(rf"(?:time|ts|t)?response(?:time|timestamp|ts|at)?{_UNIT}")
_LAST_WORD = re.compile(r"([a-zµ]+|[A-Z]+)\W*$")
_OUTPUT: dict[str, Part] = {"value": "result", "ok": "outcome", "success": "outcome"}
"""Fields of an object `Output` that mean something else elsewhere."""


@lru_cache(1024)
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


def unit_of(name: str, field_path: FieldPath | None = None) -> int:
    """Return the nanoseconds of the unit that a column of times names, or that `--field` adds; 0 if unknown.

    >>> unit_of("start_ms"), unit_of("Begin (s)"), unit_of("endus"), unit_of("asks")
    (1000000, 1000000000, 1000, 0)
    """
    if field_path is not None and field_path.pattern in UNITS:
        return UNITS[field_path.pattern]
    word = _LAST_WORD.search(name)
    whole = next((match for pattern in (*_TIMES.values(), RESPONSE) if (match := pattern.match(plain(name)))), None)
    return UNITS.get((whole and whole[1]) or (word[1].lower() if word else ""), 0)


def is_header(names: Iterable[str], chosen: Chosen) -> bool:
    """Return whether these are names of columns, with an operation and its start."""
    names = list(names)
    parts = {part_of(name) for name in names}
    parts |= {
        part
        for part, field_paths in chosen.fields.items()
        if any(field_path.within(names) for field_path in field_paths)
    }
    return {"op", "start"} <= parts
