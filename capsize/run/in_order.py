"""Results in the order in which their jobs began. Otherwise short runs would be overcounted."""

from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future
from contextlib import closing
from itertools import islice

from capsize.run.loop import Job, turns
from capsize.run.workers import Call, Task, Workers
from capsize.test.interrupts import EndedEarly, Interruption


def in_order[GIVEN, RESULT](
    task: Task[GIVEN, RESULT],
    given: Iterable[GIVEN],
    workers: Workers,
    interruption: Interruption | None = None,
    *,
    waits: bool = True,
) -> Generator[RESULT]:
    """Yield the result for each of `given`, or raise its error.

    An input is taken from `given` only when its job can start. After the interruption, the results of the jobs that
    have begun still come, and then EndedEarly is raised. Closing the generator waits for the jobs that run; without
    `waits`, it first ends them, and all other work of these workers.
    """
    left, started, interruption = iter(given), deque[Job[GIVEN]](), interruption or Interruption()
    ended: dict[Job[GIVEN], Future[RESULT]] = {}

    def next_job(_running: object) -> Job[GIVEN] | None:
        for each in left:
            started.append(Job(task, each))
            return started[-1]
        return None

    loop = turns(next_job, ended.__setitem__, workers, interruption)
    try:
        for _ in loop:
            while started and started[0] in ended:
                yield ended.pop(started.popleft()).result()
    finally:
        left = iter(())
        if started and not waits:
            workers.end("SIGTERM")
        deque(loop, maxlen=0)
    if interruption.by:
        raise EndedEarly(f"interrupted by {interruption.by}")


def in_groups[GIVEN, RESULT](
    execute_all: Callable[[list[GIVEN]], list[RESULT]],
    given: Iterable[GIVEN],
    size: int,
    workers: Workers,
    *,
    waits: bool,
) -> Generator[RESULT]:
    """Like `in_order`, but a worker gets `size` inputs at once."""
    left = iter(given)
    groups = iter(lambda: list(islice(left, size)), list[GIVEN]())
    with closing(in_order(Call(execute_all), groups, workers, waits=waits)) as finished:
        for results in finished:
            yield from results
