"""The one loop of `run`, `campaign`, `hunt`, `shrink` and `replay`. They differ only in their supply of jobs."""

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any, Protocol

from capsize.run.interrupts import Interruption
from capsize.suite.workers import Task, Workers

TICK_S = 0.25


class Job(Protocol):
    """One call of `task.execute(given)`, in any process."""

    @property
    def task(self) -> Task[Any, Any]: ...

    @property
    def given(self) -> Any: ...


class Supply[J: Job](Protocol):
    """Chooses the jobs, keeps their results, and knows its limits."""

    def next_job(self, running: Sequence[J], /) -> J | None:
        """Return a job to start beside those that run. None ends the loop if no job runs; otherwise it asks again."""
        ...

    def finish(self, job: J, future: Future[Any], /) -> None:
        """Take the result or the error of a job."""
        ...

    def tick(self, running: Sequence[J], /) -> None:
        """Show the progress, or save it. This is called a few times a second, except while a job runs in-process."""


def play[J: Job](supply: Supply[J], workers: Workers, interruption: Interruption) -> None:
    """Run jobs until the supply has none left. After the interruption, only finish those that have begun."""
    for running in turns(supply.next_job, supply.finish, workers, interruption):
        supply.tick(running)


def turns[J: Job](
    next_job: Callable[[Sequence[J]], J | None],
    finish: Callable[[J, Future[Any]], object],
    workers: Workers,
    interruption: Interruption,
) -> Iterator[list[J]]:
    """Do what `play` does, and yield the running jobs at each tick."""
    running: dict[Future[Any], J] = {}
    while True:
        while not interruption.by and len(running) < workers.size and not any(map(Future.done, running)):
            if (job := next_job(list(running.values()))) is None:
                break
            running[workers.submit(job.task, job.given)] = job
        if not running:
            return
        wait(running, TICK_S, FIRST_COMPLETED)
        for future in list(filter(Future.done, running)):
            finish(running.pop(future), future)
        yield list(running.values())
