"""Partial linearizations: how far the operations of a witness can be put in an order, and why it ends there.

The next operation of an order may be any that was called before the first return of those still missing. Each operation
of the witness gets the longest order that contains it, and the longest that ends because of it. The report shows
first the longest one that agrees with the log indices of the answers, if they have any. At its end are the operations
that would be next, and why each is impossible: that is the contradiction. Porcupine draws the same.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Any

from capsize.checker.explain.effects import PLAIN_WRITES, as_write
from capsize.checker.models import Model
from capsize.checker.models.model import Inconsistent
from capsize.history.operation import Operation

MAX_OPERATIONS = 24
ACCUMULATE = frozenset({"append", "incr", "increment", "decrement"})
"""Operations that build on all earlier ones: a witness leaves most of those out, so its order alone would mislead."""
MAX_TRIED = 60_000
"""Steps of the model; after them the longest orders found so far count."""


@dataclass(frozen=True, slots=True)
class PartialLinearization:
    """Operations in an order that the model allows, by their positions in the witness, with the state after each.

    `refused` are the operations that would be next: (position, why it is impossible). One with an unknown outcome is
    never among them: it need not take effect at all.
    """

    places: tuple[int, ...]
    states: tuple[str, ...]
    refused: tuple[tuple[int, str], ...]


@dataclass(frozen=True, slots=True)
class PartialLinearizations:
    """`of[i]` is the longest order that contains operation i, or -1.

    `longest` is shown first: the longest of those that agree best with the log indices of the answers.

    `as_writes` are compare-and-sets that count as plain writes: the witness is impossible whatever they compared.
    """

    each: tuple[PartialLinearization, ...]
    of: tuple[int, ...]
    longest: int
    start: str
    as_writes: tuple[int, ...] = ()
    complete: bool = True


def partial_linearizations(operations: Sequence[Operation], model: Model[Any]) -> PartialLinearizations | None:
    """Return how far `operations` can be ordered; None if completely, or if they are too many or accumulate."""
    if not 0 < len(operations) <= MAX_OPERATIONS or any(op.f in ACCUMULATE for op in operations):
        return None
    checked, as_writes = list(operations), list[int]()
    for position, op in enumerate(operations):  # the witness may lack the write of the compared value
        if op.f == "cas" and op.outcome == "ok" and op.result is not False and model.name in PLAIN_WRITES:
            tried = [*checked[:position], as_write(op, model), *checked[position + 1 :]]
            if _Ordering(tried, model).run() is not None:
                checked, as_writes = tried, [*as_writes, position]
    orders = _Ordering(checked, model).run()
    return None if orders is None else replace(orders, as_writes=tuple(as_writes))


_End = tuple[tuple[int, ...], tuple[Any, ...], tuple[tuple[int, str], ...]]
"""The end of an order: its positions, the state after each of them, and the operations that are impossible next."""


class _Ordering:
    def __init__(self, operations: Sequence[Operation], model: Model[Any]) -> None:
        self.operations, self.model = operations, model
        self.must = sum(1 << position for position, op in enumerate(operations) if op.ret is not None and _happened(op))
        self.best: dict[int, _End] = {}
        self.ending_at: dict[int, _End] = {}  # the longest order after which only this operation could come
        self.first: _End | None = None
        self.steps = 0

    def run(self) -> PartialLinearizations | None:
        """Return all orders; None if one is complete, or if there is none at all."""
        start = self.model.init()
        seen: set[tuple[int, Any]] = {(0, start)}
        waiting: list[tuple[int, Any, tuple[int, ...], tuple[Any, ...]]] = [(0, start, (), ())]
        while waiting and self.steps < MAX_TRIED:
            done, state, order, states = waiting.pop()
            if done & self.must == self.must:
                return None
            refused: list[tuple[int, str]] = []
            went_on = False
            for position in self._next(done):
                self.steps += 1
                following = self.model.step(state, self.operations[position])
                if isinstance(following, Inconsistent):
                    refused += [(position, following.reason)] if self.must >> position & 1 else []
                    continue
                went_on = True
                if (done | 1 << position, following) not in seen:
                    seen.add((done | 1 << position, following))
                    waiting.append((done | 1 << position, following, (*order, position), (*states, following)))
            if not went_on:
                self._keep(order, states, tuple(refused))
        return self._orders(start, complete=not waiting)

    def _next(self, done: int) -> list[int]:
        left = [position for position, op in enumerate(self.operations) if not done >> position & 1 and _happened(op)]
        first = min((ret for position in left if (ret := self.operations[position].ret) is not None), default=None)
        return [position for position in left if first is None or self.operations[position].call <= first]

    def _keep(self, order: tuple[int, ...], states: tuple[Any, ...], refused: tuple[tuple[int, str], ...]) -> None:
        for position in order or (-1,):
            if position not in self.best or len(order) > len(self.best[position][0]):
                self.best[position] = (order, states, refused)
        if len(refused) == 1:
            position = refused[0][0]
            if position not in self.ending_at or len(order) > len(self.ending_at[position][0]):
                self.ending_at[position] = (order, states, refused)
        if self.first is None or self._rank(order) > self._rank(self.first[0]):
            self.first = (order, states, refused)

    def _rank(self, order: tuple[int, ...]) -> tuple[int, int]:
        """Return the rank of an order: agreement with the log indices of the answers, then length."""
        indices = [
            index for position in order if isinstance(index := self.operations[position].meta.get("log_index"), int)
        ]
        return -sum(later < index for index, later in combinations(indices, 2)), len(order)

    def _orders(self, start: Any, *, complete: bool) -> PartialLinearizations | None:
        if self.first is None:
            return None
        ends = list(dict.fromkeys([*self.best.values(), *self.ending_at.values(), self.first]))
        describe = self.model.describe_state
        each = tuple(PartialLinearization(order, tuple(map(describe, states)), why) for order, states, why in ends)
        of = tuple(ends.index(self.best[at]) if at in self.best else -1 for at in range(len(self.operations)))
        return PartialLinearizations(each, of, ends.index(self.first), describe(start), complete=complete)


def _happened(op: Operation) -> bool:
    return op.outcome != "fail"
