"""The one loop of `run`, `campaign`, `hunt`, `shrink` and `replay`. Each command has its own supply of jobs."""

import logging
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field
from typing import Any, Protocol

from capsize.errors import CapsizeError, in_words
from capsize.run.workers import Task, Workers
from capsize.test.interrupts import Interruption

logger = logging.getLogger(__name__)

TICK_S = 0.25


@dataclass(slots=True, eq=False)
class Job[GIVEN]:
    """One call of `task.execute(given)`, in any process. The loop notes when it began, and whether others ran too."""

    task: Task[Any, Any]
    given: GIVEN
    began_s: float = field(default=0.0, kw_only=True)
    had_company: bool = field(default=False, kw_only=True)

    @property
    def is_alone(self) -> bool:
        """Whether no other job may begin while it runs."""
        return False


class Supply[J: Job[Any]](Protocol):
    """Chooses the jobs, keeps their results, and knows its limits."""

    def next_job(self, running: Sequence[J], /) -> J | None:
        """Return a job to start beside those that run. None ends the loop if no job runs; otherwise it asks again."""
        ...

    def finish(self, job: J, future: Future[Any], /) -> None:
        """Take the result or the error of a job."""
        ...

    def tick(self, running: Sequence[J], /) -> None:
        """Show the progress, or save it. This is called a few times a second, except while a job runs in-process."""


def play[J: Job[Any]](supply: Supply[J], workers: Workers, interruption: Interruption) -> None:
    """Run jobs until the supply has none left. After the interruption, only finish those that have begun."""
    for running in turns(supply.next_job, supply.finish, workers, interruption):
        supply.tick(running)


def turns[J: Job[Any]](
    next_job: Callable[[Sequence[J]], J | None],
    finish: Callable[[J, Future[Any]], object],
    workers: Workers,
    interruption: Interruption,
) -> Iterator[list[J]]:
    """Do what `play` does, and yield the running jobs at each tick."""
    running: dict[Future[Any], J] = {}
    while True:
        while not interruption.by and len(running) < workers.size and not any(map(Future.done, running)):
            others = list(running.values())
            if any(each.is_alone for each in others) or (job := next_job(others)) is None:
                break
            job.began_s = time.monotonic()
            for each in [*others, job] if others else ():
                each.had_company = True
            running[workers.submit(job.task, job.given)] = job
        if not running:
            return
        wait(running, TICK_S, FIRST_COMPLETED)
        for future in list(filter(Future.done, running)):
            finish(running.pop(future), future)
        yield list(running.values())


def reportable(error: Exception) -> CapsizeError:
    """Return the error of a job for the user. A bug of capsize, an adapter or a listener also logs its traceback."""
    if isinstance(error, CapsizeError):
        return error
    logger.error("a test ended with an unexpected error", exc_info=error)
    return CapsizeError(f"unexpected error: {in_words(error)}")
