"""Select the messages and events that a diagram shows around an anomaly, and rank them.

For an anomaly that clients saw: its requests, the way of their log entries, elections and restarts.
For a violated invariant: its events, their causes, and what concerns the same entries, read or election.
"""

from collections.abc import Container, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.report.html.sequence.assembly import CAUSE, FILLER, SCENE, WAY, diagram_of
from capsize.report.html.sequence.steps import Diagram
from capsize.trace.events import STARTS, TraceEvent
from capsize.trace.marks import ELECTIONS, TURNS, Mark, sent_entries
from capsize.trace.outages import listed
from capsize.trace.requests import Request, appended, client_marks, named_mark, open_requests, request_ids, sessions_of
from capsize.trace.seeking_reader import Traces

__all__ = ["Traces", "around_operations", "before_a_violation"]

AROUND_NS = 3_000_000
NEAR_NS = 60_000_000
"""All events are read this long before and after one of the anomaly's own, or twice as long before a violation."""
SCENE_NS = 1_000_000_000
"""How long before a violated invariant changes of roles and restarts are of interest."""
MAX_OFFENDING = 4
LANDMARKS = frozenset({*STARTS, "truncate", "snapshot_installed", "config"})
VOTING = frozenset({"become_leader", "become_candidate", "vote_granted", "term_changed"})
VOTES = frozenset({"RV", "RVR", "PV", "PVR", "TN"})


@dataclass(slots=True)
class Topic:
    """What a diagram is about."""

    nodes: set[str]
    since_ns: int
    """The time of its first operation or offending event."""
    indices: set[int] = field(default_factory=set[int])
    requests: set[str] = field(default_factory=set[str])
    election: bool = False
    round: int | None = None
    """The round of heartbeats that must confirm a read."""
    _seen: set[Hashable] = field(default_factory=set[Hashable])
    _holders: set[str] = field(default_factory=set[str])

    def rank(self, event: TraceEvent) -> int | None:
        """Return how little an event matters; None if not at all. Events must come in order: repetitions do not."""
        word, node, mine = event.ev, event.node, event.node in self.nodes
        if event.request in self.requests:
            return CAUSE
        if word in ("send", "recv"):
            return self._rank_message(event)
        if word in TURNS:
            return self._rank_turn(event)
        if word == "append" and not self.indices.isdisjoint(event.indices):
            self._holders.add(node)
            return CAUSE
        if word == "apply" and mine and not self.indices.isdisjoint(event.indices):
            return WAY
        if word == "commit" and self._reaches((word, node, event.inc), event.state.commit):
            return WAY
        if word == "persist" and mine and event.extra.get("what") == "meta":
            return WAY if self.election else None
        if word == "persist" and mine and self._reaches((word, node), (event.state.dur or (0, 0))[0]):
            return SCENE
        return FILLER if mine and word not in ("persist", "client_submit", "client_reply") else None

    def _rank_turn(self, event: TraceEvent) -> int | None:
        word, mine, during = event.ev, event.node in self.nodes, event.at_ns >= self.since_ns
        end = event.extra.whole("to") if word == "truncate" else next(iter(event.extra.array("last")), None)
        shortens = word in ("truncate", *STARTS) and isinstance(end, int) and end < max(self.indices, default=0)
        if shortens and event.node in self._holders:
            self._holders.remove(event.node)
            return CAUSE
        if word == "become_leader":
            return (CAUSE if self._first(word) else WAY) if during else WAY if self.election else SCENE
        if word in STARTS and event.inc <= 1:
            return None
        if word in LANDMARKS:
            return WAY if mine and during and self._first((word, event.node)) else SCENE if mine else FILLER
        return WAY if self.election and (mine or word == "vote_granted") else SCENE if mine and during else FILLER

    def _rank_message(self, event: TraceEvent) -> int | None:
        message = event.message
        kind, link = message.text("type"), (event.ev, message.text("from"), message.text("to"), message.text("term"))
        mine = not self.nodes.isdisjoint(link[1:3])
        if "matters" in message:  # the simulator of other Raft libraries does not know entries; it says what matters
            if "vote" in kind.lower():
                return WAY if self.election and mine else SCENE
            return (SCENE if mine else FILLER) if message["matters"] else None
        if kind in ELECTIONS:
            if mine and self.election == (kind in VOTES):
                return WAY
            return SCENE if event.at_ns >= self.since_ns and kind[0] != "P" else FILLER
        if carried := [index for index in self.indices if index in (sent_entries(message) or ())]:
            return WAY if self._first((link, *carried)) else FILLER
        if kind == "AER" and message.get("ok") and self._reaches(link, message.get("idx")):
            return WAY
        if self.round is not None and (message.whole("round") or 0) >= self.round and self._first((link, kind)):
            return WAY
        news = self._first((link, kind, *(message.text(name) for name in ("prev", "n", "commit", "idx", "ok"))))
        return FILLER if mine and news else None

    def _first(self, what: Hashable) -> bool:
        known = what in self._seen
        self._seen.add(what)
        return not known

    def _reaches(self, who: Hashable, index: object) -> bool:
        """Return whether a commit, sync or acknowledgement is the first one to cover an entry of the topic."""
        covered = [one for one in self.indices if isinstance(index, int) and index >= one]
        return bool([one for one in covered if self._first((who, "reaches", one))])


def around_operations(traces: Traces, requests: Sequence[Request]) -> Diagram | None:
    """Return the diagram of these operations and their log entries; None if the traces show nothing then."""
    wrong = next((request.op for request in requests if request.wrong), None)
    if wrong and wrong.value is None and wrong.return_ns is not None:  # what follows a wrong read is no cause
        requests = [request for request in requests if request.op.call_ns <= wrong.return_ns]
    times = [time for _, op, _ in requests for time in (op.call_ns, op.return_ns) if time is not None]
    if not times:
        return None
    start_ns, end_ns = min(times) - AROUND_NS, max(times)
    events = traces.between(start_ns, end_ns, [*TURNS, "append", "client_submit", "client_reply"])
    ids = request_ids(requests, events)
    sessions, marks = sessions_of(ids, events), list[Mark]()
    changes = [JsonObject(op.meta) for _, op, _ in requests if op.value is not None]
    topic = Topic({str(op.node) for _, op, _ in requests}, min(times), requests=set(ids))
    topic.indices = {index for meta in changes if (index := meta.whole("log_index")) and "term" in meta}
    topic.indices |= {index for event in events for index in appended(event, sessions)}  # also of unanswered writes
    times += [event.at_ns for event in events if event.ev == "append" and not topic.indices.isdisjoint(event.indices)]
    events += traces.between(start_ns, end_ns, ids) if ids else []
    for first_ns, last_ns in _periods(times):
        events += traces.between(max(start_ns, first_ns), min(end_ns, last_ns))
    events = _each_once(events)
    for event in _without_echoes(events):
        if event.ev not in ("client_submit", "client_reply") and (rank := topic.rank(event)) is not None:
            marks.append(named_mark(event, rank, ids))
            if names := appended(event, sessions):
                marks[-1].text += f" ({'with ' if len(event.e) > 1 else ''}{listed(set(names.values()))})"
    if not marks:
        return None
    return diagram_of(traces, [*marks, *client_marks(requests, events, ids)], topic.indices)


def before_a_violation(
    traces: Traces, offending: Sequence[Mapping[str, Any]], index: int | None = None
) -> Diagram | None:
    """Return the diagram that leads to the offending events; None if their time is unknown.

    `index` is the log entry that the violated invariant names.
    """
    known = traces.on_run_clock(offending)
    known = sorted(known, key=lambda event: event.at_ns)
    if not known:
        return None
    if known[-1].ev != "violation":  # a core that reports one has chosen each event
        known = known[-MAX_OFFENDING:]
    topic, until_ns = _topic(known, index), known[-1].at_ns
    scene = traces.between(known[0].at_ns - SCENE_NS, until_ns, [*TURNS, *topic.requests])
    events = [event for event in scene if event.ev in TURNS or event.request in topic.requests]
    for first_ns, last_ns in _periods([event.at_ns - NEAR_NS for event in known]):
        events += traces.between(first_ns, last_ns)
    red = set(map(_name, known))
    events = _each_once([*known, *events])
    causes = {_name(cause) for event in known for cause in _turn_before(event, events)}
    ids = request_ids(open_requests(traces.history, events, topic.requests), events)
    marks: list[Mark] = []
    for event in _without_echoes(events, red):
        rank = topic.rank(event)
        rank = 0 if _name(event) in red else CAUSE if _name(event) in causes else rank
        if event.at_ns == until_ns and event.node == known[-1].node and event.order > known[-1].order:
            rank = rank if rank == 0 else None
        if rank is not None:
            marks.append(replace(named_mark(event, rank, ids), offending=rank == 0))
    return diagram_of(traces, marks, topic.indices)


def _periods(times: Iterable[int]) -> list[tuple[int, int]]:
    """Return the periods around these times, joined where they overlap."""
    periods: list[tuple[int, int]] = []
    for at_ns in sorted(times):
        joins = periods and periods[-1][1] >= at_ns - NEAR_NS
        periods.append((periods.pop()[0] if joins else at_ns - NEAR_NS, at_ns + NEAR_NS))
    return periods


def _each_once(events: Iterable[TraceEvent]) -> list[TraceEvent]:
    return sorted({_name(event): event for event in events}.values(), key=lambda event: (event.at_ns, event.order))


def _name(event: TraceEvent) -> Hashable:
    return event.node, event.at_ns, event.order, event.ev, event.message.text("id")


def _without_echoes(events: Sequence[TraceEvent], kept: Container[Hashable] = ()) -> list[TraceEvent]:
    """Return the events without the new term and the vote for itself that belong to a node's change of role."""
    changes = {(e.node, e.at_ns) for e in events if e.ev in ("become_candidate", "become_follower")}

    def echoes(event: TraceEvent) -> bool:
        if event.ev == "term_changed":
            return (event.node, event.at_ns) in changes
        return event.ev == "vote_granted" and event.extra.get("to") == event.node

    return [event for event in events if not echoes(event) or _name(event) in kept]


def _turn_before(offending: TraceEvent, events: Iterable[TraceEvent]) -> list[TraceEvent]:
    """Return the message or request that the offending event answers, and what the node did in between."""
    turn = [e for e in events if (e.node, e.at_ns) == (offending.node, offending.at_ns) and e.order < offending.order]
    starts = [index for index, event in enumerate(turn) if event.ev in ("recv", "client_submit", "persist")]
    if offending.ev in ("recv", "client_submit"):
        return []
    return [event for event in turn[max(starts, default=0) :] if event.ev != "send"]


def _topic(offending: Sequence[TraceEvent], index: int | None) -> Topic:
    topic = Topic({event.node for event in offending}, offending[0].at_ns)
    for event in offending:
        message, extra = event.message, event.extra
        topic.election |= event.ev in VOTING or message.text("type") in VOTES
        topic.requests |= {event.request} - {""}
        topic.round = extra.whole("round") if event.ev == "read_index" else topic.round
        entries = [*event.indices[:1], *(sent_entries(message) or ())[-1:], message.whole("idx"), extra.whole("index")]
        if event.ev == "read_index" or message.text("type") == "RIR":  # the read is the topic, not its index
            entries = []
        elif event.ev == "commit":
            entries.append(event.state.commit)
        elif event.ev == "truncate" and (kept := extra.whole("to")) is not None:
            entries.append(kept + 1)
        topic.indices |= {entry for entry in entries if entry}
    topic.indices = {index} if index else topic.indices
    return topic
