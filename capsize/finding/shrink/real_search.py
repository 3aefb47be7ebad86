"""Plays the tries of a search on real nodes, and adds them up to a finding. `shrink` and hunts share it."""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, observe
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.conclusion import conclude, simplest_failure
from capsize.finding.shrink.other_workloads import other_workloads
from capsize.finding.shrink.search import Search
from capsize.finding.shrink.tries import PlannedTry, Purpose, Try, TryLog
from capsize.finding.sources import schedule_of
from capsize.history.suite_record import Result
from capsize.report.stored_run import StoredRun
from capsize.run.loop import Job
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.test.runner import Finished


@dataclass(slots=True, eq=False)
class TryJob(Job[Test]):
    """A job that makes one try."""

    planned: PlannedTry


class RealSearch:
    """The search for `finding`, which repeats the failed test in the folder `run`.

    `task` stores the tries in the folder `name`. `keeps` names the fields of the config, and the settings, that
    must not change. `accept` is that of `Search`.
    """

    def __init__(
        self,
        finding: Finding,
        run: Path,
        task: PlayTest,
        name: str,
        log: TryLog,
        *,
        accept: Tally | None = None,
        keeps: Collection[str] = (),
    ) -> None:
        reproducer, anomaly = finding.reproducer, finding.anomaly
        assert isinstance(reproducer, RealReproducer)
        self._finding, self._task, self._name = finding, task, name
        self._fixed, original = reproducer.split(keeps)
        stored = replace(original, schedule=schedule_of(run))
        stored_run = StoredRun.read(run)
        finished = Finished(reproducer.config, run, stored_run.verdict, None)
        result = TestResult(Result.FAILED, finished=finished, seconds=original.time_limit_s, alarms=(anomaly,))
        first = Try(stored, Purpose.SEARCH, observe(anomaly, result, stored.schedule))
        workloads = () if "workload" in keeps else other_workloads(reproducer.config, first.outcome.witness)
        self.search = Search(original, first, log, accept=accept, workloads=workloads)
        waits = stored_run.facts.child("waits_s").child("run")
        self._first_s = sum(waits.number(reason) or 0.0 for reason in waits)

    def missing_s(self, workers: int) -> float:
        """Return about how long a session needs until the rate is of use to `replay`; 0 if it is.

        Until a try has failed, the length of the original test stands in. A session's first try measures nothing.
        """
        missing = self.search.missing_failures
        return missing and (math.ceil(missing / workers) + 1) * (self.search.failure_s or self._first_s)

    def next_job(self, left_s: float, total_s: float, running: Sequence[TryJob] = ()) -> TryJob | None:
        """Return the next try; None if the search is over, or must wait for the `running` ones."""
        planned = self.search.next_try(left_s, total_s, [job.planned for job in running])
        if planned is None:
            return None
        test = self._fixed.shrunk_to(planned.candidate).test(self._name)
        return TryJob(self._task, replace(test, is_variant=planned.candidate is not self.search.original), planned)

    def outcome_of(self, job: TryJob, result: TestResult) -> Outcome:
        """Return what the result of a try shows about the anomaly."""
        schedule = job.planned.candidate.unrolled
        return observe(self._finding.anomaly, result, schedule, guilty=self.search.guilty_scenarios)

    def conclusion(self) -> tuple[Finding, Try]:
        """Return the best finding so far, and its simplest failure."""
        finding = conclude(self.search, self._finding.anomaly, self._fixed, self._finding.directory)
        return finding, simplest_failure(self.search.failures_of_best, finding.anomaly)
