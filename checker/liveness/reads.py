"""Find times in which the cluster took writes, but answered no read.

The writes show that a majority worked, whatever the faults were. Still, this is a note and no anomaly: these are the
workload's own reads, which may fail for reasons of their own, such as a large value or a lease under a wrong clock.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import pairwise

import numpy as np

from capsize.checker.failure_reasons import NOT_LEADER, reason_of
from capsize.checker.liveness.stall import READS_STALLED, Stall, frequent_errors
from capsize.history.columns import OK, History

MIN_FAILED = 5
"""Fewer failed reads show nothing: the workload may have few."""


def read_stalls(history: History, reads: Collection[str], min_ns: int) -> Iterator[Stall]:
    """Yield the times of at least `min_ns` in which reads failed at nodes that took writes, and none succeeded.

    A pause of `min_ns` between two writes ends such a time. Cost: n log n in the operations.
    """
    columns, is_read = history.columns, history.has_f(reads)
    is_ok = columns.outcome == OK
    is_written, is_failed = is_ok & ~is_read, is_read & ~is_ok
    edges = np.concatenate(([0], np.sort(columns.return_ns[is_ok & is_read]), [history.last_ns]))
    for gap in np.flatnonzero(np.diff(edges) >= min_ns).tolist():
        rows = np.flatnonzero(is_written & (columns.call_ns >= edges[gap]) & (columns.return_ns <= edges[gap + 1]))
        rows = rows[np.argsort(columns.return_ns[rows])]
        times = columns.return_ns[rows]
        pauses: list[int] = (np.flatnonzero(np.diff(times) >= min_ns) + 1).tolist()
        for first, end in pairwise([0, *pauses, len(rows)]):
            if first == end:
                continue
            during = (columns.call_ns >= times[first]) & (columns.call_ns <= times[end - 1])
            at_writers = np.isin(columns.node, columns.node[rows[first:end]])
            failed = history.take(np.flatnonzero(is_failed & during & at_writers))
            owed = [op for op in failed if reason_of(op.error or "") != NOT_LEADER]
            calls = [op.call_ns for op in owed]
            if len(owed) >= MIN_FAILED and max(calls) - min(calls) >= min_ns:
                nodes = tuple(sorted({str(op.node) for op in owed}))
                yield Stall(READS_STALLED, nodes, min(calls), max(calls), errors=frequent_errors(owed))
