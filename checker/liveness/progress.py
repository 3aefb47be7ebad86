"""A majority that works must serve (docs/explanation/verdicts.md, "Liveness").

    majority-stalled      no write succeeded within the limit, although a majority of the voters worked
    node-stalled          a node that has served as a follower took no write, and did not answer that it does not lead
    reads-stalled         the cluster or such a node answered no read, while writes succeeded
    did-not-recover       no write succeeded after the last heal
    replica-left-behind   a member did not reach the index that the leader had after that write
    key-stalled           a key took no write in the end, while other keys did
    operation-stalled     a kind of operation no longer succeeded in the end, while writes did

Any request of the workload that succeeds is service. But it may fail for reasons of its own, such as a lock that is
held, so only failed probes prove a stall: liveness mode holds the faults, and tries until the limit. `vitals` lines
show that the machine was not the cause. A long gap without such a proof makes the verdict unknown.

All this holds for the whole cluster while every Raft group has a quorum, and for each group on the keys that it holds.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import Any

from capsize.checker.explain.stalls import as_anomaly, as_note, headline
from capsize.checker.liveness import limits
from capsize.checker.liveness.after_heal import LastChecks
from capsize.checker.liveness.during_load import Gaps
from capsize.checker.liveness.quota import MAY_BE_FULL, quota_refusal
from capsize.checker.liveness.service import MODE, STALLED, CheckedStall, Service
from capsize.checker.liveness.stall import READS_STALLED, Stall
from capsize.checker.liveness.unchecked import find_unchecked
from capsize.history.cluster.by_group import by_group
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Axis, Finding, Verdict

NAME = "progress"
OPEN_STALL = "has_open_stall"
"""The figure of a run with a stall that is neither proved nor allowed."""
QUOTA = "quota"
"""The figure of a run in which a quota may explain every open stall: the reason, with the server's error."""
SUBJECT = attrgetter("name", "operation", "key", "group")
SAME_TIME = 0.9
"""Nodes stalled together if their stalls share this part of the shortest one."""


def check_progress(
    history: History, nodes: Sequence[str], reads: Collection[str], start_timeout_s: float = 0.0
) -> Verdict:
    """Return the verdict on liveness; `reads` are the operations that change nothing.

    `start_timeout_s` is the adapter's. A history without limits gets no finding, or an unknown one.
    """
    services = [
        Service(part, nodes, reads, start_timeout_s) for part in by_group(history) if part is history or len(part)
    ]
    service, lasts = services[0], [LastChecks(each) for each in services]
    checked = [
        _with_group(_with_quota(stall, each), each.timeline)
        for each, last in zip(services, lasts, strict=True)
        for stall in (*Gaps(each).stalls(), *last.stalls())
    ]
    checked.sort(key=lambda each: each.stall.group is None)
    modes = [line for each in services for line in each.timeline.lines(MODE)]
    anomalies = tuple(map(as_anomaly, _joined([each.stall for each in checked if each.outcome == "proved"])))
    doubts = [f"{headline(each.stall)}, but {each.doubt}" for each in checked if each.outcome == "open"]
    has_open_stall = bool(doubts) or any(line.value.get("outcome") == STALLED for line in modes)
    if not doubts and (untried := sum(last.untried() for last in lasts)):
        doubts.append(f"no time was left to try {untried} of the last requests; raise --recovery-timeout")
    if not doubts and any(line.value.get("outcome") == STALLED for line in modes):
        doubts.append("liveness mode ended without service, but the history does not prove a stall; repeat the run")
    if not doubts and not service.timeline.lines(limits.LINE):
        return Verdict(NAME, {})
    finding = Finding("unknown", tuple(doubts)) if doubts else Finding(True)
    if anomalies:
        finding = Finding(False, tuple(anomaly.because[0] for anomaly in anomalies))
    # The summary shows the first note, and no election explains a stall of reads.
    reported = {(each.stall.nodes, each.stall.start_ns) for each in checked if each.outcome != "allowed"}
    allowed = [each.stall for each in checked if (each.stall.nodes, each.stall.start_ns) not in reported]
    allowed.sort(key=lambda stall: (stall.name != READS_STALLED, -stall.seconds))
    figures: dict[str, Any] = {
        "limit_s": service.limits.cluster_s,
        "stalls": [{**stall.to_json(), "note": as_note(stall, service.limits.claims)} for stall in allowed],
    }
    if has_open_stall and not anomalies:
        figures[OPEN_STALL] = True
    open_stalls = [each for each in checked if each.outcome == "open"]
    if open_stalls and all(each.may_be_full for each in open_stalls):
        figures[QUOTA] = open_stalls[0].doubt
    if unchecked := find_unchecked(services, lasts[0]):
        figures["unchecked"] = unchecked
    probes = [probe for each in services for probe in (*each.writes.probes, *each.reads.probes, *each.key_probes)]
    if slow_s := [probe.slow_s for probe in probes if probe.slow_s is not None]:
        figures["slowest_probe_s"] = max(slow_s)
    return Verdict(NAME, {Axis.LIVENESS: finding}, anomalies, figures)


def _with_quota(checked: CheckedStall, service: Service) -> CheckedStall:
    """Leave a stall open if a quota may explain it."""
    if checked.outcome == "allowed" or (error := quota_refusal(service, checked.stall)) is None:
        return checked
    return CheckedStall(checked.stall, "open", f"{MAY_BE_FULL}: {error}", may_be_full=True)


def _with_group(checked: CheckedStall, timeline: Timeline) -> CheckedStall:
    stall = checked.stall
    return replace(
        checked, stall=replace(stall, group=timeline.group or timeline.groups.group_of(stall.key, stall.end_ns))
    )


def _joined(stalls: Sequence[Stall]) -> Iterator[Stall]:
    """Yield the stalls; one for single nodes that stalled in the same way at the same time."""
    left = list(stalls)
    while left:
        stall = left.pop(0)
        for other in list(left):
            start_ns, end_ns = max(stall.start_ns, other.start_ns), min(stall.end_ns, other.end_ns)
            is_alike = SUBJECT(other) == SUBJECT(stall)
            if is_alike and (end_ns - start_ns) / 1e9 >= SAME_TIME * min(stall.seconds, other.seconds):
                left.remove(other)
                errors = {error: count + other.errors.get(error, 0) for error, count in stall.errors.items()}
                stall = replace(
                    stall,
                    nodes=tuple(dict.fromkeys((*stall.nodes, *other.nodes))),
                    start_ns=start_ns,
                    end_ns=end_ns,
                    errors={**other.errors, **errors},
                    last_write_ns={**stall.last_write_ns, **other.last_write_ns},
                )
        yield stall
