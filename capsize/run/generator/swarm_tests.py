"""Tests with many kinds of faults, once or twice each, and tests of upgrades.

Each leaves some faults out and weighs the others anew: swarm testing (Groce et al., ISSTA 2012).
"""

from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.loading.find import make
from capsize.config import OUTAGE_SHARE, RunConfig, SchedulePattern
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.nemesis.rollout import Stages, generate_stages, lasting_changes, other_kinds
from capsize.run.generator.deck import Slot
from capsize.run.generator.space import Space, rolls_back
from capsize.run.test import Test
from capsize.seed import stream
from capsize.test.plan.facts import workload_of
from capsize.test.plan.fairness import explain_unfair
from capsize.test.plan.recipe import Recipe
from capsize.test.plan.scenarios import split_kinds, steps_in_rounds

SWARM = SchedulePattern(mix="swarm")
DOWNGRADED = 1 / 3
"""The share of tests in which upgraded nodes go back, if they may."""
STAGED = 3 / 4
"""The share of the other tests with an upgrade in which changes of the cluster come before it and after it."""


def swarm_test(space: Space, slot: Slot) -> Test:
    """Return a test with all scenarios of `space`, and a random part of its faults."""
    config = space.config(slot, slot.deal(space.workloads, "swarm workload"))
    scenarios, faults = split_kinds(choose(space.faults or ("none",)))
    kinds = list(faults)
    if any(map(rolls_back, kinds)) and not workload_of(config).takes_rollbacks():
        kinds = [kind for kind in kinds if not rolls_back(kind)] or list(choose(("none",)))
    if stream(config.seed, "clocks").random() < 0.5:
        kinds = with_timers_shifted(kinds)
    else:
        kinds = [kind for kind in kinds if "monotonic" not in kind.needs]
    if Upgrade in kinds and stream(config.seed, "downgrade").random() >= DOWNGRADED:
        kinds = [kind for kind in kinds if kind is not Downgrade]
    fixed = steps_in_rounds(scenarios)
    if (stages := _stages(space, config, kinds)) is not None:
        config = replace(config, time_limit_s=max(config.time_limit_s, stages.time_limit_s))
        kinds, fixed = [kind for kind in other_kinds(kinds) if kind.claims != "members"], (*fixed, *stages.steps)
    span_s = config.time_limit_s if faults or not scenarios else 0.0
    recipe = Recipe(
        tuple(kinds), span_s, SWARM, OUTAGE_SHARE * span_s, fixed=fixed, at_rare_states=True, upgrades_anywhere=True
    )
    return space.test(slot, config, recipe)


def _stages(space: Space, config: RunConfig, kinds: Sequence[type[Fault]]) -> Stages | None:
    """Return the stages of a test's upgrade; None if it has none, or the user's time limit is too short."""
    changes, system = lasting_changes(kinds), make(config.system, config.options)
    if space.base.has_default_faults:
        changes = [kind for kind in changes if not any(explain_unfair(each, system) for each in kind.examples())]
    if Upgrade not in kinds or Downgrade in kinds or not changes or stream(config.seed, "staged").random() >= STAGED:
        return None
    stages = generate_stages(config.seed, changes, config.nodes, system.election_s)
    return None if space.has_time_limit and stages.time_limit_s > config.time_limit_s else stages


def with_timers_shifted(kinds: Sequence[type[Fault]]) -> list[type[Fault]]:
    """Drop the other clock faults if one shifts the timers: a process decides at its start which clocks it follows."""
    if not any("monotonic" in kind.needs for kind in kinds):
        return list(kinds)
    return [kind for kind in kinds if not kind.needs & {"clock", "skip"} or "monotonic" in kind.needs]
