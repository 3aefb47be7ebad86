"""Shrinks a simulated finding and measures its rate. It continues from the finding that is already in the file."""

import math
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from capsize.diagnosis.catalog import anomaly_name
from capsize.finding.file import Finding
from capsize.finding.fresh_seeds import GROUP_SIZE, run_fresh_seeds, tally_of_result
from capsize.finding.outcome import are_related
from capsize.finding.rate import ENOUGH_FAILURES, Tally
from capsize.finding.reproducer import SimulatedReproducer
from capsize.finding.shrink.destination import Destination
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import Trial
from capsize.run.workers import Workers

RATE_FIRST = 0.3
"""Up to this share of the time goes to the rate before shrinking begins. A small trial alone confirms no fix."""


class SimulatedSearch:
    """Improves a finding step by step, and offers each step to `out`. `saved` is what that file has."""

    def __init__(
        self, testbed: SimulatedCore, finding: Finding, out: Destination, log: Callable[[str], object]
    ) -> None:
        self._testbed, self._finding, self._out, self._log = testbed, finding, out, log
        self._alarm = finding.anomaly
        self.saved = out.earlier or out.offer(finding)

    def resume(self) -> bool:
        """Take the smallest known trial that still shows the anomaly. Return False if none does."""
        now, earlier, anomaly = self._testbed.fingerprint(), self.saved, self._finding.anomaly
        assert isinstance(earlier.reproducer, SimulatedReproducer)
        for trial in (earlier.reproducer.trial, *self._reproducer.exact_trials):
            alarms = [name for name in self._testbed.execute(trial).alarms if are_related(anomaly, anomaly_name(name))]
            if alarms:
                self._alarm = next((name for name in alarms if anomaly_name(name) == anomaly), alarms[0])
                tally = earlier.tally if earlier.fingerprint == now["program"] else Tally()
                self._finding = replace(
                    self._finding,
                    tally=tally,
                    run_s=earlier.run_s,
                    fingerprint=now["program"],
                    capsize_digest=now["capsize"],
                    reproducer=replace(self._reproducer, trial=trial),
                )
                return True
        return False

    def run(self, workers: Workers, seconds: float) -> None:
        """Measure and shrink. Raises EndedEarly after a signal, or at the time limit."""
        failures = self._finding.tally.came_back + ENOUGH_FAILURES
        self._measure(workers, failures, RATE_FIRST * seconds)
        smallest = self._testbed.shrink(self._reproducer.trial, self._alarm, on_smaller=self._take)
        if smallest is not None:
            self._take(smallest.trial)
        self._measure(workers, failures, math.inf)

    @property
    def _reproducer(self) -> SimulatedReproducer:
        assert isinstance(self._finding.reproducer, SimulatedReproducer)
        return self._finding.reproducer

    def _take(self, trial: Trial) -> None:
        if trial.size != self._reproducer.trial.size:
            self._log(f"smaller   {trial.size}")
        self._save(replace(self._finding, reproducer=replace(self._reproducer, trial=trial)))

    def _measure(self, workers: Workers, failures: int, seconds: float) -> None:
        """Run fresh seeds until the rate rests on this many failures, or the time is over."""
        tally, began_s = self._finding.tally, time.monotonic()
        if tally.came_back >= failures:
            return
        with closing(run_fresh_seeds(self._reproducer, self._testbed, workers, tally.tries)) as results:
            for number, result in enumerate(results, start=1):
                tally += tally_of_result(self._finding.anomaly, result)
                if number % GROUP_SIZE:
                    continue
                took_s = time.monotonic() - began_s
                if tally.came_back > self._finding.tally.came_back or number.bit_count() == 1:
                    self._log(f"measure   {tally} fresh seeds fail")
                self._save(replace(self._finding, tally=tally, run_s=round(took_s / number, 3)))
                if tally.came_back >= failures or took_s > seconds:
                    return

    def _save(self, finding: Finding) -> None:
        self._finding, self.saved = finding, self._out.offer(finding)
