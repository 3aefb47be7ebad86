"""Play actions on a class without a server. Ids are made up, and every answer arrives."""

import itertools
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from capsize.checker.cases.script import MAX_WAIT_S, Action, AwaitTimer, Earlier, Generated, Send
from capsize.checker.cases.tracing import Case, Tracer
from capsize.checker.models.model import SpecError
from capsize.checker.spec.arguments import Arguments, Generator, Supply
from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition, Method
from capsize.checker.spec.ids import Bindings, IdTable, IdValue, TextWithIds, UnknownId, map_leaves
from capsize.checker.spec.machine import Machine, State
from capsize.checker.spec.rehearsal import FIRST_NUMBER, rehearse
from capsize.checker.spec.timers import Delay, Timer
from capsize.seed import stream

SAMPLES = 12
"""How often the arguments of each method are generated in each state."""
FIRST_UNIQUE = 800_000_000
"""Unique numbers start here, so that they differ from the constants of a class."""


@dataclass(frozen=True, slots=True, eq=False)
class Position:
    """An object after `actions`, which took `cases`. `answer` is the last one, as text."""

    state: State
    actions: tuple[Action, ...] = ()
    cases: tuple[Case, ...] = ()
    seen: Mapping[str, list[Any]] = field(default_factory=dict[str, list[Any]])
    timers: list[Timer] = field(default_factory=list[Timer])
    ids: int = 0
    answer: str = ""

    @property
    def next_timer(self) -> Delay | None:
        """The shortest pending timer."""
        return min((timer.delay for timer in self.timers), key=lambda delay: delay.seconds, default=None)

    @property
    def waited_s(self) -> float:
        """How long the actions wait for timers."""
        return sum(action.delay.seconds for action in self.actions if isinstance(action, AwaitTimer))

    @property
    def variant(self) -> tuple[Case, tuple[Delay, ...]]:
        """The last case, with the timers that it started."""
        return self.cases[-1], self.actions[-1].starts


class DryRun:
    """Uses the methods whose answers the class judges at once, except those in `skipped`."""

    def __init__(self, definition: Definition, skipped: Collection[str]) -> None:
        rehearsal = self._rehearsal = rehearse(definition)
        self._machine = Machine(definition, rehearsal.shared, IdTable(lambda _: rehearsal.has_text_ids))
        self._tracer = Tracer(self._machine)
        self._methods = [
            method
            for method in definition.methods.values()
            if method.has_body and not method.is_local and method.name not in skipped
        ]
        self._rng, self._numbers = stream(0, "cases"), itertools.count(FIRST_UNIQUE)
        self.start = Position(self._machine.start())

    @property
    def cost(self) -> int:
        """The work so far, as `Machine` counts it."""
        return self._machine.cost

    def successors(self, position: Position) -> list[Position]:
        """Return the positions after a sample of the possible actions."""
        requests = [action for method in self._methods for action in self._sample(position, method, SAMPLES)]
        return [after for action in requests + _timer_actions(position) if (after := self.play(position, action))]

    def random_successor(self, position: Position) -> Position | None:
        """Return the position after one random action; None if that was impossible."""
        method = self._rng.choice([*self._methods, None])
        actions = _timer_actions(position) if method is None else self._sample(position, method, 1)
        return self.play(position, actions[0]) if actions else None

    def arguments(self, position: Position, action: Send, *, is_repeated: bool = False) -> Arguments | None:
        """Return the arguments of a request; None if it is impossible here.

        The example of a generated argument stands in for it, but a value that may be unique does so only once.
        """
        earlier = (each.arguments for each in position.actions if isinstance(each, Send))
        is_first = not is_repeated and all(each is not action.arguments for each in earlier)
        examples = {
            name: value.example
            for name, value in action.arguments.items()
            if isinstance(value, Generated) and (is_first or action.method.arguments[name].repeats(value.example))
        }
        request = replace(action, arguments={**action.arguments, **examples}) if examples else action
        return request.resolve(Supply(self._rng, self._numbers, position.seen))

    def play(self, position: Position, action: Action, arguments: Arguments | None = None) -> Position | None:
        """Return the position after an action; None if the action is impossible, or the class raises an exception."""
        if isinstance(action, AwaitTimer):
            if AwaitTimer(action.delay) not in _timer_actions(position):
                return None
            request = self._tracer.timer_request([timer.delay for timer in position.timers].index(action.delay))
        elif (arguments := arguments or self.arguments(position, action)) is None:
            return None
        else:
            request = Request(action.method, arguments, {})
        try:
            return self._call(position, action, request)
        except SpecError:  # the random load may never get here, and such a class has to keep working
            return None

    def shows_timer(self, position: Position, index: int) -> bool:
        """Return whether some query gets another answer once this pending timer has run."""
        try:
            ended = self._call(position, AwaitTimer(position.timers[index].delay), self._tracer.timer_request(index))
        except SpecError:
            return False
        queries = (
            action for method in self._methods if method.is_query for action in self._sample(position, method, SAMPLES)
        )
        for action in queries:
            before, after = self.play(position, action), ended and self.play(ended, action)
            if before is not None and after is not None and before.answer != after.answer:
                return True
        return False

    def _call(self, position: Position, action: Action, request: Request) -> Position | None:
        branch, lines = next(self._tracer.branches(position.state, request))
        unknown = [*sorted(position.state.ledger.unknown, key=lambda each: each.number), *branch.call.new_ids]
        values = {each: _made_up(each, number) for number, each in enumerate(unknown, position.ids)}
        if (move := self._machine.move(position.state, branch, values)) is None:
            return None
        case, state, timers = self._tracer.finish(position.state, branch, lines, move[1])
        answer, seen = map_leaves(partial(_with_value, values), branch.answer), dict(position.seen)
        for source, value in self._rehearsal.seen_in(request.method.name, answer):
            if value not in seen.get(source, ()):
                seen[source] = [*seen.get(source, ()), value]
        action = replace(action, starts=tuple(timer.delay for timer in timers if timer.origin is None))
        actions, cases = (*position.actions, action), (*position.cases, case)
        return Position(state, actions, cases, seen, timers, position.ids + len(values), repr(answer))

    def _sample(self, position: Position, method: Method, times: int) -> list[Action]:
        """Return requests with different arguments; none if the object's answers lack a value."""
        supply = Supply(self._rng, self._numbers, position.seen)
        sampled: dict[str, Action] = {}
        for _ in range(times if method.is_ready(supply) else 0):
            arguments = {
                name: _for_any_object(value, method.arguments[name], position.seen)
                for name, value in method.generate(supply).items()
            }
            kinds = {name: _kind_of(value, method.arguments[name]) for name, value in arguments.items()}
            sampled.setdefault(repr(kinds), Send(method, arguments))
        return list(sampled.values())


def _timer_actions(position: Position) -> list[Action]:
    delay = position.next_timer
    return [] if delay is None or position.waited_s + delay.seconds > MAX_WAIT_S else [AwaitTimer(delay)]


def _for_any_object(value: Any, generator: Generator, seen: Mapping[str, list[Any]]) -> Any:
    """Return an argument without the made-up ids of this dry run, and without a value that may be unique."""
    for source in generator.sources():
        if value in seen.get(source, ()):
            return Earlier(source, seen[source][::-1].index(value))
    return Generated(value) if generator.is_unique() else value


def _kind_of(argument: Any, generator: Generator) -> Any:
    """Return what tells arguments apart: all values of `unique()` are alike."""
    is_number = isinstance(argument, Generated) and not (
        generator.calls_function() or generator.repeats(argument.example)
    )
    return Generated if is_number else argument


def _made_up(unknown: UnknownId, number: int) -> IdValue:
    return f"{unknown.kind}-{number}" if unknown.is_text else FIRST_NUMBER + number


def _with_value(values: Bindings, leaf: Any) -> Any:
    if isinstance(leaf, TextWithIds):
        return "".join(str(_with_value(values, part)) for part in leaf.parts)
    return values.get(leaf) if isinstance(leaf, UnknownId) else leaf
