"""Chooses a hunt's next job: in turn a new trial and a repetition of a finding."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from capsize.campaign.hunt.triage import Repetition, Triage
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import Trial, TrialResult


@dataclass(frozen=True, slots=True)
class NewTrial:
    """A job that runs the trial with this `index` in its generation."""

    task: Testbed
    trial: Trial
    index: int


Job = NewTrial | Repetition


class Generation:
    """The trials of one generation. They may finish in any order, but their results are processed in order.

    `finished` has the results of an earlier session, by the names of their trials.
    """

    def __init__(self, trials: Sequence[Trial], finished: Mapping[str, TrialResult]) -> None:
        self.started = len(finished)  # some may belong to other trials, if an earlier capsize generated them
        self._trials = trials
        self._results: dict[int, TrialResult | None] = {}
        """The result of each trial by its index; None if it could not run."""
        self._waiting = deque[int]()
        self._processed = 0
        for index, trial in enumerate(trials):
            if trial.name in finished:
                self._results[index] = finished[trial.name]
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

    @property
    def results(self) -> list[TrialResult]:
        """The results of the trials that ran."""
        return [result for result in self._results.values() if result is not None]

    def start_next(self, testbed: Testbed) -> NewTrial:
        """Return the job for the next waiting trial."""
        self.started += 1
        index = self._waiting.popleft()
        trial = self._trials[index]
        return NewTrial(testbed.testbed_for(trial), trial, index)

    def record(self, index: int, result: TrialResult | None) -> None:
        """Record the result of a trial. A trial that could not run does not count as started."""
        self._results[index] = result
        if result is None:
            self.started -= 1

    def ready_results(self) -> Iterator[TrialResult]:
        """Yield each result once, as soon as all earlier ones are known."""
        while self._processed in self._results:
            result = self._results[self._processed]
            self._processed += 1
            if result is not None:
                yield result


class Scheduler:
    """Shares the workers between the current generation and the findings."""

    def __init__(self, testbed: Testbed, triage: Triage) -> None:
        self.generation: Generation | None = None
        self._testbed = testbed
        self._triage = triage
        self._findings_first = False

    def next_job(self, running: Collection[Job], *, ending: bool) -> Job | None:
        """Return the job to start next; None if there is none. A hunt that is `ending` starts no new trials."""
        generation = self.generation
        if ending or generation is None or not generation.has_waiting:
            generation = None
        self._findings_first = not self._findings_first
        if generation is None or self._findings_first:
            busy = {job.finding.folder for job in running if isinstance(job, Repetition)}
            repetition = self._triage.next_repetition(busy, ending=ending)
            if repetition is not None:
                return repetition
        return None if generation is None else generation.start_next(self._testbed)
