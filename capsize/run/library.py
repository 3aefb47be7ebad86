"""The test `library`: the system's Raft library alone, in virtual time.

Bugs in votes and log conflicts need rare moments on real nodes, and show within seconds on the simulator.
"""

import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path

from capsize.analysis.ignoring import Ignored
from capsize.errors import CapsizeError
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.report.stored_run import StoredRun
from capsize.run.playing import failure_of
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.run.testbeds.library import BATCH_SIZE, simulated_library
from capsize.run.testbeds.scripts import promising
from capsize.run.testbeds.simulated import SimulatedCore, close
from capsize.run.trial import Trial
from capsize.test.interrupts import EndedEarly
from capsize.test.runner import Finished

PREFIX = "library-"
"""Before the names of its anomalies."""
SCRIPTED_RUNS, RANDOM_RUNS = 32, 48


@dataclass(frozen=True, slots=True)
class PlayLibrary:
    """The task that simulates the library, and stores the first invalid simulation below `root`."""

    root: Path
    ignore: tuple[str, ...] = ()
    keeps_pass: bool = False
    """Whether to store a valid simulation if none is invalid, because no other test can give the run a folder."""

    def execute(self, test: Test, /) -> TestResult:
        """Play the most promising scripts, and then random runs."""
        began_s = time.monotonic()
        try:
            testbed = simulated_library(test.config.system, test.config.options)
        except EndedEarly:
            raise
        except CapsizeError as error:  # the driver may need a compiler that the server does not
            return TestResult(Result.SKIPPED, str(error))
        try:
            return replace(self._simulate(testbed, test), seconds=time.monotonic() - began_s)
        finally:
            close(testbed.core)

    def _simulate(self, testbed: SimulatedCore, test: Test) -> TestResult:
        trials, valid = _trials(testbed, test.config.seed), list[Trial]()
        ignored: TestResult | None = None
        while batch := list(islice(trials, BATCH_SIZE)):
            for result in testbed.execute_all(batch):
                if result.valid is True:
                    valid.append(result.trial)
                if result.valid is False and (ignored is None or not result.first_of(self._ignore)):
                    failure = self._failure(self._keep(testbed, result.trial, test))
                    if failure.result == Result.FAILED:
                        return failure
                    ignored = failure
        if ignored is not None:
            return ignored
        if not valid:
            return TestResult(Result.MISSED, f"no simulated run of {testbed.about} proved anything")
        finished = self._keep(testbed, valid[-1], test) if self.keeps_pass else None
        return TestResult(Result.PASSED, f"{testbed.about} was right in {len(valid)} simulated runs", finished=finished)

    @property
    def _ignore(self) -> list[str]:
        return [name.removeprefix(PREFIX) for name in self.ignore if name.startswith(PREFIX)]

    def _keep(self, testbed: SimulatedCore, trial: Trial, test: Test) -> Finished:
        config = test.config
        folder = store.new_folder(self.root, config.folder_name, config.seed, datetime.now(UTC), test.name)
        testbed.keep(trial, folder, testbed.repeat(trial))
        return Finished(config, folder, StoredRun.read(folder).verdict, folder / store.REPORT)

    def _failure(self, finished: Finished) -> TestResult:
        ignored = Ignored.of(finished.verdict, self._ignore)
        played = failure_of(finished.verdict, replace(ignored, names=tuple(PREFIX + name for name in ignored.names)))
        return replace(played, finished=finished, anomaly=f"{PREFIX}{played.anomaly}", is_stall=False)


def _trials(testbed: SimulatedCore, seed: int) -> Iterator[Trial]:
    yield from islice(promising(testbed), SCRIPTED_RUNS)
    yield from map(testbed.generate, range(seed, seed + RANDOM_RUNS))
