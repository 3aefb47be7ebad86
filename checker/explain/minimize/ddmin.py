"""Delta debugging, for impossible histories and failing runs, and the budget of all searches for one explanation.

The checker has no clock, so the budget counts steps: configurations that an engine visits, and operations that are
processed. When it runs out, the smallest part found so far counts.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.linearizability.general import decide_general, decide_operations
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models.model import Model
from capsize.history.columns import History
from capsize.history.operation import Operation

STEPS_EACH = 10_000
"""Most steps for one question, so that a hard one leaves enough for the others."""
STEPS_TO_CONFIRM = 20_000
"""Steps for the oracle to confirm a proof; it may use them even if the budget is empty."""


@dataclass(frozen=True, slots=True)
class Item:
    """One operation of a proof: as it was, and as it is checked (a compare-and-set may count as a write)."""

    shown: Operation
    checked: Operation


def cut(op: Operation) -> Operation:
    """Return `op` without its return: it may take effect at any time after its call, or never."""
    return replace(op, ret=None, return_ns=None, outcome="info", result=None)


class SearchBudget:
    """The steps that all searches for one explanation share."""

    def __init__(self, steps: int) -> None:
        self.left = steps

    def spend(self, steps: int) -> None:
        """Subtract `steps`."""
        self.left -= steps

    def is_empty(self) -> bool:
        """Return whether no steps are left."""
        return self.left <= 0

    def impossible(self, operations: Sequence[Operation], model: Model[Any], *, is_plain: bool = False) -> bool:
        """Return whether the general engine proves that there is no order; False also if the steps run out.

        `is_plain` spares making a history: no two events share a time, and no state of `model` holds a boolean.
        """
        if self.left <= 0 or not operations:
            return False
        budget = Budget(steps=min(self.left, STEPS_EACH))
        if is_plain:
            outcome = decide_operations(operations, range(len(operations)), {}, model, budget)
        else:
            outcome = decide_general(History.of(operations), model, budget)
        self.spend(outcome.steps + len(operations))
        return isinstance(outcome, Illegal)

    def confirmed(self, operations: Sequence[Operation], model: Model[Any]) -> bool:
        """Return whether the independent oracle proves that there is no order, even if the budget is empty."""
        outcome = decide_wgl(History.of(operations), model, Budget(steps=STEPS_TO_CONFIRM))
        self.spend(outcome.steps + len(operations))
        return isinstance(outcome, Illegal)


def smallest[T](
    items: list[T],
    attempt: Callable[[list[T]], list[T] | None],
    *,
    size: int = 0,
    gives_up: Callable[[], bool] | None = None,
) -> list[T]:
    """Return a part of `items` from which nothing can be left out: delta debugging, from halves to single items.

    `attempt` gets `items` without some of them. It returns the items that are still needed, or None if the rest is not
    enough. `size` is how many to leave out at first, half of them by default (Zeller & Hildebrandt, "Simplifying and
    Isolating Failure-Inducing Input", 2002). `gives_up` ends the search, because even preparing an attempt takes a
    pass over the items.

    >>> smallest([1, 2, 3, 4, 5], lambda some: some if {2, 5} <= set(some) else None)
    [2, 5]
    """
    size = size or max(1, len(items) // 2)
    while size:
        position = 0
        while position < len(items):
            if gives_up is not None and gives_up():
                return items
            fewer = attempt(items[:position] + items[position + size :])
            if fewer is not None and len(fewer) < len(items):
                items = fewer
            else:
                position += size
        size //= 2
    return items


def without_groups[T](
    items: list[T], groups: list[list[T]], holds: Callable[[list[T]], bool], gives_up: Callable[[], bool], size: int = 0
) -> list[T]:
    """Return `items` without as many of the groups as possible, so that the rest still `holds`; see `smallest`."""

    def rest(kept: list[list[T]]) -> list[T]:
        staying = set(map(id, kept))
        dropped = {id(item) for group in groups if id(group) not in staying for item in group}
        return [item for item in items if id(item) not in dropped]

    return rest(smallest(groups, lambda kept: kept if holds(rest(kept)) else None, size=size, gives_up=gives_up))


def fewest[T](items: Sequence[T], fails: Callable[[list[T]], bool]) -> list[T]:
    """Return few of `items` with which a run still fails.

    Without one item a run takes another course, in which an item that was needed may not be. So single items are tried
    until none can be left out.

    >>> fewest([1, 2, 3, 4, 5, 6, 7, 8], lambda some: {3, 6} <= set(some))
    [3, 6]
    """

    def attempt(some: list[T]) -> list[T] | None:
        return some if fails(some) else None

    kept = smallest(list(items), attempt)
    while len(fewer := smallest(kept, attempt, size=1)) < len(kept):
        kept = fewer
    return kept
