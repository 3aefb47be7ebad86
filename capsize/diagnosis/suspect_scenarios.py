"""Finds the scenarios that may have caused an anomaly. This only decides what is shown, and what is tried first."""

from dataclasses import replace
from typing import NamedTuple

from capsize.diagnosis.answering_node import answered_ns, wrong_answer
from capsize.diagnosis.stall_states import last_progress
from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.cluster.script_lines import SCRIPTS
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value
from capsize.history.verdict import Anomaly, facts_of
from capsize.trace.events import LOGGED_NS


class SuspectScenario(NamedTuple):
    """`was_over` is true if the anomaly showed only after the scenario."""

    scenario: RecordedFault
    was_over: bool
    is_idle: bool = False
    """Whether it was running, but had neither made the object nor begun a fault."""


def shown_ns(anomaly: Anomaly) -> int | None:
    """Return the time of the wrong answer, the start of the stall, or the time of the crash or violation."""
    if (wrong := wrong_answer(anomaly)) is not None:
        return answered_ns(wrong)
    began_ns = JsonObject(anomaly.details).child("stall").whole("start_ns")
    return facts_of(anomaly).time_ns if began_ns is None else began_ns


def with_time(anomaly: Anomaly, origin_ns: int | None) -> Anomaly:
    """Return a violation with the node and time of its last event. `origin_ns` is the run's start on their clock."""
    last = JsonObject.of(anomaly.events[-1] if anomaly.events else None)
    mono_ns = last.whole("mono")
    time_ns = last.whole(LOGGED_NS) if not mono_ns or origin_ns is None else mono_ns - origin_ns
    if shown_ns(anomaly) is not None or time_ns is None:
        return anomaly
    nodes = facts_of(anomaly).nodes or tuple(filter(None, [last.text("node")]))
    return replace(anomaly, facts=replace(facts_of(anomaly), nodes=nodes, time_ns=time_ns))


def suspect_scenarios(
    timeline: Timeline, anomaly: Anomaly, node: str | None, right_ns: int | None = None
) -> list[SuspectScenario]:
    """Return the scenarios that may have caused the anomaly, the likeliest first.

    `node` is the node that went wrong, and `right_ns` the last time at which it was right. The suspects are the
    scenario that was running, the one that created the object, and those that have hit a node since. If random faults
    came between the scenarios and the anomaly, only the one that created the object remains. A stall counts from the
    time at which its node fell behind. An anomaly without a time has a suspect only if the run had nothing else.
    """
    at_ns = min((each.behind_ns for each in last_progress(timeline, anomaly)), default=shown_ns(anomaly))
    if at_ns is None:
        played = begun_scenarios(timeline)
        is_alone = len({each.name for each in played}) == 1 and not any(map(_is_random, timeline.faults.values()))
        return [SuspectScenario(played[-1], was_over=True)] if is_alone else []
    begun = [scenario for scenario in begun_scenarios(timeline) if scenario.start_ns <= at_ns]
    current = [scenario for scenario in begun if _lasts_until(scenario, at_ns)]
    made_ns = _made_ns(timeline, anomaly.key)
    maker = [each for each in begun if made_ns is not None and each.start_ns <= made_ns and _lasts_until(each, made_ns)]
    since_ns = made_ns or (min(op.call_ns for op in anomaly.operations) if len(anomaly.operations) > 1 else 0)
    since = [each for each in reversed(begun) if _lasts_until(each, since_ns if right_ns is None else right_ns)]
    if not current and any(_is_random(fault) and fault.start_ns <= at_ns for fault in timeline.faults.values()):
        since = []
    hit = [each for each in since if node in _nodes_hit(timeline, each, at_ns)]
    hit_others = [each for each in since if _nodes_hit(timeline, each, at_ns)]
    # Several scenarios may share a key of the random load, and a later one may only be the first to read it again.
    last_ns = max((op.call_ns for op in anomaly.operations if answered_ns(op) < at_ns), default=0)
    user = [each for each in begun if each.start_ns <= last_ns and _lasts_until(each, last_ns)]
    # A scenario that has done nothing yet has only met what an earlier one left.
    active = [each for each in current if each in maker or _has_begun_a_fault(timeline, each, at_ns)]
    likely = [*active, *(each for each in maker or user if each in hit), *hit[:1]]
    ordered = [*likely, *current, *maker, *hit, *hit_others]
    unique = {id(each): each for each in ordered}.values()
    return [SuspectScenario(each, each not in current, each in current and each not in active) for each in unique]


def _lasts_until(scenario: RecordedFault, time_ns: int) -> bool:
    return scenario.over_ns is None or time_ns <= scenario.over_ns


def _is_random(fault: RecordedFault) -> bool:
    return bool(fault.landed) and fault.step is None and fault.within is None


def _made_ns(timeline: Timeline, key: Value) -> int | None:
    """Return when a scenario or a script took the key; None for a key of the random load."""
    for line in timeline.lines(SCRIPTS):
        value = JsonObject.of(line.value)
        first = value.whole("first_key")
        if first is not None and isinstance(key, int) and first <= key < first + len(value.texts("names")):
            return line.time_ns
    return None


def _faults_of(timeline: Timeline, scenario: RecordedFault, until_ns: int) -> list[RecordedFault]:
    inner = (fault for fault in timeline.faults.values() if fault.within == scenario.lines[0].fault_id)
    return [fault for fault in inner if fault.start_ns <= until_ns]


def _has_begun_a_fault(timeline: Timeline, scenario: RecordedFault, until_ns: int) -> bool:
    has_event = any(line.value["phase"] == "inject" and line.time_ns <= until_ns for line in scenario.lines)
    return has_event or bool(_faults_of(timeline, scenario, until_ns))


def _nodes_hit(timeline: Timeline, scenario: RecordedFault, until_ns: int) -> set[str]:
    """Return the nodes that the scenario was about, or has restarted."""
    restarts = (each for each in _faults_of(timeline, scenario, until_ns) if each.landed and each.facts.kills)
    named = scenario.targets if _has_begun_a_fault(timeline, scenario, until_ns) else ()
    return {*named, *(node for each in restarts for node in each.targets)}
