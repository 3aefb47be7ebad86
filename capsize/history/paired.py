"""The columns of a history's operations, and the tables that their codes point into."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.history.extras import Extras
from capsize.history.interning import ValueTable

Ints = npt.NDArray[np.int64]
Codes = npt.NDArray[np.int32]

_NARROW = {"f": "int32", "key": "int32", "value": "int32", "result": "int32", "node": "int32", "outcome": "int8"}
"""The types of the columns; others are int64."""


@dataclass(frozen=True, slots=True)
class Columns:
    """One row per operation, in the order of their calls. The arrays are read-only.

    `call` and `ret` are positions in the order of all events; `ret` and `return_ns` are -1 if the operation never
    returned. Intervals are closed: at equal times, calls come before returns.
    `row` is the number of the operation in the whole history; `f`, `node` (-1 none) index `words` and `nodes`;
    `key`, `value` and `result` are codes of the value table.
    """

    row: Ints
    process: Ints
    f: Codes
    key: Codes
    value: Codes
    result: Codes
    outcome: npt.NDArray[np.int8]
    call: Ints
    ret: Ints
    call_ns: Ints
    return_ns: Ints
    node: Codes

    def __post_init__(self) -> None:
        for column in self:
            column.setflags(write=False)

    def __iter__(self) -> Iterator[npt.NDArray[Any]]:
        return (getattr(self, name) for name in self.__slots__)

    @classmethod
    def of(cls, **columns: npt.ArrayLike) -> Columns:
        """Return the columns of a whole history from all of them but `row`. Raises OverflowError."""
        arrays = {name: np.asarray(column, dtype=_NARROW.get(name, "int64")) for name, column in columns.items()}
        return cls(row=np.arange(len(arrays["call"])), **arrays)

    def take(self, rows: npt.NDArray[Any]) -> Columns:
        """Return the columns of `rows` (indices or a mask)."""
        return Columns(*(column[rows] for column in self))


@dataclass(frozen=True, slots=True)
class Paired:
    """The input of a `History`, which describes the fields.

    `last_lines` has the line of each operation's last event, for error messages; it is empty if there were no events.
    """

    columns: Columns
    words: tuple[str, ...]
    nodes: tuple[str, ...]
    table: ValueTable
    extras: Extras = field(default_factory=Extras)
    faults: tuple[Mapping[str, Any], ...] = ()
    truncated: bool = False
    timed: bool = True
    backwards: int = 0
    tied: bool = False
    gave_up: Mapping[int, int] = field(default_factory=dict[int, int])
    last_lines: Ints = field(default_factory=lambda: np.empty(0, dtype=np.int64))

    def has_f(self, words: Collection[str]) -> npt.NDArray[np.bool_]:
        """Return the mask of the operations whose f is one of `words`."""
        return np.array([word in words for word in self.words], dtype=bool)[self.columns.f]

    def with_columns(self, **columns: Any) -> Paired:
        """Return a copy in which these columns are replaced."""
        return replace(self, columns=replace(self.columns, **columns))

    def rearranged(self, rows: Ints) -> Paired:
        """Return a copy with all rows in the order `rows`. If a row is repeated, its first copy keeps its extras."""
        numbers = np.arange(len(rows))
        new_row = np.empty_like(self.columns.row)
        new_row[rows[::-1]] = numbers[::-1]
        return replace(
            self,
            columns=replace(self.columns.take(rows), row=numbers),
            extras=self.extras.renumbered(new_row),
            gave_up={int(new_row[row]): time_ns for row, time_ns in self.gave_up.items()},
            last_lines=self.last_lines[rows],
        )
