"""Match the anomalies of a run with the known bugs of its system.

A match rests on facts: the anomaly's name, operations and time, the release, the options, the faults, and what the
servers wrote. It is no proof, because another bug may have the same symptoms. So it never changes a verdict.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.analysis.coverage_gaps import traits_of
from capsize.cluster.known_bugs import KnownBug
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.cluster.upgrades import Stage, list_changes, stages
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, BugReference, Verdict, with_each_anomaly


def with_known_bugs(
    verdict: Verdict,
    bugs: Sequence[KnownBug],
    run: Mapping[str, Any],
    timeline: Timeline,
    logs: Callable[[], Iterable[str]],
) -> Verdict:
    """Return `verdict` with the first of `bugs` that each anomaly matches.

    `run` is the content of run.json. `logs` yields the lines of all nodes' logs; it is called only if a bug needs it.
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
        bug = next((bug for bug in running if _matches(anomaly, bug, timeline)), None)
        return anomaly if bug is None else replace(anomaly, known_bug=BugReference(bug.name, bug.title, bug.link))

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
