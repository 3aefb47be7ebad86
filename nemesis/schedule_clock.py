"""The clock of a schedule. It stands still in liveness mode, so that no fault begins and none is healed."""

import math
import threading

from capsize.history.clock import Clock
from capsize.waiter import Waiter

POLL_S = 0.02


class ScheduleClock:
    """The run's clock without the times in which it was held. Safe from any thread."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._held_since_ns: int | None = None
        self._held_ns = 0

    def now_ns(self) -> int:
        with self._lock:
            return (self._clock.now_ns() if self._held_since_ns is None else self._held_since_ns) - self._held_ns

    @property
    def is_held(self) -> bool:
        """Whether it stands still now."""
        return self._held_since_ns is not None

    @property
    def held_s(self) -> float:
        """How long it has stood still so far."""
        with self._lock:
            lasting_ns = 0 if self._held_since_ns is None else self._clock.now_ns() - self._held_since_ns
            return (self._held_ns + lasting_ns) / 1e9

    def hold(self) -> None:
        """Stop the clock, unless it stands still."""
        with self._lock:
            if self._held_since_ns is None:
                self._held_since_ns = self._clock.now_ns()

    def release(self) -> None:
        """Let the clock go on, unless it runs."""
        with self._lock:
            if self._held_since_ns is not None:
                self._held_ns += self._clock.now_ns() - self._held_since_ns
                self._held_since_ns = None

    def wait_while_held(self, waiter: Waiter) -> bool:
        """Return when the clock runs; False if `waiter` was cancelled while it stood still."""
        return waiter.until(lambda: not self.is_held, math.inf, "the end of a stall", every_s=POLL_S)

    def sleep(self, seconds: float, waiter: Waiter) -> bool:
        """Wait for so many seconds of this clock, and until it runs; return False if `waiter` is cancelled first."""
        while True:
            held_s = self.held_s
            if not waiter.sleep(seconds, "the time of the next fault"):
                return False
            seconds = min(seconds, self.held_s - held_s)  # the part of the wait in which it stood still
            if not self.wait_while_held(waiter):
                return False
            if seconds <= 0:
                return True
