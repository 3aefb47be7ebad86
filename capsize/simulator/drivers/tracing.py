"""Collects the trace of a node of the reference Raft as events for the invariant checker."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.raft.log import Entry
from capsize.raft.messages import Message, describe
from capsize.raft.trace import Tracer, seen_of, shown_entry, state_of
from capsize.trace.events import NOTHING, OWN_CLOCK, NodeState, TraceEvent

MAX_SHOWN = 4096


class Shown:
    """Messages and entries as traces show them. Cached, because most are shown several times."""

    def __init__(self) -> None:
        self._entries: dict[Entry, dict[str, Any]] = {}
        self._messages: dict[str, tuple[Message, dict[str, Any]]] = {}

    def message(self, message: Message) -> dict[str, Any]:
        """Return a message without its payload."""
        known = self._messages.get(message.id)
        if known is not None and known[0] is message:
            return known[1]
        if len(self._messages) >= MAX_SHOWN:
            self._messages.clear()
        shown = describe(message)
        self._messages[message.id] = message, shown
        return shown

    def entry(self, entry: Entry) -> dict[str, Any]:
        """Return an entry with a hash of its payload."""
        known = self._entries.get(entry)
        if known is None:
            known = self._entries[entry] = shown_entry(entry)
        return known


class EventTracer(Tracer):
    """Collects the events of one boot of a node; `take` returns them."""

    def __init__(self, name: str, boot: int, clock_ns: Callable[[], int], shown: Shown) -> None:
        super().__init__()
        self._events: list[TraceEvent] = []
        self._name, self._boot, self._clock_ns, self._shown = name, boot, clock_ns, shown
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
        server, shown = self.server, self._shown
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
                NOTHING if message is None else shown.message(message),
                () if entries is None else [shown.entry(entry) for entry in entries],
                digest,
                NOTHING if more is None else more,
                now_ns,
                now_ns,
            )
        )


def in_true_time(events: Sequence[TraceEvent], now_ns: int) -> Sequence[TraceEvent]:
    """Return the events of a node whose clock drifts with the simulator's time, so that all traces share one clock."""
    return [replace(event, mono=now_ns, wall=now_ns, x={**event.x, OWN_CLOCK: event.mono - now_ns}) for event in events]
