"""Starts and ends drivers for `capsize simulate --coverage`: a driver writes its counters only when it exits."""

from collections.abc import Generator, Sequence
from contextlib import contextmanager

from capsize.run.testbeds.simulated import SimulatedCore, close
from capsize.run.trial import Trial, TrialResult
from capsize.simulator.coverage.counters import Counters, collect_counters


@contextmanager
def measuring(core: str, files: str | None) -> Generator[Counters | None]:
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


def execute_and_close(testbed: SimulatedCore, trials: Sequence[Trial]) -> list[TrialResult]:
    """Simulate a group of runs, and end the driver, so that its counters are written, also in a worker."""
    try:
        return testbed.execute_all(trials)
    finally:
        close(testbed.core)
