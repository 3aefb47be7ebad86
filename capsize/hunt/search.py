"""Generates the trials of a hunt, and counts the situations that they reach.

A trial follows from the hunt's seed and its position in the hunt, so an interrupted hunt can generate it again. Each
leaves some faults out and weighs the others anew: swarm testing (Groce et al., ISSTA 2012). On real nodes, `Focus`
chooses instead.

The results of 32 positions make a generation. Once it is complete, the hunt keeps only its counts.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import islice
from typing import Any

from capsize.analysis.coverage_point import CoveragePoint, point_of_count
from capsize.seed import stream
from capsize.suite.testbeds.library import BATCH_SIZE, LIBRARY_SHARE
from capsize.suite.testbeds.simulated import SimulatedCore
from capsize.suite.testbeds.testbed import Testbed
from capsize.suite.trial import LibraryTrial, Trial, TrialResult
from capsize.suite.workers import Call, Task

GENERATION_SIZE = 32
FIRST_TRIALS = 16
"""How many trials of a generation come from the testbed's `first_trials`, until these are used up."""

Choose = Callable[[int, int], Trial]
"""Returns the trial with this seed, given how many it has returned before in the hunt."""


def as_stored(trial: Trial) -> Trial:
    """Return a trial as it will be read from a file. There 1377 becomes 1377.0, which would change the trial's name."""
    return Trial.from_json(json.loads(json.dumps(trial.to_json())))


@dataclass(frozen=True, slots=True, eq=False)
class NewTrials:
    """A job that runs the trials at these positions of the hunt: one on real nodes, or a list on the simulator."""

    task: Task[Any, Any]
    given: Trial | list[Trial]
    positions: Sequence[int]


def _simulate_as_stored(testbed: SimulatedCore, trials: Sequence[Trial]) -> list[TrialResult]:
    """The workers call `as_stored`: one process cannot do that for dozens."""
    return testbed.execute_all(list(map(as_stored, trials)))


class Search:
    """The trials of the hunt with this seed. It writes `lines()` after each generation, and `restore` reads them."""

    def __init__(self, seed: int, testbed: Testbed, library: SimulatedCore | None = None) -> None:
        self.seed = seed
        self.testbed, self.library = testbed, library
        self.learned = 0
        """Finished generations: the number of the next one."""
        self.situations = Counter[CoveragePoint]()
        """Every situation seen so far, with the number of trials that were in it."""

    def testbed_for(self, trial: Trial) -> Testbed:
        """Return the testbed that runs a trial."""
        return self.library if self.library is not None and isinstance(trial, LibraryTrial) else self.testbed

    def job(self, positions: Iterator[int], choose: Choose | None = None) -> NewTrials:
        """Return the job that runs the trial at the next position; on the simulator, a group of them."""
        if isinstance(self.testbed, SimulatedCore):
            group = list(islice(positions, self.testbed.group_size))
            return NewTrials(Call(partial(_simulate_as_stored, self.testbed)), list(map(self.trial, group)), group)
        trial = self.trial(position := next(positions), choose)
        return NewTrials(self.testbed_for(trial), as_stored(trial), [position])

    def trial(self, position: int, choose: Choose | None = None) -> Trial:
        """Return the trial at a position, counted from 0. `choose` replaces the testbed's random choice."""
        generation, index = divmod(position, GENERATION_SIZE)
        first = self._first_trials[generation * FIRST_TRIALS : (generation + 1) * FIRST_TRIALS]
        if index < len(first):
            return first[index]
        seed = stream(self.seed, "trial", generation, index - len(first)).getrandbits(48)
        share = 0.0 if self.library is None else LIBRARY_SHARE
        batches = int(share * position)
        if int(share * (position + 1)) > batches:
            return LibraryTrial.batch(seed, BATCH_SIZE)
        return self.testbed.generate(seed) if choose is None else choose(seed, position - batches)

    @cached_property
    def _first_trials(self) -> Sequence[Trial]:
        return tuple(self.testbed.first_trials())

    def learn(self, results: Iterable[TrialResult]) -> None:
        """Count the situations of one finished generation. Trials that could not run are missing from `results`."""
        for result in results:
            self.situations.update(result.situations)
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
