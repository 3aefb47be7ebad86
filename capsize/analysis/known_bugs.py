"""Match the anomalies of a run with the known bugs of its system, and of the libraries that it embeds.

A match rests on facts: the anomaly's name, operations and time, the release, the options, the faults, and what the
servers wrote. It is no proof, because another bug may have the same symptoms. So it never changes a verdict.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.analysis.coverage_gaps import traits_of
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.library_bugs import bugs_of_libraries
from capsize.cluster.system import System
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.cluster.upgrades import Stage, list_changes, stages
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, BugReference, Verdict, with_each_anomaly
from capsize.trace.logs.reader import NodeLog


def bugs_of(system: type[System], run: Mapping[str, Any]) -> list[KnownBug]:
    """Return the system's own bugs, then those of its libraries. The adapter's word overrules that of the program."""
    embedded = JsonObject.of(run).child("libraries")
    libraries = {name: embedded.text(name) for name in embedded} | dict(system.libraries)
    return [*system.known_bugs, *bugs_of_libraries(libraries)]


def with_known_bugs(
    verdict: Verdict,
    bugs: Sequence[KnownBug],
    run: Mapping[str, Any],
    timeline: Timeline,
    logs: Callable[[], Iterable[str]],
    log_files: Callable[[], Iterable[NodeLog]] = tuple,
) -> Verdict:
    """Return `verdict` with the first of `bugs` that each anomaly matches.

    `run` is the content of run.json. `logs` yields the lines of all nodes' logs, and `log_files` those logs with their
    times; they are called only if a bug needs them.
    A bug that only the upgraded servers have matches no anomaly from before the upgrade.
    """
    before, after = stages(run, timeline)
    upgrades_ns = [change.time_ns for change in list_changes(timeline) if change.upgraded]
    names = {anomaly.name for anomaly in verdict.anomalies}
    possible = [
        bug
        for bug in bugs
        if not names.isdisjoint(bug.anomalies)
        and (_is_in(bug, before) or _is_in(bug, after))
        and (not bug.logged or any(map(re.compile(bug.logged).search, logs())))
    ]

    def matched(anomaly: Anomaly) -> Anomaly:
        times_ns = _times_ns(anomaly)
        is_upgraded = bool(upgrades_ns) and (not times_ns or upgrades_ns[0] <= max(times_ns))
        running = [bug for bug in possible if is_upgraded or _is_in(bug, before)]
        for bug in running:
            if _matches(anomaly, bug, timeline) and _matches_stall(anomaly, bug, log_files):
                return replace(anomaly, known_bug=BugReference(bug.name, bug.title, bug.link, bug.way_out))
        return anomaly

    return with_each_anomaly(verdict, matched)


def _is_in(bug: KnownBug, stage: Stage) -> bool:
    options = (re.fullmatch(pattern, stage.options.get(name, "")) for name, pattern in bug.options.items())
    return bug.affects(stage.release) and all(options)


def _matches(anomaly: Anomaly, bug: KnownBug, timeline: Timeline) -> bool:
    if anomaly.name not in bug.anomalies:
        return False
    if bug.operations and not any(operation.f in bug.operations for operation in anomaly.operations):
        return False
    if bug.output and not re.search(bug.output, _output(anomaly)):
        return False
    return not bug.faults or any(_may_cause(fault, anomaly, bug) for fault in timeline.faults.values())


def _matches_stall(anomaly: Anomaly, bug: KnownBug, log_files: Callable[[], Iterable[NodeLog]]) -> bool:
    stall = JsonObject.of(anomaly.details).child("stall")
    standing = stall.child("standing")
    roles = {standing.child(node).text("role") for node in standing}
    if bug.leaderless and (not any(roles) or "leader" in roles):
        return False
    if not bug.node_logged:
        return True
    start_ns, end_ns = stall.whole("start_ns"), stall.whole("end_ns")
    if start_ns is None or end_ns is None:
        return False
    return any(_has_logged(log, bug.node_logged, start_ns, end_ns) for log in log_files())


def _has_logged(log: NodeLog, texts: Sequence[str], start_ns: int, end_ns: int) -> bool:
    """Return whether the log has `texts` in their order, the last one within this period."""
    *earlier, last = texts
    for offset, text in log.containing(texts):
        if earlier:
            earlier = earlier[1:] if earlier[0] in text else earlier
        elif last in text:
            times_ns = (line.time_ns for line in log.read(offset, offset + 1))
            if any(time_ns is not None and start_ns <= time_ns <= end_ns for time_ns in times_ns):
                return True
    return False


def _output(anomaly: Anomaly) -> str:
    """Return the server's own words in an anomaly: its crash output, its refusal, or the line that it logged."""
    details = JsonObject.of(anomaly.details)
    texts = details.text("last_lines"), details.child("told").text("error"), details.text("line")
    return "\n".join(filter(None, texts))


def _may_cause(fault: RecordedFault, anomaly: Anomaly, bug: KnownBug) -> bool:
    traits = {*traits_of(fault.name), str(fault.plan.get("fault", "")), *(fault.facts.does or ())}
    if not fault.landed or traits.isdisjoint(bug.faults):
        return False
    times_ns = _times_ns(anomaly)
    if not times_ns:
        return True
    if fault.start_ns > max(times_ns):
        return False
    healed_ns = fault.time_ns("heal")
    if not bug.within_s or healed_ns is None:
        return True
    return any(fault.start_ns <= time_ns <= healed_ns + bug.within_s * 1e9 for time_ns in times_ns)


def _times_ns(anomaly: Anomaly) -> list[int]:
    """Return when the anomaly happened, as far as it is known: its own time, or the answers that prove it."""
    at_s = JsonObject.of(anomaly.details).number("at_s")
    if at_s is not None:
        return [int(at_s * 1e9)]
    return [operation.return_ns or operation.call_ns for operation in anomaly.operations]
