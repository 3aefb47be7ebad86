"""Which operations a rollback keeps, may keep, and loses.

An operation belongs to the era of its call. It *floats* if its outcome is unknown, or its answer came in a later era:
then it may have reached the old cluster, the new one, or both.

A forced recovery may commit the survivor's whole log. Beyond one moment of the old cluster, that can hold writes that
the others discarded, so that they failed, and writes that were open at that moment, which the others committed later.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np
import numpy.typing as npt

from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import INFO, OK, History
from capsize.history.edits import as_unknown
from capsize.history.operation import Operation


def parent_era(rollbacks: Sequence[Rollback], era: int) -> int:
    """Return the era that `era` took its first state from."""
    return min(era - 1, era_at(rollbacks, rollbacks[era - 1].latest_ns))


def ancestors(rollbacks: Sequence[Rollback], era: int) -> list[int]:
    """Return `era`, its parent, and so on, down to 0."""
    return [era, *ancestors(rollbacks, parent_era(rollbacks, era))] if era else [0]


def floats(rollbacks: Sequence[Rollback], op: Operation) -> bool:
    """Return whether `op` may have taken effect in a later era than that of its call."""
    if op.outcome == "fail":
        return False
    return op.return_ns is None or era_at(rollbacks, op.return_ns) > era_at(rollbacks, op.call_ns)


def may_be_in_log(rollbacks: Sequence[Rollback], number: int, op: Operation) -> bool:
    """Return whether a request that the old cluster answered may have been uncommitted in the survivor's log."""
    rollback = rollbacks[number]
    if not rollback.commits_log or op.return_ns is None or floats(rollbacks, op):
        return False
    is_in_window = op.call_ns <= rollback.latest_ns and op.return_ns >= rollback.earliest_ns
    return is_in_window and era_at(rollbacks, op.call_ns) == parent_era(rollbacks, number + 1)


def in_new_cluster(op: Operation, rollback: Rollback) -> Operation:
    """Return `op` as a request without an answer that reaches the cluster after `rollback`."""
    return replace(unanswered(op), call_ns=rollback.resumed_ns + 1)


def unanswered(op: Operation) -> Operation:
    """Return `op` with an unknown outcome."""
    return replace(op, outcome="info", return_ns=None, ret=None, result=None, meta={})


def history_of(operations: Iterable[Operation], like: History) -> History:
    """Return the history of `operations`, with the nemesis lines of `like`."""
    return replace(History.of(operations), faults=like.faults, source=like.source)


def eras_of(rollbacks: Sequence[Rollback], times_ns: npt.NDArray[np.int64]) -> npt.NDArray[np.intp]:
    """Return the era of each time."""
    return np.searchsorted([rollback.resumed_ns for rollback in rollbacks], times_ns, side="left")


def surviving(history: History, rollbacks: Sequence[Rollback], era: int) -> History:
    """Return what must be linearizable in `era` whichever moments were restored; operations keep their rows.

    It has the operations of the era, and those that its rollbacks certainly kept. Those that may have been kept, or
    that float, have an unknown outcome.
    """
    columns = history.columns
    called, is_ok = eras_of(rollbacks, columns.call_ns), columns.outcome == OK
    floating = (columns.outcome == INFO) | (is_ok & (eras_of(rollbacks, columns.return_ns) > called))
    present = (called == era) | ((called < era) & (floating | ~is_ok))
    doubtful = floating.copy()
    for child in ancestors(rollbacks, era)[:-1]:
        rollback = rollbacks[child - 1]
        before = (called == parent_era(rollbacks, child)) & (columns.call_ns <= rollback.latest_ns)
        present |= before
        doubtful |= before & (is_ok | rollback.commits_log) & (columns.return_ns >= rollback.earliest_ns)
    return as_unknown(history, doubtful).take(present)
