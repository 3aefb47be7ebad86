"""What race detectors and sanitizers in the servers reported, and the panics that a process survived.

    data-race            two threads used the same memory without synchronisation, and one of them wrote
    memory-error         a server used memory that was freed, out of bounds or not initialised
    undefined-behavior   a server did something else that its language forbids

One report is enough, because these tools report only what they saw. But ThreadSanitizer and MemorySanitizer see only
instrumented code, and the anomaly says so. Reports from the same functions are one anomaly. Some reports are notes:

- Leaks are listed when a process exits, which capsize has asked it to do, and a server need not free anything then.
- An inverted order of locks is a deadlock only if nothing else keeps the threads apart.
- After a fault has damaged its files, a node may end in any way. That excuses no data race.

A fatal signal or a failed allocation is left to `crashed.py`, which knows the faults that may end a process.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from capsize.checker.checker import safety_verdict
from capsize.history.cluster.roster import END_NS, Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Facts, Verdict
from capsize.text.formatting import visible
from capsize.text.joining import joined
from capsize.trace.logs.sanitizer_reports import UNDEFINED, Report, Stack
from capsize.trace.logs.self_reports import LoggedReport, Uncaught

NAME = "self-reports"
DATA_RACE, MEMORY_ERROR, UNDEFINED_BEHAVIOR = ANOMALIES = ("data-race", "memory-error", "undefined-behavior")
ENDS_PROCESS = re.compile(r"[A-Z]{3,4}$|stack-overflow|.*(?:out of memory|allocation size|rss limit|failed to alloc)")
ONLY_A_NOTE = re.compile(r"detected memory leaks|thread leak|lock-order-inversion|signal")
CAVEATS = {
    "ThreadSanitizer": (
        "The report may be false if the threads synchronise with a fence, or in a library that was built without "
        "-fsanitize=thread. Then rebuild that library, or set TSAN_OPTIONS=suppressions=FILE."
    ),
    "MemorySanitizer": "The report may be false if a library was built without -fsanitize=memory.",
}
MAX_FRAMES = 3
MAX_NOTES = 3
MAX_NOTE = 300
ROUNDING_NS = 1_000_000_000


def check_self_reports(reports: Iterable[LoggedReport], uncaught: Iterable[Uncaught], history: History) -> Verdict:
    """Return the verdict on the reports; without an anomaly it has no axes. Its figure `notes` has the rest."""
    timeline = Timeline.of(history)
    roster = Roster(timeline)
    alike: dict[tuple[str, str], list[LoggedReport]] = {}
    noted: dict[str, list[str]] = {}
    for logged in _without_echoes(sorted(reports, key=_time_ns), history):
        report = logged.report
        if ENDS_PROCESS.match(report.error):
            continue
        name = _anomaly_name(report)
        if report.tool != UNDEFINED and ONLY_A_NOTE.match(report.error):
            noted.setdefault(f"logged a report of {report}", []).append(logged.node)
        elif name != DATA_RACE and logged.node in roster.ever("damages", _time_ns(logged), declared=True):
            noted.setdefault(f"had damaged files, and logged a report of {report}", []).append(logged.node)
        else:
            alike.setdefault((name, _signature(report)), []).append(logged)
    notes = [f"{joined(sorted(set(nodes)))} {text}" for text, nodes in noted.items()][:MAX_NOTES]
    notes += _describe_survived([each for each in uncaught if _has_survived(each, timeline, roster, history)])
    figures = {"notes": [visible(note, MAX_NOTE) for note in notes]} if notes else {}
    anomalies = tuple(_anomaly(name, signature, logged) for (name, signature), logged in alike.items())
    return Verdict(NAME, safety_verdict(NAME, anomalies).axes if anomalies else {}, anomalies, figures)


def _time_ns(logged: LoggedReport) -> int:
    return END_NS if logged.time_ns is None else logged.time_ns


def _without_echoes(reports: Sequence[LoggedReport], history: History) -> list[LoggedReport]:
    """Leave out the reports that clients sent as values: a server may log a value as it is."""
    if not reports:
        return []
    sent = {line.rstrip() for value in history.table for text in texts_in(value) for line in text.splitlines()}
    return [logged for logged in reports if not sent.issuperset(logged.report.lines[:2])]


def texts_in(value: object) -> Iterator[str]:
    """Yield the texts in a value of an operation, at any depth."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, tuple):
        for item in value:
            yield from texts_in(item)


def _anomaly_name(report: Report) -> str:
    if report.error.startswith("data race"):
        return DATA_RACE
    if report.tool == UNDEFINED or "mutex" in report.error:
        return UNDEFINED_BEHAVIOR
    return MEMORY_ERROR


def _signature(report: Report) -> str:
    """Return what reports of one bug have in common. Lines are no part of it: they change when the file is edited."""
    file = report.stacks[0].own_frames[0].place.rpartition("/")[2].partition(".")[0]
    if report.tool == UNDEFINED:  # the same with and without a stack
        return " ".join([file, *re.findall(r"\b[a-z]{3,}\b", report.error.partition(":")[0])[:3]])
    names = {stack.name or report.error for stack in _accesses(report) if stack.name or not stack.is_in_lambda}
    return " ".join(sorted(names)) or f"{file} lambda"


def _accesses(report: Report) -> Sequence[Stack]:
    return report.stacks[:2] if _anomaly_name(report) == DATA_RACE else report.stacks[:1]


def _anomaly(name: str, signature: str, reports: Sequence[LoggedReport]) -> Anomaly:
    node, time_ns, report = reports[0]
    nodes = sorted({logged.node for logged in reports})
    error = f"{report.error} in {report.stacks[0].own_frames[0]}"
    if name == DATA_RACE:
        error = " and ".join(dict.fromkeys(str(stack.own_frames[0]) for stack in report.stacks[:2]))
    because = (f"{report.tool} reported this on {node}.", *map(_describe_stack, report.stacks))
    if report.tool in CAVEATS:
        because = (*because, CAVEATS[report.tool])
    details: dict[str, object] = {
        "signature": signature,
        "error": error,
        "tool": report.tool,
        "nodes": nodes,
        "reports": sorted({str(logged.report) for logged in reports}),
        "last_lines": "\n".join(report.lines),
    }
    events: tuple[dict[str, object], ...] = ()
    if time_ns is not None:
        details["at_s"] = round(time_ns / 1e9, 3)
        events = ({"node": node, "ev": f"reports: {report.error}", "at_s": time_ns / 1e9, "shown_as": "violation"},)
    facts = Facts(kind=name, nodes=tuple(nodes), time_ns=time_ns)
    return Anomaly(name, because, events=events, details=details, facts=facts)


def _describe_stack(stack: Stack) -> str:
    return f"{stack.action or 'happened'} in {' ← '.join(map(str, stack.own_frames[:MAX_FRAMES]))}"


def _has_survived(uncaught: Uncaught, timeline: Timeline, roster: Roster, history: History) -> bool:
    """Return whether the process went on, as far as the run saw. In the end, capsize itself stops the servers."""
    node, time_ns, message = uncaught
    crashes = (line.value for line in timeline.lines("crash") if line.value.get("node") == node)
    if any(message[:MAX_NOTE] in f"{crash.get('last_words')}\n{crash.get('last_lines')}" for crash in crashes):
        return False
    if time_ns is None:
        return True
    return time_ns <= history.last_ns and not roster.may_have("ends", node, time_ns - ROUNDING_NS, time_ns)


def _describe_survived(survived: Sequence[Uncaught]) -> list[str]:
    if not survived:
        return []
    nodes = joined(sorted({each.node for each in survived}))
    if len(survived) == 1:
        return [f"{nodes} survived a panic or an uncaught exception: {survived[0].message}"]
    return [f"{nodes} survived {len(survived):,} panics or uncaught exceptions, such as: {survived[0].message}"]
