"""What the model says about the answers of an idle cluster, and which parts of them it leaves open."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import cache
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.checker import rollbacks_in
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.confirmation import decide_confirmed
from capsize.checker.linearizability.outcome import Exhausted, Legal, Outcome
from capsize.checker.models.model import SpecError, TooManyStates
from capsize.checker.spec.answers import ANY, Including
from capsize.checker.spec.call import Request
from capsize.checker.spec.machine import State
from capsize.checker.spec.model import SpecModel
from capsize.checker.survival.differences import Path
from capsize.history.columns import History
from capsize.history.operation import Invocation, Operation, Value, freeze
from capsize.history.verdict import Validity

BUDGET = Budget(steps=250_000)
"""For one object, while the cluster waits: some seconds."""
MAX_STATES = 20
"""The most states of one order that are asked for the form of an answer."""
SETTLED = {"settled": True}
"""The `meta` of an answer that the model judges even if the query is local."""
FIRST_PROCESS = 100_000
"""The processes that ask the idle cluster start here."""


class Role(Enum):
    """What the body of a query says about one place of its answer."""

    FIXED = auto()
    """The state decides it."""
    FREE = auto()
    """It is `ANY`, or the server's choice."""
    FURTHER = auto()
    """It is one of the further fields that `including` allows."""
    UNKNOWN = auto()
    """The model found no state that explains the earlier answers."""


class ModelOfRun:
    """The model with the `history` of a run. While the run goes on, the caller replaces that."""

    def __init__(self, model: SpecModel, history: History) -> None:
        self.history = history
        self._model = model
        self._states: dict[tuple[Value, int], tuple[list[State], bool]] = {}
        self.role = cache(self._find_role)

    def explains(self, key: Value, answers: Iterable[tuple[Invocation, Any]] = (), now_ns: int = 0) -> Validity:
        """Return whether an object's history is linearizable if these answers follow it, all together, by `now_ns`.

        If the search runs out of steps at one of these answers, that counts as False: it is worth a longer search.
        """
        call_ns = self.history.last_ns + 1
        return_ns = max(now_ns, call_ns + 1)
        added = [
            Operation(-number, query.f, key, query.value, call_ns, return_ns, "ok", freeze(answer), meta=SETTLED)
            for number, (query, answer) in enumerate(answers, 1)
        ]
        history = replace(History.of([*self._of_object(key), *added]), faults=self.history.faults)
        try:
            if rollbacks_in(history):
                return check_linearizable(history, self._model, budget=BUDGET).valid
            outcome = self._decide(history)
        except SpecError:  # the check of the operations reports that
            return "unknown"
        if isinstance(outcome, Exhausted):
            return False if added and outcome.suspect is not None else "unknown"
        return isinstance(outcome, Legal)

    def has_state_in(self, key: Value, queries: Iterable[Invocation]) -> bool:
        """Return whether the object now certainly differs from an unused one in the answer to one of these queries."""
        machine = self._model.machine
        try:
            empty = {query: [*machine.branches(machine.start(), self._request(query, 0))] for query in queries}
            answers = [(query, freeze(each[0].answer)) for query, each in empty.items() if len(each) == 1]
        except SpecError, TooManyStates, TypeError:  # the class has no plain answer for an unused object
            return False
        return self.explains(key, answers) is False and self.explains(key) is True

    def _find_role(self, query: Invocation, path: Path, time_ns: int) -> Role:
        """Return the role of a place, in a state that the object may have had at this time."""
        try:
            states, is_exact = self._states_at(query.key, time_ns)
            request = self._request(query, time_ns)
            choices = [[branch.answer for branch in self._model.machine.branches(state, request)] for state in states]
        except SpecError, TooManyStates:
            return Role.UNKNOWN
        role = _role([answer for answers in choices for answer in answers], path)
        if role is not Role.FIXED:
            return role
        if any(len(answers) > 1 for answers in choices):
            return Role.FREE
        return Role.FIXED if is_exact else Role.UNKNOWN

    def _request(self, query: Invocation, time_ns: int) -> Request:
        return self._model.request(Operation(0, query.f, query.key, query.value, time_ns, time_ns, "ok"))

    def _of_object(self, key: Value) -> History:
        return self.history if self._model.definition.one_state else self.history.only(key)

    def _decide(self, history: History) -> Outcome:
        self._model.note_run(self.history)  # what happened to other objects also delays timers
        return decide_confirmed(history, self._model, BUDGET)

    def _states_at(self, key: Value, time_ns: int) -> tuple[list[State], bool]:
        whole = self._of_object(key)
        earlier = whole.take(whole.columns.call_ns < time_ns)
        commands = sum(not self._model.is_query(op) for op in earlier)
        if (key, commands) not in self._states:
            self._states[key, commands] = self._replay(earlier)
        return self._states[key, commands]

    def _replay(self, history: History) -> tuple[list[State], bool]:
        """Return the states after these operations, and whether they explain all answers.

        Without a legal order, or without its timers, the states still show the form of the answers.
        """
        model, outcome = self._model, self._decide(history)
        ordered = [op for op in history if op.outcome == "ok"]
        is_exact = False
        if isinstance(outcome, Legal):
            by_row = dict(zip(history.columns.row.tolist(), history, strict=True))
            ordered, is_exact = [by_row[row] for row in outcome.order or () if row in by_row], True
        states = [model.machine.start()]
        for op in filter(model.checks, ordered):
            request = model.request(op)
            after = [each for state in states for each in model.machine.successors(state, request, model.actual(op))]
            is_exact = is_exact and bool(after)
            states = list(dict.fromkeys(after or model.machine.successors(states[0], request, ANY)))[:MAX_STATES]
        return states, is_exact


def _role(expected: Sequence[Any], path: Path) -> Role:
    """Follow a path through expected answers. An index, or a key that they lack, may stand for any of their items."""
    if any(each is ANY for each in expected):
        return Role.FREE
    if not path or not expected:
        return Role.FIXED
    step = path[0]
    if isinstance(step, int):
        return _role([item for each in expected if isinstance(each, list) for item in each], path[1:])
    objects = [each for each in expected if isinstance(each, dict)]
    named = [item for each in objects for name, item in each.items() if step in (name, repr(name).strip('"'))]
    if not named and any(isinstance(each, Including) for each in objects):
        return Role.FURTHER
    return _role(named or [item for each in objects for item in each.values()], path[1:])
