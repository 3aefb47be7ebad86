"""Which generated scenarios are possible in a run, and which of them the later runs of a campaign play."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import cache

from capsize.cluster.system import System
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.nemesis.part_coverage import PartCoverage, Play, within_budget
from capsize.nemesis.parts import Combination, fair_combinations
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.run.plan.defaults import profile_of
from capsize.seed import stream

CAMPAIGN_ROUNDS = 15
"""The cost of the generated scenarios in each later run of a campaign."""


def generated_for_campaign(config: RunConfig, system: System, explain: Callable[[str], str]) -> list[type[Scenario]]:
    """Return the generated scenarios of a run with `default-2` or a later set; the first is meant for a new cluster.

    They continue the coverage of the runs before it. Their choices follow from the seed, which a campaign counts up.
    So the run's own command repeats it, and all runs can begin at once.
    """
    if not config.has_default_faults or config.faults == (DEFAULT,):
        return []
    number = list(DEFAULT_RUNS).index(config.faults[0])
    in_first_run = {kind.parts for kind in SCENARIOS.values() if kind.parts is not None}
    possible = [parts for parts in possible_combinations(config, system, explain) if parts not in in_first_run]
    planned = [Play(parts, "aged") for parts in in_first_run]
    chosen: list[Combination] = []
    for earlier, run in enumerate(list(DEFAULT_RUNS.values())[1 : number + 1], start=1):
        fitting = [parts for parts in possible if parts.snapshots is not run.usual_sizes]
        if earlier < number:  # that run has had another workload
            fitting = [parts for parts in fitting if parts.size != "large"]
        rng = stream(config.seed - number, "campaign", earlier)
        chosen = list(within_budget(PartCoverage().choose(fitting, rng, age="new", planned=planned), 1))
        planned += [Play(parts, "new") for parts in chosen]
        later = list(within_budget(PartCoverage().choose(fitting, rng, age="aged", planned=planned), CAMPAIGN_ROUNDS))
        planned += [Play(parts, "aged") for parts in later]
        chosen += later
    return list(filter(None, (built_in_scenario(parts.name) for parts in chosen)))


def possible_combinations(config: RunConfig, system: System, explain: Callable[[str], str]) -> tuple[Combination, ...]:
    """Return the generated scenarios that capsize may choose. `explain` says why it may not choose one, by its name."""
    kinds = map(built_in_scenario, (*config.skipped_faults, *profile_of(system).without))
    skipped = {kind.parts for kind in kinds if kind is not None}
    groups = ([parts for parts in group if parts not in skipped] for group in _alike())
    suitable = (group for group in groups if group and group[0].suits(config.nodes))
    return tuple(parts for group in suitable if not explain(group[0].name) for parts in group)


@cache
def _alike() -> list[list[Combination]]:
    """Return the fair combinations in groups with the same needs, so that one of each is enough to ask about."""
    groups: dict[Hashable, list[Combination]] = {}
    for parts in fair_combinations():
        values = parts.values
        needs = (
            frozenset(fault for value in values for fault in value.faults),
            frozenset(value.workload for value in values),
            any(value.takes_quorum for value in values),
            parts.nodes,
            parts.then == "votes",
            parts.snapshots is True,
        )
        groups.setdefault(needs, []).append(parts)
    return list(groups.values())
