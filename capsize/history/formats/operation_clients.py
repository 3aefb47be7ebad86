"""Give each operation of a table its process. A process does one operation at a time, and ends if one is unknown."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from capsize.history.formats.operation_answers import LOCKED, hashable
from capsize.history.formats.operation_table import LogTable
from capsize.history.formats.operation_times import Time
from capsize.history.operation import INFO

_CLIENT = re.compile(r"0$|[1-9]\d{0,17}$")
_NEVER = 1 << 62


def processes_of(
    table: LogTable, clients: Sequence[Any] | None, f: list[str], outcome: list[int], start: list[int], end: list[Time],
    order: list[int],
) -> list[int]:  # fmt: skip
    """Return the process of each operation; a client whose operation has an unknown outcome continues as a new one.

    `order` has the rows by their starts. If operations of a client overlap, it is a pool, so each of them gets
    a process of its own. That is also done if several begin and end in one tick of the clock: their order is unknown.
    """
    count = len(f)
    names = [None] * count if clients is None else hashable(clients)
    latest: dict[Any, tuple[int, int]] = {}
    pools: set[Any] = {None, ""}
    for row in order:
        name, own = names[row], (start[row], _NEVER if (time := end[row]) is None else time)
        before = latest.get(name)
        if before is not None and (before[1] > own[0] or (before == own and own[0] == own[1])):
            pools.add(name)
        if own[1] != _NEVER:
            latest[name] = own
    if not LOCKED.isdisjoint(f) and (pool := next((row for row in order if names[row] in pools), None)) is not None:
        problem = (
            f"client {names[pool]!r} has operations at the same time" if names[pool] not in (None, "") else "no client"
        )
        raise table.error(pool, f"{problem}; expected the holder of the lock as 'client', with one operation at a time")
    numbers = {name: int(str(name)) for name in dict.fromkeys(names) if _CLIENT.match(str(name))}
    unused = max(numbers.values(), default=-1) + 1
    current: dict[Any, int] = {name: number for name, number in numbers.items() if name not in pools}
    processes = [0] * count
    for row in order:
        name = names[row]
        process = current.pop(name, -1)
        if process < 0:
            process, unused = unused, unused + 1
        processes[row] = process
        if name not in pools and outcome[row] != INFO:
            current[name] = process
    return processes


def by_start(start: list[int], end: list[Time]) -> list[int]:
    """Return the rows in the order of their starts, and at equal starts of their ends."""
    spans = [(begun, _NEVER if ended is None else ended) for begun, ended in zip(start, end, strict=True)]
    return sorted(range(len(start)), key=spans.__getitem__)
