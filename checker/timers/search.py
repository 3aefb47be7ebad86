"""The best-first search, with timers as further operations.

A configuration's state also has a window for each pending timer, and counts the events so far. Its *horizon* is the
latest moment for the next step: the next return, or the next deadline. An operation that was called after the horizon
must wait, and a timer may run if its earliest moment is not after the horizon.

The windows are wider than those of any one schedule, so the search never refuses a history that a clock allows.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from itertools import accumulate
from typing import NamedTuple

from capsize.checker.budget import Budget
from capsize.checker.linearizability.best_first import Configuration, Search, Strategy
from capsize.checker.spec.machine import Machine
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.timers import Delay
from capsize.checker.timers.clock import COMMIT_NS, ROUNDING_NS, Deadlines
from capsize.checker.timers.events import EventLog
from capsize.checker.timers.transitions import UNCOUNTED, Move, TimedTransitions, timer_operation
from capsize.history.cluster.clock_changes import NEVER_NS
from capsize.history.columns import History
from capsize.history.operation import Operation

IN_TURN_PENALTY, TIMER_PENALTY, EARLY_PENALTY = 0.1, 1.0, 4.0
"""In commands, like those of a `Strategy`. A timer is in turn if it was due first, or if a watcher got its event.

A timer that explains the next answer costs nothing.
"""
_TIMERS = -3
"""In the queue, instead of the number of an open operation: try the timers."""


class Promise(Enum):
    """What a search may waive, to find out why a history has no order."""

    NOT_EARLY = auto()
    NOT_LATE = auto()
    NO_SILENCE = auto()
    RIGHT_EVENTS = auto()
    NO_FURTHER_EVENTS = auto()


class Chain(NamedTuple):
    """Timers that started each other since `start_ns`, as one timer. So the whole chain gains each skip only once."""

    start_ns: int = 0
    seconds: float = 0.0
    is_monotonic: bool = True

    def extended(self, delay: Delay) -> Chain:
        """Return the chain with one more timer. The previous one may have been rounded."""
        seconds = max(self.seconds, self.seconds + delay.seconds - (ROUNDING_NS / 1e9 if self.seconds else 0))
        return Chain(self.start_ns, seconds, self.is_monotonic and delay.is_monotonic)


class Window(NamedTuple):
    """When a timer may run, in the time of the history."""

    earliest_ns: int
    latest_ns: int
    chain: Chain = Chain()

    def covers(self, other: Window) -> bool:
        """Return whether this timer, and each that it starts, may run whenever the other one may."""
        return (
            self.earliest_ns <= other.earliest_ns
            and other.latest_ns <= self.latest_ns
            and all(mine <= theirs for mine, theirs in zip(self.chain, other.chain, strict=True))
        )


class TimedState(NamedTuple):
    """A state of the class, its number of events, and the windows of its timers."""

    state: int
    emitted: int
    windows: tuple[Window, ...]


class Turn(NamedTuple):
    """One step of an order. `step` is the index of an operation, or `~position` for a timer. A watch has no `move`."""

    step: int
    first: int
    before: TimedState
    after: TimedState
    move: Move | None


class TimedSearch(Search):
    """The search for one object. It may waive one promise; one about events only after `right_events` of them."""

    transitions: TimedTransitions

    def __init__(
        self,
        history: History,
        model: SpecModel,
        machine: Machine,
        budget: Budget,
        waived: Promise | None = None,
        right_events: int = 0,
    ) -> None:
        self.log = EventLog(op for op in history if op.f in model.watches)
        super().__init__(history, TimedTransitions(model, machine, self.log), budget)
        self.clock = model.clock(history)
        served = [op for op in history if op.outcome == "ok" and model.needs_leader(op)]
        self.deadlines = Deadlines(self.clock, served)
        self.silences = self.log.silences(self.deadlines, self.clock.silence_s)
        self.most_emitted = 0
        """The most received events that any configuration has explained."""
        self._waived, self._right_events = waived, right_events
        self._has_deadlines = model.assumes_no_election or not self.clock.may_miss_elections
        self._needed = [self.transitions.needed.get(op.identity) for op in self.operations]
        self._states: list[TimedState] = []
        self._numbers: dict[TimedState, int] = {}
        self._seen: dict[tuple[int, int, int, int], list[tuple[int, int]]] = {}
        """The unknown operations and the states of the configurations that differ only in these and in windows."""
        self._number(TimedState(0, 0, ()))
        answered = self.operations[: self.answered]
        self._last_calls_ns = [*accumulate((op.call_ns for op in answered), max, initial=-NEVER_NS)]
        self._prompt = {
            index
            for index, op in enumerate(self.operations[self.answered :], self.answered)
            if self._last_calls_ns[-1] - COMMIT_NS > op.call_ns
            and self.clock.commits_promptly(op, self._last_calls_ns[-1])
        }
        """The unknown commands whose timers start only shortly before their place in the order."""
        if self._prompt:  # a query that fits now may still have to follow such a command
            self.is_query = [False] * len(self.operations)

    def turns(self) -> Iterator[Turn]:
        """Yield the way to the furthest configuration."""
        first, done, before = 0, set[int](), self._states[0]
        for index, number in self.best_order():
            after = self._states[number]
            yield Turn(index, first, before, after, self._move_between(first, before, index, after))
            done.add(index)
            while first < self.answered and first in done:
                first += 1
            before = after

    def horizon_ns(self, first: int, timed: TimedState) -> int:
        """Return the latest moment for the next step."""
        return_ns = self.operations[first].return_ns
        assert return_ns is not None
        if self._waived is Promise.NOT_LATE:
            return return_ns
        return min([return_ns, *(window.latest_ns for window in timed.windows)])

    def path(self) -> list[tuple[int, int]]:
        return [step for turn in self.turns() if turn.move is not None for step in turn.move.path]

    def steps_taken(self) -> list[int | Operation]:
        return [
            timer_operation(~index) if index < 0 else self.rows[index]
            for index, _ in self.best_order()
            if self._is_step(index)
        ]

    def model_state(self, state: int) -> int:
        return self._states[state].state

    def _is_step(self, index: int) -> bool:
        return index < 0 or self._needed[index] is None

    def _follow(self, first: int, state: int, index: int) -> Sequence[int]:
        timed = self._states[state]
        if self._needed[index] is not None:
            return [self._number(after) for after in self._after_watch(timed, index)]
        return [self._number(after) for _, after in self._successors(first, timed, index)]

    def _after_watch(self, timed: TimedState, index: int) -> list[TimedState]:
        if timed.emitted == UNCOUNTED or timed.emitted >= (self._needed[index] or 0):
            return [timed]
        if self._waived is Promise.NO_FURTHER_EVENTS and timed.emitted == self._right_events:
            return [timed._replace(emitted=UNCOUNTED)]
        return []

    def _successors(self, first: int, timed: TimedState, index: int) -> Iterator[tuple[Move, TimedState]]:
        """Yield the moves of an operation or a timer that are possible now."""
        horizon_ns = self.horizon_ns(first, timed)
        if index < 0:
            # A periodic task may catch up, so the next timer counts from when this one was due.
            kind, return_ns, window = self.transitions.timer_kind(~index), horizon_ns, timed.windows[~index]
            chain = window.chain if window.earliest_ns - ROUNDING_NS <= horizon_ns else Chain(horizon_ns)
        else:
            op = self.operations[index]
            if op.call_ns > horizon_ns:
                return
            kind, chain = self.kinds[index], Chain(op.call_ns)
            if index in self._prompt:
                chain = Chain(max(op.call_ns, self._last_calls_ns[first] - COMMIT_NS))
            # An unknown operation may stand here as late as the horizon. Its client's timeout is no bound.
            return_ns = horizon_ns if op.return_ns is None else op.return_ns
        for move in self._moves(timed, kind):
            if not self._breaks_silence(timed.emitted, move.emitted, horizon_ns):
                windows = tuple(
                    self._window_of(chain, return_ns, timer.delay) if origin is None else timed.windows[origin]
                    for origin, timer in zip(move.origins, self.transitions.timers(move.state), strict=True)
                )
                yield move, TimedState(move.state, move.emitted, windows)

    def _window_of(self, before: Chain, started_by_ns: int, delay: Delay) -> Window:
        chain = before.extended(delay)
        earliest_ns = self.clock.earliest_ns(chain.start_ns, Delay(chain.seconds, None, chain.is_monotonic))
        latest_ns = self.deadlines.latest_ns(started_by_ns, delay) if self._has_deadlines else NEVER_NS
        return Window(earliest_ns, latest_ns, chain)

    def _moves(self, timed: TimedState, kind: int) -> list[Move]:
        moves = self.transitions.moves(timed.state, kind, timed.emitted)
        if moves or self._waived is not Promise.RIGHT_EVENTS or timed.emitted < self._right_events:
            return moves
        return self.transitions.moves(timed.state, kind, UNCOUNTED)

    def _breaks_silence(self, before: int, after: int, horizon_ns: int) -> bool:
        """Return whether a move has an event that a watcher would have received by the end of its silence."""
        return self._waived is not Promise.NO_SILENCE and any(
            horizon_ns < self.silences[count][0].call_ns for count in range(before, after) if count in self.silences
        )

    def _move_between(self, first: int, before: TimedState, index: int, after: TimedState) -> Move | None:
        if not self._is_step(index):
            return None
        return next(move for move, state in self._successors(first, before, index) if state == after)

    def _number(self, timed: TimedState) -> int:
        number = self._numbers.setdefault(timed, len(self._states))
        if number == len(self._states):
            self._states.append(timed)
            self.most_emitted = max(self.most_emitted, min(timed.emitted, len(self.log.events)))
        return number

    def _restart(self) -> None:
        super()._restart()
        self._seen = {}

    @property
    def _configurations(self) -> int:
        return len(self._seen) + len(self._states)

    def _is_new(self, configuration: Configuration) -> bool:
        """Drop a configuration if another one has used no further unknown operation, and has no narrower window."""
        new, others = (configuration.used, configuration.state), self._others(configuration)
        self.transitions.steps += 1 + len(others) // 8
        if any(self._covers(other, new) for other in others):
            return False
        others[:] = [new, *(other for other in others if not self._covers(new, other))]
        return True

    def _is_current(self, configuration: Configuration) -> bool:
        return (configuration.used, configuration.state) in self._others(configuration)

    def _others(self, configuration: Configuration) -> list[tuple[int, int]]:
        timed = self._states[configuration.state]
        return self._seen.setdefault((configuration.first, configuration.done, timed.state, timed.emitted), [])

    def _covers(self, wide: tuple[int, int], narrow: tuple[int, int]) -> bool:
        pairs = zip(self._states[wide[1]].windows, self._states[narrow[1]].windows, strict=True)
        return wide[0] & narrow[0] == wide[0] and all(outer.covers(inner) for outer, inner in pairs)

    def _push_moves(self, configuration: Configuration, strategy: Strategy) -> None:
        if configuration.first < self.answered and any(self._due(configuration)):
            self._push(configuration, _TIMERS, IN_TURN_PENALTY)
        super()._push_moves(configuration, strategy)

    def _try(self, configuration: Configuration, move: int, strategy: Strategy) -> None:
        if move != _TIMERS:
            super()._try(configuration, move, strategy)
            return
        first, done, state, used, prompt, penalty, order = configuration
        is_stuck = not self._explains(first, state)
        for position, price in reversed([*self._due(configuration)]):
            for _, timed in self._successors(first, self._states[state], ~position):
                after = self._number(timed)
                was_received = self._states[state].emitted < timed.emitted <= len(self.log.events)
                total = penalty + (IN_TURN_PENALTY if was_received and price == TIMER_PENALTY else price)
                if is_stuck and price != EARLY_PENALTY and self._explains(first, after):
                    total = penalty
                longer = ~position, after, order
                self._visit(Configuration(first, done, after, used, prompt, total, longer), strategy)

    def _explains(self, first: int, state: int) -> bool:
        """Return whether the next answer is possible in a state."""
        return bool(self._follow(first, state, first))

    def _due(self, configuration: Configuration) -> Iterator[tuple[int, float]]:
        """Yield the position of each timer that may run now, with its penalty."""
        timed = self._states[configuration.state]
        horizon_ns = self.horizon_ns(configuration.first, timed) if timed.windows else NEVER_NS
        for position, window in enumerate(timed.windows):
            if window.earliest_ns - ROUNDING_NS <= horizon_ns:
                yield position, IN_TURN_PENALTY if window == min(timed.windows) else TIMER_PENALTY
            elif self._waived is Promise.NOT_EARLY:
                yield position, EARLY_PENALTY
