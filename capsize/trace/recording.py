"""What a run recorded about its nodes, on the clock of the run: the questions that a diagram asks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.timeline import Timeline
from capsize.trace.knowledge import Knowledge
from capsize.trace.outages import Outage, outages_of
from capsize.trace.reader import MAX_LINES, events_between, message_event
from capsize.trace.sequence import Event, Mark, mark_of


@dataclass(frozen=True)
class Traces:
    """The nodes' trace files. `shifts` bring their clocks to a common one, on which the run began at `origin`."""

    files: Mapping[str, Sequence[Path]]
    origin: int | None
    shifts: Mapping[str, int] = field(default_factory=dict[str, int])
    history: History = field(default_factory=lambda: History.of([]))

    def time_ns(self, event: Mapping[str, Any]) -> int | None:
        """Return the time in the run of an event as its node recorded it; None if that is unknown."""
        mono, shift = JsonObject(event).whole("mono"), self.shifts.get(str(event.get("node"))) if self.shifts else 0
        return None if mono is None or shift is None or self.origin is None else mono + shift - self.origin

    def between(self, start_ns: int, end_ns: int, words: Iterable[str] = ()) -> list[Event]:
        """Return the events of a period of the run, in order of time; with `words`, of the lines that have one."""
        if self.origin is None:
            return []
        events = events_between(self.files, self.origin + start_ns, self.origin + end_ns, self.shifts, words)
        return [Event.of(event, event["mono"] - self.origin) for event in events]

    def whole_run(self, words: Iterable[str]) -> list[Event]:
        """Return the events of all lines that have one of `words`; none if a trace has too many to read."""
        events = self.between(0, self.history.last_ns, words)
        return events if max(Counter(event.node for event in events).values(), default=0) < MAX_LINES else []

    def leaderships(self, words: Iterable[str]) -> list[list[Event]]:
        """Return the events of `whole_run` that leaders recorded, for each leader and term."""
        led: dict[tuple[str, int, int | None], list[Event]] = {}
        for event in self.whole_run(words):
            if event.state.get("role") == "L":
                led.setdefault((event.node, event.place[0], event.state.whole("term")), []).append(event)
        return list(led.values())

    def other_end(self, mark: Mark) -> Mark | None:
        """Return the first arrival of a message that is sent, or the sending of one that arrives; None if unknown."""
        if not mark.message or mark.peer not in self.files:
            return None
        word, offset_ns = "recv" if mark.kind == "send" else "send", self.offset_ns(mark.peer)
        event = message_event(self.files[mark.peer], word, mark.message, mark.at_ns - offset_ns)
        if event is None:
            return None
        return mark_of(Event.of({**event, "node": mark.peer}, event["mono"] + offset_ns), mark.rank)

    @cached_property
    def knowledge(self) -> dict[str, Knowledge]:
        """The states of each node."""
        return {node: Knowledge(paths, self.offset_ns(node)) for node, paths in self.files.items()}

    @cached_property
    def outages(self) -> list[Outage]:
        return outages_of(Timeline.of(self.history))

    def offset_ns(self, node: str) -> int:
        """Return what to add to a time in a node's trace to get the time of the run."""
        return self.shifts.get(node, 0) - (self.origin or 0)
