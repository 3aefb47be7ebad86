"""When the events of a run happened, and to which nodes. The scripts wait for the same evidence that later counts."""

from __future__ import annotations

import bisect
import math
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from capsize.checker.cases.script import Event
from capsize.checker.survival.stages import RESTARTS, STEP, SurvivalStep
from capsize.history.cluster.fault_table import FaultFacts
from capsize.history.cluster.node_status import Status, integer
from capsize.history.cluster.timeline import RecordedFault, Timeline, names
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation

POLL_LAG_NS = 300_000_000
"""A poll shows a change about this late."""
STILL_STALE_NS = 300_000_000
"""A node that was away counts as behind for this long after its fault is over."""


class Occurrence(NamedTuple):
    """An event. It meets a request through one of `nodes` after `end_ns`, if the state dates from before `start_ns`.

    For a stale node, both the change and the request lie between the two times.
    """

    event: Event
    nodes: tuple[str, ...]
    start_ns: int
    end_ns: int


def spanned_events(timeline: Timeline, since_ns: int = 0) -> list[Occurrence]:
    """Return the changes of leader, restarts, installed snapshots and upgrades that began after `since_ns`."""
    faults = [each for each in list(timeline.faults.values()) if each.landed and each.start_ns >= since_ns]
    statuses = timeline.statuses[bisect.bisect_left(timeline.statuses, since_ns, key=lambda each: each.time_ns) :]
    found = [
        *_leader_changes(timeline),
        *_restarts(faults),
        *_idle_steps(timeline),
        *_installations(timeline, faults, statuses),
    ]
    snapshots = sorted(_snapshots(timeline, faults, statuses))
    for restart in [each for each in found if each.event is Event.RESTART]:
        latest = {node: start_ns for start_ns, end_ns, node in snapshots if end_ns <= restart.start_ns}
        for node in latest.keys() & restart.nodes:
            found.append(Occurrence(Event.SNAPSHOT_RESTART, (node,), latest[node], restart.end_ns))
    return sorted(each for each in found if each.start_ns >= since_ns)


def can_cause(facts: FaultFacts, event: Event) -> bool:
    """Return whether a fault may bring an event about."""
    if event in (Event.RESTART, Event.SNAPSHOT_RESTART, Event.UPGRADE):
        return facts.kills
    if event is Event.DEPOSED_LEADER:
        return facts.state not in (None, "down")
    if event in (Event.LAGGING_FOLLOWER, Event.INSTALLED_SNAPSHOT):
        return facts.state is not None
    return event in (Event.LEADER_CHANGE, Event.LOST_ANSWER) and not facts.is_harmless


def reports_base_index(timeline: Timeline) -> bool:
    """Return whether the latest statuses say how much of the log a snapshot has replaced."""
    return any(status.line.get("base_index") is not None for status in timeline.statuses[-20:])


def stale_node(fault: RecordedFault) -> tuple[Event, str] | None:
    """Return a node that a fault is likely to leave behind, and its role. Only `stale_periods` shows what happened."""
    leader = _first_leader(fault)
    if leader is not None and fault.facts.state != "down" and leader in _left_behind(fault, None):
        return Event.DEPOSED_LEADER, leader
    nodes = _left_behind(fault, leader) or _left_behind(fault, None)
    return (Event.LAGGING_FOLLOWER, nodes[0]) if nodes else None


def stale_periods(timeline: Timeline) -> Iterator[tuple[Occurrence, int]]:
    """Yield the times in which a node was behind, each with the time from which it could answer."""
    for fault in timeline.faults.values():
        if (over_ns := fault.over_ns) is not None:
            is_silent = fault.facts.state in ("down", "paused")
            awake_ns = (fault.time_ns("heal") or over_ns) if is_silent else fault.start_ns
            for event, node in _stale_nodes(fault, timeline):
                yield Occurrence(event, (node,), fault.start_ns, over_ns + STILL_STALE_NS), awake_ns


def has_reached_node(op: Operation, timeline: Timeline) -> bool:
    """Return whether a request arrived: its node answered it, or was known to listen."""
    if op.outcome == "ok" or op.meta.get("not_leader"):
        return True
    node, end_ns = str(op.node), op.return_ns or op.call_ns
    away_ns = [time_ns for time_ns in timeline.crashes_ns(node) if time_ns <= end_ns]
    for fault in timeline.faults.values():
        if node in fault.targets and fault.landed and fault.start_ns <= end_ns:
            healed_ns = fault.time_ns("heal") or math.inf
            if fault.facts.layer == "clients" and op.call_ns < healed_ns:
                return False
            if fault.facts.kills:
                away_ns.append(fault.time_ns("probe") or fault.start_ns)
    return not away_ns or any(
        each.node == node and max(away_ns) < each.call_ns and each.time_ns <= op.call_ns for each in timeline.statuses
    )


def _stale_nodes(fault: RecordedFault, timeline: Timeline) -> Iterator[tuple[Event, str]]:
    """Yield the nodes that a fault kept from the leader, with their roles. Only a newer leader deposes one."""
    first, until_ns = _first_leader(fault), (fault.time_ns("heal") or math.inf) + POLL_LAG_NS
    later = (each for each in timeline.leaders if fault.start_ns < each.time_ns <= until_ns)
    newer = next((each for each in later if each.node not in (None, first)), None)
    for node in _left_behind(fault, first if newer is None else newer.node):
        if node != first or fault.facts.state == "down":
            yield Event.LAGGING_FOLLOWER, node
        elif newer is not None:
            yield Event.DEPOSED_LEADER, node


def _first_leader(fault: RecordedFault) -> str | None:
    return JsonObject(fault.detail("intend")).text("leader") or None


def _left_behind(fault: RecordedFault, leader: str | None) -> tuple[str, ...]:
    """Return the nodes that a fault keeps from hearing this leader; for None, from hearing any node that can lead."""
    if not fault.landed or fault.facts.state is None:
        return ()
    if fault.facts.state != "cut":
        return fault.targets
    intent = fault.detail("intend")
    possible = {*names(intent.get("leaders_possible"))}
    leaders = possible if leader is None else possible & {leader}
    cuts = JsonObject(intent).child("cuts")
    return tuple(node for node in cuts if leaders and leaders <= {*names(cuts.get(node))})


def _leader_changes(timeline: Timeline) -> Iterator[Occurrence]:
    last, gone_ns = None, None
    for leader in timeline.leaders:
        gone_ns = gone_ns or leader.time_ns
        if leader.node is not None:
            if last not in (None, leader.node):
                yield Occurrence(Event.LEADER_CHANGE, (leader.node,), gone_ns - POLL_LAG_NS, gone_ns)
            last, gone_ns = leader.node, None


def _restarts(faults: list[RecordedFault]) -> Iterator[Occurrence]:
    for fault in faults:
        if fault.facts.kills and (healed_ns := fault.time_ns("heal")) is not None:
            event = Event.UPGRADE if fault.facts.layer == "release" else Event.RESTART
            yield Occurrence(event, fault.targets, fault.start_ns, healed_ns)


def _idle_steps(timeline: Timeline) -> Iterator[Occurrence]:
    """Yield the steps after the load. The line of each is written when it is over."""
    events = dict.fromkeys(RESTARTS, Event.RESTART) | {
        SurvivalStep.LEADER_CHANGE: Event.LEADER_CHANGE,
        SurvivalStep.UPGRADE: Event.UPGRADE,
    }
    for before, line in pairwise(timeline.lines(STEP)):
        if (step := line.value.get("step")) in events and "skipped" not in line.value:
            yield Occurrence(events[SurvivalStep(step)], names(line.value.get("nodes")), before.time_ns, line.time_ns)


def _snapshots(
    timeline: Timeline, faults: list[RecordedFault], statuses: list[Status]
) -> Iterator[tuple[int, int, str]]:
    """Yield for each snapshot the time whose state it contains, the time by which it was written, and its node."""
    for fault in faults:
        if fault.facts.snapshots:
            yield from ((fault.start_ns, fault.start_ns, node) for node in fault.targets)
    for before, line in pairwise(timeline.lines(STEP)):
        if line.value.get("step") == SurvivalStep.SNAPSHOT:
            yield from ((before.time_ns, line.time_ns, node) for node in names(line.value.get("nodes")))
    of_leaders = [each for each in statuses if each.role == "leader" and _index(each)]
    bases: dict[str, int] = {}
    for status in statuses:
        base = integer(status.line.get("base_index")) or 0
        if base > bases.get(status.node, 0) and (covered := bisect.bisect_right(of_leaders, base, key=_index)):
            bases[status.node] = base
            yield of_leaders[covered - 1].call_ns, status.time_ns, status.node


def _installations(timeline: Timeline, faults: list[RecordedFault], statuses: list[Status]) -> Iterator[Occurrence]:
    """Yield the returns of nodes that lacked entries which the leader's log no longer had."""
    of_leaders = [each for each in statuses if each.role == "leader" and _index(each)]
    for fault in faults:
        began_ns, healed_ns = fault.time_ns("probe"), fault.time_ns("heal")
        if began_ns is None or healed_ns is None:
            continue
        for _, node in _stale_nodes(fault, timeline):
            during = [each for each in of_leaders if began_ns < each.call_ns < healed_ns and each.node != node]
            if during and (base := integer(during[-1].line.get("base_index")) or 0) > _index(during[0]):
                own = (each for each in statuses if each.node == node and began_ns < each.time_ns < healed_ns)
                if all(_index(each) < base for each in own):  # a later leader may have reached it
                    yield Occurrence(Event.INSTALLED_SNAPSHOT, (node,), fault.start_ns, healed_ns)


def _index(status: Status) -> int:
    return max(integer(status.line.get(name)) or 0 for name in ("last_index", "commit_index", "applied_index"))
