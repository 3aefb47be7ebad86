"""Give the values of a table their types. A column decides, not a cell: beside `007`, the text `7` is no number.

Arguments and answers are compared with each other, so they are decided together.
"""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from typing import Any

from capsize.history.formats.vocabulary import NULLS

_WHOLE = re.compile(r"-?(?:0|[1-9]\d*)(?:[.,]0+)?$")
"""An integer, also as tables of floats write it: `5.0`."""
_NUMBER = re.compile(r"[+-]?\d+(?:[.,]\d+)?$")
_PADDED = re.compile(r"[+-]?0\d|\+")
"""The beginning of texts like `007`."""
_EXPONENT = re.compile(r"[+-]?\d(?:[.,](\d+))?E\+(\d+)$")
_BOOLEANS = {"true": True, "false": False}


def lost_digits(number: str) -> bool:
    """Return whether a spreadsheet shortened a long number.

    >>> lost_digits("1.70319E+18"), lost_digits("1.7031866251234568e+18"), lost_digits("1.250E+00")
    (True, False, False)
    """
    match = _EXPONENT.match(number)
    return match is not None and int(match[2]) > len(match[1] or "")


def with_types(columns: Sequence[Sequence[Any]], *, joined: bool) -> list[list[Any]]:
    """Return columns of texts as numbers if all of them are numbers, else as texts; empty cells are None.

    JSON and Python's lists inside cells are read. `joined`: texts are appended to each other, so `1` and `2` make `12`.
    Raises ValueError if two texts may be the same number.
    """
    cells = set[str]().union(*columns)
    parsed: dict[str, Any] = {cell: _parsed(cell) for cell in cells}
    leaves: set[str] = set()
    for value in parsed.values():
        _changed(value, leaves.add)
    arrays = any(isinstance(value, list) for value in parsed.values())
    as_type = _text if joined and not arrays else _type_of(leaves)
    values = {cell: _changed(value, as_type) for cell, value in parsed.items()}
    return [list(map(values.__getitem__, column)) for column in columns]


def unified(arguments: list[Any], answers: list[Any], *, joined: bool) -> tuple[list[Any], list[Any]]:
    """Return JSON values with equal types if the arguments are numbers and the answers their texts, or vice versa."""
    kinds = [set(map(type, column)) - {type(None)} for column in (arguments, answers)]
    if kinds not in ([{int}, {str}], [{str}, {int}]):
        return arguments, answers
    texts = [["" if item is None else str(item) for item in column] for column in (arguments, answers)]
    if not all(_WHOLE.match(item) for column in texts for item in column if item):
        return arguments, answers
    one, other = with_types(texts, joined=joined)
    return one, other


def as_truth(answer: Any) -> Any:
    """Return the answer true or false as a boolean, also if it is text."""
    return _BOOLEANS.get(answer.lower(), answer) if isinstance(answer, str) else answer


def _parsed(cell: str) -> Any:
    """Return a cell as text, null, or an array or object whose numbers are texts."""
    if cell in NULLS:
        return None
    if cell[0] in "[({" or cell[:2] in ("b'", 'b"'):
        for parse in (partial(json.loads, parse_int=str, parse_float=str), ast.literal_eval):
            with suppress(ValueError, SyntaxError, RecursionError, MemoryError):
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
    shortened = next(filter(lost_digits, leaves), None)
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
    return int(re.split("[.,]", text)[0])


def _decimal(text: str) -> float:
    return float(text.replace(",", "."))
