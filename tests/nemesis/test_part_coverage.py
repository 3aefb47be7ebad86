"""Generated scenarios are chosen for the pairs of values that are still open, and then for the triples."""

from itertools import combinations, islice
from random import Random

import pytest

from capsize.nemesis.part_coverage import AGES, MAX_TRIES, PartCoverage, Play, within_budget
from capsize.nemesis.parts import PARTS, Combination, fair_combinations

SOME = [
    parts
    for parts in fair_combinations()
    if parts.away in ("cut", "killed", "late") and parts.size in ("one", "few") and parts.back in ("plain", "crash")
    if parts.meanwhile in ("commands", "snapshot")
]


def subsets_of(scenarios, size):
    return {subset for parts in scenarios for subset in combinations(parts, size)}


def test_no_two_parts_have_a_value_in_common() -> None:
    values = [*AGES, *(value for values in PARTS.values() for value in values)]
    assert len(set(values)) == len(values)


def test_each_choice_adds_a_pair_until_all_are_covered_and_then_a_triple() -> None:
    order = list(islice(PartCoverage().choose(SOME, Random(1), age="aged"), 80))
    assert len(set(order)) == 80 < len(SOME) / 2
    start = 0
    for size, most in ((2, 25), (3, 80)):
        counts = [len(subsets_of(order[:end], size)) for end in range(start, most + 1)]
        end = counts.index(len(subsets_of(SOME, size)))
        assert len(set(counts[: end + 1])) == end + 1
        start += end


def test_only_a_reached_scenario_covers_and_only_at_its_age() -> None:
    first, second = SOME[0], SOME[-1]
    coverage = PartCoverage([Play(first, "aged"), Play(second, "aged", is_reached=False)])
    assert {(first.who, first.away), (first.who, "aged")} <= coverage.covered
    assert not {(first.who, "new"), (second.who, second.away)} & coverage.covered
    assert next(coverage.choose([first, second], Random(1), age="aged")) == second


@pytest.mark.parametrize("seed", range(3))
def test_a_value_that_is_always_missed_does_not_hold_up_the_others(seed: int) -> None:
    coverage, rng, played = PartCoverage(), Random(seed), []
    for _ in range(28):
        played.append(parts := next(coverage.choose(SOME, rng, age="aged")))
        coverage.add(Play(parts, "aged", parts.away != "late", parts.away != "late"))
    assert subsets_of([parts for parts in SOME if parts.away != "late"], 2) <= coverage.covered
    assert sum(parts.away == "late" for parts in played) <= 2 * MAX_TRIES


def test_a_return_with_a_fault_takes_more_of_the_budget() -> None:
    plain, crash = (Combination.parse(f"leader/cut/commands/few/{back}/leads") for back in ("plain", "crash"))
    assert [len(list(within_budget([parts] * 9, 6))) for parts in (plain, crash)] == [6, 2]
    assert not list(within_budget([plain], 0))
