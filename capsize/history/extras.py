"""What only some operations have: errors, meta data, and values that the table has in another form."""

import json
from array import array
from collections.abc import Mapping, Sequence
from copy import copy
from typing import Any

import numpy as np
import numpy.typing as npt
import orjson

from capsize.history.operation import Unordered, Value, freeze, thaw
from capsize.history.value_table import ValueTable


class Extras:
    """The error and the meta data of some rows, in one buffer.

    >>> extras = Extras()
    >>> extras.set(4, "timeout", {})
    >>> extras.get(4), extras.get(5)
    ({'error': 'timeout'}, {})
    """

    def __init__(self) -> None:
        self._data = bytearray()
        self._rows, self._bounds = array("q"), array("q", [0])
        self._numbers: npt.NDArray[np.int64] | None = None
        """For each row the number of its latest object, or -1; made when it is first needed."""
        self.exact: dict[tuple[int, str], tuple[int, Value]] = {}
        """By row and "value" or "result": the code in the table, and what the operation really had."""

    def keep_exact(self, table: ValueTable, column: str, rows: Sequence[int], values: Sequence[Any]) -> None:
        """Keep the values that the table has in another form, such as `{}` as `[]`, or `{"n": 1.0}` as `{"n": 1}`."""
        for row, value in zip(rows, values, strict=True):
            inexact, code = table.inexact, table.code(value)
            if table.inexact != inexact:
                self.exact[row, column] = code, freeze(value)

    def value(self, table: ValueTable, row: int, column: str, code: int) -> Value:
        """Return the value or the result of a row, given its present code."""
        kept = self.exact.get((row, column))
        return kept[1] if kept is not None and kept[0] == code else table[code]

    def set(self, row: int, error: str | None, meta: Mapping[str, Any]) -> None:
        """Set the error and the meta data of `row`."""
        extra: dict[str, Any] = {} if error is None else {"error": error}
        if meta:
            extra["meta"] = meta
        self._data += dump_json(extra)
        self._rows.append(row)
        self._bounds.append(len(self._data))
        self._numbers = None

    def mentions(self, name: str) -> bool:
        """Return whether some object may have a field of this name, at any depth."""
        return f'"{name}"'.encode() in self._data

    def get(self, row: int) -> dict[str, Any]:
        """Return the "error" and the "meta" of `row`, as far as it has them."""
        if not self._rows:
            return {}
        if self._numbers is None:
            rows = np.array(self._rows)
            numbers = np.full(rows.max(initial=-1) + 1, -1)
            numbers[rows] = np.arange(len(rows))
            self._numbers = numbers
        number = self._numbers.item(row) if row < len(self._numbers) else -1
        if number < 0:
            return {}
        text = self._data[self._bounds[number] : self._bounds[number + 1]]
        try:
            extra: dict[str, Any] = orjson.loads(text)
        except orjson.JSONDecodeError:
            extra = json.loads(text)
        return extra

    def renumbered(self, new_row: npt.NDArray[np.int64]) -> Extras:
        """Return the same objects for rows with other numbers."""
        extras = copy(self)
        extras._rows, extras._numbers = array("q", new_row[np.array(self._rows)].tolist()), None
        extras.exact = {(new_row.item(row), column): kept for (row, column), kept in self.exact.items()}
        return extras


def dump_json(value: Mapping[str, Any]) -> bytes:
    """Return `value` as JSON in one line; objects of other types become their text."""
    try:
        return orjson.dumps(value, default=_for_json)
    except TypeError:  # more than 64 bits, a lone surrogate, a key that is no string: use Python's slower writer
        return json.dumps(thaw(value), default=_for_json).encode()


def _for_json(item: Any) -> Any:
    """Return a frozen map or set as JSON that is read as an equal value; orjson knows only plain tuples."""
    return thaw(item) if isinstance(item, Unordered) else str(item)
