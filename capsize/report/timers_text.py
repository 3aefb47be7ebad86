"""What a run that passed says about the timers and events of its class."""

from __future__ import annotations

from capsize.checker.linearizability import NAME
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.text.formatting import count


def timer_notes(verdict: Verdict) -> list[str]:
    """Return a note on the timers that were seen to run, and the events that arrived; none without any."""
    figures = JsonObject.of(verdict.figures.get(NAME))
    parts: list[str] = []
    if seen := figures.child("timers").whole("seen"):
        parts.append(f"{seen:,} of {count(figures.child('timers').whole('started') or 0, 'timer')} were seen to run")
    if received := figures.child("events").whole("received"):
        parts.append(f"watchers got {count(received, 'event')} in order")
    return ["; ".join(parts)] if parts else []
