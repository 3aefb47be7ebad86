"""The clock of a run: the controller's monotonic clock, in nanoseconds since the run began."""

import time
from typing import Protocol


class Clock(Protocol):
    """A source of times; tests inject their own."""

    def now_ns(self) -> int:
        """Return nanoseconds since the clock's origin."""
        ...


class MonotonicClock:
    """This machine's monotonic clock; it starts at 0 when it is created, at `origin_ns` of the machine."""

    def __init__(self) -> None:
        self.origin_ns = time.monotonic_ns()

    def now_ns(self) -> int:
        return time.monotonic_ns() - self.origin_ns


def wall_offset_ns() -> int:
    """Return how far this machine's wall clock is ahead of its monotonic one: constant unless the wall clock is set."""
    readings: list[tuple[int, int]] = []
    for _ in range(9):  # the process may lose its CPU between two readings
        before, wall, after = time.monotonic_ns(), time.time_ns(), time.monotonic_ns()
        readings.append((after - before, wall - (before + after) // 2))
    return min(readings)[1]
