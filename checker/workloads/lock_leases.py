"""Checks locks in a run with skips of time, which end a lease although its client believes that it holds the lock."""

from dataclasses import dataclass

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.linearizability import Linearizability
from capsize.history.cluster.clock_changes import NEVER_NS, skips
from capsize.history.columns import History
from capsize.history.edits import as_unknown
from capsize.history.operation import Value
from capsize.history.verdict import Verdict

REVOKED_WITHIN_NS = 1_000_000_000
"""A server needs some time to notice that a lease has ended, and may grant a lock with it meanwhile."""


@dataclass(frozen=True, slots=True)
class LocksAcrossSkips(Linearizability):
    """Linearizability of a fenced lock. A lock that was held across a skip may have been lost at any time."""

    def check(self, history: History, budget: Budget) -> Verdict:
        return Linearizability.check(self, without_skipped_holds(history), budget)


def without_skipped_holds(history: History) -> History:
    """Return the history in which such a lock's `acquire` has an unknown outcome, and its `release` is left out."""
    spans = [(skip.start_ns, skip.end_ns + REVOKED_WITHIN_NS) for skip in skips(history)]
    if not spans:
        return history
    operations = list(history)
    holds: list[list[int]] = []
    held: dict[tuple[int, Value], list[int]] = {}
    for row, op in enumerate(operations):
        if op.f == "acquire" and op.outcome == "ok":
            holds.append([row])
            held[op.process, op.key] = holds[-1]
        elif op.f == "release" and op.outcome != "fail" and (op.process, op.key) in held:
            held.pop((op.process, op.key)).append(row)
    is_lost, is_kept = np.zeros(len(history), dtype=bool), np.ones(len(history), dtype=bool)
    for acquire, *release in holds:
        from_ns = operations[acquire].call_ns
        until_ns = (operations[release[0]].return_ns if release else None) or NEVER_NS
        if any(start_ns <= until_ns and from_ns <= end_ns for start_ns, end_ns in spans):
            is_lost[acquire], is_kept[release] = True, False
    return as_unknown(history, is_lost).take(is_kept)
