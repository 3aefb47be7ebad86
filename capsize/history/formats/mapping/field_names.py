"""What the name of a field means by the documented table: a part of an operation, and the unit of a time."""

import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from typing import Any

from capsize.history.formats.mapping.options import Chosen, FieldPath
from capsize.history.formats.mapping.vocabulary import (
    DESCRIBING,
    FIELDS,
    FOUND_VALUE,
    FURTHER_PARTS,
    PARTS,
    PLACES,
    UNANSWERED,
    UNITS,
    Part,
    plain,
)

_NUMBERED = re.compile("(?:id|no|number|name)$")
"""Ends of names such as `client id` and `thread no`."""
_UNIT = rf"({'|'.join(UNITS)})?$"
_TIMES: dict[Part, re.Pattern[str]] = {
    part: re.compile(rf"(?:time|ts|t)?(?:{'|'.join(map(plain, FIELDS[part]))})(?:time|timestamp|ts|at)?{_UNIT}")
    for part in ("start", "end", "duration")
}
RESPONSE = re.compile(rf"(?:time|ts|t)?response(?:time|timestamp|ts|at)?{_UNIT}")
_LAST_WORD = re.compile(r"([a-zµ]+|[A-Z]+)\W*$")
_NODE = re.compile(r"(?:n|node|server|replica|peer|host)[-_]?\d+|[\w.:/-]*[\w.]:\d{4,5}", re.IGNORECASE)
_WORDS = re.compile("[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_ANSWER_OBJECTS = frozenset({"output", "response", "result", "reply", "answer", "res"})
_OUTPUT: dict[str, Part] = {
    "value": "result",
    "val": "result",
    "v": "result",
    "old": "previous",
    "oldvalue": "previous",
}
"""Fields of an object such as `Output` that mean something else elsewhere."""


@lru_cache(1024)
def part_of(name: str) -> Part | None:
    """Return the part of an operation that a column has by its name; None if unknown.

    >>> part_of("Client ID"), part_of("start_time_ms"), part_of("Output.Value"), part_of("amount")
    ('client', 'start', 'result', None)
    """
    word = plain(name.rpartition(".")[2])
    if is_in_answer(name) and word in _OUTPUT:
        return _OUTPUT[word]
    if word in PARTS:
        return PARTS[word]
    if word in FURTHER_PARTS:
        return FURTHER_PARTS[word]
    if PARTS.get(_NUMBERED.sub("", word)) == "client":
        return "client"
    return next((part for part, pattern in _TIMES.items() if pattern.match(word)), None)


def is_in_answer(name: str) -> bool:
    """Return whether a column is a field of an object such as `Output`."""
    return name.rpartition(".")[0].lower() in _ANSWER_OBJECTS


def is_flag_name(name: str) -> bool:
    """Return whether a field is called like an outcome that is true or false."""
    return plain(name.rpartition(".")[2]) in ("ok", "success", "succeeded")


def may_be_found_value(name: str) -> bool:
    """Return whether a field is called like the value that a cas found."""
    return part_of(name) == "previous" or bool(FOUND_VALUE.fullmatch(plain(name.rpartition(".")[2])))


def is_further_name(name: str) -> bool:
    """Return whether a field has its part only by `FURTHER_NAMES`."""
    return plain(name.rpartition(".")[2]) in FURTHER_PARTS


def only_describes(name: str, values: Collection[Any], *, has_keys: bool) -> bool:
    """Return whether a field is no key, outcome or answer: by its name, or because its `values` are names of nodes.

    >>> [only_describes(name, ["a"], has_keys=False) for name in ("leaderID", "meta.phase", "zone", "server_error")]
    [True, True, False, False]
    >>> only_describes("phase", ["timeout"], has_keys=True), only_describes("at", ["n1", "db:2379"], has_keys=False)
    (False, True)
    """
    texts = {str(value) for value in values if value is not None}
    words = {word.lower() for word in _WORDS.findall(name.rpartition(".")[2])}
    parts = {PARTS.get(word) for word in words} & {
        "key",
        "value",
        "old",
        "result",
        "found",
        "applied",
        "outcome",
        "error",
    }
    if parts or not (UNANSWERED | {"fail", "failed", "error"}).isdisjoint(
        plain(text) for text in texts if text.isalpha()
    ):
        return False
    is_named_so = not words.isdisjoint((*DESCRIBING, *PLACES) if has_keys else DESCRIBING)
    return is_named_so or (bool(texts) and all(map(_NODE.fullmatch, texts)))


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
