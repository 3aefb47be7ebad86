"""The lane of each node: its roles and terms, its commit index, and marks for elections, starts and snapshots.

The source is the nodes' traces. Without traces, the lanes come from polled statuses, the recorded leaders and the
faults that ended a process.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.status import Status
from capsize.history.timeline import RecordedFault, Timeline
from capsize.report.html.timeline.faults import FaultRow
from capsize.text.formatting import count, visible
from capsize.trace.origin import one_clock
from capsize.trace.reader import host_shifts, origin_ns, read_changes, trace_files

ROLES = {"L": "leader", "F": "follower", "C": "candidate", "P": "pre-candidate", "N": "learner"}
MAX_EVENTS = 3_000_000
MAX_POINTS = 4_000
TURN_US = 1_000
SILENT_US = 1_500_000
"""A node whose trace ends this long before the run's end was down from then on."""
SILENT_POLLED_NS = 5_000_000_000
"""After this long without an answer to a poll, a node's role is unknown."""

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
class NodeLane:
    """One node: `spans` of (start, end, role, term), `commits` of (time, index), `marks` of (time, event, text)."""

    name: str
    spans: list[tuple[int, int, str, int]] = field(default_factory=list[tuple[int, int, str, int]])
    commits: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    marks: list[tuple[int, str, str]] = field(default_factory=list[tuple[int, str, str]])
    source: str = "none"

    def commit(self, at_us: int, index: Any) -> None:
        """Add a commit index if it is known and has changed."""
        if _number(index) >= 0 and (not self.commits or self.commits[-1][1] != index):
            self.commits.append((at_us, index))


def natural(name: str) -> list[tuple[int, int | str]]:
    """Return a sort key under which n10 comes after n9."""
    return [(0, int(part)) if part.isdigit() else (1, part) for part in re.findall(r"[0-9]+|[^0-9]+", name)]


def node_lanes(
    folder: Path, run: dict[str, Any], history: History, faults: list[FaultRow], notes: list[str]
) -> tuple[list[NodeLane], int | None, dict[str, int]]:
    """Return the lanes of all nodes, when the run began on the traces' clock, and each host's shift to that clock.

    The start is None if nothing tells it; the shifts are empty if all nodes share one clock (`traces.host_shifts`).
    """
    lanes = {name: NodeLane(name) for name in _names(folder, run, history, faults)}
    traces = trace_files(folder, run, list(lanes))
    shifts = host_shifts(run, traces)
    placed = {name: paths for name, paths in traces.items() if not shifts or name in shifts}
    origin = origin_ns(run, history, placed, shifts)
    if traces and origin is None:
        notes.append("The nodes' traces are not shown: the start of the run on their clock is unknown.")
    for name, paths in traces.items():
        own = origin if one_clock(run) else origin_ns(run, history, {name: paths}, {}, node=name)
        if origin is not None and name in shifts:
            own = origin - shifts[name]
        if own is not None:
            _read_trace(paths, lanes[name], own, history.last_ns // 1000, notes, _stops_us(history, name))
        elif origin is not None:
            notes.append(f"{name}'s trace is not shown: neither a message nor an answer places its clock.")
    if not one_clock(run) and not shifts:  # times of several clocks cannot be compared
        origin = None
    if not any(lane.source == "trace" for lane in lanes.values()):
        for lane in lanes.values():
            _from_timeline(lane, Timeline.of(history), history.last_ns // 1000)
    return list(lanes.values()), origin, shifts


def _names(folder: Path, run: dict[str, Any], history: History, faults: list[FaultRow]) -> list[str]:
    names: dict[str, None] = {}
    listed = run.get("nodes")
    if isinstance(listed, dict):
        listed = list(listed)
    for node in listed if isinstance(listed, list) else ():
        word = node.get("name", node.get("node")) if isinstance(node, dict) else node
        if isinstance(word, str):
            names[visible(word)] = None
    others = {visible(str(node)) for node in history.nodes}
    others |= {target for fault in faults for target in fault.targets}
    if (folder / "nodes").is_dir():
        others |= {visible(entry.name) for entry in (folder / "nodes").iterdir() if entry.is_dir()}
    return [*names, *sorted(others - set(names), key=natural)]


def _stops_us(history: History, node: str) -> list[int] | None:
    """Return the times at which the simulator noted that the node is down; None if the run has no such notes."""
    lines = Timeline.of(history).lines("outages")
    return [line.time_ns // 1000 for line in lines if node in JsonObject(line.value).texts("down")] if lines else None


def _read_trace(
    paths: list[Path], lane: NodeLane, origin: int, last_us: int, notes: list[str], stops_us: list[int] | None
) -> None:
    broken = 0
    state: dict[str, Any] = {}
    now, learned_us = 0, -1
    opened: tuple[int, str, int] | None = None
    lane.source = "trace"
    for number, event in enumerate(read_changes(paths, *MARKS)):
        if number >= MAX_EVENTS:
            notes.append(f"nodes/{lane.name}: only the first {MAX_EVENTS:,} events of its trace are shown.")
            break
        if not event:
            broken += 1
            continue
        before, now = now, (event["mono"] - origin) // 1000
        word = str(event.get("ev"))
        if word in ("recover", "boot"):
            if opened is not None:
                before = next((at for at in stops_us or () if before <= at <= now), before)  # it may have been idle
                lane.spans.append((opened[0], before, opened[1], opened[2]))
                lane.spans.append((before, now, "down", opened[2]))
            opened, state = None, {}
        changes = event.get("st")
        if isinstance(changes, dict):
            state.update(changes)
        elif opened is not None and word not in MARKS:  # most events change nothing that is shown
            continue
        role, term = ROLES.get(str(state.get("role")), "unknown"), _number(state.get("term"))
        if opened is None:
            opened = (now, role, term)
        elif (role, term) != opened[1:]:
            # A node takes a newer term first and steps down then; it has not led that term.
            in_one_turn = opened[0] == learned_us and now - learned_us < TURN_US
            stepping_down = in_one_turn and (role, term) == ("follower", opened[2])
            lane.spans += [] if stepping_down else [(opened[0], now, opened[1], opened[2])]
            opened = (opened[0] if stepping_down else now, role, term)
            learned_us = now if word == "term_changed" else -1
        lane.commit(now, state.get("commit"))
        if word in MARKS:
            lane.marks.append((now, word, _mark_text(word, event, state)))
    if opened is not None:
        ended = last_us if last_us - now < SILENT_US else now
        ended = ended if stops_us is None else next((at for at in stops_us if at >= now), last_us)
        lane.spans.append((opened[0], max(ended, now), opened[1], opened[2]))
        if ended != last_us:
            lane.spans.append((ended, last_us, "down", opened[2]))
    if len(lane.commits) > MAX_POINTS:
        step = len(lane.commits) / MAX_POINTS
        lane.commits = [lane.commits[int(i * step)] for i in range(MAX_POINTS)] + lane.commits[-1:]
    if broken:
        notes.append(f"nodes/{lane.name}/trace.jsonl: {count(broken, 'line')} could not be read.")
    if opened is None:
        lane.source = "none"
        notes.append(f"nodes/{lane.name}/trace.jsonl contains no events.")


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


def _from_timeline(lane: NodeLane, timeline: Timeline, last_us: int) -> None:
    """Fill in downtimes from the faults that ended the process, and roles from the polls or else from the leaders."""
    down = [
        # Only after the injection is the process certainly gone: some faults cut links for seconds before they kill.
        (
            (fault.time_ns("inject") or fault.start_ns) // 1000,
            (fault.time_ns("heal") or 1000 * last_us) // 1000,
            "down",
            -1,
        )
        for fault in timeline.faults.values()
        if ended_process(fault, lane.name)
    ]
    statuses = [status for status in timeline.statuses if status.node == lane.name]
    if statuses:
        for (start, role, term), (end, _, _) in pairwise([*_read_polls(lane, statuses), (last_us, "", 0)]):
            lane.spans += _around(start, end, role, term, down)
    else:
        leaders = [(at_ns // 1000, node, _number(term)) for at_ns, node, term in timeline.leaders]
        for (start, node, term), (end, _, _) in pairwise([*leaders, (last_us, None, 0)]):
            if node == lane.name:
                lane.spans.append((start, end, "leader", term))
                lane.marks.append((start, "become_leader", f"seen as the leader{_term(term)}"))
    lane.spans = sorted(lane.spans + down)
    if lane.spans:
        lane.source = "recording"


def ended_process(fault: RecordedFault, node: str) -> bool:
    """Return whether the fault ended the node's process: its probe saw that, or another tool recorded a kill."""
    if node not in fault.targets:
        return False
    if fault.recorded:
        return "kill" in fault.name
    processes = fault.detail("probe").get("processes", fault.detail("probe"))
    state = processes.get(node) if fault.landed and isinstance(processes, dict) else None
    return isinstance(state, dict) and state.get("alive") is False


def _read_polls(lane: NodeLane, statuses: list[Status]) -> list[tuple[int, str, int]]:
    """Fill in marks and commit indexes from a node's statuses; return each change of its (time, role, term)."""
    changes: list[tuple[int, str, int]] = []
    for status in statuses:
        at, role, term = status.time_ns // 1000, visible(status.role or "unknown", 30), _number(status.term)
        if role in ("leader", "candidate") and (not changes or changes[-1][1:] != (role, term)):
            lane.marks.append((at, f"become_{role}", f"reported role {role}{_term(term)}"))
        if changes and status.last_call_ns and status.call_ns - status.last_call_ns >= SILENT_POLLED_NS:
            changes.append((max(status.last_call_ns // 1000, changes[-1][0]), "unknown", -1))
        if not changes or changes[-1][1:] != (role, term):
            changes.append((at, role, term))
        lane.commit(at, status.line.get("commit_index"))
    return changes


def _around(
    start: int, end: int, role: str, term: int, down: list[tuple[int, int, str, int]]
) -> list[tuple[int, int, str, int]]:
    """Return the span without the times when the node was down. After one, the role is unknown until the next poll."""
    parts: list[tuple[int, int, str, int]] = []
    for from_, until, _, _ in sorted(down):
        if until <= start or from_ >= end:
            continue
        if from_ > start:
            parts.append((start, from_, role, term))
        start, role, term = max(start, until), "unknown", -1
    return [*parts, (start, end, role, term)] if start < end else parts
