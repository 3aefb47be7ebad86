"""Decides whether a default run plays some scenarios again, on a second cluster with the adapter's own options.

capsize chooses options that make snapshots frequent, because most scenarios need them. They hide a replayed or
overwritten log, though.
"""

from __future__ import annotations

from dataclasses import replace

from capsize.analysis.scenario_checklist import FIGURE
from capsize.config import RunConfig, SchedulePattern
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Verdict
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.session import ClusterSession


def second_config(session: ClusterSession) -> RunConfig | None:
    """Return the run for the scenarios that were tried in vain, and that snapshots can hide; None if there are none."""
    plan, config = session.plan, session.config
    is_cut_short = session.interruption.is_set() or "stopped" in session.record.metadata
    if not (config.is_open_ended and plan.chosen_options) or is_cut_short or session.liveness.has_stalled:
        return None
    with session.recorder.live.timeline() as timeline:
        missed = [each for each in timeline.faults.values() if each.step == SCENARIO and not each.landed]
    hidden = tuple(each.name for each in missed if each.detail("skip").get("hidden") and each.name in SCENARIOS)
    options = {name: value for name, value in config.options.items() if name not in plan.chosen_options}
    return replace(config, faults=hidden, options=options, then={}, pattern=SchedulePattern()) if hidden else None


def passed_scenarios(verdict: Verdict) -> list[str]:
    """Return the scenarios that the second cluster reached; none unless all but its coverage is valid."""
    has_passed = all(finding.valid is True for axis, finding in verdict.axes.items() if axis is not Axis.COVERAGE)
    return JsonObject.of(verdict.figures.get(FIGURE)).texts("reached") if has_passed else []
