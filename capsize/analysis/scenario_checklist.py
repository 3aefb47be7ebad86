"""Which scenarios a run has reached, by its history, and why not the others."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict

FIGURE = "scenarios"
SECOND_CLUSTER = "second_cluster"
"""In run.json: the run that played scenarios again with other options, with what it `reached`, or its `problem`."""


def list_scenarios(timeline: Timeline, run: Mapping[str, Any]) -> list[Verdict]:
    """Return the checklist as figures; nothing for a run without scenarios. A second cluster can make it unknown.

    `left` are those for which there was no time, and `every_node` says which voters were asked at the end.
    """
    facts = JsonObject.of(run)
    played = [fault for fault in timeline.faults.values() if fault.step == SCENARIO]
    scenarios = [fault for fault in played if fault.name != EVERY_NODE]
    second = facts.child(SECOND_CLUSTER)
    reached = dict.fromkeys([*(fault.name for fault in scenarios if fault.landed), *second.texts("reached")])
    missed = {fault.name: fault for fault in scenarios if fault.name not in reached}
    left = [name for name, fault in missed.items() if fault.detail("skip").get("left") is True]
    reasons = {name: second.child("not_reached").text(name) or _reason(fault) for name, fault in missed.items()}
    figures: dict[str, Any] = {
        "reached": list(reached),
        "not_reached": {name: reason for name, reason in reasons.items() if name not in left},
        "left": left,
        "impossible": dict(facts.child("unplayable")),
    }
    if second.texts("reached"):
        figures[SECOND_CLUSTER] = dict(second)
    for fault in played:
        if fault.name == EVERY_NODE:
            figures["every_node"] = dict(fault.detail("probe")) if fault.landed else {"reason": _reason(fault)}
    axes = {Axis.COVERAGE: Finding("unknown", (problem,))} if (problem := second.text("problem")) else {}
    return [Verdict(FIGURE, axes, figures=figures)] if any(figures.values()) else []


def _reason(fault: RecordedFault) -> str:
    return fault.skipped or str(fault.detail("error").get("error", "the run ended first"))
