"""The general engine: checks any model in plain Python with a frontier of configurations.

It processes the events in order and keeps every configuration that the history so far allows: the state, the open
operations that have already taken effect, and the pending ones (never returned) that were used. An operation takes
effect as late as possible, just before a return needs it (just-in-time linearization, Lowe 2017). The size of the
frontier therefore depends on the number of open operations, not on the length of the history. When no operation is
open, only the states remain. Four sound rules keep the frontier small:

- an operation that only observes takes effect as soon as the state allows it;
- among equal open operations, the one that returns first takes effect first (exchange argument);
- equal pending operations form one class with a count, and are used on demand;
- of two configurations that differ only in their used pending operations, the one that used fewer stays.

The middle two rules need a model that is `anonymous`.

Operations of one process may seem to overlap if the clock stood still between them; they keep their order.

The engine first searches with a beam, which keeps a few configurations and drops the others. An order that a beam finds
is valid, but only a search that dropped nothing can prove that no order exists.
"""

import itertools
import sys
from collections.abc import Hashable, Mapping, Sequence
from functools import partial
from heapq import heappop, heappush
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import LAST_SHOWN, Exhausted, Illegal, Legal, Outcome
from capsize.checker.models import FencedLock
from capsize.checker.models.apart import Apart, distinguish_types
from capsize.checker.models.model import Inconsistent, Model, TooManyStates, answered, typed
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.history.operation import Operation

_CONFIGURATION_BYTES = 400
"""Memory of one configuration in Python, measured with tracemalloc on small states."""
_BEAMS = (16, 256)
_COMPARISONS_PER_STEP = 10
"""This many comparisons of two configurations take about as long as one step."""
_MEMORY_BYTES = 1 << 25
"""Size at which the cache of model steps is cleared, or a quarter of the budget if that is less."""

Used = tuple[tuple[int, int], ...]
Configuration = tuple[Any, int, Used]
"""State, bitset of the open slots that took effect, pending classes used (class, count), sorted."""
Configurations = dict[Configuration, None]
"""An insertion-ordered set, so that the same history always costs the same."""


def decide_general(history: History, model: Model[Any], budget: Budget) -> Outcome:
    """Decide the history of one key.

    Cost: steps of the model; exponential only in the number of operations open at once and of pending kinds.
    """
    ordered = own_order(history.columns) if history.tied else {}
    rows = history.columns.row.tolist()
    return decide_operations(list(history), rows, ordered, distinguish_types(model, history), budget)


def decide_operations(
    operations: Sequence[Operation], rows: Sequence[int], ordered: Mapping[int, int], model: Model[Any], budget: Budget
) -> Outcome:
    """Decide operations by their positions. `rows` numbers them in the outcome; `ordered` is their `own_order`."""
    kept = [
        at for at, op in enumerate(operations) if op.outcome != "fail" and not (op.ret is None and model.observes(op))
    ]
    position = {at: index for index, at in enumerate(kept)}
    before = {position[later]: position[earlier] for later, earlier in ordered.items() if later in position}
    frontier = partial(_Frontier, [operations[at] for at in kept], [rows[at] for at in kept], before, model)
    budget = Budget(budget.steps_in_python, budget.bytes)
    narrow = Budget(max(1, budget.steps_or_all // 4), budget.bytes)
    for beam in _BEAMS:
        search = frontier(narrow, beam)
        outcome = search.run()
        if isinstance(outcome, Legal) or (isinstance(outcome, Illegal) and not search.forgot):
            return outcome
    return frontier(budget, None).run()


class _OutOfBudget(Exception):
    """The search has used up its budget."""


class _Frontier:
    def __init__(
        self,
        operations: list[Operation],
        rows: list[int],
        before: dict[int, int],
        model: Model[Any],
        budget: Budget,
        beam: int | None,
    ) -> None:
        self.operations, self.rows, self.before = operations, rows, before
        self.model, self.budget, self.beam = model, budget, beam
        self.forgot = False
        bound = {*self.before, *self.before.values()}  # operations with a fixed order are equal to no other
        first: dict[Hashable, int] = {}
        self.kinds = [first.setdefault(at if at in bound else self._kind(at), at) for at in range(len(operations))]
        """For each operation, the first one that is equal to it."""
        self.observing = [model.observes(op) for op in self.operations]
        self.returns = [op.ret or 0 for op in self.operations]
        self.free: list[int] = []  # a heap of the slots that are no longer used
        self.open: list[int] = []  # open operations that return, the next to return first
        self.available: dict[int, int] = {}  # pending kind -> how many were called
        self.slot_of: dict[int, int] = {}
        self.memory: dict[tuple[Any, int], tuple[Any] | None] = {}
        self.memory_bytes = 0
        self.largest = 0  # bytes of the largest state since no operation was open
        self.steps = 0
        self.comparisons_left = _COMPARISONS_PER_STEP * budget.steps_or_all
        self.bytes = 0
        self.quiet_at = 0

    def run(self) -> Outcome:
        """Process the events; stop at the first return that no configuration survives."""
        events = [(op.call, index, False) for index, op in enumerate(self.operations)]
        events += [(op.ret, index, True) for index, op in enumerate(self.operations) if op.ret is not None]
        events.sort()
        frontier: Configurations = {(self.model.init(), 0, ()): None}
        at = 0
        try:
            for position, index, is_return in events:
                at = position
                if not is_return:
                    frontier = self._call(index, frontier)
                    continue
                survivors = self._return(index, frontier)
                if not survivors:
                    return self._illegal(index, position, frontier)
                frontier = survivors
        except _OutOfBudget as spent:
            return self._exhausted(str(spent), at)
        except TooManyStates:
            return self._exhausted("bytes", at)
        return Legal(None, self.steps, self.bytes)

    def _call(self, index: int, frontier: Configurations) -> Configurations:
        op = self.operations[index]
        if op.ret is None:
            self.available[self.kinds[index]] = self.available.get(self.kinds[index], 0) + 1
            return frontier
        if not self.open:
            self.quiet_at = op.call
            self.largest = max(sys.getsizeof(state) for state, _, _ in frontier)
        slot = self.slot_of[index] = heappop(self.free) if self.free else len(self.open)
        self.open.append(index)
        self.open.sort(key=self.returns.__getitem__)
        if not self.observing[index]:
            return frontier
        bit = 1 << slot
        return {
            (
                (state, done | bit, used)
                if not self._waits(index, done) and self._follow(state, index) is not None
                else (state, done, used)
            ): None
            for state, done, used in frontier
        }

    def _return(self, index: int, frontier: Configurations) -> Configurations:
        """Return the configurations in which operation `index` took effect, and free its slot."""
        slot = self.slot_of[index]
        bit = 1 << slot
        survivors: Configurations = {}
        seen: set[Configuration] = set()
        waiting: list[Configuration] = []
        for configuration in frontier:
            if configuration[1] & bit:
                survivors[configuration[0], configuration[1] & ~bit, configuration[2]] = None
            else:
                waiting.append(configuration)
                seen.add(configuration)
        most = len(frontier)
        waiting.reverse()  # pop the oldest first: a beam keeps the first ones it finds
        while waiting:
            if self.beam is not None and len(survivors) >= self.beam:
                self.forgot = True
                break
            state, done, used = waiting.pop()
            for following in reversed(self._successors(state, done, used)):
                if following[1] & bit:
                    survivors[following[0], following[1] & ~bit, following[2]] = None
                elif following not in seen:
                    seen.add(following)
                    waiting.append(following)
            most = max(most, len(seen) + len(survivors))
            self._spend(most)
        heappush(self.free, slot)
        self.open.remove(index)
        return self._undominated(survivors)

    def _undominated(self, configurations: Configurations) -> Configurations:
        """Drop every configuration for which an equal one used no more operations of any pending class.

        That takes quadratic time. Once its share of the budget is spent, all configurations stay.
        """
        if len(configurations) < 2:
            return configurations
        groups: dict[tuple[Any, int], list[Used]] = {}
        for state, done, used in configurations:
            groups.setdefault((state, done), []).append(used)
        kept: Configurations = {}
        for (state, done), choices in groups.items():
            if len(choices) > 1:
                best: list[Used] = []
                for _, equally_many in itertools.groupby(sorted(choices, key=_total), _total):
                    best += [used for used in equally_many if not self._is_dominated(used, best)]
                choices = best
            for used in choices:
                kept[state, done, used] = None
        return kept

    def _is_dominated(self, used: Used, smaller: list[Used]) -> bool:
        for other in smaller if self.comparisons_left > 0 else ():
            self.comparisons_left -= 1
            if _at_most(other, used):
                return True
        return False

    def _successors(self, state: Any, done: int, used: Used) -> list[Configuration]:
        successors: list[Configuration] = []
        tried: set[int] = set()
        for index in self.open:
            slot = self.slot_of[index]
            if done >> slot & 1 or self.kinds[index] in tried or (self.before and self._waits(index, done)):
                continue
            tried.add(self.kinds[index])
            following = self._follow(state, index)
            if following is not None:
                successors.append(self._absorb(following[0], done | 1 << slot, used))
        spent = dict(used)
        for kind, count in self.available.items():
            if spent.get(kind, 0) >= count or (self.before and self._waits(kind, done)):
                continue
            following = self._follow(state, kind)
            if following is not None and following[0] != state:
                used_now = tuple(sorted({**spent, kind: spent.get(kind, 0) + 1}.items()))
                successors.append(self._absorb(following[0], done, used_now))
        return successors

    def _absorb(self, state: Any, done: int, used: Used) -> Configuration:
        """Let every open operation that only observes take effect if the state fits its answer."""
        for index in self.open:
            if self.observing[index]:
                bit = 1 << self.slot_of[index]
                if not done & bit and not self._waits(index, done) and self._follow(state, index) is not None:
                    done |= bit
        return (state, done, used)

    def _waits(self, index: int, done: int) -> bool:
        """Return whether an operation of the same process must take effect first."""
        earlier = self.before.get(index)
        return earlier is not None and earlier in self.open and not done >> self.slot_of[earlier] & 1

    def _follow(self, state: Any, index: int) -> tuple[Any] | None:
        """Return the next state in a tuple, or None if the operation is impossible in `state`; cached."""
        question = (state, self.kinds[index])
        if question in self.memory:
            return self.memory[question]
        self.steps += self.model.step_cost
        following = self.model.step(state, self.operations[index])
        answer = None if isinstance(following, Inconsistent) else (following,)
        size = sys.getsizeof(following)
        self.largest = max(self.largest, size)
        self.memory_bytes += size + _CONFIGURATION_BYTES
        if self.memory_bytes > min(_MEMORY_BYTES, self.budget.bytes_or_all // 4):
            self.memory.clear()
            self.memory_bytes = 0
        self.memory[question] = answer
        return answer

    def _kind(self, index: int) -> Hashable:
        """Return a key that is equal for operations that the model treats alike."""
        op = self.operations[index]
        if not _ignores_process(self.model, op):
            return index
        is_known = op.outcome == "ok"
        return (op.f, typed(op.value), is_known, typed(op.result) if is_known else None)

    def _spend(self, configurations: int) -> None:
        self.steps += 1
        self.bytes = max(self.bytes, configurations * (_CONFIGURATION_BYTES + self.largest) + self.memory_bytes)
        if self.steps > self.budget.steps_or_all:
            raise _OutOfBudget("steps")
        if self.bytes > self.budget.bytes_or_all:
            raise _OutOfBudget("bytes")

    def _illegal(self, index: int, position: int, frontier: Configurations) -> Illegal:
        shown = sorted(frontier, key=lambda one: (self.model.describe_state(one[0]), one[1], one[2]))[:LAST_SHOWN]
        last: list[dict[str, Any]] = []
        # `_return` has already closed the operation: add it to the open ones again.
        waiting = sorted({*self.open, index}, key=self.returns.__getitem__)
        for state, done, _ in shown:
            refused = [other for other in waiting if other == index or not done >> self.slot_of[other] & 1]
            last.append(
                {
                    "state": self.model.describe_state(state),
                    "done": [self.rows[other] for other in waiting if other not in refused],
                    "refused": [{"row": self.rows[other], "why": self._why(state, other)} for other in refused],
                }
            )
        row = self.rows[index]
        reason = {"at": row, "window": [self.quiet_at, position], "configurations": len(frontier), "last": last}
        return Illegal("no-configuration", (row,), reason, steps=self.steps, bytes=self.bytes)

    def _why(self, state: Any, index: int) -> str:
        following = self.model.step(state, self.operations[index])
        if isinstance(following, Inconsistent):
            return following.reason
        return f"possible, but no order continues from {self.model.describe_state(following)}"

    def _exhausted(self, what: str, position: int) -> Exhausted:
        pending = sum(self.available.values())
        timeouts = ", fewer timeouts" if pending else ""
        hint = f"unique values, fewer clients per key{timeouts} or shorter-lived keys"
        return Exhausted(what, (self.quiet_at, position), len(self.open), pending, hint, self.steps, self.bytes)


def _ignores_process(model: Model[Any], op: Operation) -> bool:
    """Return whether the model treats `op` alike for all processes. A subclass of the fenced lock may not."""
    unboxed = model.model if isinstance(model, Apart) else model
    return model.anonymous or (type(unboxed) is FencedLock and op.f == "acquire" and not answered(op))


def _total(used: Used) -> int:
    return sum([count for _, count in used])


def _at_most(one: Used, other: Used) -> bool:
    """Return whether `one` uses no class more often than `other`."""
    if not one:
        return True
    spent = dict(other)
    return all(count <= spent.get(number, 0) for number, count in one)
