"""Collects the trace of a node of the reference Raft as events for the invariant checker."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import Any

from capsize.raft.log import Entry
from capsize.raft.messages import Message, describe
from capsize.raft.trace import Tracer, seen_of, shown_entry, state_of
from capsize.trace.events import NOTHING, OWN_CLOCK, NodeState, TraceEvent


class EventTracer(Tracer):
    """Collects the events of one boot of a node; `take` returns them."""

    def __init__(self, name: str, boot: int, clock_ns: Callable[[], int]) -> None:
        super().__init__()
        self._events: list[TraceEvent] = []
        self._name, self._boot, self._clock_ns = name, boot, clock_ns
        self._shown_entry = cache(shown_entry)
        """Most entries are shown several times."""
        self._count = 0
        self._seen: tuple[Any, ...] = ()
        self._state = NodeState()

    def take(self) -> list[TraceEvent]:
        """Return the events since the last call."""
        events, self._events = self._events, []
        return events

    def note(
        self,
        event: str,
        message: Message | None = None,
        entries: Sequence[Entry] | None = None,
        digest: str | None = None,
        more: Mapping[str, Any] | None = None,
    ) -> None:
        """Add an event. Events without a change of state share one state object."""
        self.all_applied()
        server = self.server
        seen = seen_of(server)
        if seen != self._seen:
            self._seen, self._state = seen, NodeState(*state_of(server)[:9])  # type: ignore[arg-type]  # dur's term
        self._count += 1
        now_ns = self._clock_ns()
        self._events.append(
            TraceEvent(
                self._name,
                self._boot,
                self._count,
                event,
                self._state,
                NOTHING if message is None else describe(message),
                () if entries is None else list(map(self._shown_entry, entries)),
                digest,
                NOTHING if more is None else more,
                now_ns,
                now_ns,
            )
        )


def in_true_time(events: Sequence[TraceEvent], now_ns: int) -> Sequence[TraceEvent]:
    """Return the events of a node whose clock drifts with the simulator's time, so that all traces share one clock."""
    return [replace(event, mono=now_ns, wall=now_ns, x={**event.x, OWN_CLOCK: event.mono - now_ns}) for event in events]
