"""Which generated scenarios are possible in a run, and which of them the later runs of a campaign play."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import cache

from capsize.cluster.system import System
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.nemesis.part_coverage import PartCoverage, Play, within_budget
from capsize.nemesis.parts import PARTS, Combination, PartValue, fair_combinations
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.run.plan.defaults import profile_of
from capsize.seed import stream

Need = tuple[str, Hashable]
"""One thing that a scenario needs of its run. Whether it is met does not depend on the others."""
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
    possible: list[Combination] = []
    met, unmet = set[Need](), set[Need]()
    for needs, alike in _by_needs():  # asking about thousands would take long, so ask only about new needs
        group = [parts for parts in alike if parts not in skipped]
        if not group or not needs.isdisjoint(unmet) or not group[0].suits(config.nodes):
            continue
        if needs <= met or not explain(group[0].name):
            met |= needs
            possible += group
        elif len(needs - met) == 1:
            unmet |= needs - met
    return tuple(possible)


@cache
def _by_needs() -> list[tuple[frozenset[Need], list[Combination]]]:
    """Return the fair combinations in groups with the same needs, those with the fewest first."""
    of_value = {name: _needs_of(value) for values in PARTS.values() for name, value in values.items()}
    of_value["snapshot"].add(("fault", "snapshot"))
    of_value["votes"].add(("nodes", "odd"))
    groups: dict[frozenset[Need], list[Combination]] = {}
    for parts in fair_combinations():
        groups.setdefault(frozenset[Need]().union(*map(of_value.__getitem__, parts)), []).append(parts)
    return sorted(groups.items(), key=lambda item: len(item[0]))


def _needs_of(value: PartValue) -> set[Need]:
    others = {("nodes", value.nodes), ("workload", value.workload), ("takes_quorum", value.takes_quorum)}
    return {*(("fault", fault) for fault in value.faults), *others}
