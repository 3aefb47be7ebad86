"""Follow each timer through the order that a search has found."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.checker.spec.timers import Timer
from capsize.checker.timers.search import TimedSearch, Turn
from capsize.checker.timers.transitions import UNCOUNTED
from capsize.history.operation import Operation


@dataclass(frozen=True, slots=True)
class Pending:
    """A timer in an order. `starter` is the operation that started it, or that started the timer which did."""

    timer: Timer
    starter: Operation
    is_direct: bool
    started_by_ns: int


def turns_with_timers(search: TimedSearch) -> Iterator[tuple[Turn, Sequence[Pending]]]:
    """Yield each turn of the order, with the timers before it."""
    pending: Sequence[Pending] = []
    for turn in search.turns():
        yield turn, pending
        pending = timers_after(search, turn, pending)


def timers_after(search: TimedSearch, turn: Turn, before: Sequence[Pending]) -> Sequence[Pending]:
    """Return the timers after a turn."""
    if turn.move is None:
        return before
    is_direct = turn.step >= 0
    starter = search.operations[turn.step] if is_direct else before[~turn.step].starter
    horizon_ns = search.horizon_ns(turn.first, turn.before)
    return [
        Pending(timer, starter, is_direct, horizon_ns) if origin is None else replace(before[origin], timer=timer)
        for origin, timer in zip(turn.move.origins, search.transitions.timers(turn.move.state), strict=True)
    ]


def fits_after_timer(search: TimedSearch, turn: Turn, position: int) -> bool:
    """Return whether the answer of a turn is also possible after a timer, so that it does not show the delay."""
    transitions = search.transitions
    moves = transitions.moves(turn.before.state, transitions.timer_kind(position), UNCOUNTED)
    return any(transitions.follow(move.state, search.kinds[turn.step]) for move in moves)
