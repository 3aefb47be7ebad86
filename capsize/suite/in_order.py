"""A supply whose results count in the order of their starts. Otherwise short runs would be overcounted."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, TypeVar

from capsize.run.interrupts import EndedEarly, Interruption
from capsize.suite.loop import play
from capsize.suite.workers import Task, Workers

GIVEN = TypeVar("GIVEN")
RESULT = TypeVar("RESULT")


@dataclass(slots=True)
class _Job:
    task: Task[Any, Any]
    given: Any
    future: Future[Any] | None = None


@dataclass(slots=True)
class _InOrder:
    jobs: Iterator[_Job]
    take: Callable[[Any], bool]
    started: deque[_Job] = field(default_factory=deque[_Job])
    is_over: bool = False
    error: BaseException | None = None

    def next_job(self, running: Sequence[_Job]) -> _Job | None:
        job = None if self.is_over else next(self.jobs, None)
        if job is not None:
            self.started.append(job)
        return job

    def finish(self, job: _Job, future: Future[Any]) -> None:
        job.future = future
        while not self.is_over and self.started and (first := self.started[0].future) is not None:
            self.started.popleft()
            self.error = first.exception()
            self.is_over = self.error is not None or self.take(first.result())

    def tick(self, running: Sequence[_Job]) -> None:
        pass


def play_in_order(
    task: Task[GIVEN, RESULT],
    given: Iterable[GIVEN],
    take: Callable[[RESULT], bool],
    workers: Workers,
    interruption: Interruption,
) -> None:
    """Hand the result for each of `given` to `take`, until that returns True. Then wait for the jobs that still run.

    An input is taken from `given` only when its job can start. Raises the error of a job when its turn comes. After the
    interruption, `take` gets the results of the jobs that have begun; if these are not enough, raises EndedEarly.
    """
    supply = _InOrder((_Job(task, each) for each in given), take)
    play(supply, workers, interruption)
    if supply.error is not None:
        raise supply.error
    if interruption.by and not supply.is_over:
        raise EndedEarly(f"interrupted by {interruption.by}")
