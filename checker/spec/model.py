"""A `Spec` as a model of the checkers."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

from capsize.checker.models.model import Inconsistent, Model, TooManyStates, Whole
from capsize.checker.spec.answers import ANY, as_answer
from capsize.checker.spec.definition import Definition, Spec, error_in
from capsize.checker.spec.machine import Machine, Request, State
from capsize.checker.spec.matching import as_object
from capsize.checker.spec.rehearsal import rehearse
from capsize.checker.spec.state import restore
from capsize.checker.spec.text import brief, call_text, expectation
from capsize.history.operation import Operation, thaw

MAX_ALTERNATIVES = 3
MAX_STATES = 10_000


class SpecModel(Model[frozenset[State]]):
    """Its state is the set of states that the class may be in. `model_of` makes the subclass for one class."""

    definition: ClassVar[Definition]
    step_cost = 20

    def __init__(self) -> None:
        self.machine = Machine(self.definition)
        self.unordered = {name for name, _ in self.machine.start().snapshot}
        """The attributes whose dicts the class has never iterated over, as far as the search has seen."""
        rehearsal = rehearse(self.definition)
        self._id_kinds = {name: rehearsal.id_kinds(method) for name, method in self.definition.methods.items()}

    def init(self) -> frozenset[State]:
        return frozenset({self.machine.start()})

    def step(self, state: frozenset[State], op: Operation) -> frozenset[State] | Inconsistent:
        if not self.checks(op):
            return state
        request, actual = self.request(op), self.actual(op)
        after = frozenset(following for one in state for following in self.machine.successors(one, request, actual))
        if len(after) > MAX_STATES:
            raise TooManyStates
        return after or Inconsistent(f"expected {self.expected(self.machine, state, op)}")

    def checks(self, op: Operation) -> bool:
        """Return whether the class says anything about `op`. A local query may lag until its answer has settled."""
        method = self.definition.methods[op.f]
        if method.is_query and op.outcome != "ok":
            return False
        return method.has_body and (not method.is_local or op.meta.get("settled") is True)

    def observes(self, op: Operation) -> bool:
        """Return True for queries. Engines that rely on this forget which lost ids a query showed: they allow more."""
        return not self.checks(op) or self.is_query(op)

    def is_query(self, op: Operation) -> bool:
        """Return whether `op` leaves the object as it is."""
        return self.definition.methods[op.f].is_query

    def request(self, op: Operation) -> Request:
        """Return the call for `op`. In a history from another tool, a single argument needs no name."""
        method, value = self.definition.methods[op.f], thaw(op.value)
        arguments = {} if value is None else as_object(value)
        if arguments is None and len(method.arguments) == 1:
            arguments = dict.fromkeys(method.arguments, value)
        if arguments is None:
            raise error_in(method.function, f"the history has {call_text(op)}; expected an object with its arguments")
        return Request(method, arguments, self._id_kinds[op.f])

    def actual(self, op: Operation) -> Any:
        """Return the answer to `op` without its ignored fields; `ANY` if it was lost."""
        return self.definition.methods[op.f].without_ignored(thaw(op.result)) if op.outcome == "ok" else ANY

    def expected(self, machine: Machine, states: Iterable[State], op: Operation) -> str:
        """Return the answers that the class gives to `op` in these states, as text."""
        request, actual = self.request(op), self.actual(op)
        texts = {
            expectation(branch.answer, actual, machine.matcher(state, branch))
            for state in states
            for branch in machine.branches(state, request)
        }
        more = [f"{len(texts) - MAX_ALTERNATIVES} more"] if len(texts) > MAX_ALTERNATIVES else []
        return " or ".join([*sorted(texts)[:MAX_ALTERNATIVES], *more])

    def describe(self, op: Operation) -> str:
        return f"{call_text(op)} -> {brief(op.result) if op.outcome == 'ok' else '?'}"

    def describe_state(self, state: frozenset[State]) -> str:
        instances = [restore(self.definition.cls, one.snapshot) for one in state]
        texts = [", ".join(f"{name}={_shown(value)}" for name, value in vars(each).items()) for each in instances]
        return " or ".join(sorted(texts)[:MAX_ALTERNATIVES])


def _shown(value: Any) -> str:
    try:
        return brief(as_answer(value))
    except (TypeError, RecursionError):
        return f"<{type(value).__name__}>"


class _OneState(Whole[frozenset[State]], SpecModel):
    """The model of a class with one state: the keys of a history do not matter."""


def model_of(cls: type[Spec]) -> type[SpecModel]:
    """Return the model for a class. Raises SpecError."""
    definition = Definition.of(cls)
    attributes = {"definition": definition, "name": cls.__name__, "words": frozenset(definition.methods)}
    model = type(cls.__name__, (_OneState if definition.one_state else SpecModel,), attributes)
    assert issubclass(model, SpecModel)
    return model
