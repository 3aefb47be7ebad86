"""The one way to wait during a run: a wait can be woken and cancelled, and its seconds are recorded with its reason.

A reason completes "waiting for …", and names no node or key: it becomes a key of `run.json`.
"""

import contextlib
import copy
import math
import queue
import threading
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Self

Pause = float | Callable[[], float]
"""Seconds, or a function that returns them for each pause."""

POLL_S = 0.05
IDLE = "idle"
"""The reason of a pause that delays nothing, such as that between two requests of a client. It is not recorded."""

Alarm = queue.SimpleQueue[None]
"""What a waiting thread blocks on. Unlike an event or a condition, a signal handler can use it without a deadlock."""


class WaitTimes:
    """The seconds that a run has waited, by reason. Where waits are nested, each second counts for the innermost."""

    def __init__(self) -> None:
        self._main_thread = threading.get_ident()
        self._lock = threading.Lock()
        self._seconds: dict[str, dict[str, float]] = {"run": {}, "background": {}}
        self._local = threading.local()

    @property
    def thread_total_s(self) -> float:
        """All seconds that the calling thread has added."""
        return getattr(self._local, "total_s", 0.0)

    def add(self, reason: str, seconds: float) -> None:
        """Add a wait of the calling thread."""
        self._local.total_s = self.thread_total_s + seconds
        with self._lock:
            by_reason = self._seconds["run" if threading.get_ident() == self._main_thread else "background"]
            by_reason[reason] = by_reason.get(reason, 0.0) + seconds

    def to_json(self) -> dict[str, dict[str, float]]:
        """Return the waits of the thread that drives the run, and the sums of all other threads; the longest first."""
        with self._lock:
            return {threads: _longest_first(by_reason) for threads, by_reason in self._seconds.items()}


def _longest_first(by_reason: dict[str, float]) -> dict[str, float]:
    ordered = sorted(by_reason.items(), key=lambda item: -item[1])
    return {reason: round(seconds, 2) for reason, seconds in ordered if round(seconds, 2) > 0}


class Waiter:
    """Waits for a time, a condition or threads. Any thread may use it; a signal handler may `cancel` it.

    All waiters of a run derive from one, and share its `times`.

    >>> waiter = Waiter()
    >>> waiter.until(lambda: True, 60, "a leader")
    True
    >>> child = waiter.child()
    >>> waiter.cancel()
    >>> child.sleep(60, "a timer")
    False
    """

    def __init__(self) -> None:
        self.times = WaitTimes()
        self._ancestors: tuple[Waiter, ...] = ()
        self._alarms: set[Alarm] = set()
        self._is_cancelled = False

    def child(self) -> Self:
        """Return a waiter that is woken and cancelled with this one, and can also be woken or cancelled alone."""
        child = self.detached()
        child._ancestors = (self, *self._ancestors)
        return child

    def detached(self) -> Self:
        """Return a waiter of the same run that outlives this one, for work that must finish, such as healing."""
        other = copy.copy(self)
        other._ancestors, other._alarms, other._is_cancelled = (), set(), False
        return other

    @property
    def is_cancelled(self) -> bool:
        """Whether every wait returns at once."""
        return self._is_cancelled or any(ancestor._is_cancelled for ancestor in self._ancestors)

    def cancel(self) -> None:
        """End the current waits, and all later ones."""
        self._is_cancelled = True
        self.wake()

    def wake(self) -> None:
        """Make each `until` test its condition now. A `sleep` continues."""
        for alarm in self._alarms.copy():
            alarm.put(None)

    def now_s(self) -> float:
        """Return the time of the clock that the waits follow."""
        return time.monotonic()

    def sleep(self, seconds: float, reason: str) -> bool:
        """Wait for `seconds`; return False if cancelled."""
        self.until(lambda: False, seconds, reason, every_s=math.inf)
        return not self.is_cancelled

    def until(self, condition: Callable[[], object], timeout_s: float, reason: str, *, every_s: Pause = POLL_S) -> bool:
        """Wait until `condition` returns something true; return False after the timeout, or if cancelled.

        The condition is tested at once, after each pause of `every_s`, at each `wake`, and at the timeout.
        """
        deadline_s = self.now_s() + timeout_s
        with self.measure(reason), self._alarm() as alarm:
            while not condition():
                left_s = deadline_s - self.now_s()
                if left_s > 0 and not self.is_cancelled:
                    self._block(alarm, min(left_s, every_s() if callable(every_s) else every_s))
                if left_s <= 0 or self.is_cancelled:
                    return False
        return True

    def result_of[T](
        self, condition: Callable[[], T], timeout_s: float, reason: str, *, every_s: Pause = POLL_S
    ) -> T | None:
        """Like `until`, but return the first true result of `condition`; None after the timeout, or if cancelled.

        >>> Waiter().result_of(lambda: "n1", 60, "a leader"), Waiter().result_of(lambda: "", 0, "a leader")
        ('n1', None)
        """
        results: list[T] = []

        def holds() -> bool:
            results[:] = [condition()]
            return bool(results[0])

        return results[0] if self.until(holds, timeout_s, reason, every_s=every_s) else None

    def ticks(self, every_s: float) -> Iterator[None]:
        """Yield after each pause of `every_s` until cancelled: the loop of a thread in the background."""
        while self.sleep(every_s, IDLE):
            yield

    def join(self, threads: Iterable[threading.Thread], timeout_s: float, reason: str) -> bool:
        """Wait until these threads have ended; return False after the timeout, or if cancelled."""
        deadline_s = time.monotonic() + timeout_s  # threads need real time, even where a test replaces `now_s`
        with self.measure(reason):
            for thread in threads:
                while thread.is_alive():
                    left_s = deadline_s - time.monotonic()
                    if left_s <= 0 or self.is_cancelled:
                        return False
                    thread.join(min(left_s, POLL_S))
        return True

    @contextlib.contextmanager
    def measure(self, reason: str) -> Generator[None]:
        """Record the time of a block that waits in another way, such as for the answer of a node."""
        began_s, total_before_s = self.now_s(), self.times.thread_total_s
        try:
            yield
        finally:
            if reason != IDLE:
                nested_s = self.times.thread_total_s - total_before_s
                self.times.add(reason, self.now_s() - began_s - nested_s)

    @contextlib.contextmanager
    def _alarm(self) -> Generator[Alarm]:
        alarm, waiters = Alarm(), (self, *self._ancestors)
        try:
            for waiter in waiters:
                waiter._alarms.add(alarm)
            yield alarm
        finally:
            for waiter in waiters:
                waiter._alarms.discard(alarm)

    def _block(self, alarm: Alarm, seconds: float) -> None:
        """Block until the alarm rings, for at most `seconds`. Tests replace this and `now_s` for virtual time."""
        with contextlib.suppress(queue.Empty):
            alarm.get(timeout=min(seconds, 3600))
            for _ in range(alarm.qsize()):
                alarm.get_nowait()
