"""How far a node's clocks are from the machine's, in a page of memory that all its processes share.

The page has a version, and two slots of `Offsets`; the version's lowest bit chooses the slot. A change fills the other
slot, and then raises the version. A reader starts again if the version has changed, so it never waits for the writer.
"""

from __future__ import annotations

import ctypes
import os
import threading
import time
from typing import NamedTuple

PAGE = 4096
DRIFT_BITS = 24
CREATE_READABLE, REMOVE = 0o1644, 0
WALL_CLOCKS = (0, 5, 8, 11)
STEADY_CLOCKS = (1, 4, 6, 7, 9)
REALTIME, MONOTONIC = 0, 1


class Offsets(NamedTuple):
    """One slot of the page. `clock_functions.s` computes the same as `of`."""

    skipped_ns: int = 0
    """Added to all clocks."""
    wall_ns: int = 0
    """Added to wall clocks, too."""
    since_ns: int = 0
    """The time from which the wall clock drifts: the machine's, with `skipped_ns`."""
    drift: int = 0
    """The wall clock's rate minus 1, with `DRIFT_BITS` binary places."""

    @property
    def rate(self) -> float:
        return 1.0 + self.drift / (1 << DRIFT_BITS)

    def of(self, clock: int, machine_ns: int) -> int:
        """Return what is added to `clock` when the machine's shows `machine_ns`."""
        if clock in STEADY_CLOCKS:
            return self.skipped_ns
        drifted_ns = (machine_ns + self.skipped_ns - self.since_ns) * self.drift >> DRIFT_BITS
        return self.skipped_ns + self.wall_ns + drifted_ns


class StepBack(NamedTuple):
    """The wall clock was set back by `length_ns` at `at_ns` of the machine's monotonic clock."""

    at_ns: int
    length_ns: int
    wall_ns: int
    """How far it had been ahead, without the skips."""


class SharedOffsets:
    """The writer's end of the page. It is System V shared memory, which a process in any root folder can attach."""

    def __init__(self) -> None:
        library = ctypes.CDLL(None, use_errno=True)
        library.shmat.restype = ctypes.c_long
        self.id: int = library.shmget(0, ctypes.c_size_t(PAGE), CREATE_READABLE)
        address = library.shmat(self.id, None, 0) if self.id >= 0 else -1
        error = ctypes.get_errno()
        library.shmctl(self.id, REMOVE, None)  # it ends with its last process, and can be attached until then
        if address == -1:
            raise OSError(error, f"shared memory: {os.strerror(error)}")
        self._words = (ctypes.c_int64 * 12).from_address(address)
        self._lock = threading.Lock()
        self.current = Offsets()
        self.last_step_back = StepBack(0, 0, 0)
        self._publish(self.current)

    @property
    def version(self) -> int:
        return int(self._words[0])

    def set_wall(self, offset_s: float, rate: float) -> None:
        """Put the wall clock `offset_s` ahead of the other nodes', and let it run at `rate` from now on."""
        with self._lock:
            skipped_ns, drift = self.current.skipped_ns, round((rate - 1.0) * (1 << DRIFT_BITS))
            old_ns, new_ns = self.offset_ns(REALTIME) - skipped_ns, round(offset_s * 1e9)
            if new_ns < old_ns:
                self.last_step_back = StepBack(time.monotonic_ns(), old_ns - new_ns, old_ns)
            self._publish(Offsets(skipped_ns, new_ns, time.time_ns() + skipped_ns, drift))

    def skip(self, length_ns: int) -> None:
        """Move all clocks forward. The wall clock does not drift in this time."""
        with self._lock:
            old = self.current
            self._publish(old._replace(skipped_ns=old.skipped_ns + length_ns, since_ns=old.since_ns + length_ns))

    def offset_ns(self, clock: int) -> int:
        """Return how far the node's `clock` is ahead of the machine's."""
        return self.current.of(clock, time.clock_gettime_ns(clock))

    def _publish(self, offsets: Offsets) -> None:
        version = self.version + 1
        first = 4 + 4 * (version % 2)
        self._words[first : first + 4] = list(offsets)
        self.current = offsets
        self._words[0] = version
