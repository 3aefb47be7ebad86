"""Decides whether a default run plays some scenarios again, on a second cluster with the adapter's own options.

capsize chooses options that make snapshots frequent, because most scenarios need them. They hide a replayed or
overwritten log, though.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from capsize.analysis.scenario_checklist import FIGURE
from capsize.config import RunConfig, SchedulePattern
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.cluster_run import ClusterRun


def second_config(session: ClusterRun) -> RunConfig | None:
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


def summarize(verdict: Verdict, folder: str) -> dict[str, Any]:
    """Return what the first run records of the second: the scenarios that it reached, or why it did not pass."""
    for finding in verdict.axes.values():
        if finding.valid is not True:
            result = "invalid" if verdict.valid is False else "unknown"
            reason = "".join(f": {each}" for each in finding.because[:1])
            return {"folder": folder, "reached": [], "problem": f"the second cluster ({folder}) was {result}{reason}"}
    figures = JsonObject.of(verdict.figures.get(FIGURE))
    return {"folder": folder, "reached": figures.texts("reached"), "not_reached": dict(figures.child("not_reached"))}
