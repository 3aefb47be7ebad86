"""Decides what a hunt plays at each position, and counts the situations that it reaches.

A position has a test from the generator, or a simulated trial. A trial follows from the hunt's seed and its position,
so an interrupted hunt can generate it again. Each leaves some faults out and weighs the others anew: swarm testing
(Groce et al., ISSTA 2012).

The results of 32 positions make a generation. Once it is complete, the hunt keeps only its counts.
"""

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from capsize.analysis.coverage_point import CoveragePoint, point_of_count
from capsize.run.testbeds.library import BATCH_SIZE, LIBRARY_SHARE
from capsize.run.testbeds.scripts import promising
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import Trial, TrialResult
from capsize.seed import stream

GENERATION_SIZE = 32
FIRST_TRIALS = 16
"""How many trials of a generation are `promising` runs of scripts, until these are used up."""


def as_stored(trial: Trial) -> Trial:
    """Return a trial as it will be read from a file. There 1377 becomes 1377.0, which would change the trial's name."""
    return Trial.from_json(json.loads(json.dumps(trial.to_json())))


def simulate_as_stored(simulator: SimulatedCore, trials: Sequence[Trial]) -> list[TrialResult]:
    """Return the results of trials. The workers call `as_stored`: one process cannot do that for dozens."""
    return simulator.execute_all(list(map(as_stored, trials)))


def simulate_batch(library: SimulatedCore, hunt_seed: int, position: int) -> list[TrialResult]:
    """Return the one result that stands for a batch of trials: the first failure, or else one that proved something."""
    seed = stream(hunt_seed, "trial", *divmod(position, GENERATION_SIZE)).getrandbits(48)
    seeds = (stream(seed, "run", number).getrandbits(48) for number in range(BATCH_SIZE))
    results = library.execute_all(list(map(library.generate, seeds)))
    return [replace(min(results, key=lambda result: (not result.alarms, result.valid == "unknown")), situations=())]


class Search:
    """The positions of the hunt with this seed. It writes `lines()` after each generation, and `restore` reads them."""

    def __init__(self, seed: int, simulator: SimulatedCore | None) -> None:
        self.seed, self.simulator = seed, simulator
        self.learned = 0
        """Finished generations: the number of the next one."""
        self.situations = Counter[CoveragePoint]()
        """Every situation seen so far, with the number of tests that were in it."""

    def trial(self, position: int) -> Trial:
        """Return the trial at a position of a simulated hunt, counted from 0."""
        assert self.simulator is not None
        generation, index = divmod(position, GENERATION_SIZE)
        first = self._first_trials[generation * FIRST_TRIALS : (generation + 1) * FIRST_TRIALS]
        if index < len(first):
            return first[index]
        return self.simulator.generate(stream(self.seed, "trial", generation, index - len(first)).getrandbits(48))

    @cached_property
    def _first_trials(self) -> Sequence[Trial]:
        assert self.simulator is not None
        return tuple(promising(self.simulator))

    def test_number(self, position: int) -> int | None:
        """Return the number of the test at a position of a hunt on real nodes; None if it is the library's turn."""
        share = 0.0 if self.simulator is None else LIBRARY_SHARE
        batches = int(share * position)
        return position - batches if int(share * (position + 1)) == batches else None

    def learn(self, reached: Iterable[Iterable[CoveragePoint]]) -> None:
        """Count the situations of each test of one finished generation."""
        for situations in reached:
            self.situations.update(situations)
        self.learned += 1

    def lines(self) -> Iterator[str]:
        """Yield the counts as JSON lines."""
        yield json.dumps({"version": 1, "seed": self.seed, "learned": self.learned})
        for situation, trials in self.situations.items():
            yield json.dumps({"cell": situation.label, "point": situation.to_json(), "trials": trials})

    def restore(self, lines: Iterable[str]) -> None:
        """Read the counts that `lines` of the same hunt wrote."""
        for data in map(json.loads, lines):
            if "cell" in data:
                self.situations[point_of_count(data)] = data["trials"]
            else:
                assert data["seed"] == self.seed, f"these lines belong to the hunt with seed {data['seed']}"
                self.learned = data["learned"]
