"""Checks Raft's invariants on what the nodes wrote: their traces, their logs of elections, or their dumped logs."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from typing import Any

from capsize.analysis.evidence import Evidence
from capsize.analysis.raft_eras import TraceOfEra, logs_of_eras, of_all_eras, shows_eras
from capsize.checker.cluster import dumped_logs
from capsize.checker.cluster.durability import check_votes
from capsize.checker.invariants import check_traces
from capsize.errors import HistoryError, in_words
from capsize.gc_pause import uncollected
from capsize.history.cluster.clock_changes import skips_in, without_skips
from capsize.history.cluster.rollbacks import is_recovering, rollbacks_of
from capsize.history.cluster.roster import Roster
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, with_each_anomaly
from capsize.trace.clocks.log_time import written_time
from capsize.trace.election_log import RULES, Line, election_traces, read_log
from capsize.trace.events import LOGGED_NS, TraceEvent

RAFT = "raft-invariants"
SHOWN_STEP_NS = 1_000_000
"""Times are shown in milliseconds."""
ELECTIONS = "Raft's rules for elections"
NO_ERAS = "the nodes' records do not show what came before a recovery, and what after it"
MAX_HELD_BYTES = 32 << 20
"""Traces up to this size, all together, are kept in memory instead of being read twice, which is faster."""


def check_invariants(evidence: Evidence) -> list[Verdict]:
    """Check the nodes' traces; without traces, the elections that their logs show."""
    verdicts = _check_traces(evidence) or _check_elections(evidence)
    return [_add_times(verdict, evidence.origin_ns) for verdict in verdicts]


def check_dumped_logs(evidence: Evidence) -> list[Verdict]:
    """Compare the Raft logs that were dumped after the nodes had stopped, if there are any."""
    try:
        logs = evidence.dumped_logs()
        if logs and is_recovering(evidence.timeline, evidence.history.last_ns):
            why = "a recovery did not finish, so some may be of the old cluster"
            return [Verdict(dumped_logs.NAME, {}, figures={"unchecked": {"the nodes' dumped logs": why}})]
        return [dumped_logs.check_dumped_logs(logs)] if logs else []
    except (ValueError, LookupError, TypeError, OSError) as error:
        reason = f"the nodes' dumped logs could not be read: {in_words(error)}"
        return [Verdict(dumped_logs.NAME, {Axis.HARNESS: Finding("unknown", (reason,))})]


def _check_traces(evidence: Evidence) -> list[Verdict]:
    traces = evidence.traces()
    if not traces:
        return []
    held = sum(trace.path.stat().st_size for trace in traces) <= MAX_HELD_BYTES
    try:
        with uncollected() if held else nullcontext():
            return [_check_eras([list(trace) for trace in traces] if held else traces, evidence)]
    except HistoryError as error:
        reason = f"the nodes' traces could not be read: {error}"
        return [Verdict(RAFT, {Axis.HARNESS: Finding("unknown", (reason,))})]


def _check_eras(traces: Sequence[Iterable[TraceEvent]], evidence: Evidence) -> Verdict:
    rollbacks, origin_ns = rollbacks_of(evidence.timeline), evidence.origin_ns
    if not rollbacks:
        return check_traces(traces)
    if not shows_eras(traces, origin_ns):
        return Verdict(RAFT, {}, figures={"unchecked": {"Raft's invariants": NO_ERAS}})
    eras = ([TraceOfEra(trace, era, rollbacks, origin_ns) for trace in traces] for era in range(len(rollbacks) + 1))
    return of_all_eras([check_traces(era) for era in eras])


def _check_elections(evidence: Evidence) -> list[Verdict]:
    lines_by_node, roster = evidence.election_logs(), Roster(evidence.timeline)
    if not lines_by_node:
        return []
    if roster.ever("damages"):
        return [_skip_elections("a fault damaged a disk, which may then forget a vote")]
    offset_ns, origin_ns = evidence.wall_offset_ns(), evidence.origin_ns
    logs = [read_log(node, lines) for node, lines in lines_by_node.items()]
    if offset_ns is not None and origin_ns is not None and (skips := skips_in(evidence.timeline)):
        for line in (line for log in logs for line in log if line.wall):
            line.wall = origin_ns + offset_ns + without_skips(line.wall - origin_ns - offset_ns, skips)
    wiped = roster.ever("forgets")
    logs_by_era = [logs]
    if rollbacks := rollbacks_of(evidence.timeline):
        if offset_ns is None or origin_ns is None or not all(line.wall for log in logs for line in log):
            return [_skip_elections(NO_ERAS)]
        logs_by_era = list(logs_of_eras(logs, rollbacks, origin_ns + offset_ns))
    eras = [election_traces(era, offset_ns=offset_ns, wiped=wiped) for era in logs_by_era]
    traces = [trace for era in eras for trace in era]
    verdict = of_all_eras([check_traces(era, only=RULES) for era in eras])
    if not verdict.figures["judged"]:
        return [_skip_elections("the nodes' logs show no election of one cluster")]
    if offset_ns is None or origin_ns is None:
        return [with_each_anomaly(verdict, _without_times)]
    if not all(event.get("mono") for anomaly in verdict.anomalies for event in anomaly.events):
        # A line of the proof has no time zone.
        verdict = _with_logged_times(with_each_anomaly(verdict, _without_times), logs, evidence)
    if evidence.disks and evidence.run.get("durable") is True:
        return [verdict, check_votes(traces, evidence.disks, origin_ns)]
    return [verdict]


def _skip_elections(reason: str) -> Verdict:
    return Verdict("elections", {}, figures={"unchecked": {ELECTIONS: reason}})


def _add_times(verdict: Verdict, origin_ns: int | None) -> Verdict:
    """Return `verdict` with `at_s` in the details of each anomaly: when it was complete, in seconds of the run."""
    if origin_ns is None:
        return verdict

    def add_time(anomaly: Anomaly) -> Anomaly:
        seen = [mono for event in anomaly.events if isinstance(mono := event.get("mono"), int)]
        if not seen:
            return anomaly
        return replace(anomaly, details={**anomaly.details, "at_s": round((max(seen) - origin_ns) / 1e9, 3)})

    return with_each_anomaly(verdict, add_time)


def _without_times(anomaly: Anomaly) -> Anomaly:
    """Return `anomaly` without the monotonic times of its events, which are unknown."""
    return replace(anomaly, events=tuple({key: each[key] for key in each if key != "mono"} for each in anomaly.events))


def _with_logged_times(verdict: Verdict, logs: Sequence[Sequence[Line]], evidence: Evidence) -> Verdict:
    """Return `verdict` with the times that its events' lines seem to have. That is a guess, so no check uses it.

    A line in whole seconds gets the end of its second: an event must not seem to come before its cause.
    """
    lines = {(line.node, *event): line for log in logs for line in log for event in line.events}

    def with_time(event: Mapping[str, Any]) -> Mapping[str, Any]:
        line = lines.get((event["node"], event["inc"], event["lc"]))
        text = "" if line is None else line.text
        time_ns, written = evidence.logged_at_ns(text), written_time(text)
        if time_ns is None or written is None:
            return event
        return {**event, LOGGED_NS: time_ns + max(0, written.step_ns - SHOWN_STEP_NS)}

    return with_each_anomaly(verdict, lambda anomaly: replace(anomaly, events=tuple(map(with_time, anomaly.events))))
