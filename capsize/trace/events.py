"""Read the trace events that the nodes of a Raft cluster write.

Each line is a JSON object with one or more events, in the order in which they happened. A node writes the event for a
message before it sends the message. Two facts order the events without any clock: a node's own events are numbered (by
boot, then by its counter `lc`), and a message is sent before it is received (both events carry its id).
Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System" (1978).
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from capsize.errors import HistoryError
from capsize.history.formats.blocks import parse_json
from capsize.history.json_object import JsonObject

Position = tuple[int, int]
"""(index, term) of a log entry."""

ROLES = {"L": "leader", "F": "follower", "C": "candidate", "P": "pre-candidate", "N": "learner"}
STARTS = ("recover", "boot")
"""The events with which a process begins."""
NOTHING: Mapping[str, Any] = {}
OWN_CLOCK = "clock_ahead_ns"
"""The key in `x` for how far a drifting clock was ahead of `mono`, if that is the simulator's time."""
LOGGED_NS = "logged_ns"
"""In an anomaly's event without `mono`: the time of the run that its line of a log seems to have."""
COMMON = frozenset({"v", "node", "inc", "lc", "mono", "wall", "evs"})
"""The fields that all events of a line share."""


class NodeState(NamedTuple):
    """A node's state after an event; None for values that the trace does not show.

    role: L leader, F follower, C candidate, P pre-candidate, else the node's own letter (a learner).
    last, base, dur: last entry of the log, last entry of the snapshot, last entry that is on stable storage.
    """

    term: int = 0
    vote: str | None = None
    role: str | None = None
    commit: int | None = None
    applied: int | None = None
    last: Position | None = None
    base: Position | None = None
    dur: Position | None = None
    cfg: tuple[str, ...] | None = None


_FIELD_INDEX = {name: position for position, name in enumerate(NodeState._fields)}


class Entry(NamedTuple):
    """A log entry in a trace: `digest` is the hash of its payload, cid and seq are its client and request number."""

    index: int  # type: ignore[assignment]  # hides tuple.index, which entries do not need
    term: int
    digest: str | None
    kind: str = "cmd"
    cid: str | None = None
    seq: int | None = None

    @property
    def session(self) -> tuple[str, str] | None:
        """Its client and the number of the request, as text; None if no client asked for it."""
        return (str(self.cid), "" if self.seq is None else str(self.seq)) if self.cid else None

    def __str__(self) -> str:
        return f"entry {self.index} of term {self.term}" + (f" ({self.digest})" if self.digest else "")


@dataclass(slots=True)
class TraceEvent:
    """One event of one node. The attributes are named as in the file.

    There are two readers. `parse_trace` is strict and reads a whole trace, so `state` is complete although the file
    holds only the changes. `read_event` reads one event by itself: `state` has only what that event `shows`,
    and `mono` is on the clock of the run.
    """

    node: str
    inc: int
    lc: int
    ev: str
    state: NodeState
    msg: Mapping[str, Any]
    e: Sequence[Any]
    h: str | None
    x: Mapping[str, Any]
    mono: int
    wall: int
    parsed: list[Entry] | None = None
    part: tuple[int, int] = (1, 1)
    """(number, count) if one line held several events of this kind (`one_by_one`)."""
    shown: Mapping[str, Any] | None = None
    """Its "st" as recorded, if it was read by itself; None if `state` is complete."""

    @property
    def at_ns(self) -> int:
        return self.mono

    @property
    def order(self) -> tuple[int, int]:
        """Its incarnation and number: the node's own order, also of events with equal times."""
        return self.inc, self.lc

    @property
    def message(self) -> JsonObject:
        """`msg`, to be read by type."""
        return self.msg if isinstance(self.msg, JsonObject) else JsonObject(self.msg)

    @property
    def extra(self) -> JsonObject:
        """`x`, to be read by type."""
        return self.x if isinstance(self.x, JsonObject) else JsonObject(self.x)

    @property
    def request(self) -> str:
        """The id of the client's request that it belongs to; "" if it names none."""
        return (self.message or self.extra).text("rid")

    @property
    def indices(self) -> list[int]:
        return [entry.index for entry in self.entries()]

    @property
    def hashes(self) -> list[str]:
        """The hash of the node's data after each of its entries, or only after the event; [""] if it has none."""
        return self.extra.texts("hashes") or [self.h or ""]

    def shows(self, field: str) -> bool:
        """Return whether `state` has this field from the trace, and not by default."""
        return self.shown is None or field in self.shown

    @property
    def own_ns(self) -> int:
        """The time on the node's own clock, by which it measures leases."""
        ahead_ns = self.x.get(OWN_CLOCK)
        return self.mono + ahead_ns if isinstance(ahead_ns, int) else self.mono

    def entries(self) -> list[Entry]:
        """Return the log entries of the event."""
        if self.parsed is None:
            self.parsed = [entry_of(item) for item in self.e]
        return self.parsed

    def to_json(self) -> dict[str, Any]:
        """Return the event as one object of the trace file, with its whole state."""
        line: dict[str, Any] = {
            "v": 1,
            "node": self.node,
            "inc": self.inc,
            "lc": self.lc,
            "mono": self.mono,
            "wall": self.wall,
            "ev": self.ev,
        }
        line["st"] = {
            key: list(value) if isinstance(value, tuple) else value for key, value in self.state._asdict().items()
        }
        for key, value in (("msg", dict(self.msg)), ("e", list(self.e)), ("h", self.h), ("x", dict(self.x))):
            if value:
                line[key] = value
        return line

    def __str__(self) -> str:
        return f"{self.node} ({self.inc}.{self.lc}) {self.ev}"


def entry_of(item: Mapping[str, Any]) -> Entry:
    """Return the Entry for one object of an event's `e`."""
    return Entry(item["i"], item["t"], item.get("h"), item.get("k", "cmd"), item.get("cid"), item.get("seq"))


class StateCarrier:
    """Completes the events of one node: keeps the last state and applies the changes of the next event.

    A repeated line changes nothing, because its state may be outdated.
    """

    __slots__ = ("inc", "lc", "state")

    def __init__(self) -> None:
        self.inc = self.lc = -1
        self.state = NodeState()

    def complete(self, line: Mapping[str, Any]) -> TraceEvent:
        """Return the event of `line`. Raises KeyError, TypeError or ValueError if it is not an event."""
        node, mono, wall = line["node"], line.get("mono", 0), line.get("wall", 0)
        return self._complete(line, node, line.get("inc", 0), line.get("lc", 0), mono, wall)

    def complete_all(self, line: Mapping[str, Any]) -> list[TraceEvent]:
        """Return all events of `line`. Raises as `complete`."""
        inside = line.get("evs")
        if inside is None or not line.keys() <= COMMON:
            return [self.complete(event) for event in events_of(line)]
        node, inc, first = line["node"], line.get("inc", 0), line.get("lc", 0)
        mono, wall = line.get("mono", 0), line.get("wall", 0)
        return [
            self._complete(event, node, inc, lc, mono, wall)
            if COMMON.isdisjoint(event)
            else self.complete({**line, "lc": lc, **event})
            for lc, event in enumerate(inside, first)
        ]

    def _complete(self, event: Mapping[str, Any], node: str, inc: int, lc: int, mono: int, wall: int) -> TraceEvent:
        if inc > self.inc:
            self.inc, self.lc, self.state = inc, -1, NodeState()
        if inc == self.inc and (lc > self.lc or not lc):
            self.lc = lc
            changed = event.get("st")
            if changed:
                self.state = merged(self.state, changed)
        return TraceEvent(
            node,
            inc,
            lc,
            event["ev"],
            self.state,
            event.get("msg") or NOTHING,
            event.get("e") or (),
            event.get("h"),
            event.get("x") or NOTHING,
            mono,
            wall,
        )


def one_by_one(event: TraceEvent) -> Sequence[TraceEvent]:
    """Return an `apply` event of several entries as several events of one entry and its state hash each.

    Nodes write entries that they applied directly after each other as one line, with the hashes in x.hashes.
    """
    hashes = event.x.get("hashes") if event.ev == "apply" else None
    if hashes is None:
        return (event,)
    return [
        TraceEvent(  # several times as fast as `dataclasses.replace`
            event.node,
            event.inc,
            event.lc,
            event.ev,
            merged(event.state, {"applied": item["i"]}),
            event.msg,
            (item,),
            digest,
            NOTHING,
            event.mono,
            event.wall,
            part=(position, len(event.e)),
            shown=event.shown,
        )
        for position, (item, digest) in enumerate(zip(event.e, hashes, strict=True), 1)
    ]


def follows(event: TraceEvent, before: TraceEvent) -> bool:
    """Return whether `event` directly follows `before` in its node's trace."""
    if event.part[0] > 1:
        return event.lc == before.lc and event.part[0] == before.part[0] + 1 and event.inc == before.inc
    return event.lc == before.lc + 1 and event.inc == before.inc and before.part[0] == before.part[1]


def events_of(line: Mapping[str, Any]) -> Sequence[Mapping[str, Any]]:
    """Return the events of a line. Common fields stand beside `evs`, with the `lc` of the first event.

    Raises TypeError or KeyError if the line holds no events.

    >>> list(events_of({"node": "n1", "lc": 7, "evs": [{"ev": "recv"}, {"ev": "send"}]}))[1]
    {'node': 'n1', 'lc': 8, 'ev': 'send'}
    """
    inside = line.get("evs")
    if inside is None:
        return (line,)
    common = {name: value for name, value in line.items() if name != "evs"}
    first = common.get("lc", 0)
    return [{**common, "lc": first + position, **event} for position, event in enumerate(inside)]


def merged(state: NodeState, changed: Mapping[str, Any]) -> NodeState:
    """Return `state` updated with one event's "st"; unknown keys are ignored.

    >>> merged(NodeState(term=3, vote="n1"), {"term": 4, "vote": None, "last": [7, 3]}).last
    (7, 3)
    """
    values: list[Any] = list(state)
    for key, value in changed.items():
        if key in _FIELD_INDEX:
            values[_FIELD_INDEX[key]] = tuple(value) if isinstance(value, list) else value
    return tuple.__new__(NodeState, values)  # three times as fast as `_replace`


def parse_trace(lines: Iterable[str | bytes | Mapping[str, Any]], *, name: str = "trace") -> Iterator[TraceEvent]:
    """Yield the events of one node's trace, given as lines of its file or as objects.

    A last line that a crash cut short is skipped. Any other invalid line raises HistoryError with `name` and the line
    number.
    """
    carriers: dict[str, StateCarrier] = {}
    fault: HistoryError | None = None
    for number, line in enumerate(lines, 1):
        if fault is not None:
            raise fault
        try:
            item: Any = _parsed(line) if isinstance(line, str | bytes) else line
            node = str(item["node"])
            if node not in carriers:
                carriers[node] = StateCarrier()
            events = carriers[node].complete_all(item)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            problem = f"not a trace event ({error!r}); expected an object with node, inc, lc and ev"
            fault = HistoryError(problem, where=f"{name}:{number}")
            if isinstance(line, str | bytes) and line[-1:] not in ("\n", b"\n"):
                continue
            raise fault from error
        for event in events:
            if event.ev == "apply":
                yield from one_by_one(event)
            else:
                yield event


def _parsed(line: str | bytes) -> Any:
    if isinstance(line, bytes):
        try:
            return parse_json(line)
        except ValueError:
            pass
    return json.loads(line)  # slower, but accepts NaN and explains what is wrong
