"""A model as the best-first search sees it: numbered states, and the states that may follow an operation."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Iterable, Sequence
from typing import Any

from capsize.checker.models.model import Inconsistent, Model, typed
from capsize.checker.spec.call import DecidedCall, Request
from capsize.checker.spec.machine import Machine, State
from capsize.checker.spec.model import SpecModel
from capsize.history.operation import Operation, thaw

LEAVES_PER_STEP = 28
"""A step of the budget stands for copying this many values of a state."""
BYTES_PER_LEAF, BYTES_PER_STATE, BYTES_PER_TRANSITION, BYTES_PER_STEP = 30, 700, 150, 350


class Transitions(ABC):
    """Remembers every transition. State 0 is the first, and operations of one `kind` have the same transitions."""

    def __init__(self, start: Hashable) -> None:
        self.steps = self.bytes = 0
        self._states: list[Any] = [start]
        self._numbers = {typed(start): 0}
        self._kinds: dict[Hashable, int] = {}
        self._examples: list[Operation] = []
        self._known: list[dict[int, Sequence[int]]] = []

    def kind(self, op: Operation) -> int:
        """Return the same number for operations that the model treats alike."""
        result = typed(op.result) if op.outcome == "ok" else None
        kind = self._kinds.setdefault((self._owner(op), op.f, typed(op.value), op.outcome, result), len(self._kinds))
        if kind == len(self._examples):
            self._examples.append(op)
            self._known.append({})
        return kind

    def follow(self, state: int, kind: int) -> Sequence[int]:
        """Return the states after an operation; none if its answer is impossible."""
        known = self._known[kind].get(state)
        if known is None:
            known = self._known[kind][state] = tuple(dict.fromkeys(self._compute(state, kind)))
            self.bytes += BYTES_PER_TRANSITION
        return known

    def _number(self, state: Hashable, before: int) -> int:
        """Return the number of a state that follows the one with the number `before`."""
        if state is self._states[before]:
            return before
        number = self._numbers.setdefault(typed(state), len(self._states))
        if number == len(self._states):
            self._states.append(state)
            self.bytes += BYTES_PER_STATE + (BYTES_PER_LEAF * state.size if isinstance(state, State) else 0)
        return number

    def _owner(self, op: Operation) -> Hashable:
        """Return what distinguishes `op` from an operation with the same request and answer."""
        return None

    @abstractmethod
    def _compute(self, state: int, kind: int) -> Sequence[int]: ...

    @abstractmethod
    def checks(self, op: Operation) -> bool:
        """Return whether `op` can make a difference."""

    @abstractmethod
    def is_query(self, op: Operation) -> bool:
        """Return whether an order stays legal without `op`."""

    @abstractmethod
    def refusal(self, states: Collection[int], op: Operation) -> tuple[str, str]:
        """Return states in which `op` is impossible, and the reason, both as text."""


class ModelTransitions(Transitions):
    """The transitions of any model."""

    def __init__(self, model: Model[Any]) -> None:
        super().__init__(model.init())
        self._model = model

    def _owner(self, op: Operation) -> Hashable:
        return None if self._model.anonymous else op.identity

    def _compute(self, state: int, kind: int) -> Sequence[int]:
        self.steps += 1
        after = self._model.step(self._states[state], self._examples[kind])
        return () if isinstance(after, Inconsistent) else (self._number(after, state),)

    def checks(self, op: Operation) -> bool:
        return op.outcome == "ok" or not self._model.observes(op)

    def is_query(self, op: Operation) -> bool:
        return self._model.observes(op)

    def refusal(self, states: Collection[int], op: Operation) -> tuple[str, str]:
        (state,) = states
        refused = self._model.step(self._states[state], op)
        assert isinstance(refused, Inconsistent)
        return self._model.describe_state(self._states[state]), refused.reason


class SpecTransitions(Transitions):
    """The transitions of a `Spec`. Each choice of the server leads to a state of its own, so the search can try one."""

    def __init__(self, model: SpecModel, machine: Machine) -> None:
        super().__init__(machine.start())
        self._model, self.machine = model, machine
        self._calls: dict[int, tuple[Request, Any]] = {}
        self._steps: dict[tuple[int, int, int], DecidedCall] = {}

    def call(self, kind: int) -> tuple[Request, Any]:
        """Return the request and the answer of the operations of a kind."""
        if kind not in self._calls:
            self._calls[kind] = self._model.request(self._examples[kind]), self._model.actual(self._examples[kind])
        return self._calls[kind]

    def state(self, number: int) -> State:
        """Return a state by its number."""
        state: State = self._states[number]
        return state

    def steps_along(self, path: Iterable[tuple[int, int]]) -> list[DecidedCall]:
        """Return the steps from `__init__` on, given the kind of each operation and the state after it."""
        steps, before = [self._states[0].step], 0
        for kind, after in path:
            steps.append(self._steps[before, kind, after])
            before = after
        return steps

    def _owner(self, op: Operation) -> Hashable:
        return repr(thaw((op.value, op.result)))  # a class tells {} from [], and 1.0 from 1

    def _compute(self, state: int, kind: int) -> Sequence[int]:
        cost = self.machine.cost
        moves = self.machine.moves(self._states[state], *self.call(kind))
        self.steps += (self.machine.cost - cost) // LEAVES_PER_STEP
        self.bytes += BYTES_PER_STEP * len(moves)
        numbers = [self._number(after, state) for _, after in moves]
        for after, (step, _) in zip(numbers, moves, strict=True):
            self._steps.setdefault((state, kind, after), step)
        return numbers

    def checks(self, op: Operation) -> bool:
        return self._model.checks(op)

    def is_query(self, op: Operation) -> bool:
        return self._model.is_query(op)

    def refusal(self, states: Collection[int], op: Operation) -> tuple[str, str]:
        model, possible = self._model, frozenset(self._states[state] for state in states)
        return model.describe_state(possible), f"expected {model.expected(self.machine, possible, op)}"


def transitions_of(model: Model[Any]) -> Transitions:
    """Return the transitions of a model."""
    return SpecTransitions(model, model.new_machine()) if isinstance(model, SpecModel) else ModelTransitions(model)
