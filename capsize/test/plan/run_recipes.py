"""The recipes of single tests: for the scenarios or faults that are named, and for the default faults."""

from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.system import System
from capsize.config import DEFAULT, OUTAGE_SHARE, RunConfig, is_given
from capsize.nemesis.fault import Fault
from capsize.test.plan import time_faults
from capsize.test.plan.crash_points import default_intervals_s
from capsize.test.plan.defaults import MIN_OUTAGE_S, profile_of
from capsize.test.plan.recipe import Recipe
from capsize.test.plan.scenarios import split_kinds, steps_in_rounds
from capsize.workloads import Workload

BRISK_S, TIMED_S = 10.0, 30.0
"""How long the default faults last: if the cluster sets their pace, and if they come at fixed times."""
SHARE, SCENARIOS_S = 0.4, 60.0
"""Of a given time limit, the default faults get this share, and all beyond these seconds."""
USUAL_FAULT_S = 2.0
"""About how long a queued fault takes, with the recovery from it."""


def named_recipe(config: RunConfig, system: System, kinds: Sequence[type[Fault]]) -> Recipe:
    """Return the recipe for these scenarios and faults. Scenarios alone are repeated until a given time limit."""
    scenarios, faults = split_kinds(kinds)
    is_repeated = not faults and is_given(config, "time_limit_s")
    recipe = fault_recipe(config, system, faults, 0.0 if scenarios and not faults else config.time_limit_s)
    return replace(recipe, fixed=steps_in_rounds(scenarios, config.time_limit_s if is_repeated else 0.0))


def default_recipe(
    config: RunConfig, system: System, workload: Workload, faults: Sequence[type[Fault]], *, is_covered: bool
) -> Recipe:
    """Return the recipe for the random faults of a default run.

    Unless `is_covered`, they get more time. That is so if most scenarios are impossible, as without `status`; if they
    test only one of several Raft groups; or if the workload has no objects that they could ask about.
    """
    limit_s, max_required = config.time_limit_s, None
    is_brisk = config.pattern.mix == "brisk" and not config.then and config.faults == (DEFAULT,)
    if not is_covered:
        span_s = limit_s
    elif config.is_open_ended:
        span_s = BRISK_S if is_brisk else TIMED_S
    else:
        span_s = max(SHARE * limit_s, limit_s - SCENARIOS_S, 0.0 if is_brisk else min(TIMED_S, limit_s))
        max_required = max(1, int(span_s / USUAL_FAULT_S))  # a short span would otherwise outlast the limit by far
    recipe = fault_recipe(config, system, faults, span_s)
    outages = max(1, sum(kind.is_outage for kind in faults))
    outage_s = profile_of(system).outage_s or max(MIN_OUTAGE_S, recipe.outage_s)
    if config.is_open_ended:  # the load waits for them, so they need not share their time
        outage_s *= outages
    elif profile_of(system).outage_s is None:
        outage_s = max(outage_s, outages * MIN_OUTAGE_S)
    return replace(
        recipe,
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
