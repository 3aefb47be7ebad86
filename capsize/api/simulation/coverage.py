"""Starts and ends drivers for `capsize simulate --coverage`: a driver writes its counters only when it exits."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from capsize.simulator.coverage.counters import Counters, collect_counters
from capsize.suite.testbeds.simulated import SimulatedCore, close
from capsize.suite.trial import Trial, TrialResult


@contextmanager
def measuring(core: str, files: str | None) -> Generator[Counters | None, None, None]:
    """Yield the counters of the driver `core` for these files; None without --coverage."""
    if files is None:
        yield None
        return
    close(core)
    with collect_counters(core, files) as counters:
        try:
            yield counters
        finally:
            close(core)


def reset(counters: Counters) -> None:
    """Forget what the preparations reached. Raises UsageError now if the counters could not be read after the runs."""
    close(counters.command)
    counters.take()


@dataclass(frozen=True, slots=True)
class DriverPerGroup:
    """Ends the driver after each group of runs, so that its counters are written, also in a worker."""

    testbed: SimulatedCore

    def execute_all(self, trials: Sequence[Trial]) -> list[TrialResult]:
        """Simulate trials side by side, and check them."""
        try:
            return self.testbed.execute_all(trials)
        finally:
            close(self.testbed.core)
