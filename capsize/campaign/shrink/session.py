"""`capsize shrink`: runs the search for one stored run, and keeps the best finding on disk."""

from __future__ import annotations

import contextlib
import shutil
import time
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.campaign.finding.file import FILE, Finding
from capsize.campaign.finding.outcome import Outcome, are_related, observe
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.scenario import RealScenario, SimulatedScenario
from capsize.campaign.finding.sources import finding_of_run, schedule_of
from capsize.campaign.finding.time_limit import time_limit
from capsize.campaign.shrink import tries
from capsize.campaign.shrink.conclusion import conclude, simplest_failure
from capsize.campaign.shrink.search import Search
from capsize.campaign.shrink.tries import PlannedTry, Try, TryLog
from capsize.campaign.trial import Trial, TrialResult
from capsize.campaign.workers import InProcess, Workers, open_workers
from capsize.diagnosis.catalog import anomaly_name
from capsize.history import store
from capsize.run.interrupts import EndedEarly
from capsize.run.provenance import commit
from capsize.text.formatting import count
from capsize.version import __version__

TRIES = "tries"
"""The folder of the store for the tries. It is a store of its own, so `store/latest` stays the run that is shrunk."""


@dataclass(slots=True)
class Shrinking:
    """One session. Its paths are absolute; `finding` and `evidence` are the best result so far."""

    run: Path
    finding: Finding
    out: Path
    root: Path
    log: Callable[[str], object]
    evidence: Path = field(init=False)
    """The run with the simplest failure."""
    tries: list[Try] = field(default_factory=list[Try])
    """All tries on real nodes, also those of earlier sessions."""
    new_tries: int = 0
    others: dict[str, Path] = field(default_factory=dict[str, Path])
    """The runs in which unrelated anomalies showed, by the anomaly."""
    ended_by: str | None = None
    """The signal or the limit that ended the search early."""

    def __post_init__(self) -> None:
        self.evidence = self.run

    @property
    def _runs(self) -> Path:
        return self.root / TRIES / self.run.name

    def shrink(self, seconds: float, workers: str, *, accept: Tally | None = None) -> None:
        """Search until nothing is left to try, the time is over, or a signal comes."""
        scenario = self.finding.scenario
        store.make_store(self.root)
        with self.finding.in_directory():
            if isinstance(scenario, SimulatedScenario):
                self._shrink_simulated(scenario, seconds)
                return
            with open_workers(workers, self.log, clusters=[scenario.config]) as pool:
                self._shrink_real(scenario, seconds, pool, accept)

    def _shrink_real(self, scenario: RealScenario, seconds: float, workers: Workers, accept: Tally | None) -> None:
        anomaly, (fixed, original) = self.finding.anomaly, scenario.split()
        testbed, base = fixed.testbed(self._runs, "runs"), fixed.trial
        stored = replace(original, schedule=schedule_of(self.run))
        result = TrialResult(stored.applied_to(base), False, (anomaly,), (), original.time_limit_s, self.run.name)
        first = Try(stored, tries.Purpose.SEARCH, observe(anomaly, result, self.run.parent))
        about = {"scenario": scenario.to_json(), "anomaly": anomaly, "capsize": [__version__, commit()]}
        search = Search(original, first, TryLog(self.run / tries.FILE, about=about), accept=accept)
        if search.log.tries:
            self.log(f"continue  after {count(len(search.log.tries), 'earlier try', 'earlier tries')}")
        self._save(search, anomaly, fixed)
        running: dict[Future[TrialResult], PlannedTry] = {}
        end_s = time.monotonic() + seconds
        with time_limit(seconds, workers) as interruption:
            while True:
                while not interruption.by and len(running) < workers.size:
                    planned = search.next_try(end_s - time.monotonic(), seconds, list(running.values()))
                    if planned is None:
                        break
                    task = testbed if planned.candidate is original else testbed.for_variants()
                    running[workers.submit(task, planned.candidate.applied_to(base))] = planned
                if not running:
                    break
                for future in wait(running, return_when=FIRST_COMPLETED).done:
                    planned = running.pop(future)
                    if interruption.by:  # counting only the failures among the runs that were cut would raise the rate
                        continue
                    self._record(search, planned, observe(anomaly, future.result(), self._runs / "runs"), end_s)
                    self._save(search, anomaly, fixed)
            self.ended_by = interruption.by or None

    def _record(self, search: Search, planned: PlannedTry, outcome: Outcome, end_s: float) -> None:
        self.new_tries += 1
        if search.record(planned, outcome):
            self.log("warning   the tested program has changed, so the earlier tries no longer count")
        minutes, seconds = divmod(max(0, round(end_s - time.monotonic())), 60)
        self.log(f"{planned.purpose:<9} {minutes}:{seconds:02} left · {planned.candidate}: {outcome}")
        folder = self._runs / "runs" / outcome.run
        new = [name for name in outcome.unrelated if not any(are_related(name, known) for known in self.others)]
        if outcome.came_back or not outcome.run:
            return
        if new:
            self.others[new[0]] = folder
            finding_of_run(folder, new[0]).write(folder / FILE)
        else:
            shutil.rmtree(folder, ignore_errors=True)

    def _save(self, search: Search, anomaly: str, fixed: RealScenario) -> None:
        self.finding = conclude(search, anomaly, fixed, self.finding.directory)
        self.finding.write(self.out)
        self.tries = search.log.tries
        folder = self._runs / "runs" / simplest_failure(search.failures_of_best, self.finding.anomaly).outcome.run
        self.evidence = folder if folder.is_dir() else self.run

    def _shrink_simulated(self, scenario: SimulatedScenario, seconds: float) -> None:
        self.finding.write(self.out)
        testbed = scenario.testbed(self.root, TRIES)
        fingerprint = testbed.fingerprint()["driver"]

        def save(trial: Trial) -> None:
            if trial.size != self.finding.scenario.trial.size:
                self.log(f"smaller   {trial.size}")
            self.finding = replace(self.finding, scenario=replace(scenario, trial=trial), fingerprint=fingerprint)
            self.finding.write(self.out)

        with time_limit(seconds, InProcess()) as interruption, contextlib.suppress(EndedEarly):
            alarms = testbed.execute(scenario.trial).alarms
            alarm = next((name for name in alarms if anomaly_name(name) == self.finding.anomaly), None)
            smallest = None if alarm is None else testbed.shrink(scenario.trial, alarm, on_smaller=save)
            if smallest is None:
                self.finding = replace(self.finding, tally=Tally(0, 1))
                return
            save(smallest.trial)
        self.ended_by = interruption.by or None
        trial, self.evidence = self.finding.scenario.trial, self._runs
        testbed.keep(trial, self.evidence, testbed.command(trial, self.evidence))
