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
from capsize.campaign.finding.reproducer import RealReproducer, SimulatedReproducer
from capsize.campaign.finding.sources import finding_of_run, schedule_of
from capsize.campaign.finding.time_limit import time_limit
from capsize.campaign.shrink import tries
from capsize.campaign.shrink.conclusion import conclude, simplest_failure
from capsize.campaign.shrink.destination import Destination
from capsize.campaign.shrink.other_workloads import other_workloads
from capsize.campaign.shrink.search import Search
from capsize.campaign.shrink.simulated_search import SimulatedSearch
from capsize.campaign.shrink.tries import PlannedTry, Try, TryLog
from capsize.campaign.testbeds.simulated import close_drivers
from capsize.campaign.trial import TrialResult
from capsize.campaign.workers import Workers
from capsize.history import store
from capsize.run.interrupts import EndedEarly
from capsize.run.origin.provenance import commit
from capsize.text.formatting import count
from capsize.text.progress_lines import warning
from capsize.version import __version__

TRIES = "tries"
"""The folder of the store for the tries. It is a store of its own, so `store/latest` stays the run that is shrunk."""


@dataclass(slots=True)
class Shrinking:
    """One session. Its paths are absolute; `finding` and `evidence` are the best result so far."""

    run: Path
    finding: Finding
    out: Destination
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
    has_reproduced: bool = False
    """Whether the program that is tested now has shown the anomaly in a fresh try, or in the simulated trial."""
    _directory: Path = field(init=False)

    def __post_init__(self) -> None:
        self.evidence, self._directory = self.run, self.finding.directory

    @property
    def _runs(self) -> Path:
        return self.root / TRIES / self.run.name

    def shrink(self, seconds: float, workers: str, *, accept: Tally | None = None) -> None:
        """Search until nothing is left to try, the time is over, or a signal comes."""
        reproducer = self.finding.reproducer
        store.make_store(self.root)
        with self.finding.in_directory(), reproducer.open_workers(workers, self.log) as pool:
            if isinstance(reproducer, SimulatedReproducer):
                self._shrink_simulated(reproducer, seconds, pool)
            else:
                self._shrink_real(reproducer, seconds, pool, accept)

    @property
    def kept_earlier(self) -> bool:
        """Whether the file still has the finding of an earlier session, because this one found nothing better."""
        return self.finding is self.out.earlier

    def _shrink_real(self, reproducer: RealReproducer, seconds: float, workers: Workers, accept: Tally | None) -> None:
        anomaly, (fixed, original) = self.finding.anomaly, reproducer.split()
        testbed, base = fixed.testbed(self._runs, "runs"), fixed.trial
        stored = replace(original, schedule=schedule_of(self.run))
        result = TrialResult(stored.applied_to(base), False, (anomaly,), (), original.time_limit_s, self.run.name)
        first = Try(stored, tries.Purpose.SEARCH, observe(anomaly, result, self.run.parent))
        about = {"scenario": reproducer.to_json(), "anomaly": anomaly, "capsize": [__version__, commit()]}
        log = TryLog(self.run / tries.FILE, about=about)
        workloads = other_workloads(reproducer.config, first.outcome.witness)
        search = Search(original, first, log, accept=accept, workloads=workloads)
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
                    outcome = observe(anomaly, future.result(), self._runs / "runs", guilty=search.guilty_scenarios)
                    self._record(search, planned, outcome, end_s)
                    self._save(search, anomaly, fixed)
            self.ended_by = interruption.by or None

    def _record(self, search: Search, planned: PlannedTry, outcome: Outcome, end_s: float) -> None:
        self.new_tries += 1
        if search.record(planned, outcome):
            self.log(warning("the tested program has changed, so the earlier tries no longer count"))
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

    def _save(self, search: Search, anomaly: str, fixed: RealReproducer) -> None:
        concluded = conclude(search, anomaly, fixed, self._directory)
        self.finding, self.has_reproduced = self.out.offer(concluded), concluded.tally.came_back > 0
        self.tries = search.log.tries
        folder = self._runs / "runs" / simplest_failure(search.failures_of_best, self.finding.anomaly).outcome.run
        self.evidence = folder if folder.is_dir() else self.run

    def _shrink_simulated(self, reproducer: SimulatedReproducer, seconds: float, workers: Workers) -> None:
        close_drivers()
        testbed = reproducer.testbed(self.root, TRIES)
        search = SimulatedSearch(testbed, self.finding, self.out, self.log)
        self.has_reproduced = search.resume()
        if self.has_reproduced:
            with time_limit(seconds, workers) as interruption, contextlib.suppress(EndedEarly):
                search.run(workers, seconds)
            self.ended_by = interruption.by or None
        self.finding = search.saved
        if self.has_reproduced and not self.kept_earlier:
            trial, self.evidence = self.finding.reproducer.trial, self._runs
            testbed.keep(trial, self.evidence, testbed.command(trial, self.evidence))
