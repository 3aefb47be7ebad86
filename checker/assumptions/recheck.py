"""Check edited histories within a budget of steps, and find the smallest edit that helps."""

from bisect import bisect_left
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.checker.assumptions.unapplied import UNAPPLIED, WithUnapplied
from capsize.checker.budget import Budget
from capsize.checker.explain.anomalies.phrases import server
from capsize.checker.explain.effects import PLAIN_WRITES, asked, changed_nothing, observed, written
from capsize.checker.linearizability.engines import FRONTIER, UNIQUE, check_keys
from capsize.checker.linearizability.key_columns import Mask
from capsize.checker.linearizability.one_by_one import KeyOutcome
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Legal
from capsize.checker.models import as_delivered
from capsize.checker.models.model import Model, typed
from capsize.checker.rollbacks.moments import SharedBudget
from capsize.checker.rollbacks.objects import check_across_rollbacks
from capsize.history.cluster.rollbacks import Rollback
from capsize.history.columns import INFO, OK, History
from capsize.history.edits import as_unknown
from capsize.history.operation import Operation

STEPS_EACH = 5_000
"""Most steps of an engine for one key, so that a hard question leaves enough for the others."""
BYTES_TO_BEGIN, BYTES_EACH = 400_000, 1_000
"""Memory for a check of registers, and for each operation. Wide beams cost seconds to set up, which no step counts."""
SEARCH_STEP = 6
"""A step of an engine's search takes as long as reading this many operations."""
ROLLBACK_STEP = 2
"""The same for the checker of rollbacks, whose searches are mostly short."""
STEPS_TO_BEGIN = 100
"""The cost of any check, beside one step for each operation."""
ELEMENTS_A_STEP = 30
"""Reading this many elements of sets and lists costs a step."""
PENDING_A_STEP = 16
"""This many unknown outcomes cost one more step for each operation of a register with repeated values."""
MAX_OVERLAPS = 10_000_000
"""Pairs of answered operations that are open together. Engines in Python may visit each pair, which no step counts."""


class OutOfSteps(Exception):
    """An assumption has used up its share of the budget."""


class Key:
    """The operations of one key that is not linearizable. Masks and indexes refer to `history`."""

    def __init__(self, history: History, model: Model[Any], wrong_ns: int) -> None:
        self.history, self.columns, self.model = history, history.columns, model
        self.wrong_ns = wrong_ns
        """When the contradiction that the engine found was complete."""

    @cached_property
    def operations(self) -> list[Operation]:
        return list(self.history)

    @cached_property
    def ok(self) -> Mask:
        acknowledged: Mask = self.columns.outcome == OK
        return acknowledged

    @cached_property
    def observes(self) -> Mask:
        """The operations that change nothing: reads, and a cas that was answered false."""
        return self.where(self.model.observes)

    @cached_property
    def reads(self) -> Mask:
        return self.observes & ~self.history.has_f(["cas"])

    @cached_property
    def changed_nothing(self) -> Mask:
        """The changes that only read, as their answers show: a dequeue or a delete that found nothing."""
        return self.where(changed_nothing)

    @cached_property
    def amounts(self) -> Mask:
        """The changes of a number. No answer shows which of them it counts."""
        return ~self.observes if self.model.name == "counter" else self.history.has_f(["incr"])

    @cached_property
    def servers(self) -> npt.NDArray[np.str_]:
        """The node that answered each operation if its answer names one, else the node that got it, else ""."""
        return np.array([server(op) for op in self.operations])

    @cached_property
    def shown(self) -> set[object]:
        """The values that reads found, and their elements."""
        answers = {typed(value) for op in self.operations if op.outcome == "ok" for value in observed(op)}
        return {*answers, *(item for answer in answers if isinstance(answer, tuple) for item in answer)}

    @cached_property
    def refused_but_shown(self) -> Mask:
        """Each cas that was answered false, although an answer shows its new value."""
        is_shown = self.where(lambda op: op.f == "cas" and any(typed(value) in self.shown for value in asked(op)))
        return self.ok & self.observes & is_shown

    @cached_property
    def only_source(self) -> Mask:
        """Those of them whose value no other operation wrote."""
        values = {typed(written(op)) for op in self.operations}
        return self.refused_but_shown & self.where(lambda op: typed(asked(op)) not in values)

    def where(self, condition: Callable[[Operation], object]) -> Mask:
        """Return the mask of the operations that meet `condition`."""
        return np.array([bool(condition(op)) for op in self.operations], dtype=bool)

    def rows(self, chosen: Sequence[int] | Mask) -> list[int]:
        """Return the numbers of these operations in the whole history."""
        rows: list[int] = self.columns.row[chosen].tolist()
        return rows


class Recheck:
    """The checker with the steps that one assumption may use. A check without steps raises OutOfSteps."""

    def __init__(self, history: History, model: Model[Any], keys: Sequence[Key], steps: int) -> None:
        self.history, self.model, self.keys, self.limit = history, model, keys, steps
        self.spent = 0
        self.was_undecided = False
        """An engine gave up on some question, so "does not fit" is not proved."""

    @contextmanager
    def within(self, steps: int) -> Generator[None]:
        """Allow this many further steps for a part of the search, instead of those that are left."""
        limit, self.limit = self.limit, self.spent + steps
        try:
            yield
        finally:
            self.limit = limit

    def outcomes(self, edited: History) -> list[KeyOutcome]:
        """Return the outcome of each key."""
        self._spend(STEPS_TO_BEGIN + len(edited) + self._elements(edited) // ELEMENTS_A_STEP)
        model = self.model
        if not self._has_only_registers(edited) and _overlaps(edited) > MAX_OVERLAPS:
            raise OutOfSteps
        if any(f.startswith(UNAPPLIED) for f in edited.words):
            model = WithUnapplied(as_delivered(model, edited))
        outcomes = check_keys(edited, model, self._budget(edited)) if len(edited) else []
        for item in outcomes:
            if item.engine == FRONTIER:  # its first try counts no steps, and is slow with many unknown outcomes
                self.spent += (
                    len(edited) * int((edited.columns.outcome == INFO).sum()) // (PENDING_A_STEP * len(outcomes))
                )
            if item.engine != UNIQUE:  # a step for each operation is paid already
                self.spent += SEARCH_STEP * max(0, item.outcome.steps - 2 * len(edited))
            self.was_undecided |= isinstance(item.outcome, Exhausted)
        return outcomes

    def holds(self, edited: History) -> bool:
        """Return whether `edited` is proved to be linearizable."""
        return all(isinstance(item.outcome, Legal) for item in self.outcomes(edited))

    def holds_across(self, history: History, rollbacks: Sequence[Rollback]) -> bool:
        """Return whether `history` is proved to be linearizable if these rollbacks happened."""
        self._spend(STEPS_TO_BEGIN + 4 * len(history))
        each = Budget(steps=2 * STEPS_EACH if history is self.history else STEPS_EACH)
        steps = (self.limit - self.spent) // ROLLBACK_STEP
        shared = SharedBudget(each, steps)
        outcomes = check_across_rollbacks(history, self.model, rollbacks, each, shared, may_repeat=False)
        self.spent += ROLLBACK_STEP * (steps - shared.left)
        if outcomes.anomalies or any(isinstance(item.outcome, Illegal) for item in outcomes.keys):
            return False
        is_decided = not outcomes.undecided and all(isinstance(item.outcome, Legal) for item in outcomes.keys)
        self.was_undecided |= not is_decided
        return is_decided

    def first_wrong(self, history: History) -> int | None:
        """Return the index of the first answer that no order explains; None if there is none."""
        answered = np.flatnonzero(history.columns.outcome == OK)
        answered = answered[np.argsort(history.columns.ret[answered])]
        if self.holds(history) or not len(answered):
            return None
        last = first_true(len(answered) - 1, lambda at: not self.holds(until(history, int(answered[at]))))
        return int(answered[last])

    def _has_only_registers(self, history: History) -> bool:
        return self.model.name in PLAIN_WRITES and not history.has_f(["incr", "append"]).any()

    def _budget(self, history: History) -> Budget:
        if not self._has_only_registers(history):
            return Budget(steps=STEPS_EACH)
        return Budget(steps=STEPS_EACH, bytes=BYTES_TO_BEGIN + BYTES_EACH * len(history))

    def _spend(self, steps: int) -> None:
        if self.spent >= self.limit:
            raise OutOfSteps
        self.spent += steps

    def _elements(self, history: History) -> int:
        """Return about how many elements all answers have, judged by a few of them."""
        codes = history.columns.result
        stride = max(1, len(codes) // 16)
        answers = map(history.table.__getitem__, codes[::stride].tolist())
        return stride * sum(len(answer) for answer in answers if isinstance(answer, tuple))


def _overlaps(history: History) -> int:
    answered = history.columns.outcome == OK
    calls, returns = np.sort(history.columns.call[answered]), np.sort(history.columns.ret[answered])
    return int((np.arange(len(calls)) - np.searchsorted(returns, calls)).sum())


def until(history: History, index: int) -> History:
    """Return the history as it was when operation `index` returned."""
    columns = history.columns
    position = columns.ret[index]
    return as_unknown(history, (columns.ret > position) & (columns.outcome == OK)).take(columns.call < position)


def first_true(count: int, condition: Callable[[int], bool]) -> int:
    """Return the first number below `count` from which on `condition` holds; `count` if there is none."""
    return bisect_left(range(count), True, key=condition)


def enough(candidates: Sequence[int], helps: Callable[[list[int]], bool]) -> list[int] | None:
    """Return a beginning of `candidates` that helps; None if even all of them do not. Small edits are cheaper."""
    for count in sorted({min(limit, len(candidates)) for limit in (8, 64, len(candidates))} - {0}):
        if helps(chosen := list(candidates[:count])):
            return chosen
    return None


def smallest(chosen: list[int], helps: Callable[[list[int]], bool]) -> list[int]:
    """Return a part of `chosen` that helps, and from which nothing can be left out. Earlier items are preferred.

    `chosen` must help, nothing must not, and more must never harm. This is QuickXplain (Junker 2004): about
    2 k log(n / k) questions for k of n items.
    """

    def needed(given: list[int], has_grown: bool, items: list[int]) -> list[int]:
        if has_grown and helps(given):
            return []
        if len(items) == 1:
            return items
        first, second = items[: len(items) // 2], items[len(items) // 2 :]
        of_second = needed(given + first, True, second)
        return needed(given + of_second, bool(of_second), first) + of_second

    return needed([], False, chosen)
