"""What a run that passed says about the timers and events of its class."""

from capsize.checker.linearizability import NAME
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.text.formatting import count
from capsize.text.joining import joined

MAX_NAMED = 3
FAILED_SHARE = 0.5
"""Faults alone keep a smaller share of the objects from being watched."""


def timer_notes(verdict: Verdict) -> list[str]:
    """Return notes on the timers that were seen to run, the events that arrived, and the untested deadlines."""
    figures = JsonObject.of(verdict.figures.get(NAME))
    parts: list[str] = []
    if seen := figures.child("timers").whole("seen"):
        parts.append(f"{seen:,} of {count(figures.child('timers').whole('started') or 0, 'timer')} were seen to run")
    if received := figures.child("events").whole("received"):
        parts.append(f"watchers got {count(received, 'event')} in order")
    notes = ["; ".join(parts)] if parts else []
    failed, watched = (figures.child("events").whole(name) or 0 for name in ("failed_objects", "watched_objects"))
    if failed > FAILED_SHARE * watched:
        notes.append(
            f"not tested: the events of {failed:,} of {count(watched, 'watched object')}, because all their watches "
            "failed; each first watch asks for revision 1, so the server must keep its log of events for the whole run"
        )
    untested = [
        f"{kind.text('method')} after {kind.number('seconds'):,g} s"
        for kind in figures.child("timers").children("kinds")
        if kind.number("late") is not None and kind.get("tested") is False
    ]
    if untested:
        more = [f"{len(untested) - MAX_NAMED} more"] if len(untested) > MAX_NAMED else []
        notes.append(
            f"not tested: the deadline of {joined([*untested[:MAX_NAMED], *more])}; that needs a query that shows the "
            "timer's effect, and for a long timer a skip of time that the leader survives"
        )
    return notes
