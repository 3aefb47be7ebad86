"""The failures of a hunt that a busy machine or a neighbouring cluster may have caused. They are played again, alone.

The rules are those of a run (`run/retries.py`). But a hunt need not finish any test, so it repeats only failures.
"""

from collections import deque
from collections.abc import Sequence, Set
from dataclasses import dataclass

from capsize.checker.liveness import progress
from capsize.history.suite_record import Result
from capsize.run.alarms import any_succeeded
from capsize.run.result import TestResult
from capsize.run.retries import Confirmed, EndedTry, confirmed_by, further_try, result_of, shared_resources
from capsize.run.supply import Try


@dataclass(slots=True, eq=False)
class HuntTry(Try):
    """A try of the test at a position of the hunt. A test that shrinking has made has no position."""

    positions: Sequence[int] = ()
    tries: tuple[EndedTry, ...] = ()
    """Those that have ended."""


def is_open_stall(result: TestResult) -> bool:
    """Return whether a result is unknown because of a stall that its test could not prove, or did not repeat."""
    if result.result != Result.UNKNOWN or result.finished is None:
        return False
    verdict = result.finished.verdict
    is_unconfirmed = verdict.valid is False and any_succeeded(verdict)
    return is_unconfirmed or progress.OPEN_STALL in verdict.figures.get(progress.NAME, ())


class Doubts:
    """The tries that wait to run alone, and what such tries have confirmed."""

    def __init__(self) -> None:
        self.waiting: deque[HuntTry] = deque()
        self.shared: set[str] = set()
        """The files and ports that the clusters turned out to share."""
        self._confirmed: set[Confirmed] = set()

    def add(self, job: HuntTry, result: TestResult, foreign: Set[str]) -> list[tuple[HuntTry, TestResult]]:
        """Take the result of a try. Return the tests that need no further one, each with the result that counts."""
        tries = (*job.tries, EndedTry(result, job.had_company, job.again, foreign=foreign))
        self._confirmed |= confirmed_by(tries)
        self.shared |= shared_resources(tries)
        jobs = [HuntTry(job.task, job.given, positions=job.positions, tries=tries), *self.waiting]
        for each in jobs:
            has_failed = any(ended.played.alarms or is_open_stall(ended.played) for ended in each.tries)
            each.again = further_try(each.tries, self._confirmed, after_miss=False) if has_failed else None
        self.waiting = deque(each for each in jobs if each.again is not None)
        return [(each, result_of(each.tries, self._confirmed)) for each in jobs if each.again is None]

    def give_up(self) -> list[tuple[HuntTry, TestResult]]:
        """Return the waiting tests with what counts of them so far."""
        jobs, self.waiting = self.waiting, deque()
        return [(each, result_of(each.tries, self._confirmed)) for each in jobs]

    @property
    def evidence(self) -> set[str]:
        """The folders of the waiting tests."""
        tries = (ended.played.finished for job in self.waiting for ended in job.tries)
        return {finished.folder.name for finished in tries if finished is not None}
