"""The further tries that wait in a run or a hunt. `retries.py` has the rules."""

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from capsize.history.suite_record import Result
from capsize.run.loop import Job
from capsize.run.result import TestResult
from capsize.run.retries import Again, Confirmed, EndedTry, confirmed_by, further_try, result_of, shared_resources
from capsize.run.test import Test, seed_for
from capsize.run.workers import Workers
from capsize.run.workers.clusters import ClusterWorkers

MISSES_ALONE = 3
"""If this many more repeated misses have missed alone than not, the system explains them better than the machine."""


@dataclass(slots=True, eq=False)
class Try(Job[Test]):
    """The job that plays a test once. `again` is None for its first try."""

    again: Again | None = None
    tries: tuple[EndedTry, ...] = ()
    """The tries of its test that have ended."""

    @property
    def is_alone(self) -> bool:
        """Whether no other job may run beside it."""
        return self.again in (Again.ALONE, Again.OTHER_SEED)


class FurtherTries[T: Try]:
    """Decides after each try which tests are played again. Only those with a try that `matters` are."""

    def __init__(self, matters: Callable[[TestResult], bool] = lambda result: True) -> None:
        self.waiting: deque[T] = deque()
        self.confirmed: set[Confirmed] = set()
        self._matters = matters
        self._misses_alone = 0

    def add(
        self,
        job: T,
        result: TestResult,
        workers: Workers,
        *,
        after_miss: bool = False,
        other_snapshots: Mapping[str, str] | None = None,
    ) -> list[tuple[T, TestResult]]:
        """Add a result to `job.tries`. Return the tests that need no further try now, with the results that count.

        A try that ran alone may settle waiting tests, too. If it shows that clusters share something, the `workers`
        start one at a time from now on. `other_snapshots` are the options that a missed scenario asks for.
        """
        foreign = workers.foreign_since(job.began_s) if isinstance(workers, ClusterWorkers) else frozenset[str]()
        job.tries += (EndedTry(result, job.had_company, job.again, bool(other_snapshots), foreign),)
        self.confirmed |= confirmed_by(job.tries)
        if job.again == Again.OTHER_SEED:
            self._misses_alone += 1 if result.result == Result.MISSED else -1
        if (shared := shared_resources(job.tries)) and isinstance(workers, ClusterWorkers):
            workers.stay_alone(f"all clusters use {min(shared)}")
        settled = [each for each in self.waiting if further_try(each.tries, self.confirmed) is None]
        self.waiting = deque(each for each in self.waiting if each not in settled)
        again = further_try(job.tries, self.confirmed, after_miss=after_miss)
        if again is None or not any(self._matters(each.played) for each in job.tries):
            return self._with_results([job, *settled])
        test = _varied(job.given, again, len(job.tries), other_snapshots or {})
        self.waiting.append(replace(job, given=test, again=again, had_company=False))
        return self._with_results(settled)

    @property
    def misses_need_no_quiet(self) -> bool:
        """Whether the system misses its states on a quiet machine, too."""
        return self._misses_alone >= MISSES_ALONE

    def repeat_misses_in_company(self) -> None:
        """Let the tries that wait after a miss run side by side."""
        for job in self.waiting:
            if job.again == Again.OTHER_SEED:
                job.again = Again.OTHER_SEED_IN_COMPANY

    def take(self, *, is_alone: bool) -> T | None:
        """Return the first waiting try of those that run alone, or of the others."""
        job = next((each for each in self.waiting if each.is_alone == is_alone), None)
        if job is not None:
            self.waiting.remove(job)
        return job

    def give_up(self) -> list[tuple[T, TestResult]]:
        """Return the waiting tests with the results that count so far."""
        jobs, self.waiting = self.waiting, deque()
        return self._with_results(jobs)

    def _with_results(self, jobs: Sequence[T]) -> list[tuple[T, TestResult]]:
        return [(job, result_of(job.tries, self.confirmed)) for job in jobs]


def _varied(test: Test, again: Again, number: int, options: Mapping[str, str]) -> Test:
    """Return the test for the try after this `number`."""
    if again == Again.ALONE:
        return test
    config = replace(test.config, seed=seed_for(test.config.seed, number), options={**test.config.options, **options})
    if again == Again.OTHER_SNAPSHOTS:
        return replace(test, config=config)
    return replace(test, config=config, setup=replace(test.setup, tries=1))  # other workers may wait for it
