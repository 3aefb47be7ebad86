"""Convert the monotonic clocks of several hosts to one clock, using the messages between them.

A message is received after it was sent. Messages from a to b therefore give an upper bound for how far b's clock is
ahead of a's, messages from b to a a lower bound. The quickest message in each direction gives the best bound (Cristian,
"Probabilistic clock synchronization", 1989). The estimate is the middle, and its error is at most half the distance
between the bounds. A host that exchanged messages with some hosts only is placed through those.
"""

import heapq
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from capsize.trace.events import TraceEvent

ONE_CLOCK_NS = 5_000_000
"""A node reads the clock before it writes a line, so a receipt may seem this much earlier than its sending."""
BROKEN_NS = 1_000_000_000
"""If the bounds contradict each other by more than this, a clock jumped because its host was rebooted."""


@dataclass(frozen=True, slots=True)
class ClockOffset:
    """The number to add to a node's clock to get the first node's clock, and its maximum error."""

    ns: int
    slack_ns: int


class OneWayDelays:
    """The shortest delay in each direction, as measured by the two clocks."""

    def __init__(self) -> None:
        self.nodes: dict[str, None] = {}
        self._sent: dict[str, tuple[str, int]] = {}
        self._got: dict[str, list[tuple[str, int]]] = {}
        self.quickest: dict[tuple[str, str], int] = {}

    def send(self, node: str, message: str, at_ns: int) -> None:
        """Record a sent message."""
        self.nodes.setdefault(node)
        self._sent[message] = (node, at_ns)
        for other, got_ns in self._got.pop(message, ()):
            self._pair(node, other, got_ns - at_ns)

    def recv(self, node: str, message: str, at_ns: int) -> None:
        """Record a received message; its sending may be recorded later."""
        self.nodes.setdefault(node)
        sent = self._sent.get(message)
        if sent is None:
            self._got.setdefault(message, []).append((node, at_ns))
        else:
            self._pair(sent[0], node, at_ns - sent[1])

    def _pair(self, one: str, other: str, took_ns: int) -> None:
        if one != other:
            self.quickest[one, other] = min(took_ns, self.quickest.get((one, other), took_ns))

    @property
    def disagree(self) -> bool:
        """Return whether some message arrived before it left: the nodes do not share one clock."""
        return any(took_ns < -ONE_CLOCK_NS for took_ns in self.quickest.values())

    def offsets(self) -> dict[str, ClockOffset]:
        """Return the offset of every node that can be placed; the first node's offset is 0."""
        if not self.nodes:
            return {}
        reference = next(iter(self.nodes))
        placed: dict[str, ClockOffset] = {}
        waiting = [(0, reference, 0)]
        while waiting:
            slack, node, ns = heapq.heappop(waiting)
            if node in placed:
                continue
            placed[node] = ClockOffset(ns, slack)
            for other in self.nodes:
                there, back = self.quickest.get((node, other)), self.quickest.get((other, node))
                if other in placed or there is None or back is None or there + back < -BROKEN_NS:
                    continue
                ahead, open_ns = (there - back) // 2, abs(there + back) // 2  # how far other's clock is ahead
                heapq.heappush(waiting, (slack + open_ns, other, ns - ahead))
        return placed


def one_way_delays(events: Iterable[TraceEvent]) -> OneWayDelays:
    """Return the delays of all messages in `events`; linear."""
    delays = OneWayDelays()
    for event in events:
        if event.ev in ("send", "recv") and event.mono:
            message = event.msg.get("id")
            if isinstance(message, str):
                (delays.send if event.ev == "send" else delays.recv)(event.node, message, event.mono)
        else:
            delays.nodes.setdefault(event.node)
    return delays


def on_one_clock(events: Iterable[TraceEvent], offsets: Mapping[str, ClockOffset]) -> Iterator[TraceEvent]:
    """Yield `events` with their times on one clock, without those of nodes that have no offset."""
    for event in events:
        if event.node in offsets:
            ahead_ns = offsets[event.node].ns
            yield replace(event, mono=event.mono + ahead_ns) if ahead_ns else event
