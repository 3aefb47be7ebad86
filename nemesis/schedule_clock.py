"""The clock of a schedule. It stands still in liveness mode, so that no fault begins and none is healed."""

from __future__ import annotations

import threading

from capsize.history.clock import Clock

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

    def wait_while_held(self, ending: threading.Event) -> bool:
        """Return when the clock runs; False if `ending` was set while it stood still."""
        while self.is_held:
            if ending.wait(POLL_S):
                return False
        return True

    def sleep(self, seconds: float, ending: threading.Event) -> bool:
        """Wait for so many seconds of this clock, and until it runs; return False if `ending` is set first."""
        while True:
            held_s = self.held_s
            if ending.wait(max(0.0, seconds)):
                return False
            seconds = min(seconds, self.held_s - held_s)  # the part of the wait in which it stood still
            if not self.wait_while_held(ending):
                return False
            if seconds <= 0:
                return True
