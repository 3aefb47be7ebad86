"""The transitions of a `Spec` with timers and events. They know no clock: the search decides what may happen when."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from capsize.checker.linearizability.transitions import SpecTransitions
from capsize.checker.spec.machine import Machine
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.state import restore
from capsize.checker.spec.timers import EVENTS, FINISH_STEP, RUN_TIMER, Timer, timers_of
from capsize.checker.timers.events import EventLog
from capsize.history.operation import Operation, Value, freeze

UNCOUNTED = -1
"""In place of the number of events so far: they are not compared with those of the watchers."""


class Move(NamedTuple):
    """An operation or a timer, with its events. `path` has the kind of each step for that, and the state after it.

    `emitted` counts the object's events so far, up to one more than its watchers received. `origins` has for each
    pending timer its position before the move; None if the move has started it.
    """

    path: tuple[tuple[int, int], ...]
    emitted: int
    origins: tuple[int | None, ...]

    @property
    def state(self) -> int:
        """The state at the end."""
        return self.path[-1][1]


class TimedTransitions(SpecTransitions):
    """Of the watches, only those take part that were the first to receive an event."""

    def __init__(self, model: SpecModel, machine: Machine, log: EventLog) -> None:
        super().__init__(model, machine)
        self.log = log
        self.needed = {watch.identity: count for count, watch in enumerate(log.receivers, 1)}
        """By watch, how many events must have happened before its answer."""
        self._pending: dict[int, tuple[list[Timer], list[Any]]] = {}
        self._moves: dict[tuple[int, int, int], list[Move]] = {}
        self._timer_kinds: dict[int, int] = {}

    def checks(self, op: Operation) -> bool:
        return op.identity in self.needed or super().checks(op)

    def timers(self, state: int) -> list[Timer]:
        """Return the pending timers of a state."""
        return self._timers_and_events(state)[0]

    def events(self, state: int) -> list[Any]:
        """Return the events of the step that led to a state, before that step is finished."""
        return self._timers_and_events(state)[1]

    def timer_kind(self, position: int) -> int:
        """Return the kind of the operation that runs a timer."""
        if position not in self._timer_kinds:
            self._timer_kinds[position] = self.kind(timer_operation(position))
        return self._timer_kinds[position]

    def moves(self, state: int, kind: int, emitted: int) -> list[Move]:
        """Return the moves of an operation whose events are the next that the watchers received."""
        if (state, kind, emitted) not in self._moves:
            self._moves[state, kind, emitted] = [
                move for after in self.follow(state, kind) for move in self._finished(kind, after, emitted)
            ]
        return self._moves[state, kind, emitted]

    def _finished(self, kind: int, state: int, emitted: int) -> list[Move]:
        origins, count = tuple(timer.origin for timer in self.timers(state)), len(self.events(state))
        if not count and origins == tuple(range(len(origins))):
            return [Move(((kind, state),), emitted, origins)]
        received: Sequence[Value] = ()
        variants: list[tuple[int, Value]] = []
        if emitted != UNCOUNTED:
            received = self.log.events[emitted : emitted + count]
            variants = [(at, form) for at in range(len(received)) for form in self.log.variants[emitted + at]]
            emitted = min(emitted + count, len(self.log.events) + 1)
        arguments = {"count": len(received), "again": [at for at, _ in variants]}
        finish = self.kind(_operation(FINISH_STEP, arguments, (*received, *(form for _, form in variants))))
        return [
            Move(((kind, state), (finish, after)), emitted, origins)
            for after in self.follow(state, finish)
            if len(self.timers(after)) == len(origins)  # else the value of an id has changed what the step did
        ]

    def _timers_and_events(self, state: int) -> tuple[list[Timer], list[Any]]:
        if state not in self._pending:
            instance = restore(self.machine.definition.cls, self.state(state).snapshot)
            self._pending[state] = timers_of(instance), vars(instance).get(EVENTS, [])
        return self._pending[state]


def timer_operation(position: int) -> Operation:
    """Return the operation that runs the timer at a position. No client has sent it."""
    return _operation(RUN_TIMER, {"position": position}, None)


def _operation(f: str, arguments: dict[str, Any], result: Value) -> Operation:
    return Operation(-1, f, None, freeze(arguments), 0, 0, "ok", result, 0, 0)
