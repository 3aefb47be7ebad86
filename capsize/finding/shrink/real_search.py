"""Runs the tries of a search on real nodes, and adds them up to a finding. `shrink` and hunts share it."""

from collections.abc import Sequence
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
from capsize.suite.candidate import Candidate
from capsize.suite.testbeds.testbed import Testbed
from capsize.suite.trial import Trial, TrialResult


@dataclass(frozen=True, slots=True)
class TryJob:
    """A job that makes one try."""

    task: Testbed
    given: Trial
    planned: PlannedTry


class RealSearch:
    """The search for `finding`, which repeats the failed `run`.

    `original` has the parts of that run that may change, and `testbed` all others. The testbed stores its runs in the
    folder `runs`. `accept` is that of `Search`.
    """

    def __init__(
        self,
        finding: Finding,
        run: Path,
        original: Candidate,
        testbed: Testbed,
        runs: Path,
        log: TryLog,
        *,
        accept: Tally | None = None,
        keeps_workload: bool = False,
    ) -> None:
        reproducer, anomaly = finding.reproducer, finding.anomaly
        assert isinstance(reproducer, RealReproducer)
        self._finding, self._testbed, self._runs = finding, testbed, runs
        options = {name: value for name, value in reproducer.settings.items() if name not in original.settings}
        self._fixed = replace(reproducer, config=replace(reproducer.config, options=options))
        stored = replace(original, schedule=schedule_of(run))
        result = TrialResult(self.trial_of(stored), False, (anomaly,), (), original.time_limit_s, run.name)
        first = Try(stored, Purpose.SEARCH, observe(anomaly, result, run.parent))
        workloads = () if keeps_workload else other_workloads(reproducer.config, first.outcome.witness)
        self.search = Search(original, first, log, accept=accept, workloads=workloads)

    def trial_of(self, candidate: Candidate) -> Trial:
        """Return the trial that runs a candidate."""
        return candidate.applied_to(Trial(self._fixed.config.seed, {}, candidate.schedule))

    def next_job(self, left_s: float, total_s: float, running: Sequence[TryJob] = ()) -> TryJob | None:
        """Return the next try; None if the search is over, or must wait for the `running` ones."""
        planned = self.search.next_try(left_s, total_s, [job.planned for job in running])
        if planned is None:
            return None
        testbed = self._testbed if planned.candidate is self.search.original else self._testbed.for_variants()
        return TryJob(testbed, self.trial_of(planned.candidate), planned)

    def outcome_of(self, result: TrialResult) -> Outcome:
        """Return what the result of a try shows about the anomaly."""
        return observe(self._finding.anomaly, result, self._runs, guilty=self.search.guilty_scenarios)

    def conclusion(self) -> tuple[Finding, Try]:
        """Return the best finding so far, and its simplest failure."""
        finding = conclude(self.search, self._finding.anomaly, self._fixed, self._finding.directory)
        return finding, simplest_failure(self.search.failures_of_best, finding.anomaly)
