"""Convert a history of registers or maps to `KeyColumns` for the fast engines."""

from dataclasses import replace

import numpy as np
import numpy.typing as npt

from capsize.checker.linearizability.jit.compiled import sealed, worth_compiling
from capsize.checker.linearizability.kernels import encoding as kernel
from capsize.checker.linearizability.key_columns import APPEND, CAS, READ, REPLACE, WRITE, KeyColumns, Mask, Slots
from capsize.checker.models.maps import appended
from capsize.checker.models.model import Inconsistent
from capsize.history.columns import History
from capsize.history.operation import OK, Value
from capsize.history.previous import CHANGES, previous_of
from capsize.history.value_table import NONE, ValueTable

KINDS = {"read": READ, "get": READ, "write": WRITE, "put": WRITE, "delete": WRITE, "cas": CAS, "append": APPEND}
"""The operation types that the fast engines know."""

COMPILE_FROM = 4_000
"""From this many operations on, compiled kernels are worth their loading time."""


def encode(history: History, initial: Value) -> tuple[KeyColumns, Mask] | None:
    """Return the columns of a history of registers that start as `initial`, and the mask of keys with an append.

    `a` of an APPEND row, and of every row of such a key, is a code of the value table, not yet a slot.
    None if an operation's type or answer can only be checked by the general engine.
    """
    columns, table, count = history.columns, history.table, len(history)
    if not count:
        return None
    compiled = worth_compiling(kernel.ENCODE_ROWS, count, COMPILE_FROM)
    kinds = np.array([KINDS.get(f, -1) for f in history.words], dtype=np.int8)
    deletes = np.array([f == "delete" for f in history.words], dtype=np.int8)
    false, true = table.find(False), table.find(True)
    pairs = table.pairs().reshape(-1) if CAS in kinds else np.full(1, -1, dtype=np.int32)
    number = np.zeros(int(columns.key.max()) + 1, dtype=np.int32)
    key, a, b = (np.empty(count, dtype=np.int32) for _ in range(3))
    kind = np.empty(count, dtype=np.int8)
    call, ret, row = (np.empty(count, dtype=np.int64) for _ in range(3))
    kept: int = kernel.ENCODE_ROWS(
        compiled,
        kinds,
        deletes,
        *(
            sealed(each)
            for each in (
                columns.f,
                columns.outcome,
                columns.value,
                columns.result,
                columns.key,
                columns.call,
                columns.ret,
            )
        ),
        pairs,
        -1 if false is None else false,
        -1 if true is None else true,
        key,
        kind,
        a,
        b,
        call,
        ret,
        row,
        number,
    )
    if kept < 0:
        return None
    answered = history.has_f(CHANGES) & (columns.outcome == OK) & (columns.result != NONE)
    if answered.any():
        results = np.where(answered, columns.result, NONE)[row[:kept]]
        if not _add_previous_values(kind, a, b, results, table):
            return None
    found = table.find(initial)
    start = len(table) if found is None else found
    keys = tuple(table[code] for code in np.flatnonzero(number).tolist())
    appends = np.zeros(len(keys), dtype=bool)
    if APPEND in kinds:
        appends[key[:kept][kind[:kept] == APPEND]] = True
    return KeyColumns(
        key[:kept],
        kind[:kept],
        a[:kept],
        b[:kept],
        call[:kept],
        ret[:kept],
        columns.row[row[:kept]],
        np.full(len(keys), start, dtype=np.int32),
        len(table) + 1,
        keys,
    ), appends


def _add_previous_values(kind: npt.NDArray[np.int8], a: Slots, b: Slots, results: Slots, table: ValueTable) -> bool:
    """Make a CAS or a REPLACE of each change whose result says what it found; return False if an append is neither."""
    rows = np.flatnonzero(results)
    for row, result, item, own in zip(
        *(each.tolist() for each in (rows, results[rows], a[rows], kind[rows])), strict=True
    ):
        if (previous := previous_of(table[result])) is None:
            continue
        new = item
        if own == APPEND:
            longer = appended(previous.value, table[item])
            if not previous.is_exact or isinstance(longer, Inconsistent):
                return False
            new = table.code(longer)
        old = table.code(previous.value)
        if not previous.is_exact:
            kind[row], a[row], b[row] = REPLACE, NONE, new
        elif old == new:
            kind[row], a[row] = READ, old
        else:
            kind[row], a[row], b[row] = CAS, old, new
    return True


def slotted(columns: KeyColumns) -> KeyColumns:
    """Return the columns with value codes turned into slots, one for each (key, value)."""
    count, keys = len(columns), len(columns.keys)
    compiled = worth_compiling(kernel.NUMBER_SLOTS, count, COMPILE_FROM)
    a, b, initial = (np.empty(size, dtype=np.int32) for size in (count, count, keys))
    slots: int = kernel.NUMBER_SLOTS(
        compiled,
        columns.kind,
        columns.a,
        columns.b,
        columns.initial,
        *by_key(columns, compiled=compiled),
        np.full(columns.slots, -1, dtype=np.int32),
        np.empty(columns.slots, dtype=np.int32),
        a,
        b,
        initial,
    )
    return replace(columns, a=a, b=b, initial=initial, slots=slots)


def by_key(columns: KeyColumns, *, compiled: bool | None = None) -> tuple[Slots, Slots]:
    """Return the rows sorted by key, and the start of each key's rows (with one extra entry for the end)."""
    order, start = np.empty(len(columns), dtype=np.int32), np.zeros(len(columns.keys) + 1, dtype=np.int32)
    if compiled is None:
        compiled = worth_compiling(kernel.ORDER_BY_KEY, len(columns), COMPILE_FROM)
    kernel.ORDER_BY_KEY(compiled, columns.key, order, start)
    return order, start
