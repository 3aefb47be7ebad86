"""Copies of a history in which some operations are changed, to check it again under an assumption.

`chosen` is a mask or a list of indexes. Operations keep their `row`, so results point into the original history.
"""

from dataclasses import replace
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.history.columns import INFO, Columns, History
from capsize.history.value_table import NONE

Chosen = npt.NDArray[Any] | list[int]


def as_unknown(history: History, chosen: Chosen) -> History:
    """Return the history in which these operations have no answer: each may take effect after its call, or never."""
    return with_cells(history, chosen, outcome=INFO, result=NONE, ret=-1, return_ns=-1)


def without(history: History, chosen: Chosen) -> History:
    """Return the history without these operations."""
    kept = np.ones(len(history), dtype=bool)
    kept[chosen] = False
    return history.take(kept)


def with_cells(history: History, chosen: Chosen, **cells: Any) -> History:
    """Return the history in which these operations have other codes in some columns."""
    columns = {name: getattr(history.columns, name).copy() for name in cells}
    for name, codes in cells.items():
        columns[name][chosen] = codes
    return history.with_columns(**columns)


def backdated(history: History) -> History:
    """Return the operations as if they were called before all others. Use the result with `merged`."""
    return history.with_columns(call=np.full(len(history), -1), call_ns=np.zeros(len(history), dtype=np.int64))


def merged(history: History, added: History) -> History:
    """Return the history with further operations, which come from an edit of it. Each gets a process of its own."""
    fresh = int(history.columns.process.max(initial=0)) + 1 + np.arange(len(added))
    both = Columns(*map(np.concatenate, zip(history.columns, added.with_columns(process=fresh).columns, strict=True)))
    both = both.take(np.argsort(both.call, kind="stable"))
    answered = both.ret >= 0
    order = np.argsort(np.concatenate([both.call, both.ret[answered]]), kind="stable")
    positions = np.empty(len(order), dtype=np.int64)
    positions[order] = np.arange(len(order))
    ret = np.full(len(answered), -1)
    ret[answered] = positions[len(answered) :]
    return replace(history, columns=replace(both, call=positions[: len(answered)], ret=ret))
