"""Reads from a run's history which scenarios were reached, and why the others were not."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict

FIGURE = "scenarios"
SECOND_CLUSTER = "second_cluster"
"""The key in run.json for the second run, which played some scenarios again with other options.

Its value has the scenarios that this run `reached`, or its `problem`.
"""


def list_scenarios(timeline: Timeline, run: Mapping[str, Any]) -> list[Verdict]:
    """Return a verdict whose figures are the checklist of scenarios; an empty list for a run without scenarios.

    The verdict is unknown if the second cluster had a problem. The figure `left` lists the scenarios for which there
    was no time, and `every_node` says which voters were queried at the end.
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
