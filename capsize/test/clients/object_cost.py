"""Slows the creation of objects down if they are expensive, as when each is a Raft group or a table of its own."""

import threading
from collections import deque
from statistics import median

from capsize.history.operation import Value

MIN_SAMPLES, MAX_SAMPLES = 8, 64
FACTOR, MIN_EXTRA_S = 5, 0.01
"""Objects are expensive if their first command takes this many times as long as later ones, and this much longer."""
EXPENSIVE_EVERY_S = 0.7


class ObjectCost:
    """Safe from any thread."""

    def __init__(self) -> None:
        self._first_s, self._later_s = deque[float](maxlen=MAX_SAMPLES), deque[float](maxlen=MAX_SAMPLES)
        self._keys: set[Value] = set()
        self._next_s = 0.0
        self._lock = threading.Lock()

    def note(self, key: Value, seconds: float) -> None:
        """Take the time of a command that succeeded."""
        with self._lock:
            (self._later_s if key in self._keys else self._first_s).append(seconds)
            self._keys.add(key)

    def reserve(self, now_s: float) -> float:
        """Return how long the caller has to wait before it uses a new object."""
        with self._lock:
            if min(len(self._first_s), len(self._later_s)) < MIN_SAMPLES:
                return 0.0
            if median(self._first_s) < FACTOR * median(self._later_s) + MIN_EXTRA_S:
                return 0.0
            self._next_s = max(self._next_s + EXPENSIVE_EVERY_S, now_s)
            return self._next_s - now_s
