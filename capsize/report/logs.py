"""The lines of the nodes' own logs that a report quotes for an anomaly.

They are chosen by time, node and level. That they have to do with the anomaly is likely, not proved.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from capsize.diagnosis.kinds import CAUSE
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis, facts_of
from capsize.text.formatting import visible
from capsize.trace.logs.levels import Level
from capsize.trace.logs.reader import LogLine, NodeLog, merged

MAX_PROBLEMS = 8
MAX_LAST = 3
"""Lines of each node from just before and during the anomaly, whatever their level."""
MAX_NODES = 3
RECENT_NS = 5 * 10**9
MAX_QUOTED = 300
SEARCHED_BYTES = 256 << 10
VARIABLE = re.compile(r"\w*\d\w*")


@dataclass(frozen=True, slots=True)
class Focus:
    """Where and when an anomaly happened. At `at_ns` it showed: an answer was wrong, or a stall began."""

    nodes: tuple[str, ...]
    start_ns: int
    at_ns: int
    end_ns: int
    cause_ns: int | None = None
    """When its cause began."""


def focus_of(anomaly: Anomaly, diagnosis: Sequence[Diagnosis] = ()) -> Focus | None:
    """Return the nodes and times of an anomaly, the node that was wrong first; None if it has no time.

    `diagnosis` is given for the run's first anomaly: it adds the nodes of the cause, and when that began.
    """
    details, facts = JsonObject(anomaly.details), facts_of(anomaly)
    wrong, stall = details.child("wrong"), details.child("stall")
    times = [time_ns for op in anomaly.operations for time_ns in (op.call_ns, op.return_ns) if time_ns is not None]
    times += [round(at_s * 1e9) for event in anomaly.events if (at_s := JsonObject(event).number("at_s")) is not None]
    candidates = (wrong.whole("return_ns"), facts.time_ns, max(times, default=None))
    at_ns = next((time_ns for time_ns in candidates if time_ns is not None), None)
    if at_ns is None:
        return None
    times += [at_ns, stall.whole("end_ns") or at_ns]
    cause = cause_details(diagnosis)
    cause_ns = cause.whole("from_ns")
    nodes = [wrong.text("node"), *facts.nodes, *cause.texts("nodes"), *(op.node for op in reversed(anomaly.operations))]
    nodes += [event.get("node") for event in anomaly.events]
    return Focus(tuple(dict.fromkeys(str(node) for node in nodes if node)), min(times), at_ns, max(times), cause_ns)


def cause_details(diagnosis: Sequence[Diagnosis]) -> JsonObject:
    """Return the `operations`, `nodes` and `from_ns` of the first cause, as far as they are known."""
    return JsonObject.of(next((line.details for line in diagnosis if line.kind in CAUSE), None))


def relevant_lines(logs: Sequence[NodeLog], focus: Focus) -> list[LogLine]:
    """Return a few lines in the order of time: crashes of any node, and what the anomaly's nodes logged until its end.

    Of lines that differ only in their numbers, one is kept. What a node logs at every start is no problem.
    """
    problems: dict[tuple[str, str], LogLine] = {}
    last: list[LogLine] = []
    for log in logs:
        lines = log.around(focus.at_ns, SEARCHED_BYTES)
        timed = [(line.time_ns, line) for line in lines if line.time_ns is not None and line.time_ns <= focus.end_ns]
        usual = {_shape(line) for time_ns, line in timed if time_ns < 0}
        least = Level.WARNING if log.node in focus.nodes else Level.CRASH
        for time_ns, line in timed:
            if line.level >= least and (line.level == Level.CRASH or _shape(line) not in usual):
                is_nearer = time_ns <= focus.at_ns and line.level != Level.CRASH
                if is_nearer or (log.node, _shape(line)) not in problems:
                    problems[log.node, _shape(line)] = line
        if log.node in focus.nodes[:MAX_NODES]:
            recent = (line for time_ns, line in timed if max(0, focus.at_ns - RECENT_NS) <= time_ns <= focus.end_ns)
            last += list({_shape(line): line for line in recent}.values())[-MAX_LAST:]
    worst = sorted(problems.values(), key=lambda line: _rank(line, focus))[:MAX_PROBLEMS]
    chosen = sorted({*worst, *last}, key=lambda line: line.offset)
    return merged([line for line in chosen if (line.node, line.file) == (log.node, log.path.name)] for log in logs)


def _shape(line: LogLine) -> str:
    return VARIABLE.sub("", line.text)


def _rank(line: LogLine, focus: Focus) -> tuple[bool, int]:
    return line.level != Level.CRASH, abs((line.time_ns or 0) - focus.at_ns)


def time_of(line: LogLine) -> str:
    """Return when a line was written: "~" marks a time that may be a second early, or more."""
    if line.time_ns is None:
        return "?"
    if line.source in ("second", "previous"):
        return f"~{line.time_ns / 1e9:.1f} s"
    return f"{line.time_ns / 1e9:.3f} s"


def quoted(lines: Sequence[LogLine]) -> list[str]:
    """Return each line after its time in the run and its node."""
    return [
        f"{time_of(line):>9}  {visible(line.node, 40)}  {visible(line.text.expandtabs(4), MAX_QUOTED)}"
        for line in lines
    ]
