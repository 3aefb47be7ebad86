"""Server processes that ended by themselves.

    crashed   a process ended with an error, or by a signal of its own, although no active fault may end a process

Nodes with the same innermost error are one anomaly. These ends prove no bug: a fault that may end the process was
active on it (its disk was full, it was removed as a member); a signal came from outside (SIGKILL: from the kernel
because memory ran out, or from a person); the machine was in trouble (`trouble.py`); capsize's disk had just refused
one of its calls; or it exited with code 0, as if asked to. A process that was started after the last heal, and ends
with the same words as the one before, has failed to start, whatever its code. One that ran out of files or memory has
crashed if it does so again, or if capsize `watched` its machine and saw no shortage.

`excuses.py` says when a removal or a refused call stops being an excuse. An end that a fault explains gets a note if
the node never came back.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import numpy as np

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.excuses import count_served, is_member_again, outlived_refusals
from capsize.checker.cluster.trouble import trouble_before_crash
from capsize.checker.explain.anomalies.phrases import action, sentence
from capsize.checker.explain.effects import READS
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.columns import INFO, History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from capsize.text.formatting import seconds
from capsize.text.joining import joined
from capsize.trace.logs.causes import innermost_cause

NAME = "crashes"
EXPLAINED = (Axis.SAFETY, "")
"""Instead of a doubt: a fault explains the end."""
FROM_OUTSIDE = frozenset({1, 2, 9, 15})
"""SIGHUP, SIGINT, SIGKILL, SIGTERM: a process does not send itself these signals."""
HOST_LACKED = re.compile(
    r"address already in use|EADDRINUSE|no space left|disk quota exceeded|open files in system|native thread", re.I
)
"""Errors about what a server shares with other programs, or what capsize has limited."""
USED_UP = re.compile(r"too many open files|out ?of ?memory|cannot allocate", re.I)
"""Errors about what either the host lacked, or the server has used up itself."""
RECENT_NS = 5_000_000_000
"""Requests this long before the end was noticed may have caused it."""
MAX_ASKED = 4
MAX_FILES = 4
MAX_ENDS = 5
VARIABLE = re.compile(r"0x[0-9a-f]+|\b[0-9a-f]{8,}\b|\d+", re.I)
"""Parts that differ between two crashes with the same cause: numbers, addresses, hashes."""
MESSAGE = re.compile(r'"@?(?:msg|message|error|err)":\s*"((?:[^"\\]|\\.)*)')
"""The fields of a JSON log line that say what happened. No JSON parser: a long line is recorded without its end."""


def check_crashes(history: History, explained: Collection[str] = ()) -> Verdict:
    """Check the `crash` lines of a recording; without any, the verdict has no axes.

    `explained` are last errors that have an anomaly of their own: a sanitizer ends the process after its report.
    """
    timeline = Timeline.of(history)
    crashes, faults = timeline.lines("crash"), timeline.intended()
    alike: dict[str, list[Line]] = {}
    unknown: dict[Axis, list[str]] = {}
    for line in crashes:
        doubt = _doubt(line, faults, history)
        if doubt is None and _message(line) in explained:
            continue
        if doubt is None:
            alike.setdefault(signature(_cause(line) or _message(line)), []).append(line)
        elif doubt[1]:
            unknown.setdefault(doubt[0], []).append(f"the process of {line.value.get('node')} ended {doubt[1]}")
    anomalies = tuple(_anomaly(words, lines, faults, history) for words, lines in alike.items())
    axes = {axis: Finding("unknown", tuple(dict.fromkeys(because))) for axis, because in unknown.items()}
    if anomalies:
        axes |= safety_verdict(NAME, anomalies).axes
    figures: dict[str, Any] = {"ended": [dict(line.value) for line in crashes]}
    excused = (line for line in lasting_ends(history).values() if _doubt(line, faults, history) == EXPLAINED)
    if notes := [f"{line.value.get('node')} did not come back: {describe_end(line)}" for line in excused]:
        figures["notes"] = notes
    return Verdict(NAME, axes, anomalies, figures)


def lasting_ends(history: History) -> dict[str, Line]:
    """Return the last `crash` line of each node that has answered neither a poll nor a client since then."""
    timeline = Timeline.of(history)
    last = {str(line.value.get("node")): line for line in timeline.lines("crash")}
    return {
        node: line
        for node, line in last.items()
        if not any(status.node == node and status.call_ns > line.time_ns for status in timeline.statuses)
        and not count_served(history, node, line.time_ns)
    }


def describe_end(crash: Line) -> str:
    """Return a clause about the node of a `crash` line."""
    words = _message(crash)
    return f"its process had ended at {seconds(crash.time_ns)} (code {crash.value.get('code')}){words and f': {words}'}"


def signature(words: str) -> str:
    """Return the crash output without the parts that differ between crashes with the same cause.

    >>> signature("BUG: revision 4286 not locked at 0x7f3a")
    'BUG: revision # not locked at #'
    """
    return VARIABLE.sub("#", words)


def _message(crash: Line) -> str:
    """Return the last error of a crash; of a JSON log line, only the message, since all such lines begin alike."""
    line = str(crash.value.get("last_words", ""))
    fields = MESSAGE.findall(line) if line.startswith("{") else []
    return ": ".join(filter(None, fields)).replace('\\"', '"') or line


def _cause(crash: Line) -> str | None:
    return innermost_cause(_last_lines(crash).splitlines())


def _last_lines(crash: Line) -> str:
    return str(crash.value.get("last_lines") or crash.value.get("last_words", ""))


def _doubt(line: Line, faults: Sequence[ActiveFault], history: History) -> tuple[Axis, str] | None:
    """Return why this end does not prove a crash, or `EXPLAINED`; None if the server crashed."""
    timeline = Timeline.of(history)
    when, _, crash = line
    node, code, words = str(crash.get("node")), crash.get("code"), str(crash.get("last_words", ""))
    met = [fault for fault in faults if node in fault.targets and fault.start_ns <= when and fault.facts.may("ends")]
    met = [fault for fault in met if not _over(fault, node, when, faults)]
    met = [fault for fault in met if not is_member_again(timeline, fault, node, when)]
    ends_again = _ends_again(line, timeline)
    if ends_again:  # only damage and a removal outlast the heal and a restart
        met = [fault for fault in met if fault.facts.may("damages") or fault.facts.fewer_members]
    if any(fault.facts.does is not None for fault in met):
        return EXPLAINED
    if met:
        return Axis.SAFETY, f"under {met[0].name}; it is not recorded whether that fault may end a process"
    if trouble := trouble_before_crash(timeline, when):
        return Axis.HARNESS, f"by itself, but {trouble.reason}"
    if (refused := JsonObject.of(crash).texts("refused_calls")) and not outlived_refusals(history, line):
        advice = "try --disk ext4 or --disk plain"
        return Axis.HARNESS, f"by itself, but capsize's disk had refused {joined(refused)}; {advice}"
    if not isinstance(code, int) or (code == 0 and not ends_again):
        why = "with code 0, like one that was asked to" if code == 0 else "by itself, with an unknown code"
        return Axis.SAFETY, f"{why} (see its node.log)"
    signal = -code if code < 0 else code - 128
    if signal in FROM_OUTSIDE:
        return (
            Axis.HARNESS,
            f"by signal {signal}, which came from outside: from a person, or from a kernel short of memory",
        )
    is_own_doing = ends_again or crash.get("watched") is True
    if HOST_LACKED.search(words) or (USED_UP.search(words) and not is_own_doing):
        return Axis.HARNESS, f"because its host lacked a resource: {words}"
    return None


def _ends_again(crash: Line, timeline: Timeline) -> bool:
    """Return whether the node had ended with these words before, and was restarted after the last heal."""
    if "recover" not in timeline.phases or crash.time_ns < timeline.phases["recover"].time_ns:
        return False
    words = signature(_message(crash))
    return any(  # each process has one line, so an earlier line is that of another process
        earlier.value.get("node") == crash.value.get("node")
        and earlier.time_ns < crash.time_ns
        and signature(_message(earlier)) == words
        for earlier in timeline.lines("crash")
    )


def _over(fault: ActiveFault, node: str, when: int, faults: Iterable[ActiveFault]) -> bool:
    """Return whether a later fault replaced the process that `fault` had hit, on an undamaged disk."""
    if fault.end_ns is None or fault.facts.may("damages"):
        return False
    return any(
        node in later.targets
        and later.facts.may("restarts")
        and not later.facts.may("ends")
        and later.start_ns > fault.end_ns
        and later.end_ns is not None
        and later.end_ns <= when
        for later in faults
    )


def _anomaly(words: str, crashes: Sequence[Line], faults: Sequence[ActiveFault], history: History) -> Anomaly:
    when, _, crash = crashes[0]
    node, last = str(crash.get("node")), _message(crashes[0])
    if (cause := _cause(crashes[0])) is not None and cause != innermost_cause([last]):
        last = f"{last}, caused by {cause}"
    ends = [(str(line.value.get("node")), seconds(line.time_ns)) for line in crashes]
    more = [f"{len(ends) - MAX_ENDS:,} more"] if len(ends) > MAX_ENDS else []
    nodes = joined([*(f"{name} at {time}" for name, time in ends[:MAX_ENDS]), *more])
    because = [sentence(f"the process of {nodes} ended by itself (code {crash.get('code')}){last and f': {last}'}")]
    because += _unanswered(node, when, history)
    restarted = {
        fault.name: fault
        for fault in faults
        if node in fault.targets and fault.start_ns <= when and "restarts" in (fault.facts.does or ())
    }
    cut_files = _cut_files(node, when, Timeline.of(history))
    if restarted:
        because.append(f"Faults that had restarted {node} before: {'; '.join(map(str, restarted.values()))}.")
        if any(fault.facts.loses_unsynced for fault in restarted.values()):
            because += _files_in_words(node, cut_files)
            because.append(
                "A power loss takes away what a server had not synced, and nothing else (docs/explanation/disks.md)."
            )
    around = [fault for fault in faults_between(faults, when, when) if fault not in restarted.values()]
    if around:
        active = "; ".join(dict.fromkeys(map(str, around)))
        because.append(f"Active faults, none of which ends a process: {active}.")
    shown = [
        {"node": name, "ev": "ended by itself", "at_s": line.time_ns / 1e9}
        for (name, _), line in zip(ends, crashes, strict=True)
    ]
    crashed = sorted({name for name, _ in ends})
    details: dict[str, Any] = {
        "signature": words,
        "error": last,
        "at_s": round(when / 1e9, 3),
        "nodes": crashed,
        "last_lines": _last_lines(crashes[0]),
    }
    if cut_files:
        details["cut_files"] = cut_files
    if restarted and crash.get("repeats"):
        details["repeats"] = crash["repeats"]
    facts = Facts(kind="process-crashed" if last else "process-ended", nodes=tuple(crashed), time_ns=when)
    return Anomaly("crashed", tuple(because), events=tuple(shown), details=details, facts=facts)


def _cut_files(node: str, when: int, timeline: Timeline) -> dict[str, list[int]]:
    """Return the files that lost data in the node's last power loss before `when`, with their old and new sizes."""
    losses = [
        fault
        for fault in timeline.faults.values()
        if node in fault.targets and fault.start_ns <= when and fault.facts.loses_unsynced
    ]
    if not losses:
        return {}
    last = max(losses, key=lambda fault: fault.start_ns)
    files = JsonObject.of(last.detail("probe")).child("lost").child(node).child("files")
    sizes = {name: files.child(name).array("size") for name in files}
    return {name: size for name, size in sizes.items() if len(size) == 2 and all(type(n) is int for n in size)}


def _files_in_words(node: str, sizes: Mapping[str, Sequence[int]]) -> list[str]:
    """Return a sentence with the files that a power loss cut; those that lost the largest part first."""
    files = [
        f"{name} (from {before:,} to {after:,} bytes)" if after < before else f"{name} (unsynced writes)"
        for name, (before, after) in sorted(sizes.items(), key=lambda item: item[1][1] / max(1, item[1][0]))
    ]
    more = [f"{len(files) - MAX_FILES} more"] if len(files) > MAX_FILES else []
    return [f"The last power loss of {node} cut {joined([*files[:MAX_FILES], *more])}."] if files else []


def crashed_nodes(history: History) -> dict[str, int]:
    """Return the nodes whose server crashed by its own bug, each with the time of its last crash."""
    timeline = Timeline.of(history)
    faults = timeline.intended()
    crashes = (line for line in timeline.lines("crash") if _doubt(line, faults, history) is None)
    return {str(line.value.get("node")): line.time_ns for line in crashes}


def _unanswered(node: str, when: int, history: History) -> list[str]:
    """Return a sentence with the requests that the node had received and did not answer before it ended.

    An end is noticed a little late, so requests that broke off shortly before it count, too.
    """
    columns = history.columns
    rows = np.flatnonzero((columns.outcome == INFO) & (columns.call_ns <= when) & (columns.call_ns > when - RECENT_NS))
    asked = [(int(row), history[int(row)]) for row in rows]
    mine = [(row, op) for row, op in asked if op.node == node and op.f not in READS]
    if not mine:
        return []
    named = [
        f"{action(op, op.key)} (#{row}, p{op.process}, called at {seconds(op.call_ns)})" for row, op in mine[:MAX_ASKED]
    ]
    more = f", and {len(mine) - MAX_ASKED} more" if len(mine) > MAX_ASKED else ""
    return [f"Requests to {node} that broke off around then: {'; '.join(named)}{more}."]
