"""Assign the operations of a table to processes. A process runs one at a time, and ends at an unknown outcome."""

import re
from collections.abc import Sequence
from typing import Any

import numpy as np

from capsize.history.columns import grouped
from capsize.history.formats.table.cells import Cells, Ints, Mask, cells_of, filled, first, numbered, scalars
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.times import NEVER

_CLIENT = re.compile(r"0$|[1-9]\d{0,17}$")


def processes_of(
    table: LogTable, clients: Cells, start: Ints, end: Ints, unknown: Mask, *, locks: bool
) -> tuple[Ints, dict[int, str], Ints | None]:
    """Return the process of each operation, the clients of processes that have another name, and the sessions.

    The rows are in the order of their starts. After an `unknown` outcome, a client continues as a new process. If
    operations of a client overlap, it is a pool, so each of them gets a process of its own. That is also done if
    several begin and end in one tick of the clock: their order is unknown. The sessions are then the processes as
    they would be without that rule, else None.
    """
    codes, names = numbered(clients)
    by_client = grouped(codes)
    pools = np.array([name in (None, "") for name in names])
    overlapping, tied = _overlapping(codes[by_client], start[by_client], end[by_client])
    pools[overlapping] = True
    only_tied = np.zeros(len(names), dtype=bool)
    only_tied[tied] = ~pools[tied]
    pools |= only_tied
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
    sessions = None
    if only_tied.any():
        begins = is_first | np.roll(unknown[by_client], 1) | (pools & ~only_tied)[codes[by_client]]
        sessions = np.empty_like(numbers)
        sessions[by_client] = numbers[by_client[np.flatnonzero(begins)[np.cumsum(begins) - 1]]]
    return processes, dict(zip(numbers[named].tolist(), map(str, clients[named]), strict=True)), sessions


def with_files(clients: Cells, files: Sequence[str]) -> Cells:
    """Return the clients of several files. They are named after their file unless each is in only one."""
    pairs = set(zip(scalars(clients), files, strict=True))
    if filled(clients).all() and len(pairs) == len({client for client, _ in pairs}):
        return clients
    return cells_of(
        file if client is None else f"{client} of {file}" for client, file in zip(clients, files, strict=True)
    )


def _number(name: Any) -> int:
    return int(str(name)) if _CLIENT.match(str(name)) else -1


def _overlapping(client: Ints, start: Ints, end: Ints) -> tuple[Ints, Ints]:
    """Return the clients with an operation that began before their last answer, and those with two in one tick.

    The rows are sorted by client.
    """
    latest = np.maximum.accumulate(np.where(end != NEVER, np.arange(len(end)), -1))[:-1]
    rows = np.flatnonzero((latest >= 0) & (client[latest] == client[1:])) + 1
    before = latest[rows - 1]
    same_tick = (start[before] == end[rows]) & (end[before] == end[rows])
    return client[rows[end[before] > start[rows]]], client[rows[same_tick]]
