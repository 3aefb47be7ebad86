"""Infer the types of a table's values for whole columns: in a column with `007`, `7` is text, not a number.

Arguments and answers are compared with each other, so they are decided together.
"""

import ast
import json
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from typing import Any

import numpy as np

from capsize.history.formats.mapping.vocabulary import NULLS
from capsize.history.formats.table.cells import Cells, cells_of, filled, first, integers_in

_WHOLE = re.compile(r"-?(?:0|[1-9]\d*)(?:[.,]0+)?$")
"""An integer, also as tables of floats write it: `5.0`."""
_NESTED = re.compile(r"""[\[({]|b['"]""")
_NUMBER = re.compile(r"[+-]?\d+(?:[.,]\d+)?$")
_PADDED = re.compile(r"[+-]?0\d|\+")
"""The beginning of texts like `007`."""
_EXPONENT = re.compile(r"[+-]?\d(?:[.,](\d+))?E\+(\d+)$")
_BOOLEANS = {"true": True, "false": False}
_TRUTH_SPELLINGS = frozenset({"True", "TRUE", "False", "FALSE"})
_SPECIAL = re.compile(
    rf"\n(?:{_NESTED.pattern}|[+-]?\d[.,\d]*E\+|(?:{'|'.join(map(re.escape, sorted(NULLS | _TRUTH_SPELLINGS)))})\n)"
)
"""Matches a line that `_typed` changes or refuses, even beside words."""


def lost_digits(number: str) -> bool:
    """Return whether a spreadsheet shortened a long number.

    >>> lost_digits("1.70319E+18"), lost_digits("1.7031866251234568e+18"), lost_digits("1.250E+00")
    (True, False, False)
    """
    match = _EXPONENT.match(number)
    return match is not None and int(match[2]) > len(match[1] or "")


def with_types(columns: Sequence[Cells], *, joined: bool) -> list[Cells]:
    """Return columns of texts as numbers if all of them are numbers, else as texts; words for null are None.

    JSON and Python's lists inside cells are read. `joined`: texts are appended to each other, so `1` and `2` make `12`.
    Raises ValueError if two texts may be the same number.
    """
    cells = np.concatenate(columns)
    rows = filled(cells)
    texts: list[str] = cells[rows].tolist()
    if not joined and (integers := integers_in(texts)) is not None:
        cells[rows] = cells_of(integers)
    elif not _stay_texts(texts) and (changed := _typed(set(texts), joined=joined)):
        cells[rows] = cells_of(map(changed.get, texts, texts))
    return np.split(cells, len(columns))


def _stay_texts(texts: Sequence[str]) -> bool:
    """Return True if it is quick to see that no text changes: the first is a word, and none has a special form."""
    is_word = bool(texts) and texts[0][:1].isalpha() and texts[0].lower() not in _BOOLEANS
    return is_word and not _SPECIAL.search("\n".join(["", *texts, ""]))


def _typed(cells: set[str], *, joined: bool) -> dict[str, Any]:
    """Return the value of each text that does not stay as it is."""
    nested = {cell: _parsed(cell) for cell in (*(cells & NULLS), *filter(_NESTED.match, cells))}
    single = cells - nested.keys() if nested else cells
    leaves = set(single) if nested else single
    for value in nested.values():
        _changed(value, leaves.add)
    arrays = any(isinstance(value, list) for value in nested.values())
    as_type = _text if joined and not arrays else _type_of(leaves)
    if as_type is _text:
        single = single & _TRUTH_SPELLINGS
    values = dict(zip(single, map(as_type, single), strict=True))
    return values | {cell: _changed(value, as_type) for cell, value in nested.items()}


def unified(columns: Sequence[Cells], *, joined: bool) -> list[Cells]:
    """Return JSON values with equal types if some columns have only numbers and the others their texts."""
    firsts = {type(column[first(rows)]) for column in columns if (rows := filled(column)).any()}
    if firsts != {int, str}:
        return list(columns)
    kinds = {frozenset(map(type, column.tolist())) - {type(None)} for column in columns} - {frozenset[type]()}
    if kinds != {frozenset({int}), frozenset({str})}:
        return list(columns)
    texts = [cells_of(None if item in (None, "") else str(item) for item in column) for column in columns]
    if not all(_WHOLE.match(item) for column in texts for item in column if item):
        return list(columns)
    return with_types(texts, joined=joined)


def as_truth(answer: Any) -> Any:
    """Return the answer true or false as a boolean, also if it is text."""
    return _BOOLEANS.get(answer.lower(), answer) if isinstance(answer, str) else answer


def is_unordered(cell: Any) -> bool:
    """Return whether a cell is an object or a set, also as text."""
    return isinstance(cell, dict | set | frozenset) or (isinstance(cell, str) and cell.startswith("{"))


def _parsed(cell: str) -> Any:
    """Return a cell as text, null, or an array or object whose numbers are texts."""
    if cell in NULLS:
        return None
    for parse in (partial(json.loads, parse_int=str, parse_float=str), ast.literal_eval):
        with suppress(ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
            return _changed(parse(cell), _as_text)
    return cell


def _as_text(value: Any) -> str:
    """Return a single value of JSON or Python as text."""
    return value.decode("utf-8", "backslashreplace") if isinstance(value, bytes) else _text(str(value))


def _changed(value: Any, change: Callable[[Any], Any]) -> Any:
    """Return a value with `change` of all single values in it but null, and with arrays for all kinds of lists."""
    if isinstance(value, dict):
        entries: dict[Any, Any] = value
        return {str(name): _changed(item, change) for name, item in entries.items()}
    if isinstance(value, list | tuple | set):
        items: Iterable[Any] = value
        return [_changed(item, change) for item in items]
    return None if value is None else change(value)


def _type_of(leaves: set[str]) -> Callable[[str], Any]:
    """Return what makes values of these texts: int, float, bool or str. Raises ValueError if that is ambiguous."""
    if not leaves:
        return _text
    if all(map(_WHOLE.match, leaves)):
        return _integer
    if all(leaf.lower() in _BOOLEANS for leaf in leaves):
        return as_truth
    shortened = next(filter(lost_digits, filter(_EXPONENT.match, leaves)), None)
    if shortened is not None:
        raise ValueError(f"{shortened}, shortened by a spreadsheet; expected all digits")
    if not all(map(_NUMBER.match, leaves)):
        return _text
    numbers: dict[Decimal, str] = {}
    for leaf in sorted(leaves):
        other = numbers.setdefault(Decimal(leaf.replace(",", ".")), leaf)
        if other != leaf:
            raise ValueError(f"{other} and {leaf}: one value or two? Expected one spelling")
    thousands = next((leaf for leaf in leaves if leaf[-4:-3] == ","), None)
    if thousands is not None and not all("," in leaf for leaf in leaves):
        raise ValueError(f"{thousands}: thousands or decimals? Expected numbers without commas")
    return _text if any(map(_PADDED.match, leaves)) else _decimal


def _text(text: str) -> str:
    """Return a text; `true` and `false` are the same in all spellings."""
    return text.lower() if text.lower() in _BOOLEANS else text


def _integer(text: str) -> int:
    return int(text if text.isdecimal() else re.split("[.,]", text)[0])


def _decimal(text: str) -> float:
    return float(text.replace(",", "."))
