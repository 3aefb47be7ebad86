"""Assign the operations of a table to processes. A process runs one at a time, and ends at an unknown outcome."""

from __future__ import annotations

import re
from typing import Any

import numpy as np

from capsize.history.columns import grouped
from capsize.history.formats.table.cells import Cells, Ints, Mask, first, numbered
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.times import NEVER

_CLIENT = re.compile(r"0$|[1-9]\d{0,17}$")


def processes_of(
    table: LogTable, clients: Cells, start: Ints, end: Ints, unknown: Mask, *, locks: bool
) -> tuple[Ints, dict[int, str]]:
    """Return the process of each operation, and the clients of processes that have another name.

    The rows are in the order of their starts. After an `unknown` outcome, a client continues as a new process. If
    operations of a client overlap, it is a pool, so each of them gets a process of its own. That is also done if
    several begin and end in one tick of the clock: their order is unknown.
    """
    codes, names = numbered(clients)
    by_client = grouped(codes)
    pools = np.array([name in (None, "") for name in names])
    pools[_overlapping(codes[by_client], start[by_client], end[by_client])] = True
    if locks and pools.any():
        row = first(pools[codes])
        problem = (
            "no client" if clients[row] in (None, "") else f"client {clients[row]!r} has operations at the same time"
        )
        raise table.error(row, f"{problem}; expected the holder of the lock as 'client', with one operation at a time")
    own = np.array([_number(name) for name in names], dtype=np.int64)
    is_first = np.diff(codes[by_client], prepend=-1) != 0
    begins = is_first | np.roll(unknown[by_client], 1) | pools[codes[by_client]]
    keeps_number = is_first & ((own >= 0) & ~pools)[codes[by_client]]
    is_new = np.zeros(len(codes), dtype=bool)
    is_new[by_client] = begins & ~keeps_number
    numbers = np.where(is_new, own.max() + np.cumsum(is_new), own[codes])
    processes = np.empty_like(numbers)
    processes[by_client] = numbers[by_client[np.flatnonzero(begins)[np.cumsum(begins) - 1]]]
    named = is_new & np.array([name not in (None, "") for name in names])[codes]
    return processes, dict(zip(numbers[named].tolist(), map(str, clients[named]), strict=True))


def _number(name: Any) -> int:
    return int(str(name)) if _CLIENT.match(str(name)) else -1


def _overlapping(client: Ints, start: Ints, end: Ints) -> Ints:
    """Return the clients with an operation that began before their last answer. The rows are sorted by client."""
    latest = np.maximum.accumulate(np.where(end != NEVER, np.arange(len(end)), -1))[:-1]
    rows = np.flatnonzero((latest >= 0) & (client[latest] == client[1:])) + 1
    before = latest[rows - 1]
    same_tick = (start[before] == end[rows]) & (end[before] == end[rows])
    overlapping: Ints = client[rows[(end[before] > start[rows]) | same_tick]]
    return overlapping
