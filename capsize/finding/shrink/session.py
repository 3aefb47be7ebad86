"""`capsize shrink`: runs the search for one stored run, and keeps the best finding on disk."""

import contextlib
import math
import shutil
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from pathlib import Path

from capsize.finding.file import FILE, Finding
from capsize.finding.outcome import Outcome, are_related
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer, SimulatedReproducer
from capsize.finding.shrink import tries
from capsize.finding.shrink.destination import Destination
from capsize.finding.shrink.real_search import RealSearch, TryJob
from capsize.finding.shrink.simulated_search import SimulatedSearch
from capsize.finding.shrink.tries import Purpose, Try, TryLog
from capsize.finding.sources import finding_of_run
from capsize.finding.time_limit import time_limit, usable_s
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.run.loop import play
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.testbeds.simulated import close_drivers
from capsize.run.workers import Workers
from capsize.test.interrupts import EndedEarly, Interruption
from capsize.test.origin.provenance import commit
from capsize.text.formatting import count
from capsize.text.progress_lines import warning
from capsize.version import __version__

TRIES = "tries"
"""The folder of the store for the tries. It is a store of its own, so `store/latest` stays the run that is shrunk."""
RUNS = "runs"
SPARE_TIME = 1.5
"""The factor on the time that shrink recommends: tries differ in their length."""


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
    needs_s: int = 0
    """The --for with which a further session measures enough for `replay`; 0 if the tries so far have."""

    def __post_init__(self) -> None:
        self.evidence = self.run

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
        about = {"scenario": reproducer.to_json(), "anomaly": self.finding.anomaly, "capsize": [__version__, commit()]}
        log = TryLog(self.run / tries.FILE, about=about)
        if log.tries:
            self.log(f"continue  after {count(len(log.tries), 'earlier try', 'earlier tries')}")
        real = RealSearch(self.finding, self.run, PlayTest(self._runs), RUNS, log, accept=accept)
        self.save(real, workers)
        with time_limit(seconds, workers) as interruption:
            supply = _Tries(self, real, workers, seconds, time.monotonic() + usable_s(seconds), interruption)
            supply.warn_if_too_short()
            play(supply, workers, interruption)
        self.ended_by = interruption.by or None

    def save(self, real: RealSearch, workers: Workers) -> None:
        """Take the best result of the tries so far."""
        concluded, failure = real.conclusion()
        self.finding, self.has_reproduced = self.out.offer(concluded), concluded.tally.came_back > 0
        self.tries = real.search.log.tries
        self.needs_s = 10 * math.ceil(SPARE_TIME * real.missing_s(workers.size) / 10)
        folder = self._runs / RUNS / failure.outcome.run
        self.evidence = folder if folder.is_dir() else self.run

    def keep_or_remove(self, outcome: Outcome) -> None:
        """Remove the run of a try, unless it shows the anomaly, or is the first to show another one."""
        if outcome.came_back or not outcome.run:
            return
        folder = self._runs / RUNS / outcome.run
        new = [name for name in outcome.unrelated if not any(are_related(name, known) for known in self.others)]
        if new:
            self.others[new[0]] = folder
            finding_of_run(folder, new[0]).write(folder / FILE)
        else:
            shutil.rmtree(folder, ignore_errors=True)

    def _shrink_simulated(self, reproducer: SimulatedReproducer, seconds: float, workers: Workers) -> None:
        close_drivers()
        testbed = reproducer.testbed()
        search = SimulatedSearch(testbed, self.finding, self.out, self.log)
        self.has_reproduced = search.resume()
        if self.has_reproduced:
            with time_limit(seconds, workers) as interruption, contextlib.suppress(EndedEarly):
                search.run(workers, seconds)
            self.ended_by = interruption.by or None
        self.finding = search.saved
        if self.has_reproduced and not self.kept_earlier:
            assert isinstance(self.finding.reproducer, SimulatedReproducer)
            trial, self.evidence = self.finding.reproducer.trial, self._runs
            testbed.keep(trial, self.evidence, testbed.command(trial, self.evidence))


@dataclass(slots=True)
class _Tries:
    """The supply of tries on real nodes, for this many seconds."""

    session: Shrinking
    real: RealSearch
    workers: Workers
    seconds: float
    end_s: float
    interruption: Interruption
    has_warned: bool = False

    def warn_if_too_short(self) -> None:
        """Say once, as soon as it is known, that the time will not give a rate that is of use."""
        if not self.has_warned and self.real.missing_s(self.workers.size) > self.end_s - time.monotonic() > 0:
            self.has_warned = True
            advice = f"shrink needs about --for {self.session.needs_s}s, and the same command continues its work"
            self.session.log(warning(f"the time is too short to measure how often the bug shows: {advice}"))

    def next_job(self, running: Sequence[TryJob]) -> TryJob | None:
        return self.real.next_job(self.end_s - time.monotonic(), self.seconds, running)

    def finish(self, job: TryJob, future: Future[TestResult]) -> None:
        if self.interruption.by:  # counting only the failures among the runs that were cut would raise the rate
            return
        if (result := future.result()).result == Result.LEFT:
            raise EndedEarly(f"{result.reason}; run the same command to continue")
        session, planned, outcome = self.session, job.planned, self.real.outcome_of(job, result)
        session.new_tries += 1
        if self.real.search.record(planned, outcome):
            session.log(warning("the tested program has changed, so the earlier tries no longer count"))
        minutes, seconds = divmod(max(0, round(self.end_s - time.monotonic())), 60)
        session.log(f"{planned.purpose:<9} {minutes}:{seconds:02} left · {planned.candidate}: {outcome}")
        session.keep_or_remove(outcome)
        session.save(self.real, self.workers)
        if planned.purpose is Purpose.SEARCH and outcome.came_back:
            self.warn_if_too_short()

    def tick(self, running: Sequence[TryJob]) -> None:
        pass
