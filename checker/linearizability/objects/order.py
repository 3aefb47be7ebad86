"""The answers of the engines for objects, and their shared check of groups that must take effect one after another."""

from collections.abc import Iterable
from dataclasses import dataclass

from capsize.checker.linearizability.outcome import Exhausted, Legal
from capsize.history.operation import Operation


@dataclass(frozen=True, slots=True)
class Contradiction:
    """Operations that no order explains; `kind` is one of `Illegal`."""

    kind: str
    operations: tuple[Operation, ...]


Answer = Legal | Contradiction | Exhausted | None
"""The decision on one object; None if this engine cannot decide it."""


def out_of_order(groups: Iterable[Iterable[Operation]]) -> tuple[Operation, Operation] | None:
    """Return two operations that contradict the groups: the first returned before the second's call, but comes later.

    Within a group, any order is allowed. Without such a pair the order of the groups is possible: each operation takes
    effect as soon as it has been called and everything before it has taken effect.
    """
    latest: Operation | None = None
    for group in groups:
        members = list(group)
        if latest is not None:
            for op in members:
                if op.ret is not None and op.ret < latest.call:
                    return op, latest
        for op in members:
            if latest is None or op.call > latest.call:
                latest = op
    return None
