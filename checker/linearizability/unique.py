"""Check keys whose values each have one writer, in linear time (see `kernels.unique`)."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import numpy as np

from capsize.checker.linearizability.jit.compiled import worth_compiling
from capsize.checker.linearizability.kernels import unique as kernel
from capsize.checker.linearizability.key_columns import CAS, WRITE, Ints, KeyColumns
from capsize.checker.linearizability.outcome import Illegal

COMPILE_FROM = 4_000
"""From this many operations on, the compiled kernel is worth its loading time."""

RULES = {
    kernel.NEVER_WRITTEN: "never-written",
    kernel.TWO_CAS: "two-cas",
    kernel.NO_HEAD: "cycle",
    kernel.TOO_EARLY: "order",
    kernel.OVERLAP: "zones-overlap",
    kernel.INSIDE: "zone-inside",
}


@dataclass(frozen=True, slots=True)
class UniqueAnswer:
    """Per key: VALID, ILLEGAL, NOT_UNIQUE (a value with two writers) or UNPLACED (rule 6); and why."""

    status: tuple[int, ...]
    contradictions: dict[int, Illegal]
    seen_until: Ints
    """Per row: the position before which a pending operation took effect, because its value was observed; else -1."""


def check_unique(columns: KeyColumns, *, compiled: bool | None = None) -> UniqueAnswer:
    """Check every key of `columns`, which must not hold APPEND. Linear in operations, slots and positions."""
    count, slots, keys = len(columns), columns.slots, len(columns.initial)
    if compiled is None:
        compiled = worth_compiling(kernel.CHECK_UNIQUE, count, COMPILE_FROM)

    def per(size: int, fill: int, dtype: type = np.int32) -> np.ndarray:
        return np.full(size, fill, dtype=dtype)

    heads = int(np.count_nonzero(columns.kind == WRITE)) + keys + 1
    writer, follower, first_read = per(slots, -1), per(slots, -1), per(slots, -1)
    block_f, block_s = per(heads, 0, np.int64), per(heads, 0, np.int64)
    block_first, block_last, block_head = per(heads, -1), per(heads, -1), per(heads, -1)
    status, why, one, other = (per(keys, fill) for fill in (0, 0, -1, -1))
    took_effect = per(count, 0, np.int8)
    kernel.CHECK_UNIQUE(
        compiled,
        columns.key,
        columns.kind,
        columns.a,
        columns.b,
        columns.call,
        columns.ret,
        columns.initial,
        per(slots, 0, np.int8),
        writer,
        follower,
        first_read,
        per(slots, -1),
        per(slots, -1, np.int64),
        per(slots, -1, np.int64),
        per(slots, -1),
        took_effect,
        per(count, 0, np.int8),
        per(heads, -1),
        block_f,
        block_s,
        block_first,
        block_last,
        block_head,
        per(heads, -1, np.int64),
        per(heads, kernel.NEVER, np.int64),
        per(columns.positions, -1),
        per(keys, -1, np.int64),
        per(keys, -1),
        per(keys, -1),
        status,
        why,
        one,
        other,
    )

    def seen_by(row: int) -> list[int]:
        """Return the rows that prove that the pending `row` took effect, up to one that returned."""
        rows: list[int] = []
        while row >= 0 and columns.ret[row] < 0 and len(rows) <= count:
            slot = columns.a[row] if columns.kind[row] == WRITE else columns.b[row]
            row = int(first_read[slot]) if first_read[slot] >= 0 else int(follower[slot])
            if row >= 0:
                rows.append(row)
        return rows

    seen_until = per(count, -1, np.int64)
    if bool(np.any(status == kernel.UNPLACED)):
        for row in np.flatnonzero(took_effect):
            witnesses = seen_by(int(row))
            seen_until[row] = columns.ret[witnesses[-1]] if witnesses else -1

    def chain(row: int) -> list[int]:
        """Return the rows that link the head of its block to `row`, the head first."""
        links: list[int] = []
        at = row
        while at >= 0 and len(links) <= count:
            links.append(at)
            if columns.kind[at] == WRITE:
                break
            at = int(writer[columns.a[at]])
        return [*reversed(links), *seen_by(row)]

    def chains(*ends: Any) -> list[int]:
        return [row for end in ends if end >= 0 for row in chain(int(end))]

    def numbers(rows: Iterable[int]) -> list[int]:
        """Return the numbers of these rows in the whole history, each once."""
        return [int(columns.row[row]) for row in dict.fromkeys(rows)]

    contradictions: dict[int, Illegal] = {}
    for k in np.flatnonzero(status == kernel.ILLEGAL).tolist():
        rule, first, second = int(why[k]), int(one[k]), int(other[k])
        reason: dict[str, Any] = {}
        if rule in (kernel.OVERLAP, kernel.INSIDE):
            # A zone is a write, the reads of its value, and the chain of cas that starts from it.
            zones = [(block, chains(block_first[block], block_last[block])) for block in (first, second)]
            involved = [row for _, rows in zones for row in rows]
            reason["zones"] = [
                {
                    "operations": numbers(rows),
                    "earliest_return": int(block_f[block]),
                    "latest_call": int(block_s[block]),
                }
                for block, rows in zones
            ]
        else:
            involved = [first, *_cycle(columns, writer, first)] if rule == kernel.NO_HEAD else chains(first, second)
        contradictions[k] = Illegal(RULES[rule], tuple(numbers(involved)), reason)
    return UniqueAnswer(tuple(int(item) for item in status), contradictions, seen_until)


def _cycle(columns: KeyColumns, writer: np.ndarray, start: int) -> list[int]:
    rows: list[int] = []
    at = int(writer[columns.a[start]])
    while at >= 0 and at not in rows and columns.kind[at] == CAS:
        rows.append(at)
        at = int(writer[columns.a[at]])
    return rows
