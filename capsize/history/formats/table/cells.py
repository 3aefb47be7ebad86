"""The cells of a log's column as an array of objects; None is an empty cell. Times may be an array of integers.
Dates may be *packed*: an array of bytes of one width, which takes a third of the memory.

A million rows are quick because Python code runs once for each different cell, and numpy does the rest.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from itertools import count
from typing import Any

import numpy as np
import numpy.typing as npt
import orjson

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
    if is_packed(cells):
        given: Mask = cells != b""
        return given
    if cells.dtype != object:
        return np.ones(len(cells), dtype=bool)
    mask: Mask = _addresses(cells) != id(None)
    return mask


def among_objects(cells: Cells, others: Cells) -> Mask:
    """Return which cells are the very objects in `others`. Equal cells may be other objects."""
    known, addresses = np.sort(np.append(_addresses(others), np.uintp(0))), _addresses(cells)
    mask: Mask = known[np.searchsorted(known, addresses, side="right") - 1] == addresses
    return mask


def _addresses(cells: Cells) -> npt.NDArray[np.uintp]:
    """Return the `id` of each object; comparing these is twenty times faster than comparing objects."""
    return np.frombuffer(cells.tobytes(), dtype=np.uintp)


def is_packed(cells: Cells) -> bool:
    """Return whether a column has its texts as an array of bytes."""
    return cells.dtype.kind == "S"


def unpacked(cells: Cells) -> Cells:
    """Return a packed column as objects; any other column as it is."""
    return cells_of(item.decode() or None for item in cells.tolist()) if is_packed(cells) else cells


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
    if items and type(items[0]) is str:
        with suppress(TypeError):  # an array or an object
            codes, texts = _numbered(items)
            if {str, _NONE}.issuperset(map(type, texts)):
                return codes, texts
    kinds = set(map(type, items)) - {str, _NONE}
    hashable = len(kinds) < 2 and kinds <= _SCALARS
    keys = items if hashable else list(map(repr, items))
    codes, different = _numbered(keys)
    return codes, different if hashable else list(dict(zip(keys, items, strict=True)).values())


def _numbered(keys: list[Any]) -> tuple[Ints, list[Any]]:
    numbers: dict[Any, int] = defaultdict(count().__next__)
    return np.fromiter(map(numbers.__getitem__, keys), dtype=np.int64, count=len(keys)), list(numbers)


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
    try:
        return np.fromiter(map(items.__contains__, cells.tolist()), dtype=bool, count=len(cells))
    except TypeError:  # an array or an object
        return np.fromiter(map(items.__contains__, scalars(cells)), dtype=bool, count=len(cells))


def distinct(cells: Cells) -> set[Any]:
    """Return the different cells; arrays and objects may be `()`."""
    try:
        return set(cells.tolist())
    except TypeError:
        return set(scalars(cells))


def integers_in(texts: Sequence[str]) -> list[int] | None:
    """Return the numbers if all texts are plain integers of up to 64 bits, else None. This is faster than `int`.

    >>> integers_in(["7", "-1"]), integers_in(["007"]), integers_in(["1,2"]), integers_in([str(2**70)])
    ([7, -1], None, None, None)
    """
    text = ",".join(texts)
    if not text.isascii() or (data := text.encode()).translate(None, b"0123456789,-"):
        return None
    try:
        numbers: list[int] = orjson.loads(b"[%b]" % data)
    except orjson.JSONDecodeError:
        return None
    are_exact = type(sum(numbers)) is int  # longer numbers become floats
    return numbers if len(numbers) == len(texts) and are_exact and not (b"-" in data and b"-0" in data) else None
