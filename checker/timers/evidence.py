"""What a legal order shows of an object's timers and events, and whether a run has seen any timer at all."""

from __future__ import annotations

from collections.abc import Sequence

from capsize.checker.linearizability.outcome import TimeFigures
from capsize.checker.models.model import SpecError, TooManyStates
from capsize.checker.timers.search import TimedSearch, Turn
from capsize.checker.timers.transitions import UNCOUNTED
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.text.formatting import count

LOOK_AHEAD = 40
"""The effect of a timer must show within this many steps of the order."""


def figures_of(search: TimedSearch) -> TimeFigures:
    """Return the figures of a search that has found a legal order."""
    turns, received = list(search.turns()), len(search.log.events)
    return TimeFigures(
        started=sum(turn.move.origins.count(None) for turn in turns if turn.move is not None),
        seen=sum(
            _was_seen(search, turn, turns[number + 1 : number + 1 + LOOK_AHEAD])
            for number, turn in enumerate(turns)
            if turn.step < 0
        ),
        received=received,
        has_undelivered=bool(turns) and turns[-1].after.emitted > received,
    )


def lack_of_timers(verdict: Verdict) -> Verdict | None:
    """Return "unknown" if a check of linearizability has met timers, but no answer shows that one of them ran."""
    timers = JsonObject.of(verdict.figures).child("timers")
    if verdict.valid is not True or not timers.whole("started") or timers.whole("seen"):
        return None
    reason = (
        f"none of {count(timers.whole('started') or 0, 'timer')} was seen to run; "
        "add a timer of a few seconds, and a query that shows its effect"
    )
    return Verdict("timers", {Axis.COVERAGE: Finding("unknown", (reason,))})


def _was_seen(search: TimedSearch, run: Turn, later: Sequence[Turn]) -> bool:
    """Return whether a watcher got the timer's event, or the following answers are impossible without the timer."""
    if run.before.emitted < min(run.after.emitted, len(search.log.events)):
        return True
    states = {run.before.state}
    for turn in later:
        if turn.move is None:
            continue
        try:
            states = {after for state in states for after in _repeated(search, turn, state)}
        except (SpecError, TooManyStates):  # the order without the timer says nothing
            return False
        if not states or turn.after.state in states:
            break
    return not states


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
