"""The cells of a log's column as an array of objects; None is an empty cell. Times may be an array of integers.

A million rows are quick because Python code runs once for each different cell, and numpy does the rest.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from itertools import count
from typing import Any

import numpy as np
import numpy.typing as npt

Cells = npt.NDArray[Any]
Mask = npt.NDArray[np.bool_]
Ints = npt.NDArray[np.int64]

_NONE = type(None)
_SCALARS = frozenset({int, float, str, bool, _NONE})


def cells_of(items: Iterable[Any]) -> Cells:
    """Return items as cells; a list stays one cell."""
    return np.fromiter(items, dtype=object)


def empty_cells(size: int) -> Cells:
    """Return a column without values."""
    return np.empty(size, dtype=object)


def filled(cells: Cells) -> Mask:
    """Return which cells have a value."""
    if cells.dtype != object:
        return np.ones(len(cells), dtype=bool)
    addresses = np.frombuffer(cells.tobytes(), dtype=np.uintp)  # twenty times faster than comparing objects
    mask: Mask = addresses != id(None)
    return mask


def only(cells: Cells, rows: Mask) -> Cells:
    """Return a copy in which all other rows are empty."""
    return np.where(rows, cells, empty_cells(1))


def first(mask: Mask) -> int:
    """Return the first row of a mask that has one."""
    return int(np.argmax(mask))


def numbered(cells: Cells) -> tuple[Ints, list[Any]]:
    """Return the number of each cell, and the different cells in their order. `true` and 1 differ.

    >>> numbered(cells_of([1, True, [2], 1]))
    (array([0, 1, 2, 0]), [1, True, [2]])
    """
    items = cells.tolist()
    kinds = set(map(type, items)) - {str, _NONE}
    hashable = len(kinds) < 2 and kinds <= _SCALARS
    keys = items if hashable else list(map(repr, items))
    numbers: dict[Any, int] = defaultdict(count().__next__)
    codes = np.fromiter(map(numbers.__getitem__, keys), dtype=np.int64, count=len(keys))
    return codes, list(numbers if hashable else dict(zip(keys, items, strict=True)).values())


def mapped(cells: Cells, change: Callable[[Any], Any]) -> Cells:
    """Return `change` of each cell; it is called once for equal cells."""
    codes, items = numbered(cells)
    return cells_of(map(change, items))[codes]


def scalars(cells: Cells) -> list[Any]:
    """Return the cells, with `()` for all arrays and objects, so that sets can hold them."""
    items: list[Any] = cells.tolist()
    if _SCALARS.issuperset(map(type, items)):
        return items
    return [item if type(item) in _SCALARS else () for item in items]


def among(cells: Cells, items: Collection[Any]) -> Mask:
    """Return which cells are one of `items`."""
    if not items:
        return np.zeros(len(cells), dtype=bool)
    if cells.dtype != object:
        return np.isin(cells, [item for item in items if type(item) is int and abs(item) < 1 << 63])
    return np.fromiter(map(items.__contains__, scalars(cells)), dtype=bool, count=len(cells))
