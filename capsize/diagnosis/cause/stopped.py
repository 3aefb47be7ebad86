"""A node that serves no more while others do: since when, after which fault, and what it logged then."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import NamedTuple

import numpy as np

from capsize.diagnosis.kinds import line
from capsize.diagnosis.logged import unusual_lines
from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Diagnosis, Verdict
from capsize.text.formatting import count, seconds, value_text
from capsize.text.joining import joined
from capsize.trace.logs.reader import NodeLog

MAX_OUTAGES = 2
MAX_LOGGED = 2
LONGEST_ERROR = 100
AFTER_HEAL_NS = 3_000_000_000
"""A restarted server may still be reading its files for this long."""


class Outage(NamedTuple):
    """No request to `node` succeeded from `since_ns` until `until_ns`; `times` of them got `error`."""

    node: str
    since_ns: int
    until_ns: int
    requests: int
    error: str
    times: int
    fault: ActiveFault | None
    """The last fault on the node that began before the first such error."""
    is_silent: bool
    """It gave no status either."""


def describe_stopped_nodes(verdict: Verdict, history: History, logs: Sequence[NodeLog]) -> Iterator[Diagnosis]:
    """Yield the outages of single nodes that a stall names, and of nodes that never gave a status again."""
    if not history.timed:
        return
    timeline = Timeline.of(history)
    spans = dict.fromkeys(_silent_at_the_end(timeline), (history.last_ns, history.last_ns))
    for anomaly in verdict.anomalies:
        if "stall" in anomaly.details and anomaly.facts is not None and anomaly.facts.time_ns is not None:
            nodes, stalled_ns = anomaly.facts.nodes, anomaly.facts.time_ns
            if 2 * len(nodes) < len(history.nodes):
                end_ns = JsonObject.of(anomaly.details["stall"]).whole("end_ns") or stalled_ns
                spans |= dict.fromkeys(nodes, (stalled_ns, min(end_ns, history.last_ns)))
    alike: dict[tuple[ActiveFault | None, str, bool], list[Outage]] = {}
    for node, (start_ns, end_ns) in sorted(spans.items()):
        outage = _outage(history, timeline, node, start_ns)
        if outage is not None and outage.until_ns >= end_ns:  # else it still served other requests
            alike.setdefault((outage.fault, outage.error, outage.is_silent), []).append(outage)
    for outages in list(alike.values())[:MAX_OUTAGES]:
        named = [outage.node for outage in outages]
        details = {"nodes": named, "from_ns": outages[0].since_ns, "until_ns": outages[0].until_ns}
        yield line("stopped-serving", _sentence(outages, history), details)
        first = outages[0]
        start_ns = first.fault.start_ns if first.fault and _is_near(first) else first.since_ns - AFTER_HEAL_NS
        for logged in unusual_lines(logs, named, start_ns, first.until_ns)[:MAX_LOGGED]:
            yield line("cause-log", str(logged), {"lines": [asdict(logged)]})


def _silent_at_the_end(timeline: Timeline) -> list[str]:
    """Return the nodes that once gave a status, but none after the last heal, although others did."""
    healed_ns = timeline.began_ns("recover")
    last_ns = {status.node: status.time_ns for status in timeline.statuses}
    if healed_ns is None or all(time_ns < healed_ns for time_ns in last_ns.values()):
        return []
    return [node for node, time_ns in last_ns.items() if time_ns < healed_ns and not timeline.crashes_ns(node)]


def _outage(history: History, timeline: Timeline, node: str, at_ns: int) -> Outage | None:
    """Return the time around `at_ns` in which no request to the node succeeded; None if it got none."""
    sent = history.take(history.columns.node == (history.nodes.index(node) if node in history.nodes else -2))
    columns = sent.columns
    served_ns = int(columns.return_ns[(columns.outcome == OK) & (columns.call_ns <= at_ns)].max(initial=0))
    until_ns = int(columns.call_ns[(columns.outcome == OK) & (columns.call_ns > at_ns)].min(initial=history.last_ns))
    failed = np.flatnonzero((columns.call_ns > served_ns) & (columns.call_ns < until_ns)).tolist()
    errors = [str(sent.evidence(index).get("error") or "") for index in failed]
    if len(errors) < 2:
        return None
    # A node may be down before it recovers, so the middle of the outage counts as much as its end.
    error = Counter(errors[len(errors) // 2 :]).most_common(1)[0][0]
    first = errors.index(error)
    since_ns = int(columns.call_ns[failed[first]])
    answered_ns = max(since_ns, int(columns.return_ns[failed[first]]))
    faults = [
        fault
        for fault in timeline.landed()
        if node in fault.targets and fault.start_ns <= answered_ns and not fault.facts.is_harmless
        if fault.end_ns is None or fault.end_ns >= served_ns
    ]
    restarts = [fault for fault in faults if _restarts(fault)]
    polls = [status for status in timeline.statuses if status.node == node]
    is_silent = bool(polls) and until_ns == history.last_ns and polls[-1].time_ns < since_ns
    fault = next(reversed(restarts or faults), None)
    return Outage(node, since_ns, until_ns, len(errors) - first, error, errors.count(error), fault, is_silent)


def _sentence(outages: Sequence[Outage], history: History) -> str:
    first = outages[0]
    since_ns, until_ns = max(each.since_ns for each in outages), min(each.until_ns for each in outages)
    until = "to the end of the run" if until_ns == history.last_ns else f"until {seconds(until_ns)}"
    silent = " and gave no status" if first.is_silent else ""
    sentences = [
        f"{joined([each.node for each in outages])} completed no request{silent} from {seconds(since_ns)} {until}."
    ]
    if first.fault is not None:
        its = "its" if len(outages) == 1 else "their"
        restarts = _restarts(first.fault)
        if _is_near(first):
            sentences.append(f"That began with {f'{its} restart in ' if restarts else ''}{first.fault}.")
        else:
            sentences.append(f"Before that, the last {'restart was in' if restarts else 'fault was'} {first.fault}.")
    requests, times = sum(each.requests for each in outages), sum(each.times for each in outages)
    got = value_text(first.error, LONGEST_ERROR) if first.error else "no answer"
    sentences.append(f"{times:,} of {count(requests, 'request')} got {got}.")
    return " ".join(sentences)


def _restarts(fault: ActiveFault) -> bool:
    """Return whether a fault certainly restarts its nodes. A failing disk restarts only those that have ended."""
    return "restarts" in (fault.facts.does or ()) and not fault.facts.fails_writes


def _is_near(outage: Outage) -> bool:
    fault = outage.fault
    return fault is not None and (fault.end_ns is None or outage.since_ns <= fault.end_ns + AFTER_HEAL_NS)
