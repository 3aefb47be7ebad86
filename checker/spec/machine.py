"""Run the methods of a `Spec` on copies of its state, once for each choice that the server has.

`new_id` returns a stand-in. The id becomes known when an answer or an argument shows it: usually at once, but much
later if the first answer was lost. Then the state gets the server's value in place of the stand-in.
"""

import itertools
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.spec.answers import ANY, leaves
from capsize.checker.spec.call import MAX_CHOICES, Call, Choice, DecidedCall, Request
from capsize.checker.spec.definition import Definition, Spec, error_in, raised_in
from capsize.checker.spec.ids import Bindings, IdTable, IdValue, Substitution, as_id
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.matching import Matcher
from capsize.checker.spec.shared import SharedState
from capsize.checker.spec.source import constants_at_ids
from capsize.checker.spec.state import Saver, Snapshot, restore
from capsize.checker.spec.timers import FINISH_STEP, RUN_TIMER

CALL_COST, COMPARISON_COST = 80, 6
"""The time to call a method and to compare two values, in copied leaves."""

Meaning = tuple[Bindings, Ledger]
"""The unknown ids that the arguments of a request are, and the ledger that knows this."""


@dataclass(frozen=True, slots=True)
class State:
    """The attributes of an instance, and what is known about its ids. `step` is one that leads to this state."""

    snapshot: Snapshot
    ledger: Ledger
    size: int = field(compare=False)
    step: DecidedCall = field(compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class Branch:
    """One way through a method: its answer, the instance afterwards, and the ids whose values it was given."""

    answer: Any
    instance: Spec
    bindings: Bindings
    call: Call


class Machine:
    """Runs one class. Its methods raise SpecError if the class raises an exception.

    It has two shortcuts. It ignores the order of the dicts named in `unordered`, and may then raise OrderMatters. And
    unless `any_argument_may_be_id`, it looks for unknown ids only where a request's `id_kinds` say.
    `cost` counts its work in copied leaves.
    """

    is_guarded = True

    def __init__(
        self,
        definition: Definition,
        shared: SharedState,
        table: IdTable,
        unordered: Collection[str] = (),
        *,
        any_argument_may_be_id: bool = False,
    ) -> None:
        self.definition, self.shared, self.table = definition, shared, table
        self.cost = 0
        self.has_skipped_an_argument = False
        self._unordered, self._any_argument_may_be_id = unordered, any_argument_may_be_id

    def start(self) -> State:
        """Return the state of a new object."""
        self.shared.reset()
        instance = self.definition.new_instance()
        call = Call(None, Ledger(self.table), (), {}, is_guarded=self.is_guarded)
        call.run(self.definition, instance)
        return self._save(instance, DecidedCall(None, ANY, (), call.new_ids, {}, call.ledger, None))

    def successors(self, state: State, request: Request, actual: Any) -> list[State]:
        """Return the states after a request that got the answer `actual`, which is `ANY` if it was lost."""
        return [after for _, after in self.moves(state, request, actual)]

    def moves(self, state: State, request: Request, actual: Any) -> list[tuple[DecidedCall, State]]:
        """Return the successors, each with the step that leads there."""
        return self.matching(state, self.branches(state, request), actual)

    def branches(self, state: State, request: Request) -> Iterator[Branch]:
        """Call the method once for each meaning of its arguments, and for each sequence of choices."""
        for bindings, ledger in self._meanings(state.ledger, request):
            yield from self._branches(state, request, bindings, ledger)

    def move(
        self, state: State, branch: Branch, bindings: Bindings, actual: Any = ANY
    ) -> tuple[DecidedCall, State] | None:
        """End a branch in which these ids are known; return None if they cannot have these values.

        A query changes only what is known about ids.
        """
        call = branch.call
        assert call.request is not None
        new = {each: value for each, value in bindings.items() if each not in branch.bindings or each in call.new_ids}
        ledger = call.ledger.with_values(new)
        if ledger is None:
            return None
        step = DecidedCall(call.request, actual, call.choices, call.new_ids, bindings, ledger, self._previous(state))
        if call.request.method.is_query and ledger == state.ledger:
            return step, state
        return step, self._save(self._instance_after(state, branch, step), step)

    def matching(self, state: State, branches: Iterable[Branch], actual: Any) -> list[tuple[DecidedCall, State]]:
        """Return the steps and the states of those branches that give the answer `actual`."""
        moves: list[tuple[DecidedCall, State] | None] = []
        for branch in branches:
            ways = [branch.bindings]
            if actual is not ANY:
                matcher = self.matcher(branch)
                ways = matcher.match(branch.answer, actual, branch.bindings)
                self.cost += COMPARISON_COST * matcher.comparisons
            moves += [self.move(state, branch, bindings, actual) for bindings in ways]
        return [move for move in moves if move is not None]

    def matcher(self, branch: Branch) -> Matcher:
        """Return the matcher for the answer of a branch."""
        ledger, request = branch.call.ledger, branch.call.request
        assert request is not None
        return Matcher(ledger, constants_at_ids(request.method.constants, branch.answer) if ledger.unknown else ())

    def _branches(self, state: State, request: Request, bindings: Bindings, ledger: Ledger) -> Iterator[Branch]:
        scripts: list[list[Choice]] = [[]]
        for script in scripts:
            self.cost += CALL_COST + state.size
            instance = self._instance(state, bindings)
            call = Call(request, ledger, script, bindings, is_guarded=self.is_guarded)
            answer = call.run(self.definition, instance)
            scripts += call.other_scripts
            if len(scripts) > MAX_CHOICES:
                raise error_in(request.method.function, f"{request} has more than {MAX_CHOICES:,} choices; use ANY")
            yield Branch(self.table.marked(answer) if call.ledger.unknown else answer, instance, bindings, call)

    def _previous(self, state: State) -> DecidedCall | None:
        """Return what a step remembers of the way to `state`."""
        return None

    def _instance(self, state: State, bindings: Bindings) -> Spec:
        """Return an instance in a state, with the values of these ids."""
        instance = restore(self.definition.cls, state.snapshot)
        if not bindings:
            return instance
        self.cost += CALL_COST + 3 * state.size
        saver = Saver(self._unordered, self.shared.constants, Substitution(self.table, bindings))
        return restore(self.definition.cls, saver.save(instance))

    def _instance_after(self, state: State, branch: Branch, step: DecidedCall) -> Spec:
        assert step.request is not None
        return restore(self.definition.cls, state.snapshot) if step.request.method.is_query else branch.instance

    def _save(self, instance: Spec, step: DecidedCall) -> State:
        substitution = Substitution(self.table, step.bindings) if step.ledger.unknown else None
        saver = Saver(self._unordered, self.shared.constants, substitution)
        try:
            snapshot = saver.save(instance)
        except Exception as error:  # the user's objects
            cls = self.definition.cls
            function = cls.__init__ if step.request is None else step.request.method.function
            raise raised_in(
                function, f"copying the state after {step.request or f'{cls.__name__}()'}", error
            ) from error
        self.cost += CALL_COST + 2 * saver.size
        ledger = (
            step.ledger if substitution is None else step.ledger.only(step.ledger.unknown & {*substitution.unknown})
        )
        return State(snapshot, ledger, saver.size, step)

    def _meanings(self, ledger: Ledger, request: Request) -> list[Meaning]:
        """Return what the arguments may be. A value that is no known id may be any unknown one, or no id."""
        meanings: list[Meaning] = [({}, ledger)]
        if not ledger.unknown or request.method.name in (RUN_TIMER, FINISH_STEP):
            return meanings
        kinds = sorted({each.kind for each in ledger.unknown})
        for name, argument in request.arguments.items():
            for kind, value in itertools.product(kinds, map(as_id, leaves(argument))):
                is_usual = kind in request.id_kinds.get(name, ())
                if value is None or not (is_usual or self._has_type(ledger, kind, value)):
                    continue
                if is_usual or self._any_argument_may_be_id:
                    meanings = [each for meaning in meanings for each in _meanings_of(value, kind, *meaning)]
                else:
                    self.has_skipped_an_argument = True
        return meanings

    def _has_type(self, ledger: Ledger, kind: str, value: IdValue) -> bool:
        """Return whether a value has the type of the known ids of a kind, if there are any."""
        return self.table.type_in(ledger.taken, kind) in (None, type(value))


def _meanings_of(value: IdValue, kind: str, bindings: Bindings, ledger: Ledger) -> Iterator[Meaning]:
    unbound = sorted(
        (each for each in ledger.unknown - bindings.keys() if each.kind == kind), key=lambda each: each.number
    )
    values = {each: each.as_value(value) for each in unbound}
    possible = [each for each in unbound if ledger.objection(each, values[each]) is None]
    if (as_no_id := ledger.without_value(possible, value)) is not None:
        yield bindings, as_no_id
    for unknown in possible:
        if (as_this_id := ledger.with_values({unknown: values[unknown]})) is not None:
            yield {**bindings, unknown: values[unknown]}, as_this_id
