"""Select the messages and events that a diagram shows around an anomaly.

For an anomaly that clients saw: the log entries of its operations, elections, restarts, and the answers to its clients.
For a broken rule of Raft: what the node that broke it did, sent and received just before.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from pathlib import Path
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.report.page.sequence import ELECTIONS, TURNS, Diagram, Event, Mark, first_arrivals, mark_of, sent_entries
from capsize.report.page.traces import events_between

MOST_ROWS = 60
AROUND_NS = 30_000_000
BEFORE_A_BREACH_NS = 150_000_000
AT_ONCE_NS = 2_000_000
QUIET = frozenset({"client_submit", "client_reply", "persist", "become_follower"})
"""Events shown only for the node that broke a rule."""


@dataclass(frozen=True, slots=True)
class Traces:
    """The nodes' trace files. `shifts` bring their clocks to a common one, on which the run began at `origin`."""

    files: Mapping[str, Sequence[Path]]
    origin: int | None
    shifts: Mapping[str, int] = field(default_factory=dict[str, int])

    def time_ns(self, event: Mapping[str, Any]) -> int | None:
        """Return the time in the run of an event as its node recorded it; None if that is unknown."""
        mono, shift = JsonObject(event).whole("mono"), self.shifts.get(str(event.get("node"))) if self.shifts else 0
        return None if mono is None or shift is None or self.origin is None else mono + shift - self.origin

    def between(self, start_ns: int, end_ns: int) -> list[Event]:
        """Return the events of a period of the run, in order of time."""
        if self.origin is None:
            return []
        events = events_between(self.files, self.origin + start_ns, self.origin + end_ns, self.shifts)
        return [Event.of(event, event["mono"] - self.origin) for event in events]


def around_operations(
    traces: Traces, clients: Sequence[Mark], indices: set[int], keys: Sequence[Any] = ()
) -> Diagram | None:
    """Return the diagram of the entries at `indices` during the clients' operations on `keys`; None if it is empty."""
    if not clients:
        return None
    start, end = min(mark.at_ns for mark in clients), max(mark.at_ns for mark in clients)
    until = end + AROUND_NS // 10
    marks = list(clients)
    committed: set[tuple[str, int]] = set()
    served = {mark.node for mark in clients}
    for event in traces.between(start - AROUND_NS // 10, end + AROUND_NS):
        if event.word == "read_served" and event.extra and event.extra.get("key") not in keys:
            continue
        if _concerns(event, indices, committed, served) and (event.word == "recv" or event.at_ns <= until):
            marks.append(mark_of(event))
    return _diagram(list(traces.files), _without_later_messages(marks, until))


def before_a_breach(traces: Traces, accused: Sequence[Mapping[str, Any]]) -> Diagram | None:
    """Return the diagram of the last accused event's node, until it broke the rule; None if it is empty."""
    known = [Event.of(event, at_ns) for event in accused if (at_ns := traces.time_ns(event)) is not None]
    if not known:
        return None
    start, until = known[-1].at_ns - BEFORE_A_BREACH_NS, known[-1].at_ns + AROUND_NS // 30
    names = {(event.node, event.place) for event in known}
    accused_nodes = {event.node for event in known}
    reads = any(event.word.startswith("read") or event.message.get("type") in ("RI", "RIR") for event in known)
    known_up_to: dict[tuple[str, str], dict[Any, Any]] = {}
    # An accused event before the drawn period stands alone.
    marks = [replace(mark_of(event), kind="turn", accused=True, message="") for event in known if event.at_ns < start]
    for event in traces.between(start, until + AROUND_NS):
        if event.at_ns > until and event.word != "recv":  # after the breach, only arrivals of earlier messages matter
            continue
        mine, message = (event.node, event.place) in names, event.message
        if not mine and not reads and _is_repeated_heartbeat(message, known_up_to):
            continue
        if not mine and (message.get("matters") is False or event.word in QUIET):
            continue
        if accused_nodes & ({message.text("from"), message.text("to")} if message else {event.node}):
            marks.append(replace(mark_of(event), accused=mine))
    return _diagram(list(traces.files), _without_later_messages(marks, until), keep_last=True)


def _without_later_messages(marks: Sequence[Mark], until_ns: int) -> list[Mark]:
    """Return the marks without messages that were both sent and received after `until_ns`."""
    sent = {mark.message for mark in marks if mark.kind == "send"}
    return [mark for mark in marks if mark.at_ns <= until_ns or mark.kind != "recv" or mark.message in sent]


def _is_repeated_heartbeat(message: dict[str, Any], known: dict[tuple[str, str], dict[Any, Any]]) -> bool:
    """Return whether a message is a heartbeat like the one before it, or the answer to one."""
    kind, way = message.get("type"), (str(message.get("from")), str(message.get("to")))
    if kind not in ("AE", "AER") or (kind == "AE" and message.get("n")):
        return False
    content = (kind, message.get("term"), message.get("commit"), message.get("idx"), message.get("ok"))
    seen = known.setdefault(way, {})
    return bool(seen.setdefault(content, message.get("id")) != message.get("id"))


def _diagram(nodes: Sequence[str], marks: list[Mark], *, keep_last: bool = False) -> Diagram | None:
    """Return the diagram of at most `MOST_ROWS` rows: the last ones with `keep_last`, else the most important ones."""
    marks = [mark for mark in marks if mark.node in nodes]
    if not any(mark.kind != "client" for mark in marks):
        return None
    marks.sort(key=lambda mark: mark.at_ns)
    arrived = first_arrivals(marks)
    sent = {mark.message for mark in marks if mark.kind == "send" and mark.message}
    # An arrow counts as one mark, that of its sending.
    shown = [mark for mark in marks if mark.message not in sent or mark is not arrived.get(mark.message)]
    shown = _join_lost(shown, arrived)
    cost = [2 if mark.kind == "send" and mark.message in arrived else 1 for mark in shown]
    order = (
        range(len(shown) - 1, -1, -1) if keep_last else sorted(range(len(shown)), key=lambda k: (_rank(shown[k]), k))
    )
    kept, room = set[int](), MOST_ROWS
    for place in sorted(order, key=lambda place: not shown[place].accused):  # accused marks come first
        if cost[place] <= room:
            room -= cost[place]
            kept.add(place)
        elif keep_last:
            break
    left_out = len(shown) - len(kept)
    marks = [shown[place] for place in sorted(kept)]
    marks += [arrived[mark.message] for mark in marks if mark.kind == "send" and mark.message in arrived]
    marks = in_order(marks)
    lanes = [node for node in nodes if any(node in (mark.node, mark.to, *mark.others) for mark in marks)]
    return Diagram(lanes, marks, left_out, marks[0].at_ns if marks else 0)


def in_order(marks: Sequence[Mark]) -> list[Mark]:
    """Return the marks by time. Marks of equal time keep their node's order, and a message is sent before it arrives.

    A node gives all events of one turn the same time: by time alone, a commit could stand above the answers that
    allowed it. Cost: n log n, and quadratic in the marks of equal time.
    """
    shown: list[Mark] = []
    for _, same in groupby(sorted(marks, key=lambda mark: mark.at_ns), key=lambda mark: mark.at_ns):
        waiting: dict[str, list[Mark]] = {}
        for mark in same:
            waiting.setdefault(mark.node, []).append(mark)
        for queue in waiting.values():
            queue.sort(key=lambda mark: mark.place)
        while waiting:
            leaving = {mark.message for queue in waiting.values() for mark in queue if mark.kind == "send"}
            ready = (n for n, queue in waiting.items() if queue[0].kind != "recv" or queue[0].message not in leaving)
            node = next(ready, next(iter(waiting)))
            shown.append(waiting[node].pop(0))
            if not waiting[node]:
                del waiting[node]
    return shown


def _join_lost(marks: Sequence[Mark], arrived: Mapping[str, Mark]) -> list[Mark]:
    """Return the marks with one mark for the same message to several nodes if none recorded its arrival."""
    kept: list[Mark] = []
    lost: dict[tuple[str, str], Mark] = {}
    for mark in marks:
        if mark.kind == "send" and mark.message not in arrived and not mark.accused:
            first = lost.get((mark.node, mark.text))
            if first is not None and mark.at_ns - first.at_ns <= AT_ONCE_NS:
                first.others.append(mark.to)
                continue
            lost[mark.node, mark.text] = mark
        kept.append(mark)
    return kept


def _rank(mark: Mark) -> int:
    """Return the priority of a row; smaller is more important."""
    order = ("client", "turn", "truncate", "read_served", "append", "commit", "send", "apply", "recv")
    return order.index(mark.kind) if mark.kind in order else len(order)


def _concerns(event: Event, wanted: set[int], committed: set[tuple[str, int]], served: set[str]) -> bool:
    """Return whether an event concerns the entries `wanted` or the nodes that `served`; `committed` is updated."""
    word, node = event.word, event.node
    if word == "commit" and (reached := event.state.whole("commit")) is not None:
        fresh = {(node, index) for index in wanted if reached >= index} - committed
        committed |= fresh
        return bool(fresh)
    return (
        word in TURNS
        or (word in ("send", "recv") and _touches(event.message, wanted))
        or (word in ("append", "apply") and not wanted.isdisjoint(event.indices))
        or (word == "read_served" and node in served)
    )


def _touches(message: JsonObject, wanted: set[int]) -> bool:
    """Return whether a message belongs to an election or carries one of the entries `wanted`.

    The simulator of other Raft libraries does not know entries; it says itself which messages matter.
    """
    kind = message.get("type")
    if kind in ELECTIONS or message.get("matters") is True:
        return True
    if kind == "AER":
        return message.get("idx") in wanted or message.get("ok") is False
    return any(index in (sent_entries(message) or ()) for index in wanted)
