"""What surrounds an anomaly: the faults that were active, and what the nodes' traces say about a log entry."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from capsize.history.cluster.active_faults import ActiveFault, moment
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.text.joining import joined
from capsize.trace.clocks.origin import MAX_PLACED, computed_origin_ns, log_position

if TYPE_CHECKING:
    from capsize.trace.events import Entry, TraceEvent


@dataclass(frozen=True, slots=True)
class Context:
    """The faults that landed, and the nodes' events by their time.

    `placed` is the start of the run on the nodes' clock, and its greatest error.
    """

    faults: tuple[ActiveFault, ...] = ()
    events: tuple[TraceEvent, ...] = ()
    placed: tuple[int, int] | None = None
    outvoted: frozenset[str] = frozenset()
    """The nodes whose data differed in the end from that of most replicas."""

    @classmethod
    def of(cls, history: History, traces: Iterable[TraceEvent], origin: int | None, keys: Iterable[Value]) -> Context:
        """Gather what is known around `history`. Cost: linear, and a sort of the events that are kept.

        `origin` is the start of the run on the traces' clock, if it was recorded; else it follows from the answers.
        Only the log entries of operations on `keys` are kept.
        """
        indices = _indices(history, keys, placed=origin is not None)
        events = [
            event
            for event in traces
            if event.ev in _KEPT and (event.ev not in _OF_ENTRIES or any(item["i"] in indices for item in event.e))
        ]
        placed = (origin, 0) if origin is not None else computed_origin_ns(history, _applied(events))
        in_time = tuple(sorted(events, key=lambda event: event.mono))
        timeline = Timeline.of(history)
        return cls(tuple(timeline.landed()), in_time, placed, _outvoted(timeline))


def _applied(events: Iterable[TraceEvent]) -> Iterator[tuple[tuple[int, int], int]]:
    for event in events:
        if event.ev == "apply" and event.mono:
            yield from (((entry.index, entry.term), event.mono) for entry in event.entries())


def _outvoted(timeline: Timeline) -> frozenset[str]:
    if not timeline.lines("replicas"):
        return frozenset()
    from capsize.checker.cluster.replica_digests import outvoted  # imports numpy, which small files do without

    return outvoted(timeline)


_OF_ENTRIES = frozenset({"append", "apply"})
_KEPT = frozenset({"truncate", "recover", "become_leader"}) | _OF_ENTRIES


def _indices(history: History, keys: Iterable[Value], *, placed: bool) -> set[int]:
    """Return the log indices of operations on `keys`, and of others if they are needed to place the traces' clock."""
    if not history.has_evidence("log_index"):
        return set()
    parts = [history if key is None else history.only(key) for key in keys]
    indices = {position[0] for part in parts for op in part if (position := log_position(op)) is not None}
    if not placed:
        named = (position[0] for op in history if (position := log_position(op)) is not None)
        indices.update(islice(named, 2 * MAX_PLACED))
    return indices


class Fate(NamedTuple):
    """What happened to the log entry of an operation, by the nodes' traces."""

    sentences: Sequence[str] = ()
    gone: bool = False
    """Whether every node that had stored it has removed it, and another entry was applied in its place."""
    truncations: Sequence[tuple[str, int]] = ()
    """The first nodes that truncated it after it was acknowledged, each with the time in nanoseconds."""


def fate_of(op: Operation, until_ns: int | None, context: Context) -> Fate:
    """Return the fate of an acknowledged change until `until_ns` or the end, in up to four sentences."""
    position, acknowledged_ns = log_position(op), op.return_ns
    if context.placed is None or position is None or acknowledged_ns is None:
        return Fate()
    index, term = position
    origin, slack = context.placed
    digest = _digest(position, str(op.meta.get("served_by") or op.node), origin + acknowledged_ns + slack, context)

    def is_its(entry: Entry) -> bool:
        """Two leaders of one term can write different entries at one position."""
        return (entry.index, entry.term) == position and (None in (digest, entry.digest) or entry.digest == digest)

    had: dict[str, int] = {}
    has: set[str] = set()
    unsure = False
    lost: list[str] = []
    truncations: list[tuple[str, int]] = []
    led: list[str] = []
    other: list[str] = []
    for event in context.events:
        when = event.mono - origin
        if until_ns is not None and when > until_ns + slack:
            break
        if event.ev == "append" and any(map(is_its, event.entries())):
            had.setdefault(event.node, when)
            has.add(event.node)
        elif event.node in has and (end := _shortened_to(event)) is not None and end < index:
            has.remove(event.node)
            if when <= acknowledged_ns + slack:  # the entry was gone before it was acknowledged
                del had[event.node]
                unsure = unsure or when > acknowledged_ns - slack
            elif event.ev == "recover":
                lost.append(f"{event.node} restarted{moment(when)} with a log that ended at index {end}")
            else:
                lost.append(f"{event.node} truncated its log{moment(when)} to index {end}")
                truncations.append((event.node, when))
        elif event.ev == "become_leader" and event.state.term > term and event.state.last is not None and not led:
            last = event.state.last
            led.append(
                f"{event.node} became leader of term {event.state.term}{moment(when).rstrip(',')}; "
                f"its last log entry was {last[0]} of term {last[1]}"
            )
        elif event.ev == "apply" and not other:
            for entry in event.entries():
                if entry.index == index and not is_its(entry):
                    at = moment(when).rstrip(",")
                    other.append(f"{event.node} applied a different entry {index}, of term {entry.term}{at}")
    sentences: list[str] = []
    if had:
        early = [node for node, when in had.items() if when <= acknowledged_ns + slack]
        where = joined(sorted(early)) or "no node"
        if early or not unsure:
            appended = f"{where} had appended entry {index} of term {term}"  # a node may have died before its sync
            sentences.append(f"According to the traces, {appended} when it was acknowledged.")
    if led:
        sentences.append(led[0] + ".")
    if lost:
        sentences.append("; ".join(lost[:MAX_LOST]) + f": entry {index} was gone there.")
    if other:
        sentences.append(other[0] + ".")
    return Fate(sentences, gone=bool(lost and other) and not has, truncations=truncations[:MAX_LOST])


def _digest(position: tuple[int, int], server: str, until_ns: int, context: Context) -> str | None:
    """Return the hash of the entry that `server` last had at `position`, until this time of the traces' clock."""
    its = (event for event in reversed(context.events) if event.node == server and event.mono <= until_ns)
    return next((entry.digest for event in its for entry in event.entries() if entry[:2] == position), None)


MAX_LOST = 5
"""Losses of an entry that are listed: a node may lose it more than once."""


def _shortened_to(event: TraceEvent) -> int | None:
    """Return the last log index after an event that may have shortened the log."""
    end = event.x.get("to") if event.ev == "truncate" else None
    if event.ev == "recover" and event.state.last is not None:
        end = event.state.last[0]
    return end if isinstance(end, int) else None
