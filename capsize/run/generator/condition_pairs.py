"""The pairs of scenario and condition that default runs lack. `--for` and hunts work through them first."""

import math
from collections.abc import Sequence

from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.conditions import CONDITIONS, Condition, can_affect, name_with, split_name
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.test import Test
from capsize.seed import stream

MAX_CONDITIONS = 3
"""A test has several conditions, because a cluster costs more than a condition does."""
PER_GENERATED = 2
"""How many of these tests follow each generated one. Generated tests are longer, so both get about the same time."""


def remaining_names(seed: int) -> list[str]:
    """Return the names of tests that have each remaining pair once. No scenario comes again before all have come."""
    played = {(word, name) for word, names in map(split_name, DEFAULT_TESTS) for name in names}
    rng, turns = stream(seed, "conditions"), dict[str, int]()
    for word, kind in rng.sample(sorted(SCENARIOS.items()), len(SCENARIOS)):
        left = [each for each in CONDITIONS.values() if can_affect(each, kind) and (word, each.name) not in played]
        groups = _grouped(rng.sample(left, len(left)))
        turns |= {name_with(word, (each.name for each in group)): turn for turn, group in enumerate(groups)}
    return sorted(turns, key=turns.__getitem__)


def _grouped(conditions: Sequence[Condition]) -> list[list[Condition]]:
    """Spread the conditions evenly over few tests, none of which has two of one kind."""
    groups: list[list[Condition]] = [[] for _ in range(math.ceil(len(conditions) / MAX_CONDITIONS))]
    for condition in conditions:
        fitting = [group for group in groups if all(each.kind != condition.kind for each in group)]
        if fitting and len(smallest := min(fitting, key=len)) < MAX_CONDITIONS:
            smallest.append(condition)
        else:
            groups.append([condition])
    return groups


def turn_of(number: int, remaining: Sequence[Test]) -> Test | int:
    """Return what comes as test `number`: one of the `remaining` tests, or else the number of a generated test."""
    cycles, place = divmod(number, PER_GENERATED + 1)
    before = cycles * PER_GENERATED + max(0, place - 1)
    if place and before < len(remaining):
        return remaining[before]
    return number - min(before, len(remaining))
