"""A `Spec` as a model of the checkers."""

import copy
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from typing import Any, ClassVar

from capsize.checker.models.model import Inconsistent, Model, TooManyStates, Whole
from capsize.checker.spec.answers import ANY
from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition, Spec, error_in
from capsize.checker.spec.ids import IdTable, can_be_id
from capsize.checker.spec.machine import Machine, State
from capsize.checker.spec.ordinary import OrdinaryMachine
from capsize.checker.spec.rehearsal import rehearse
from capsize.checker.spec.shared import SharedState
from capsize.checker.spec.state import restore
from capsize.checker.spec.text import brief, call_text, expectation, state_text, timer_text
from capsize.checker.spec.time_steps import time_steps, uses_time
from capsize.checker.spec.timers import EVENTS, TIMERS, WATCH, timers_of
from capsize.checker.timers.clock import RunClock
from capsize.history.columns import History
from capsize.history.operation import Operation, thaw

MAX_ALTERNATIVES = 3
MAX_STATES = 10_000


class SpecModel(Model[frozenset[State]]):
    """Its state is the set of states that the class may be in. `model_of` makes the subclass for one class."""

    definition: ClassVar[Definition]
    step_cost = 20
    is_spec = True

    def __init__(self) -> None:
        rehearsal = self._rehearsal = rehearse(self.definition)
        self._id_kinds = {name: rehearsal.id_kinds(method) for name, method in self.definition.methods.items()}
        self._text_ids: dict[str, bool] = {}
        self.shared = SharedState(self.definition.cls, rehearsal.shared.changed)
        self.machine = Machine(self.definition, self.shared, self.new_table())
        self.unordered = {name for name, _ in self.machine.start().snapshot}
        """The attributes whose dicts the class has never iterated over, as far as the search has seen."""
        self.takes_shortcuts = self.needs_confirmation = True
        self.watches = frozenset({WATCH} - self.definition.methods.keys())
        """The name of the requests for events; empty if the class has an operation of that name."""
        self.is_timed = False
        """Whether a search has met a timer or an event."""
        self.assumes_no_election = False
        self._methods = {**self.definition.methods, **time_steps(self.definition)}
        self._run: History | None = None
        self._clock: RunClock | None = None

    @property
    def longest_timer_s(self) -> float:
        """The length of the longest timer that the rehearsal has met; 0 without any."""
        return max((delay.seconds for delays in self._rehearsal.time.delays.values() for delay in delays), default=0.0)

    def unconfirmed(self) -> SpecModel:
        """Return the model for searches that decide no verdict. No ordinary instance confirms their outcomes."""
        model = copy.copy(self)
        model.needs_confirmation = False
        return model

    @contextmanager
    def without_unseen_elections(self) -> Generator[None]:
        """During the block, assume that the history misses no election, so that timers have deadlines.

        The assumption may be wrong, so no anomaly may be reported on its basis.
        """
        before, self.assumes_no_election = self.assumes_no_election, True
        try:
            yield
        finally:
            self.assumes_no_election = before

    def note_run(self, history: History) -> None:
        """Take the whole history whose objects are checked next. What happened to the others also delays timers."""
        if history is not self._run:
            self._run, self._clock = history, None

    def clock(self, part: History) -> RunClock:
        """Return the clock for the timers in a part of the run."""
        commands = {name for name, method in self.definition.methods.items() if not method.is_query}
        if self._run is None:
            return RunClock(part, self.watches, commands)
        self._clock = self._clock or RunClock(self._run, self.watches, commands)
        return self._clock

    def refuse_unknown(self, history: History) -> None:
        if unknown := history.asked - self.words - self.watches:
            raise self.unknown(history, sorted(unknown))

    def new_table(self) -> IdTable:
        """Return a table for the ids of one search."""
        return IdTable(lambda kind: self._rehearsal.has_text_ids and self._text_ids.get(kind, True))

    def new_machine(self, *, ignores_order: bool = False, any_argument_may_be_id: bool = False) -> Machine:
        """Return a machine for one search. If it `ignores_order`, it may raise OrderMatters."""
        unordered = frozenset(self.unordered if ignores_order and self.takes_shortcuts else ())
        is_thorough = any_argument_may_be_id or not self.takes_shortcuts
        return Machine(self.definition, self.shared, self.new_table(), unordered, any_argument_may_be_id=is_thorough)

    def ordinary_machine(self, table: IdTable) -> OrdinaryMachine:
        """Return a machine without copies and shortcuts."""
        return OrdinaryMachine(self.definition, self.shared, table)

    def note_id_types(self, operations: Iterable[Operation]) -> None:
        """Learn whether the server's ids are numbers or texts, so that stand-ins are the same.

        Arguments count only if no answer shows an id: the user may have made them up, as in `[seen("job"), "missing"]`.
        """
        from_arguments: dict[str, bool] = {}
        for op in operations:
            if self._text_ids.keys() >= self._rehearsal.kinds:
                return
            for kind, value in self._rehearsal.ids_in(op.f, thaw(op.result)):
                if can_be_id(value):
                    self._text_ids.setdefault(kind, isinstance(value, str))
            for name, kinds in self._id_kinds[op.f].items():
                if len(kinds) == 1 and can_be_id(value := self.request(op).arguments.get(name)):
                    from_arguments.setdefault(kinds[0], isinstance(value, str))
        for kind, is_text in from_arguments.items():
            self._text_ids.setdefault(kind, is_text)

    def init(self) -> frozenset[State]:
        return frozenset({self.machine.start()})

    def step(self, state: frozenset[State], op: Operation) -> frozenset[State] | Inconsistent:
        if not self.checks(op):
            return state
        if any(map(uses_time, state)):  # only `checker/timers` knows when a timer runs
            raise TooManyStates
        request, actual = self.request(op), self.actual(op)
        after = frozenset(following for one in state for following in self.machine.successors(one, request, actual))
        if len(after) > MAX_STATES:
            raise TooManyStates
        return after or Inconsistent(f"expected {self.expected(self.machine, state, op)}")

    def checks(self, op: Operation) -> bool:
        """Return whether the class says anything about `op`. A local query may lag until its answer has settled."""
        if op.f in self.watches:
            return False
        method = self._methods[op.f]
        if method.is_query and op.outcome != "ok":
            return False
        return method.has_body and (not method.is_local or op.meta.get("settled") is True)

    def observes(self, op: Operation) -> bool:
        """Return True for queries. Engines that rely on this forget which lost ids a query showed: they allow more."""
        return not self.checks(op) or self.is_query(op)

    def is_query(self, op: Operation) -> bool:
        """Return whether `op` leaves the object as it is."""
        return op.f in self.watches or self._methods[op.f].is_query

    def needs_leader(self, op: Operation) -> bool:
        """Return whether an answer to `op` shows that the object had a working leader."""
        return op.f not in self.watches and self._methods[op.f].has_body and not self._methods[op.f].is_local

    def request(self, op: Operation) -> Request:
        """Return the call for `op`. In a history from another tool, a single argument needs no name."""
        method, value = self._methods[op.f], thaw(op.value)
        arguments = _as_arguments(value)
        if arguments is None and len(method.arguments) == 1:
            arguments = dict.fromkeys(method.arguments, value)
        if arguments is None:
            raise error_in(method.function, f"the history has {call_text(op)}; expected an object with its arguments")
        return Request(method, arguments, self._id_kinds.get(op.f, {}))

    def actual(self, op: Operation) -> Any:
        """Return the answer to `op` without its ignored fields; `ANY` if it was lost."""
        return self._methods[op.f].without_ignored(thaw(op.result)) if op.outcome == "ok" else ANY

    def expected(self, machine: Machine, states: Iterable[State], op: Operation) -> str:
        """Return the answers that the class gives to `op` in these states, as text."""
        request, actual = self.request(op), self.actual(op)
        texts: set[str] = set()
        for branch in (branch for state in states for branch in machine.branches(state, request)):
            matcher = machine.matcher(branch)
            matcher.match(branch.answer, actual, branch.bindings)
            reasons = [f" ({brief(value)} {words})" for value, words in matcher.objections.items()]
            texts.add(expectation(branch.answer, actual, matcher) + "".join(reasons[:1]))
        more = [f"{len(texts) - MAX_ALTERNATIVES} more"] if len(texts) > MAX_ALTERNATIVES else []
        return " or ".join([*sorted(texts)[:MAX_ALTERNATIVES], *more])

    def describe(self, op: Operation) -> str:
        return f"{call_text(op)} -> {brief(op.result) if op.outcome == 'ok' else '?'}"

    def describe_state(self, state: frozenset[State]) -> str:
        return " or ".join(sorted(set(map(self._attributes_text, state)))[:MAX_ALTERNATIVES])

    def _attributes_text(self, state: State) -> str:
        instance, table = restore(self.definition.cls, state.snapshot), state.ledger.table
        texts = [
            f"{name}={state_text(value, table)}"
            for name, value in vars(instance).items()
            if name not in (TIMERS, EVENTS)
        ]
        return ", ".join([*texts, *(f"timer {timer_text(timer, table)}" for timer in timers_of(instance))])


def _as_arguments(value: Any) -> dict[str, Any] | None:
    """Return the arguments of a request by their names. Some formats write an object as the array of its pairs."""
    if value is None or isinstance(value, dict):
        return value or {}
    if not isinstance(value, list):
        return None
    fields = dict(pair for pair in value if isinstance(pair, list) and len(pair) == 2 and isinstance(pair[0], str))
    return fields if len(fields) == len(value) else None


class _OneState(Whole[frozenset[State]], SpecModel):
    """The model of a class with one state: the keys of a history do not matter."""


def model_of(cls: type[Spec]) -> type[SpecModel]:
    """Return the model for a class. Raises SpecError."""
    definition = Definition.of(cls)
    attributes = {"definition": definition, "name": cls.__name__, "words": frozenset(definition.methods)}
    model = type(cls.__name__, (_OneState if definition.one_state else SpecModel,), attributes)
    assert issubclass(model, SpecModel)
    return model
