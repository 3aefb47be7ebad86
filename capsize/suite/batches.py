"""Lets workers run several trials as one task, where a testbed can simulate them side by side.

groups = Groups(workers)
groups.submit(testbed, trial)         waits a moment for others, then all go to a worker together
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Generator, Sequence
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol, TypeVar, runtime_checkable

from capsize.run import interrupts
from capsize.simulator.drivers.reference import WORD
from capsize.suite.trial import Trial, TrialResult
from capsize.suite.workers import InProcess, Task, Workers, in_order

RESULT = TypeVar("RESULT", covariant=True)
MAX_GROUP_SIZE = 16
REFERENCE_GROUP_SIZE = 4
GATHER_S = 0.02
"""How long a group waits for one more trial."""


@runtime_checkable
class RunsGroups(Protocol):
    """A testbed that runs several trials faster together."""

    def execute_all(self, trials: Sequence[Trial]) -> list[TrialResult]: ...


@dataclass(frozen=True, slots=True)
class GroupTask:
    """The task of a whole group."""

    testbed: RunsGroups

    def execute(self, trials: Sequence[Trial], /) -> list[TrialResult]:
        """Return the results, in the order of the trials."""
        return self.testbed.execute_all(trials)


class Groups:
    """Workers that get groups of trials, and single other tasks."""

    def __init__(self, workers: Workers, *, max_size: int = MAX_GROUP_SIZE) -> None:
        self._workers, self._max_size = workers, max_size
        self._waiting: queue.SimpleQueue[tuple[Task[Any, Any], Any, Future[Any]] | None] = queue.SimpleQueue()
        self._interruption = interrupts.Interruption()
        self._thread = threading.Thread(target=self._send, daemon=True)
        self._thread.start()

    @property
    def size(self) -> int:
        """How many tasks there is room for."""
        return self._workers.size * self._max_size

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task soon."""
        future: Future[RESULT] = Future()
        self._waiting.put((task, given, future))
        return future

    def end(self, by: str) -> None:
        """End running tasks early because of the signal `by`."""
        self._interruption.end(by)
        self._workers.end(by)

    def close(self) -> None:
        """Finish what was submitted."""
        self._waiting.put(None)
        self._thread.join()

    def _send(self) -> None:
        interrupts.innermost[threading.get_ident()] = self._interruption  # signals do not reach this thread
        try:
            self._send_all()
        finally:
            del interrupts.innermost[threading.get_ident()]

    def _send_all(self) -> None:
        while (first := self._waiting.get()) is not None:
            group = [first]
            last = False
            while len(group) < self._max_size and not last:
                try:
                    more = self._waiting.get(timeout=GATHER_S)
                except queue.Empty:
                    break
                last = more is None
                if more is not None:
                    group.append(more)
            self._start(group)
            if last:
                return

    def _start(self, group: Sequence[tuple[Task[Any, Any], Any, Future[Any]]]) -> None:
        together = [item for item in group if hasattr(item[0], "execute_all")]
        for task, given, future in group:
            if not hasattr(task, "execute_all"):
                self._workers.submit(task, given).add_done_callback(partial(_copy_outcome, future))
        if together:
            testbed: Any = together[0][0]
            sent = self._workers.submit(GroupTask(testbed), [given for _, given, _ in together])
            sent.add_done_callback(partial(_distribute_results, [future for *_, future in together]))


def _copy_outcome(future: Future[Any], done: Future[Any]) -> None:
    error = done.exception()
    if error is not None:
        future.set_exception(error)
    else:
        future.set_result(done.result())


def _distribute_results(futures: Sequence[Future[Any]], done: Future[Any]) -> None:
    error = done.exception()
    for index, future in enumerate(futures):
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(done.result()[index])


def group_size(core: str) -> int:
    """Return how many trials go to a worker together. It is the same for any number of workers, and so are results.

    Only a driver behind a pipe gains by large groups. Small ones share the work more evenly.
    """
    return REFERENCE_GROUP_SIZE if core == WORD else MAX_GROUP_SIZE


def in_groups(
    testbed: RunsGroups, trials: Sequence[Trial], workers: Workers, size: int = MAX_GROUP_SIZE
) -> Generator[TrialResult, None, None]:
    """Yield the results in order, from groups of runs that share a driver. A single group runs in this process."""
    groups = [trials[begin : begin + size] for begin in range(0, len(trials), size)]
    with closing(in_order(workers if len(groups) > 1 else InProcess(), GroupTask(testbed), groups)) as finished:
        try:
            for _, future in finished:
                yield from future.result()
        except BaseException:  # do not wait for runs that are under way
            workers.end("SIGTERM")
            raise
