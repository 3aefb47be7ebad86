"""The timeline of each node: its roles and terms, its commit index, and marks for elections, starts and snapshots.

The source is the nodes' traces. Without traces, the timelines come from polled statuses, the recorded leaders and the
faults that ended a process.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from operator import attrgetter
from pathlib import Path
from typing import Any

from capsize.history.cluster.node_status import Status, integer
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.text.formatting import count, visible
from capsize.trace.events import ROLES
from capsize.trace.polled_roles import Period, downtimes, layered, polled_spans, state_of
from capsize.trace.polled_roles import Span as Span
from capsize.trace.reader import read_changes
from capsize.trace.seeking_reader import Traces

MAX_EVENTS = 3_000_000
MAX_POINTS = 4_000
TURN_US = 1_000
SILENT_US = 1_500_000
"""A node whose trace ends this long before the run's end was down from then on."""

SHOWN = frozenset({"role", "term", "commit"})
"""The fields of a node's state that its timeline shows. Most events change none of them."""
MARKS = {
    "recover": "started",
    "boot": "started",
    "become_candidate": "became candidate",
    "become_leader": "became leader",
    "truncate": "truncated its log",
    "snapshot_installed": "installed a snapshot",
    "snapshot_taken": "took a snapshot",
    "config": "configuration changed",
    "stop": "stopped",
}


@dataclass(slots=True)
class NodeTimeline:
    """One node: its `spans`, `commits` of (time, index), `marks` of (time, event, text)."""

    name: str
    spans: list[Span] = field(default_factory=list[Span])
    commits: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    marks: list[tuple[int, str, str]] = field(default_factory=list[tuple[int, str, str]])
    source: str = "none"
    unconfirmed: list[Period] = field(default_factory=list[Period])
    """Periods whose span is only assumed. Each begins with the last poll or event that showed the node."""
    has_all_commits: bool = False
    """Whether `commits` has every change. Otherwise an index is true only at its own time."""

    def commit(self, at_us: int, index: Any) -> None:
        """Add a commit index if it is known and has changed."""
        if _number(index) >= 0 and (not self.commits or self.commits[-1][1] != index):
            self.commits.append((at_us, index))


def node_timelines(traces: Traces, notes: list[str]) -> list[NodeTimeline]:
    """Return the timelines of all nodes; `notes` gets what could not be read. Cost: linear in the traces."""
    history = traces.history
    last_us = history.last_ns // 1000
    timelines = {name: NodeTimeline(name) for name in traces.nodes}
    if traces.clocks and all(clock.origin is None for clock in traces.clocks.values()):
        notes.append("The nodes' traces are not shown: the start of the run on their clock is unknown.")
    else:
        for name, (paths, origin) in traces.clocks.items():
            if origin is None:
                notes.append(f"{name}'s trace is not shown: neither a message nor an answer places its clock.")
            else:
                _read_trace(paths, timelines[name], origin, last_us, notes, _stops_us(history, name))
    if not any(node.source == "trace" for node in timelines.values()):
        return [polled_timeline(name, history) for name in timelines]
    return list(timelines.values())


def _stops_us(history: History, node: str) -> list[int] | None:
    """Return the times at which the simulator noted that the node is down; None if the run has no such notes."""
    lines = Timeline.of(history).lines("outages")
    return [line.time_ns // 1000 for line in lines if node in JsonObject(line.value).texts("down")] if lines else None


def _read_trace(
    paths: Sequence[Path], node: NodeTimeline, origin: int, last_us: int, notes: list[str], stops_us: list[int] | None
) -> None:
    broken = 0
    state: dict[str, Any] = {}
    now, learned_us = 0, -1
    opened: tuple[int, str, int] | None = None
    node.source = "trace"
    for number, event in enumerate(read_changes(paths, *MARKS)):
        if number >= MAX_EVENTS:
            notes.append(f"nodes/{node.name}: only the first {MAX_EVENTS:,} events of its trace are shown.")
            break
        if not event:
            broken += 1
            continue
        before, now = now, (event["mono"] - origin) // 1000
        word = str(event.get("ev"))
        if word in ("recover", "boot"):
            if opened is not None:
                before = next((at for at in stops_us or () if before <= at <= now), before)  # it may have been idle
                node.spans.append(Span(opened[0], before, opened[1], opened[2]))
                node.spans.append(Span(before, now, "down", opened[2]))
                if stops_us is None:
                    node.unconfirmed.append((before, now))
            opened, state = None, {}
        changes = event.get("st")
        if isinstance(changes, dict):
            state.update(changes)
        if opened is not None and word not in MARKS and (not isinstance(changes, dict) or SHOWN.isdisjoint(changes)):
            continue
        role, term = ROLES.get(str(state.get("role")), "unknown"), _number(state.get("term"))
        if opened is None:
            opened = (now, role, term)
        elif (role, term) != opened[1:]:
            # A node takes a newer term first and steps down then; it has not led that term.
            in_one_turn = opened[0] == learned_us and now - learned_us < TURN_US
            stepping_down = in_one_turn and (role, term) == ("follower", opened[2])
            node.spans += [] if stepping_down else [Span(opened[0], now, opened[1], opened[2])]
            opened = (opened[0] if stepping_down else now, role, term)
            learned_us = now if word == "term_changed" else -1
        node.commit(now, state.get("commit"))
        if word in MARKS:
            node.marks.append((now, word, _mark_text(word, event, state)))
    if opened is not None:
        ended = last_us if last_us - now < SILENT_US else now
        ended = ended if stops_us is None else next((at for at in stops_us if at >= now), last_us)
        node.spans.append(Span(opened[0], max(ended, now), opened[1], opened[2]))
        if ended != last_us:
            node.spans.append(Span(ended, last_us, "down", opened[2]))
            if stops_us is None:
                node.unconfirmed.append((ended, last_us))
    node.has_all_commits = len(node.commits) <= MAX_POINTS
    if not node.has_all_commits:
        step = len(node.commits) / MAX_POINTS
        node.commits = [node.commits[int(i * step)] for i in range(MAX_POINTS)] + node.commits[-1:]
    if broken:
        notes.append(f"nodes/{node.name}/trace.jsonl: {count(broken, 'line')} could not be read.")
    if opened is None:
        node.source = "none"
        notes.append(f"nodes/{node.name}/trace.jsonl contains no events.")


def _number(value: Any) -> int:
    return value if isinstance(value, int) and abs(value) < 2**53 else -1


def _mark_text(word: str, event: dict[str, Any], state: dict[str, Any]) -> str:
    text = MARKS[word]
    extra = event.get("x")
    if word == "truncate" and isinstance(extra, dict) and "to" in extra:
        text += f" back to index {visible(str(extra['to']))}"
    last = state.get("last")
    if word in ("become_leader", "become_candidate", "recover") and isinstance(last, list) and last:
        text += f", last index {visible(str(last[0]))}"
    term = _number(state.get("term"))
    return f"{text}{_term(term)}"


def _term(term: int) -> str:
    return f", term {term}" if term >= 0 else ""


def polled_timeline(name: str, history: History) -> NodeTimeline:
    """Return a node's downtimes from the faults that ended it, and its roles from the polls or else the leaders."""
    node, timeline, last_us = NodeTimeline(name), Timeline.of(history), history.last_ns // 1000
    if (survival_ns := timeline.began_ns("survival")) is not None:  # then polls end, and all nodes are restarted
        last_us = survival_ns // 1000
    down = downtimes(node.name, timeline, last_us)
    statuses = [status for status in timeline.statuses if status.node == node.name]
    if statuses:
        statuses = _with_elections(statuses, timeline) if history.group is None else statuses
        _mark_polls(node, statuses)
        node.spans, node.unconfirmed = polled_spans(statuses, down, last_us)
    else:
        leaders = [(at_ns // 1000, leader, _number(term)) for at_ns, leader, term in timeline.leaders]
        for (start, leader, term), (end, _, _) in pairwise([*leaders, (last_us, None, 0)]):
            if leader == node.name:
                node.spans.append(Span(start, max(end, start + 1), "leader", term))
                node.marks.append((start, "become_leader", f"seen as the leader{_term(term)}"))
        node.spans = layered(node.spans, down)
    if node.spans:
        node.source = "recording"
    return node


def _with_elections(statuses: list[Status], timeline: Timeline) -> list[Status]:
    """Return a node's statuses, and one for each step of a scenario that saw it lead before a recorded poll did."""
    node, statuses = statuses[0].node, list(statuses)
    for step in timeline.faults.values():
        if step.step is None or step.detail("probe").get("leader") != node:
            continue
        seen_ns = step.time_ns("probe") or 0
        place = bisect_right(statuses, seen_ns, key=attrgetter("time_ns"))
        if place == 0 or statuses[place - 1].role != "leader":
            terms = [status.term for status in statuses[place : place + 1] if status.role == "leader"]
            term = integer(step.detail("probe").get("term")) or next(iter(terms), None)
            statuses.insert(place, Status(node, seen_ns, seen_ns, 0, "leader", term, 1, {}))
    return statuses


def _mark_polls(node: NodeTimeline, statuses: list[Status]) -> None:
    """Fill in marks and commit indexes from a node's statuses."""
    before: tuple[str, int] | None = None
    for status in statuses:
        at_us, (role, term) = status.time_ns // 1000, state_of(status)
        if role in ("leader", "candidate") and (role, term) != before:
            node.marks.append((at_us, f"become_{role}", f"reported role {role}{_term(term)}"))
        before = role, term
        node.commit(at_us, status.line.get("commit_index"))
