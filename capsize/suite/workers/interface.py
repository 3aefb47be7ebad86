"""What all kinds of workers offer, and the simplest kind: this process."""

from __future__ import annotations

import itertools
from collections import deque
from collections.abc import Generator, Iterable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any, Protocol, TypeVar

GIVEN = TypeVar("GIVEN", contravariant=True)
RESULT = TypeVar("RESULT", covariant=True)


class Task(Protocol[GIVEN, RESULT]):
    """Work for any process: it can be pickled, and writes files only below its `root`, if it has one."""

    def execute(self, given: GIVEN, /) -> RESULT:
        """Do the work for one input."""
        ...


class Workers(Protocol):
    """Runs up to `size` tasks at a time. The size may change."""

    @property
    def size(self) -> int: ...

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task; may return only after the task has ended."""
        ...

    def end(self, by: str) -> None:
        """End running tasks early because of the signal `by`, and start no waiting ones."""
        ...


class InProcess:
    """Runs one task after the other in this process."""

    size = 1

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Run the task now."""
        future: Future[RESULT] = Future()
        try:
            future.set_result(task.execute(given))
        except Exception as error:  # raised by `result()`
            future.set_exception(error)
        return future

    def end(self, by: str) -> None:
        """Do nothing: the running task received the signal itself."""


def in_order(
    workers: Workers, task: Task[GIVEN, RESULT], given: Iterable[GIVEN]
) -> Generator[tuple[GIVEN, Future[RESULT]], None, None]:
    """Yield each of `given` with its finished future, in order, with as many tasks running as `workers` has room for.

    Inputs are taken from `given` only when there is room. Closing the generator waits for running tasks.
    """
    left = iter(given)
    started: deque[tuple[GIVEN, Future[RESULT]]] = deque()
    try:
        while True:
            running = [future for _, future in started if not future.done()]
            if started and started[0][1].done():
                yield started.popleft()
            elif len(running) < workers.size and (taken := list(itertools.islice(left, 1))):
                started.append((taken[0], workers.submit(task, taken[0])))
            elif running:
                wait(running, return_when=FIRST_COMPLETED)
            else:
                return
    except KeyboardInterrupt:
        workers.end("SIGINT")
        raise
    finally:
        wait([future for _, future in started])
