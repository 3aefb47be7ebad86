"""The origin of a run: the time on the nodes' monotonic clock at which it began.

`run.json` has it as `origin_ns` if all nodes ran on the recorder's host. Otherwise it is computed: an entry was first
applied between the call and the answer of its operation, so every such operation bounds the origin from both sides.
Together they fix it within a fraction of the fastest answer.
"""

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from capsize.history.cluster.node_status import integer
from capsize.history.operation import Operation

MAX_PLACED = 2_000
"""Operations that connect the two clocks."""


def one_clock(run: Mapping[str, Any]) -> bool:
    """Return whether all nodes used the recorder's monotonic clock; over ssh every host has its own."""
    backend = run.get("backend")
    return not (isinstance(backend, Mapping) and backend.get("name") == "ssh")


def recorded_origin_ns(run: Mapping[str, Any]) -> int | None:
    """Return the origin in run.json; None if it has none, or if each host has its own clock."""
    return integer(run.get("origin_ns")) if one_clock(run) else None


def computed_origin_ns(
    operations: Iterable[Operation], applied: Iterable[tuple[tuple[int, int], int]]
) -> tuple[int, int] | None:
    """Return the origin and its greatest error; None if no answer shows it.

    `applied` has the (index, term) of log entries, each with a time at which some node applied it.
    """
    first: dict[tuple[int, int], int] = {}
    for position, applied_ns in applied:
        first[position] = min(applied_ns, first.get(position, applied_ns))
    if not first:
        return None
    each = (
        (first[named] - op.return_ns, first[named] - op.call_ns)
        for op in operations
        if (named := log_position(op)) in first and op.return_ns is not None and op.value is not None
    )
    bounds = list(islice(each, MAX_PLACED))
    if not bounds:
        return None
    low, high = max(low for low, _ in bounds), min(high for _, high in bounds)
    if low <= high:
        return (low + high) // 2, (high - low) // 2 + 1_000_000
    middles = sorted((low + high) // 2 for low, high in bounds)
    return middles[len(middles) // 2], low - high


def log_position(op: Operation) -> tuple[int, int] | None:
    """Return (index, term) of the log entry that an answer names."""
    index, term = op.meta.get("log_index"), op.meta.get("term")
    if isinstance(index, int) and isinstance(term, int) and index > 0 and op.outcome == "ok":
        return index, term
    return None
