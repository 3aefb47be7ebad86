"""The recipes of single runs: for the faults that the user named, and for the default ones."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.system import System
from capsize.config import DEFAULT, OUTAGE_SHARE, RunConfig, is_given
from capsize.nemesis.fault import Fault
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Step
from capsize.run.phases.load_time import quiet_start_s, random_share_s
from capsize.run.plan import time_faults
from capsize.run.plan.crash_points import default_intervals_s
from capsize.run.plan.defaults import MIN_OUTAGE_S, profile_of
from capsize.run.plan.recipe import Recipe
from capsize.run.plan.scenarios import scenario_step, split_kinds, steps_in_rounds
from capsize.workloads import Workload

USUAL_PLAY_S = 4.0
"""About how long a scenario takes."""
LATER_FAULTS_S = 30.0
"""The faults of a campaign's later runs need this time. No scenario stands in for them, or takes it from them."""
USUAL_FAULT_S = 2.0
"""About how long a queued fault takes, with the recovery from it."""


def named_recipe(config: RunConfig, system: System, kinds: Sequence[type[Fault]]) -> Recipe:
    """Return the recipe for these scenarios and faults. Scenarios alone are repeated until a given time limit."""
    scenarios, faults = split_kinds(kinds)
    fill_s = config.time_limit_s if not faults and is_given(config, "time_limit_s") else 0.0
    recipe = fault_recipe(config, system, faults, random_share_s(config, bool(scenarios)))
    return _after_scenarios(recipe, config, steps_in_rounds(scenarios, fill_s))


def _after_scenarios(recipe: Recipe, config: RunConfig, scenarios: tuple[Step, ...]) -> Recipe:
    """Return the recipe with these steps before its faults. A quiet start then precedes the scenarios instead."""
    if scenarios and quiet_start_s(config):
        recipe = replace(recipe, pattern=replace(recipe.pattern, quiet_start=0.0))
    return replace(recipe, fixed=scenarios)


def default_recipe(
    config: RunConfig,
    system: System,
    workload: Workload,
    playable: Sequence[type[Scenario]],
    faults: Sequence[type[Fault]],
    *,
    is_covered: bool,
) -> Recipe:
    """Return the recipe of a default run: the scenarios as far as time allows, and then the faults.

    Unless `is_covered`, the faults get more time. That is so if most scenarios are impossible, as without `status`; if
    they test only one of several Raft groups; or if the workload has no objects that they could ask about.
    """
    span_s = random_share_s(config, bool(playable))
    quiet_s, max_required = quiet_start_s(config) if playable else 0.0, None
    if config.faults != (DEFAULT,):
        span_s = max(span_s, min(config.time_limit_s, LATER_FAULTS_S))
    if config.is_open_ended and not is_covered:
        span_s = config.time_limit_s
    elif not is_covered:
        span_s = max(span_s, config.time_limit_s - USUAL_PLAY_S * len(playable) - quiet_s)
    elif not config.is_open_ended:  # a short share would otherwise outlast the time limit by far
        max_required = max(1, int(span_s / USUAL_FAULT_S))
    recipe = fault_recipe(config, system, faults, span_s)
    outages = max(1, sum(kind.is_outage for kind in faults))
    outage_s = profile_of(system).outage_s or max(MIN_OUTAGE_S, recipe.outage_s)
    if config.is_open_ended:  # the load waits for them, so they need not share their time
        outage_s *= outages
    elif profile_of(system).outage_s is None:
        outage_s = max(outage_s, outages * MIN_OUTAGE_S)
    return replace(
        _after_scenarios(recipe, config, tuple(scenario_step(kind, optional=True) for kind in playable)),
        every_s={**default_intervals_s(system), **time_faults.default_interval_s(workload, span_s), **recipe.every_s},
        outage_s=outage_s,
        overlaps_members=True,
        is_default=True,
        max_required=max_required,
    )


def fault_recipe(config: RunConfig, system: System, faults: Sequence[type[Fault]], span_s: float) -> Recipe:
    """Return the recipe for these faults alone, in the pattern of `config`."""
    profile, pattern = profile_of(system), config.pattern
    return Recipe(
        tuple(faults),
        span_s,
        pattern,
        outage_s=profile.outage_s or OUTAGE_SHARE * span_s,
        every_s=profile.every_s,
        # Such faults would fall into the times without faults that these patterns promise.
        at_rare_states=pattern.mix not in ("turns", "brisk") and not pattern.quiet_period,
    )
