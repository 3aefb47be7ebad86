"""The one way to start a thread of a run, and the one place that learns when a part of capsize ends unexpectedly.

A thread belongs to the supervisor of the thread that made it. `checker/cluster/trouble.py` decides what an end means
for the verdict.
"""

import logging
import threading
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from enum import StrEnum
from typing import TypeVarTuple

from capsize.errors import in_words

logger = logging.getLogger(__name__)
Arguments = TypeVarTuple("Arguments")


class Part(StrEnum):
    """The parts of capsize, grouped by what the servers lose if one ends."""

    WATCHER = "watcher"
    """A thread or process that sends requests, injects faults or observes. The servers lose nothing."""
    SERVICE = "service"
    """A part that provides the servers' network or clocks."""
    STORAGE = "storage"
    """A part that holds the servers' data: the process of a disk, or the agent that owns it."""


@dataclass(frozen=True, slots=True)
class UnexpectedEnd:
    """The end of a part; `reason` is a clause that names it."""

    part: Part
    reason: str


_current: ContextVar[Supervisor | None] = ContextVar("supervisor", default=None)
_running: set[Supervisor] = set()


class Supervisor:
    """Collects the unexpected ends of one run between `start` and `stop`. Safe from any thread."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._ends: list[UnexpectedEnd] = []
        self._listener: Callable[[UnexpectedEnd], object] | None = None
        self._outer: Supervisor | None = None

    def start(self) -> None:
        """Supervise the threads and backends that the calling thread makes from now on."""
        self._outer = _current.get()
        _current.set(self)
        _running.add(self)

    def stop(self) -> None:
        """Ignore all further ends. Safe at any time, and more than once."""
        with self._lock:
            _running.discard(self)
        if _current.get() is self:
            _current.set(self._outer)

    def listen(self, listener: Callable[[UnexpectedEnd], object]) -> None:
        """Call `listener` with each end, also with the earlier ones."""
        with self._lock:
            self._listener = listener
            for end in self._ends:
                listener(end)

    def report(self, end: UnexpectedEnd) -> None:
        """Record an unexpected end and pass it to the listener, unless the same end was already reported."""
        with self._lock:
            if self in _running and end not in self._ends:
                self._ends.append(end)
                if self._listener is not None:
                    self._listener(end)


class Reporter:
    """Reports unexpected ends to the supervisor of the thread that created this reporter.

    A thread of a pool has no supervisor. A reporter that is created there reports to all running supervisors.
    """

    def __init__(self) -> None:
        self.own = _current.get()
        self.supervisors = tuple(_running) if self.own is None else (self.own,)

    def __call__(self, part: Part, reason: str) -> None:
        for supervisor in self.supervisors:
            supervisor.report(UnexpectedEnd(part, reason))


class SupervisedThread(threading.Thread):
    """A daemon thread that calls `task`. If that raises, the run cannot be valid."""

    def __init__(
        self, name: str, task: Callable[[*Arguments], object], *arguments: *Arguments, part: Part = Part.WATCHER
    ) -> None:
        super().__init__(name=name, target=task, args=arguments, daemon=True)
        self._part = part
        self._report = Reporter()

    def run(self) -> None:
        _current.set(self._report.own)
        try:
            super().run()
        except BaseException as error:
            if not self._report.supervisors:
                raise
            logger.exception("a bug of capsize")
            self._report(self._part, f"capsize's thread {self.name!r} failed: {in_words(error)}")
