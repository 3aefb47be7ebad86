"""Generates the trials of a hunt, in generations of 32.

    testbed.generate(seed) -> Trial      faults, their weights, sizes, settings and load, all at random
    search.generation(n) -> 32 trials    may run in any order, on any number of workers
    testbed.execute(trial) -> TrialResult
    search.learn(results)                a whole generation at once

Each trial leaves some faults out and weighs the others anew: swarm testing (Groce et al., ISSTA 2012). The trials of a
generation depend only on the hunt's seed and the generation's number, so an interrupted hunt can generate them again.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from capsize.analysis.coverage_point import CoveragePoint, point_of_count
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import Trial, TrialResult
from capsize.seed import stream

GENERATION_SIZE = 32
FIRST_TRIALS = 16
"""How many trials of a generation come from the testbed's `first_trials`, until these are used up."""


def as_stored(trial: Trial) -> Trial:
    """Return a trial as it will be read from a file. There 1377 becomes 1377.0, which would change the trial's name."""
    return Trial.from_json(json.loads(json.dumps(trial.to_json())))


class Search:
    """Generates the trials of each generation, and counts the situations that their runs reached.

    A hunt writes `lines()` after each generation. If it is interrupted, it gives them to `restore` and continues with
    `generation(search.learned)`.
    """

    def __init__(self, seed: int, testbed: Testbed) -> None:
        self.seed = seed
        self.testbed = testbed
        self.learned = 0
        """Finished generations: the number of the next one."""
        self.situations = Counter[CoveragePoint]()
        """Every situation seen so far, with the number of trials that were in it."""

    def generation(self, number: int) -> list[Trial]:
        """Return the trials of a generation, counted from 0. They must run `as_stored`."""
        first = self._first_trials[number * FIRST_TRIALS : (number + 1) * FIRST_TRIALS]
        seeds = (
            stream(self.seed, "trial", number, index).getrandbits(48) for index in range(GENERATION_SIZE - len(first))
        )
        return [replace(trial, generation=number) for trial in (*first, *map(self.testbed.generate, seeds))]

    @cached_property
    def _first_trials(self) -> Sequence[Trial]:
        return tuple(self.testbed.first_trials())

    def learn(self, results: Sequence[TrialResult]) -> None:
        """Count the situations of one finished generation. Trials that could not run are missing from `results`."""
        for result in sorted(
            results, key=lambda result: (result.trial.seed, [point.label for point in result.situations])
        ):
            self.situations.update(result.situations)
        self.learned += 1

    def lines(self) -> Iterator[str]:
        """Yield the counts as JSON lines."""
        yield json.dumps({"version": 1, "seed": self.seed, "learned": self.learned})
        for situation, trials in self.situations.items():
            yield json.dumps({"cell": situation.label, "point": situation.to_json(), "trials": trials})

    def restore(self, lines: Iterable[str]) -> None:
        """Read the counts that `lines` of the same hunt wrote. Older versions also wrote "way" lines: ignored."""
        for data in map(json.loads, lines):
            if "cell" in data:
                self.situations[point_of_count(data)] = data["trials"]
            elif "learned" in data:
                assert data["seed"] == self.seed, f"these lines belong to the hunt with seed {data['seed']}"
                self.learned = data["learned"]
