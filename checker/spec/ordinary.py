"""Run a `Spec` as Python would: on one instance that is never copied, with the server's own ids.

This is slow, because going back to a state means repeating every call since `__init__`. But it cannot be wrong about
the class, so it confirms what the search has found on copies.
"""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.answers import ANY, leaves
from capsize.checker.spec.call import Call, DecidedCall, Request
from capsize.checker.spec.definition import Definition, Spec
from capsize.checker.spec.ids import Bindings, IdTable, IdValue, UnknownId, as_id, unguarded
from capsize.checker.spec.machine import CALL_COST, Branch, Machine, State
from capsize.checker.spec.matching import Matcher
from capsize.checker.spec.shared import SharedState

MAX_RESTARTS = 20
"""After queries have changed the instance this often, a replay checks only the answers of commands."""
MAX_GUESSES = 60
"""The most assignments of an answer's values to unknown ids that one step tries."""


@dataclass(frozen=True, slots=True)
class Mismatch:
    """The ordinary instance gave `answer` in a step that had another one."""

    step: DecidedCall
    answer: Any


class Replay:
    """Repeats steps on one instance. An id has its value from the start, even if a much later step showed it.

    `bindings` are known in addition to those of the steps.
    """

    def __init__(
        self,
        definition: Definition,
        shared: SharedState,
        steps: Sequence[DecidedCall],
        bindings: Bindings,
        *,
        is_guarded: bool,
    ) -> None:
        self._definition, self._shared, self._is_guarded = definition, shared, is_guarded
        self._steps = steps
        self.values: dict[UnknownId, IdValue] = {}
        self.positions: dict[UnknownId, float] = {}
        """For each increasing id, its value, or else one that fits all comparisons."""
        self._created: list[list[tuple[UnknownId, IdValue | None, float]]] = []
        """For each step, its new ids with their values and their least possible values. Later steps reuse an id."""
        values, lows = dict(bindings), dict[UnknownId, float]()
        for step in reversed(steps):
            values.update(step.bindings)
            lows = {each.id: each.low for each in step.ledger.ranges} | lows
            self._created.append([(each, values.pop(each, None), lows.pop(each, 0)) for each in step.new_ids])
        self._created.reverse()
        self._last: dict[str, float] = {}

    def instance(self, end: int | None = None) -> Spec:
        """Return a new instance after the commands among the first `end` steps."""
        self._shared.reset()
        self._last = {}
        instance = self._definition.new_instance()
        for index, step in enumerate(self._steps[:end]):
            if not _is_query(step):
                self._run(instance, index)
        return instance

    def mismatch(self) -> Mismatch | None:
        """Return the first step whose answer is not the server's. What a query changes is discarded."""
        instance, restarts = self.instance(1), 0
        for index, step in enumerate(self._steps[1:], 1):
            if _is_query(step) and restarts >= MAX_RESTARTS:
                continue
            with suppress(SpecError):
                if self._fits(step, self._run(instance, index)):
                    continue
            instance, restarts = self.instance(index), restarts + 1
            if not self._fits(step, answer := self._run(instance, index)):
                return Mismatch(step, step.ledger.table.marked(answer))
            if _is_query(step):
                instance = self.instance(index)
        return None

    @staticmethod
    def _fits(step: DecidedCall, answer: Any) -> bool:
        return step.actual is ANY or bool(Matcher(step.ledger).match(answer, step.actual, {}))

    def _run(self, instance: Spec, index: int) -> Any:
        for unknown, value, low in self._created[index]:
            self.values.pop(unknown, None)
            if value is not None:
                self.values[unknown] = value
            if unknown.is_increasing:
                position = max(low, self._last.get(unknown.kind, -1) + 1) if value is None else int(value)
                self.positions[unknown] = self._last[unknown.kind] = position
        return _RepeatedCall(self._steps[index], self, is_guarded=self._is_guarded).run(self._definition, instance)


class _RepeatedCall(Call):
    """Makes the decisions of a step again."""

    def __init__(self, step: DecidedCall, replay: Replay, *, is_guarded: bool) -> None:
        filled = step.ledger.table.filled
        script = [choice._replace(likeness=filled(choice.likeness, replay.values)) for choice in step.choices]
        super().__init__(step.request, step.ledger, script, replay.values, is_guarded=is_guarded)
        self._ids, self._positions = iter(step.new_ids), replay.positions

    def new_id(self, kind: str, *, increasing: bool) -> Any:
        if (unknown := next(self._ids, None)) is None:
            raise TypeError("it asks for more ids on an ordinary instance than on a copy")
        return self.value_of(unknown)

    def is_less(self, left: float, right: float) -> bool:
        first, second = (
            unguarded(each) if (unknown := self.unknown_in(each)) is None else self._positions[unknown]
            for each in (left, right)
        )
        return bool(first < second)


def _is_query(step: DecidedCall) -> bool:
    return step.request is not None and step.request.method.is_query


def linked(steps: Iterable[DecidedCall]) -> DecidedCall:
    """Return the last of the steps, as one that remembers the others."""
    last = None
    for step in steps:
        last = replace(step, previous=last)
    assert last is not None
    return last


def _steps_to(last: DecidedCall | None) -> list[DecidedCall]:
    steps: list[DecidedCall] = []
    while last is not None:
        steps.append(last)
        last = last.previous
    return steps[::-1]


class OrdinaryMachine(Machine):
    """A machine without copies and shortcuts. Snapshots only tell it whether two states are the same."""

    is_guarded = False

    def __init__(self, definition: Definition, shared: SharedState, table: IdTable) -> None:
        super().__init__(definition, shared, table, any_argument_may_be_id=True)
        self._spare: tuple[DecidedCall, Spec] | None = None
        """The latest instance and its step, while no call has changed it."""

    def state_after(self, steps: Sequence[DecidedCall]) -> State:
        """Return the state at the end of the steps of any machine with the same table."""
        last = linked(steps)
        return self._save(self._replayed(last, {}), last)

    def moves(self, state: State, request: Request, actual: Any) -> list[tuple[DecidedCall, State]]:
        """Return the successors. If stand-ins lead to none, try the values of the answer as the unknown ids."""
        branches = list(self.branches(state, request))
        moves = self.matching(state, branches, actual)
        if request.method.is_query and self._spare is None:
            self._keep_if_unchanged(state, branches[-1])
        if moves or actual is ANY:
            return moves
        for bindings in itertools.islice(self._guesses(request, branches, actual), MAX_GUESSES):
            old = {each: value for each, value in bindings.items() if each in state.ledger.unknown}
            if (ledger := state.ledger.with_values(old)) is not None:
                with suppress(SpecError):  # the class need not cope with a value that is no id
                    moves += self.matching(state, self._branches(state, request, bindings, ledger), actual)
        return moves

    def _guesses(self, request: Request, branches: Sequence[Branch], actual: Any) -> Iterator[Bindings]:
        """Yield values for unknown ids that an answer shows only in a changed form, or in the order of their values."""
        constants = {value for _, value in request.method.constants}
        shown = [value for value in dict.fromkeys(map(as_id, leaves(actual))) if value is not None]
        options: dict[UnknownId, list[IdValue]] = {}
        for ledger in (branch.call.ledger for branch in branches):
            for unknown in sorted(ledger.unknown, key=lambda each: each.number):
                values = (unknown.as_value(value, within_text=True) for value in shown if value not in constants)
                options[unknown] = [
                    value
                    for value in values
                    if self._has_type(ledger, unknown.kind, value) and ledger.objection(unknown, value) is None
                ]
        ids = [unknown for unknown, values in options.items() if values]
        for count in range(1, min(len(ids), 3) + 1):
            for some in itertools.combinations(ids, count):
                for chosen in itertools.product(*(options[each] for each in some)):
                    yield dict(zip(some, chosen, strict=True))

    def _keep_if_unchanged(self, state: State, branch: Branch) -> None:
        if not branch.bindings:
            with suppress(SpecError):
                is_same = self._save(branch.instance, replace(state.step, bindings={})).snapshot == state.snapshot
                self._spare = (state.step, branch.instance) if is_same else None

    def _previous(self, state: State) -> DecidedCall:
        return state.step

    def _instance(self, state: State, bindings: Bindings) -> Spec:
        spare, self._spare = self._spare, None
        if spare is not None and spare[0] is state.step and not bindings:
            return spare[1]
        return self._replayed(state.step, {each: bindings[each] for each in bindings.keys() & state.ledger.unknown})

    def _instance_after(self, state: State, branch: Branch, step: DecidedCall) -> Spec:
        return self._replayed(step, {}) if _is_query(step) or step.bindings != branch.bindings else branch.instance

    def _save(self, instance: Spec, step: DecidedCall) -> State:
        state = super()._save(instance, step)
        self._spare = step, instance
        return state

    def _replayed(self, last: DecidedCall, bindings: Bindings) -> Spec:
        steps = _steps_to(last)
        self.cost += 3 * CALL_COST * len(steps)
        return Replay(self.definition, self.shared, steps, bindings, is_guarded=False).instance()
