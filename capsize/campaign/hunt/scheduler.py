"""Chooses a hunt's next job: in turn a new trial and a repetition of a finding."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from capsize.campaign.batches import RunsGroups
from capsize.campaign.hunt.search import GENERATION_SIZE, Search, as_stored
from capsize.campaign.hunt.triage import Repetition, Triage
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import LibraryTrial, Trial, TrialResult
from capsize.campaign.workers import Task


@dataclass(frozen=True, slots=True)
class NewTrial:
    """A job that runs the trial with this `index` in its generation."""

    task: Task[Trial, TrialResult]
    trial: Trial
    generation: Generation
    index: int


@dataclass(frozen=True, slots=True)
class _AsStored:
    """The task for simulated trials. It leaves `as_stored` to the workers: one process cannot do that for dozens."""

    testbed: RunsGroups

    def execute(self, trial: Trial, /) -> TrialResult:
        return self.execute_all([trial])[0]

    def execute_all(self, trials: Sequence[Trial]) -> list[TrialResult]:
        return self.testbed.execute_all(list(map(as_stored, trials)))


Job = NewTrial | Repetition
Refine = Callable[[Trial, int], Trial]
"""Returns what runs in place of a generated trial, given its position in the hunt; see `Focus.refine`."""


class Generation:
    """The trials of one generation, which may finish in any order. `finished` has its results of an earlier session."""

    def __init__(self, number: int, trials: Sequence[Trial], finished: Collection[TrialResult]) -> None:
        self.number = number
        self._trials = trials
        self._results: dict[int, TrialResult | None] = {}
        """The result of each trial by its index; None if there is none to process."""
        self._waiting = deque[int]()
        self._processed = 0
        names = {result.trial_name for result in finished}
        seeds = {result.trial.seed for result in finished if not result.exact}  # a refined trial keeps only its seed
        for index, trial in enumerate(trials):
            if finished and (trial.seed in seeds or as_stored(trial).name in names):
                self._results[index] = None
            else:
                self._waiting.append(index)

    @property
    def has_waiting(self) -> bool:
        """Whether some trials have not started."""
        return bool(self._waiting)

    @property
    def complete(self) -> bool:
        """Whether all results have been processed."""
        return self._processed == len(self._trials)

    def start_next(self, testbed: Testbed, refine: Refine) -> NewTrial:
        """Return the job for the next waiting trial."""
        index = self._waiting.popleft()
        trial = self._trials[index]
        if not isinstance(trial, LibraryTrial):
            earlier = sum(not isinstance(other, LibraryTrial) for other in self._trials[:index])
            trial = refine(trial, self.number * GENERATION_SIZE + earlier)
            if isinstance(testbed, RunsGroups):
                return NewTrial(_AsStored(testbed), trial, self, index)
        return NewTrial(testbed.testbed_for(trial), as_stored(trial), self, index)

    def record(self, index: int, result: TrialResult | None) -> None:
        """Record the result of a trial."""
        self._results[index] = result

    def ready_results(self) -> Iterator[TrialResult]:
        """Yield each result once, as soon as all earlier ones are known."""
        while self._processed in self._results:
            result = self._results[self._processed]
            self._processed += 1
            if result is not None:
                yield result


class Scheduler:
    """Shares the workers between new trials and the findings. Generations overlap, so that no worker waits."""

    def __init__(self, search: Search, triage: Triage, finished: Collection[TrialResult], refine: Refine) -> None:
        self.generations = deque[Generation]()
        """Those that have begun and not ended, the oldest first."""
        self._search = search
        self._triage = triage
        self._finished = finished
        self._refine = refine
        self._findings_first = False

    def next_job(self, running: Collection[Job], *, ending: bool) -> Job | None:
        """Return the job to start next. A hunt that is `ending` starts no new trials, so there may be none."""
        self._findings_first = not self._findings_first
        if ending or self._findings_first:
            busy = {job.finding.folder for job in running if isinstance(job, Repetition)}
            repetition = self._triage.next_repetition(busy, ending=ending)
            if repetition is not None or ending:
                return repetition
        while not self.generations or not self.generations[-1].has_waiting:
            number = self._search.learned + len(self.generations)
            finished = [result for result in self._finished if result.trial.generation == number]
            self.generations.append(Generation(number, self._search.generation(number), finished))
        return self.generations[-1].start_next(self._search.testbed, self._refine)
