"""Decides what each generated test plays: scenarios (`scenario_tests.py`) or random faults (`fault_tests.py`)."""

import itertools
from collections.abc import Collection, Iterator
from dataclasses import replace

from capsize.analysis.scenario_results import Outcome, ScenarioResult
from capsize.cluster.backends.backend import Backend
from capsize.nemesis.faults import choose
from capsize.run.generator.deck import Slot
from capsize.run.generator.fault_tests import fault_test
from capsize.run.generator.scenario_tests import ScenarioTests, generated_plays
from capsize.run.generator.space import Space
from capsize.run.generator.tried import Tried
from capsize.run.test import AGED, RANDOM, Test
from capsize.test.plan.scenarios import split_kinds

GENERATED = "generated"
WITH_GENERATED = (GENERATED, AGED, GENERATED, RANDOM, GENERATED, GENERATED, RANDOM, GENERATED)
WITHOUT_GENERATED = (RANDOM, AGED, RANDOM, RANDOM)
"""The turns of the tests. `AGED` plays the scenarios that the user named, or else those of a default run."""
FIRST_NUMBER = 2
"""In the names of the tests, such as `aged#2`: a default run has an `aged` and a `random` of its own."""
ROUND = 32
RETRY_EVERY = 4
"""Every n-th round of tests also tries what was left out, because that may have failed by bad luck."""


class TestGenerator:
    """Generates the tests of a space, without end."""

    __test__ = False  # for pytest

    def __init__(self, space: Space, backend: Backend) -> None:
        self.space, self.backend, self.scenarios = space, backend, ScenarioTests.of(space, backend)

    def test(self, seed: int, number: int, tried: Tried, running: Collection[Test] = ()) -> Test:
        """Return test `number` of the hunt with this seed. It aims at what neither `tried` nor `running` covers."""
        is_retry = number // ROUND % RETRY_EVERY == RETRY_EVERY - 1
        turns = self._turns(has_generated=is_retry or not tried.generated.is_futile)
        cycles, index = divmod(number, len(turns))
        turn = turns[index]
        card = cycles * turns.count(turn) + turns[:index].count(turn)  # no turn skips a card
        slot = Slot(f"{turn}#{card + FIRST_NUMBER}", card, seed)
        if turn == GENERATED:
            return self.scenarios.generated_test(slot, tried, running)
        if is_retry:
            tried = replace(tried, left_out_faults={}, left_out_workloads={})
        if turn == AGED:
            return self.scenarios.aged_test(slot, tried)
        return fault_test(self.space, slot, tried, is_early=number < ROUND)

    def tests(self, seed: int) -> Iterator[Test]:
        """Yield the tests as if each reached its states. The seed alone then decides them, as -k and --shard need."""
        tried = Tried()
        for number in itertools.count():
            yield (test := self.test(seed, number, tried))
            names = (play.parts.name for play in generated_plays(test))
            tried.generated.add_test(ScenarioResult(name, Outcome.PASSED, is_reached=True) for name in names)

    def _turns(self, *, has_generated: bool) -> tuple[str, ...]:
        if self.scenarios.generated and has_generated:
            return tuple(turn for turn in WITH_GENERATED if self.scenarios.written or turn != AGED)
        if not self.scenarios.written:
            return (RANDOM,)
        _, faults = split_kinds(choose(self.space.faults or ("none",)))
        return WITHOUT_GENERATED if faults else (AGED,)
