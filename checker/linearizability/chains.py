"""Turn appends of unique strings into compare-and-set operations, because reads show what each item was appended to.

A read of "3;5;8;" identifies the put of "3;" and then the appends of "5;" and "8;", in this order. An append whose item
was read therefore has one known predecessor, like a compare-and-set, and the last item identifies the state. An append
whose item was never read affects no answer: it becomes a write of a unique value.
"""

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import numpy as np

from capsize.checker.linearizability.encoding import by_key
from capsize.checker.linearizability.jit.compiled import sealed, worth_compiling
from capsize.checker.linearizability.kernels import strings as kernel
from capsize.checker.linearizability.key_columns import (
    APPEND,
    CAS,
    CAS_FAILED,
    READ,
    REPLACE,
    WRITE,
    Ints,
    KeyColumns,
    Mask,
    Slots,
)
from capsize.checker.linearizability.strings import COMPILE_FROM, Texts, hash_table, texts_of_codes, values_of
from capsize.history.value_table import ValueTable


@dataclass(frozen=True, slots=True)
class Chained:
    """The columns, without APPEND in the keys of `done`, and the reads that disagree about an item's predecessor.

    `disagreeing` maps a key to the rows of two reads that show the same item after different ones.
    """

    columns: KeyColumns
    done: Mask
    disagreeing: dict[int, tuple[int, int]]


def unchain(columns: KeyColumns, appends: Mask, table: ValueTable) -> Chained:
    """Rewrite the keys of `appends` whose items are unique strings that can be recognised inside the strings read."""
    in_chain = appends[columns.key]
    fits = appends.copy()
    fits[columns.key[in_chain & np.isin(columns.kind, (CAS, CAS_FAILED, REPLACE))]] = False
    fits &= np.array([table[int(code)] in (None, "") if code < len(table) else False for code in columns.initial])
    compiled = worth_compiling(kernel.SPLIT_READINGS, len(columns), COMPILE_FROM)
    flags = fits.astype(np.int8)
    order, start = by_key(columns, compiled=compiled)
    once = kernel.WRITTEN_ONCE(
        compiled, columns.kind, columns.a, order, start, np.full(columns.slots, -1, dtype=np.int32), flags
    )
    fits = flags != 0
    if not once:
        return Chained(columns, fits, {})
    # A read of the initial value shows no item.
    initial = int(columns.initial[0])
    used = np.zeros(columns.slots, dtype=bool)
    used[columns.a[fits[columns.key] & ((columns.kind != READ) | (columns.a != initial))]] = True
    laid_out = texts_of_codes(used, table)
    if laid_out is not None:
        chained = _split_readings(columns, fits, (order, start), *laid_out, compiled)
        if chained is not None:
            return chained
    return _split_in_python(columns, fits, table)


def _split_readings(
    columns: KeyColumns, fits: Mask, rows_by_key: tuple[Slots, Slots], texts: Texts, codes: Ints, compiled: bool
) -> Chained | None:
    """Rewrite items that all end with the same character, as the compiled loop requires; None for others."""
    count, keys = len(columns), len(columns.keys)
    text_of = np.full(columns.slots, -1, dtype=np.int32)
    text_of[codes] = np.arange(len(codes), dtype=np.int32)
    flags = fits.astype(np.int8)
    kind = np.empty(count, dtype=np.int8)
    a, b = np.empty(count, dtype=np.int32), np.empty(count, dtype=np.int32)
    one, other = np.full(keys, -1, dtype=np.int32), np.full(keys, -1, dtype=np.int32)
    unlike = kernel.SPLIT_READINGS(
        compiled,
        columns.key,
        columns.kind,
        columns.a,
        columns.b,
        columns.initial,
        flags,
        *rows_by_key,
        sealed(texts.text),
        texts.begin,
        texts.finish,
        text_of,
        codes.astype(np.int32),
        hash_table(len(texts)),
        np.full(len(texts), -1, dtype=np.int32),
        np.empty(len(texts), dtype=np.int32),
        np.empty(int((texts.finish - texts.begin).max(initial=0)), dtype=np.int32),
        np.full(count, -1, dtype=np.int32),
        np.empty(count, dtype=np.int32),
        kind,
        a,
        b,
        one,
        other,
        columns.slots,
    )
    if unlike:
        return None
    disagreeing = {int(k): (int(one[k]), int(other[k])) for k in np.flatnonzero(one >= 0)}
    return Chained(replace(columns, kind=kind, a=a, b=b, slots=columns.slots + 1), flags != 0, disagreeing)


def _split_in_python(columns: KeyColumns, fits: Mask, table: ValueTable) -> Chained:
    """Do what the compiled loop does, for any items of which none is a prefix of another one."""
    is_change = fits[columns.key] & (columns.kind != READ)
    is_reading = fits[columns.key] & ~is_change & (columns.a != columns.initial[columns.key])
    rows = np.flatnonzero(is_change | is_reading)
    texts: dict[int, Any] = dict(zip(rows.tolist(), values_of(columns.a[rows].astype(np.int64), table), strict=True))
    changes = np.flatnonzero(is_change).tolist()
    items = sorted({texts[row] for row in changes}) if {*map(type, texts.values())} == {str} else []
    if not items or not items[0] or any(after.startswith(item) for item, after in pairwise(items)):
        return Chained(columns, np.zeros(len(fits), dtype=bool), {})

    keys, codes, initial = columns.key.tolist(), columns.a.tolist(), columns.initial.tolist()
    is_append, sizes = (columns.kind == APPEND).tolist(), sorted({*map(len, items)})
    writers = {(keys[row], texts[row]): row for row in changes}
    last_items = list(codes)
    latest: dict[int, tuple[str, int]] = {}  # key -> its last reading and last item; most readings extend the last one
    predecessors: dict[int, tuple[int, int]] = {}  # append -> what it was appended to, and the first read to show that
    disagreeing: dict[int, tuple[int, int]] = {}
    for read in np.flatnonzero(is_reading).tolist():
        key, reading = keys[read], texts[read]
        known, last = latest[key] if key in latest and reading.startswith(latest[key][0]) else ("", initial[key])
        shown, at, writer, size = list[int](), len(known), -1, 0
        while at < len(reading):
            for size in sizes:
                if (writer := writers.get((key, reading[at : at + size]), -1)) >= 0:
                    break
            if writer < 0 or (at and not is_append[writer]):
                break
            shown.append(writer)
            at += size
        if not reading or at < len(reading):
            last_items[read] = columns.slots  # a value that no operation wrote
            continue
        for writer in shown:
            if is_append[writer] and predecessors.setdefault(writer, (last, read))[0] != last:
                disagreeing.setdefault(key, (predecessors[writer][1], read))
            last = codes[writer]
        last_items[read], latest[key] = last, (reading, last)

    kind, a, b = columns.kind.copy(), np.array(last_items, dtype=np.int32), columns.b.copy()
    kind[is_change], seen = WRITE, list(predecessors)
    kind[seen], a[seen], b[seen] = CAS, [before for before, _ in predecessors.values()], columns.a[seen]
    return Chained(replace(columns, kind=kind, a=a, b=b, slots=columns.slots + 1), fits, disagreeing)
