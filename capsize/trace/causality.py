"""Put the events of all nodes in causal order without clocks: every message is sent before it is received.

The traces are read twice and never kept in memory, so a long run costs time only. The first pass (`TraceContents`)
finds out which messages were sent at all, and whether each node's lines are in order.
"""

import heapq
from array import array
from bisect import bisect_left
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from math import inf
from operator import attrgetter

import numpy as np

from capsize.trace.events import TraceEvent

EventKind = tuple[str, str | None]
"""An event's name, with its message type or the kind of data that it persisted."""
VOTE_SHOWN: EventKind = ("state", "vote")
"""Marks traces that show votes in the node's state; only there does a vote of None mean "no vote"."""
SOME_APPLIED: EventKind = ("apply", "some")
"""What a node writes, as `x.what`, that may leave out entries which it applied."""
LATE = 10_000
"""Events buffered per node to sort late lines. If a line is later than that, all events of its node are buffered."""


class Unsent:
    """The messages that are not sent yet, by the hash of their id; nine bytes each."""

    def __init__(self, hashes: array[int]) -> None:
        self._hashes = array("q", np.sort(np.frombuffer(hashes, np.int64)).tobytes())
        self._open = bytearray(b"\1") * len(self._hashes)

    def _index_of(self, message: object) -> int | None:
        wanted = hash(str(message))
        index = bisect_left(self._hashes, wanted)
        return index if index < len(self._hashes) and self._hashes[index] == wanted else None

    def __contains__(self, message: object) -> bool:
        index = self._index_of(message)
        return index is not None and self._open[index] == 1

    def discard(self, message: object) -> None:
        """Mark a message as sent."""
        index = self._index_of(message)
        if index is not None:
            self._open[index] = 0


@dataclass(slots=True)
class TraceContents:
    """A summary of the traces, built by reading them once."""

    kinds: dict[str, set[EventKind]] = field(default_factory=dict[str, set[EventKind]])
    """By node, the kinds of its events."""
    traces: dict[str, list[int]] = field(default_factory=dict[str, list[int]])
    """By node, the indices of the traces with its events."""
    late: dict[str, float] = field(default_factory=dict[str, float])
    """By node with events out of order, an upper bound on how many places an event comes too late."""
    sent: array[int] = field(default_factory=lambda: array("q"))
    """The hashes of the ids of all messages sent."""

    @classmethod
    def of(cls, traces: Iterable[Iterable[TraceEvent]]) -> TraceContents:
        """Read all traces once."""
        contents = cls()
        for index, trace in enumerate(traces):
            contents._read(index, trace)
        return contents

    def _read(self, index: int, trace: Iterable[TraceEvent]) -> None:
        newest: dict[str, deque[tuple[int, int]]] = {}
        """By node, the furthest (inc, lc) up to each of its latest events."""
        sent = self.sent
        for node, events in groupby(trace, attrgetter("node")):
            if node not in newest:
                newest[node] = deque([(-1, -1)], maxlen=LATE)
                self.traces.setdefault(node, []).append(index)
            furthest, kinds = newest[node], self.kinds.setdefault(node, set())
            for event in events:
                at = event.inc, event.lc
                if at < furthest[-1]:
                    self.late[node] = max(self.late.get(node, 0), inf if at < furthest[0] else LATE)
                    at = furthest[-1]
                furthest.append(at)
                message = event.msg
                kinds.add((event.ev, message.get("type") if message else event.x.get("what")))
                if event.state.vote is not None:
                    kinds.add(VOTE_SHOWN)
                if event.ev == "send" and message.get("id") is not None:
                    sent.append(hash(str(message["id"])))


def causal_order(traces: Sequence[Iterable[TraceEvent]], contents: TraceContents | None = None) -> Iterator[TraceEvent]:
    """Yield all events in an order that puts the sending of every message before its receipt.

    Clocks only order concurrent events. A receipt does not wait if no trace shows the sending. Each trace is iterated
    once more for every node in it (twice without `contents`).
    Cost: one heap operation per event; nine bytes per message, and the buffered late lines of a node (`LATE`).
    """
    contents = contents or TraceContents.of(traces)
    assert not any(isinstance(trace, Iterator) for trace in traces), "traces are read more than once"
    streams = {node: _in_order(traces, node, contents) for node in sorted(contents.traces)}
    unsent = Unsent(contents.sent)
    ready: list[tuple[int, str, TraceEvent]] = []
    waiting: dict[str, list[TraceEvent]] = {}

    def offer(event: TraceEvent | None) -> None:
        if event is None:
            return
        if event.ev == "recv" and (awaited := event.msg.get("id")) is not None and awaited in unsent:
            waiting.setdefault(str(awaited), []).append(event)
        else:
            heapq.heappush(ready, (event.wall or event.mono, event.node, event))

    def release(message: str) -> None:
        unsent.discard(message)
        for event in waiting.pop(message, ()):
            offer(event)

    for stream in streams.values():
        offer(next(stream, None))
    while ready or waiting:
        if not ready:  # repeated ids, or traces of several runs mixed: continue anyway
            release(next(iter(waiting)))
            continue
        _, node, event = heapq.heappop(ready)
        yield event
        offer(next(streams[node], None))
        if event.ev == "send":
            release(str(event.msg.get("id")))


def _in_order(traces: Sequence[Iterable[TraceEvent]], node: str, contents: TraceContents) -> Iterator[TraceEvent]:
    """Yield the events of one node by boot and counter; equal ones keep the order of the traces."""
    late = contents.late.get(node, 0)
    own = [(event for event in traces[index] if event.node == node) for index in contents.traces[node]]
    parts = [_sorted(events, late) if late else events for events in own]
    return parts[0] if len(parts) == 1 else heapq.merge(*parts, key=lambda event: (event.inc, event.lc))


def _sorted(events: Iterator[TraceEvent], late: float) -> Iterator[TraceEvent]:
    """Yield the events in order, given that none is more than `late` places too late."""
    held: list[tuple[int, int, int, TraceEvent]] = []
    for index, event in enumerate(events):
        if len(held) < late:
            heapq.heappush(held, (event.inc, event.lc, index, event))
        else:
            yield heapq.heappushpop(held, (event.inc, event.lc, index, event))[-1]
    while held:
        yield heapq.heappop(held)[-1]
