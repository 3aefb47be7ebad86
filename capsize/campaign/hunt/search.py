"""Draws the trials of a hunt, in generations of 32.

    testbed.draw(seed) -> Trial          faults, their weights, sizes, settings and load, all drawn anew
    search.generation(n) -> 32 trials    may run in any order, on any number of workers
    testbed.execute(trial) -> TrialResult
    search.learn(results)                a whole generation at once

Each trial leaves some faults out and weighs the others anew: swarm testing (Groce et al., ISSTA 2012). The trials of a
generation depend only on the hunt's seed and the generation's number, so an interrupted hunt can draw them again.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Protocol, runtime_checkable

from capsize.campaign.trial import Trial, TrialResult
from capsize.seed import stream

GENERATION = 32
BEGINNING = 16
"""So many trials of a generation come from the beginning that a testbed proposes, until that is used up."""


class Testbed(Protocol):
    """Draws and runs trials: on the simulator, or on real nodes. It is sent to workers, so it can be pickled."""

    @property
    def about(self) -> str:
        """The system under test, in words."""
        ...

    @property
    def faults(self) -> tuple[str, ...]:
        """The faults that trials are drawn from."""
        ...

    def draw(self, seed: int) -> Trial:
        """Return a new trial; the same for the same seed."""
        ...

    def execute(self, trial: Trial) -> TrialResult:
        """Run a trial and judge it. Raises CapsizeError if it cannot run at all."""
        ...

    def command(self, trial: Trial, folder: Path) -> str:
        """Return the command that repeats the trial whose `TRIAL` and schedule are in `folder`."""
        ...

    def keep(self, trial: Trial, folder: Path, repeat: str) -> None:
        """Write a trial that left no folder as a run of the store, with its report."""
        ...


@runtime_checkable
class Shrinks(Protocol):
    """A testbed whose trials repeat exactly, and that shrinks them by itself."""

    def smallest(self, trial: Trial, name: str) -> TrialResult | None:
        """Return the smallest trial that still shows the anomaly `name`; None if the trial itself does not."""
        ...


@runtime_checkable
class Fingerprinted(Protocol):
    """A testbed whose trials repeat exactly until its stamp changes."""

    def stamp(self) -> Mapping[str, str]: ...


@runtime_checkable
class Begins(Protocol):
    """A testbed that proposes the first trials of each hunt."""

    def beginning(self) -> Iterator[Trial]:
        """Yield these trials, always the same."""
        ...


@runtime_checkable
class Combines(Protocol):
    """A testbed that consists of several."""

    def part(self, trial: Trial) -> Testbed:
        """Return the testbed that drew the trial."""
        ...


@dataclass(frozen=True, slots=True)
class Smallest:
    """The task to shrink a trial with the anomaly `name`."""

    testbed: Shrinks
    name: str

    def execute(self, trial: Trial, /) -> TrialResult | None:
        """Return the smallest trial; None if the anomaly does not come back."""
        return self.testbed.smallest(trial, self.name)


class Search:
    """Draws generations, and counts the situations that their runs were in.

    A hunt writes `lines()` after each generation. If it is interrupted, it gives them to `restore` and continues with
    `generation(search.learned)`.
    """

    def __init__(self, seed: int, testbed: Testbed) -> None:
        self.seed = seed
        self.testbed = testbed
        self.learned = 0
        """Finished generations: the number of the next one."""
        self.situations = Counter[str]()
        """Every situation seen so far, with the number of trials that were in it."""

    def generation(self, number: int) -> list[Trial]:
        """Return the trials of a generation, counted from 0, as they will be read from a file.

        Otherwise 1377 in a drawn trial is 1377.0 after an interruption, and the trial looks like another one.
        """
        first = self._beginning[number * BEGINNING : (number + 1) * BEGINNING]
        seeds = (stream(self.seed, "trial", number, place).getrandbits(48) for place in range(GENERATION - len(first)))
        trials = (replace(trial, generation=number) for trial in (*first, *map(self.testbed.draw, seeds)))
        return [Trial.from_json(json.loads(json.dumps(trial.to_json()))) for trial in trials]

    @cached_property
    def _beginning(self) -> Sequence[Trial]:
        return tuple(self.testbed.beginning()) if isinstance(self.testbed, Begins) else ()

    def learn(self, results: Sequence[TrialResult]) -> None:
        """Count the situations of one finished generation. Trials that could not run are missing from `results`."""
        for result in sorted(results, key=lambda result: result.trial.name):
            self.situations.update(result.situations)
        self.learned += 1

    def lines(self) -> Iterator[str]:
        """Yield the counts as JSON lines."""
        yield json.dumps({"version": 1, "seed": self.seed, "learned": self.learned})
        for situation, trials in self.situations.items():
            yield json.dumps({"cell": situation, "trials": trials})

    def restore(self, lines: Iterable[str]) -> None:
        """Read the counts that `lines` of the same hunt wrote. Older versions also wrote "way" lines: ignored."""
        for data in map(json.loads, lines):
            if "cell" in data:
                self.situations[data["cell"]] = data["trials"]
            elif "learned" in data:
                assert data["seed"] == self.seed, f"these lines belong to the hunt with seed {data['seed']}"
                self.learned = data["learned"]
