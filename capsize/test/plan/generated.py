"""Which generated scenarios are possible in a run."""

from collections.abc import Hashable
from functools import cache

from capsize.nemesis.parts import PARTS, Combination, PartValue, fair_combinations
from capsize.nemesis.scenario import built_in_scenario
from capsize.test.plan.defaults import profile_of
from capsize.test.plan.facts import Facts
from capsize.test.plan.why_not import why_not

Need = tuple[str, Hashable]
"""One thing that a scenario needs of its run. Whether it is met does not depend on the others."""


def possible_combinations(facts: Facts) -> tuple[Combination, ...]:
    """Return the generated scenarios that capsize may choose."""
    config, system = facts.config, facts.system
    kinds = map(built_in_scenario, (*config.skipped_faults, *profile_of(system).without))
    skipped = {kind.parts for kind in kinds if kind is not None}
    possible: list[Combination] = []
    met, unmet = set[Need](), set[Need]()
    for needs, alike in _by_needs():  # asking about thousands would take long, so ask only about new needs
        group = [parts for parts in alike if parts not in skipped]
        if not group or not needs.isdisjoint(unmet) or not group[0].suits(config.nodes):
            continue
        if needs <= met or not why_not(group[0].name, facts):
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
