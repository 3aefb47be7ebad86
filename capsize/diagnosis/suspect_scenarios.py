"""Finds the scenarios that may have caused an anomaly. This only decides what is shown, and what is tried first."""

from __future__ import annotations

from typing import NamedTuple

from capsize.diagnosis.answering_node import answered_ns, wrong_answer
from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.cluster.script_lines import SCRIPTS
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value
from capsize.history.verdict import Anomaly, facts_of


class SuspectScenario(NamedTuple):
    """`was_over` is true if the anomaly showed only after the scenario."""

    scenario: RecordedFault
    was_over: bool


def shown_ns(anomaly: Anomaly) -> int | None:
    """Return the time of the wrong answer, the start of the stall, or the time of the crash or violation."""
    if (wrong := wrong_answer(anomaly)) is not None:
        return answered_ns(wrong)
    began_ns = JsonObject(anomaly.details).child("stall").whole("start_ns")
    return facts_of(anomaly).time_ns if began_ns is None else began_ns


def suspect_scenarios(timeline: Timeline, anomaly: Anomaly, node: str | None) -> list[SuspectScenario]:
    """Return the scenarios that may have caused the anomaly, the likeliest first. `node` is the node that went wrong.

    The suspects are the scenario that was running, the one that created the object, and those that have hit the node
    since. If random faults came between the scenarios and the anomaly, only the one that created the object remains.
    """
    if (at_ns := shown_ns(anomaly)) is None:
        return []
    begun = [scenario for scenario in begun_scenarios(timeline) if scenario.start_ns <= at_ns]
    current = [scenario for scenario in begun if _lasts_until(scenario, at_ns)]
    made_ns = _made_ns(timeline, anomaly.key)
    maker = [each for each in begun if made_ns is not None and each.start_ns <= made_ns and _lasts_until(each, made_ns)]
    since_ns = made_ns or (min(op.call_ns for op in anomaly.operations) if len(anomaly.operations) > 1 else 0)
    hit = [each for each in reversed(begun) if _lasts_until(each, since_ns) and _has_hit(timeline, each, node)]
    if not current and any(_is_random(fault) and fault.start_ns <= at_ns for fault in timeline.faults.values()):
        hit = []
    # Several scenarios may share a key of the random load, and a later one may only be the first to read it again.
    last_ns = max((op.call_ns for op in anomaly.operations if answered_ns(op) < at_ns), default=0)
    user = [each for each in begun if each.start_ns <= last_ns and _lasts_until(each, last_ns)]
    ordered = [*current, *(each for each in maker or user if each in hit), *hit[:1], *maker, *hit]
    return [SuspectScenario(each, each not in current) for each in {id(each): each for each in ordered}.values()]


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


def _has_hit(timeline: Timeline, scenario: RecordedFault, node: str | None) -> bool:
    """Return whether the scenario was about the node, or has restarted it."""
    inner = (fault for fault in timeline.faults.values() if fault.within == scenario.lines[0].fault_id)
    return node in scenario.targets or any(each.landed and each.facts.kills and node in each.targets for each in inner)
