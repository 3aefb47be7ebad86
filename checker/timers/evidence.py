"""What a legal order shows of one object's timers and events."""

from collections.abc import Iterator, Sequence

from capsize.checker.linearizability.outcome import TimeFigures, TimerFigures
from capsize.checker.liveness.limits import ns
from capsize.checker.models.model import SpecError, TooManyStates
from capsize.checker.timers.lines import LINE, PHASE
from capsize.checker.timers.order import Pending, fits_after_timer, timers_after, turns_with_timers
from capsize.checker.timers.search import TimedSearch, Turn
from capsize.checker.timers.transitions import UNCOUNTED
from capsize.history.cluster.clock_changes import NEVER_NS

LOOK_AHEAD = 40
"""The effect of a timer must show within this many steps of the order."""
TOLERANCE_S, TOLERANCE_SHARE = 1.0, 0.1
"""A timer counts as in time if it was seen this much after its deadline. A skip may also add a share of its length."""


def figures_of(search: TimedSearch) -> TimeFigures:
    """Return the figures of a search that has found a legal order."""
    order, received = list(turns_with_timers(search)), len(search.log.events)
    has_undelivered = bool(order) and order[-1][0].after.emitted > received
    return TimeFigures(tuple(_timers(search, order)), received, has_undelivered, search.log.is_watched)


def _timers(search: TimedSearch, order: Sequence[tuple[Turn, Sequence[Pending]]]) -> Iterator[TimerFigures]:
    """Yield each timer when it runs, is cancelled or renewed, or is left at the end."""
    turns = [turn for turn, _ in order]
    for number, (turn, pending) in enumerate(order):
        for position, each in enumerate(pending):
            if position == ~turn.step:
                seen_ns = _seen_ns(search, turn, turns[number + 1 : number + 1 + LOOK_AHEAD])
                is_in_time = seen_ns is not None and _is_in_time(search, turn, each, seen_ns)
                yield _figures(each)._replace(is_seen=seen_ns is not None, is_in_time=is_in_time)
            elif turn.move is not None and position not in turn.move.origins:
                yield _figures(each)
    # The load abandons objects in the middle of faults, so in a run only the deadline experiment counts.
    timeline = search.clock.timeline
    since_ns = timeline.began_ns(PHASE) if timeline.lines(LINE) else -NEVER_NS
    last_ns = max((op.call_ns for op in search.operations), default=0)
    for position, each in enumerate(timers_after(search, *order[-1]) if order else ()):
        is_left = False
        if since_ns is not None and since_ns <= last_ns and is_overdue(search, each, last_ns):
            waiting_ns = last_waiting_ns(search, turns, position)
            is_left = waiting_ns is not None and since_ns <= waiting_ns and is_overdue(search, each, waiting_ns)
        yield _figures(each)._replace(is_overdue=is_left)


def _figures(each: Pending) -> TimerFigures:
    return TimerFigures(each.timer.method, each.timer.delay.seconds, each.timer.delay.late)


def _is_in_time(search: TimedSearch, run: Turn, each: Pending, seen_ns: int) -> bool:
    """Return whether a timer was seen so soon that a missed deadline would have shown."""
    delay, latest_ns = each.timer.delay, run.before.windows[~run.step].latest_ns
    if delay.late is None:
        return False
    elapsed_s = search.clock.least_elapsed_s(each.started_by_ns, seen_ns)
    most_s = delay.seconds * (1 + TOLERANCE_SHARE) + delay.late + TOLERANCE_S
    if elapsed_s <= most_s:
        return True
    skipped_s = elapsed_s - (seen_ns - each.started_by_ns) / 1e9
    return skipped_s <= most_s and seen_ns - ns(TOLERANCE_S) <= latest_ns < NEVER_NS


def is_overdue(search: TimedSearch, each: Pending, waiting_ns: int) -> bool:
    """Return whether a timer that still waited at this time needs a disturbance to explain that."""
    seconds, late, _ = each.timer.delay
    return late is not None and search.clock.least_elapsed_s(each.started_by_ns, waiting_ns) > seconds + late


def last_waiting_ns(search: TimedSearch, turns: Sequence[Turn], position: int) -> int | None:
    """Of a timer that is left at the end, return the call of the last answer which shows that it has not run."""
    for turn in reversed(turns[-LOOK_AHEAD:]):
        if turn.move is None:
            continue
        if (origin := turn.move.origins[position]) is None:
            break
        position = origin
        try:
            if turn.step >= 0 and not fits_after_timer(search, turn, position):
                return search.operations[turn.step].call_ns
        except SpecError, TooManyStates:  # the order with the timer says nothing
            break
    return None


def _seen_ns(search: TimedSearch, run: Turn, later: Sequence[Turn]) -> int | None:
    """Return when a watcher got the timer's event, or an answer came that is impossible without the timer."""
    times_ns: list[int] = []
    if run.before.emitted < min(run.after.emitted, len(search.log.events)):
        times_ns.append(search.log.receivers[run.before.emitted].return_ns or 0)
    states = {run.before.state}
    for turn in later:
        if turn.move is None:
            continue
        try:
            states = {after for state in states for after in _repeated(search, turn, state)}
        except SpecError, TooManyStates:  # the order without the timer says nothing
            break
        if not states:
            times_ns.append(search.horizon_ns(turn.first, turn.before))
        if not states or turn.after.state in states:
            break
    return min(times_ns, default=None)


def _repeated(search: TimedSearch, turn: Turn, state: int) -> list[int]:
    """Return the states after a turn that is taken in another state, where a timer may have another position."""
    transitions = search.transitions
    if turn.step >= 0:
        kind = search.kinds[turn.step]
    else:
        timer = transitions.timers(turn.before.state)[~turn.step]
        pending = [each[:2] for each in transitions.timers(state)]
        if timer[:2] not in pending:
            return [state]
        kind = transitions.timer_kind(pending.index(timer[:2]))
    return [move.state for move in transitions.moves(state, kind, UNCOUNTED)]
