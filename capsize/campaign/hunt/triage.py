"""What a hunt does with invalid runs: it groups them into findings, then confirms, shrinks and writes these up."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.campaign.finding.fresh_seeds import MeasureTask
from capsize.campaign.finding.issue import open_report_with
from capsize.campaign.finding.rate import Tally
from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.hunt.fix_check import check_fix
from capsize.campaign.hunt.folder import HuntFolder
from capsize.campaign.hunt.issue import describe_finding, issue_text
from capsize.campaign.hunt.state import HuntState
from capsize.campaign.testbeds.fingerprint import has_other_driver, why_gone
from capsize.campaign.testbeds.simulated import SimulatedCore
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import Trial, TrialResult
from capsize.campaign.workers import Task
from capsize.history import store
from capsize.run.interrupts import EndedEarly

JobResult = TrialResult | Tally | None


@dataclass(frozen=True, slots=True)
class Repetition:
    """A job that repeats a finding, to confirm it, shrink it or measure its rate."""

    task: Task[Trial, JobResult]
    trial: Trial
    finding: HuntFinding
    shrinks_completely: bool
    """Whether the task is the testbed's whole search for the smallest trial, not a single try."""


class Triage:
    """The findings of a hunt. It counts repetitions and ignored runs in `state`."""

    def __init__(
        self,
        folder: HuntFolder,
        testbed: Testbed,
        state: HuntState,
        *,
        ignore: Iterable[str],
        log: Callable[[str], object],
    ) -> None:
        self.findings = folder.read_findings()
        self._folder = folder
        self._testbed = testbed
        self._state = state
        self._ignore = tuple(ignore)
        self._log = log
        self._unsaved: dict[Path, HuntFinding] = {}
        """Findings whose counts changed since they were written, by folder."""
        self._of_other_driver: set[Path] = set()
        """The folders of the findings whose driver has changed since."""

    @property
    def evidence(self) -> set[str]:
        """The names of the runs that the findings need."""
        return {name for finding in self.findings for name in finding.evidence}

    def command(self, finding: HuntFinding) -> str:
        """Return the command that repeats a finding in its smallest form."""
        return self._testbed_of(finding).command(finding.best.trial, finding.folder)

    def finding_of(self, result: TrialResult) -> HuntFinding | None:
        """Return the finding with an anomaly of this result. Real and simulated runs have separate findings."""
        for finding in self.findings:
            if finding.exact == result.exact and finding.name in result.names:
                return finding
        return None

    def add(self, result: TrialResult, run_number: int) -> None:
        """Add an invalid result to its finding, or make a new finding.

        The crash of a real server also gets a finding of its own: its message tells it apart from the run's other bugs.
        """
        ignored = result.first_of(self._ignore)
        if ignored is not None:
            self._state.ignored[ignored] += 1
            return
        finding = self._count(self.finding_of(result), result, run_number)
        for name in result.names:
            if name.startswith("crashed-") and name != finding.name and not result.exact:
                own = self.finding_of(replace(result, alarms=(name,)))
                crash_first = replace(result, alarms=tuple(dict.fromkeys((name, *result.alarms))))
                self._count(own, crash_first, run_number)

    def _count(self, finding: HuntFinding | None, result: TrialResult, run_number: int) -> HuntFinding:
        """Count a result for `finding`, or for a new one; return that finding."""
        if finding is not None and finding.gone:  # the fix was incomplete: this run is the evidence now
            self.findings.remove(finding)
            self._of_other_driver.discard(finding.folder)
            finding = None
        if finding is None:
            finding = self._new_finding(result, run_number)
        finding.runs += 1
        others = [name for name in result.names if name != finding.name]
        finding.other_anomalies.update(others)
        if result.evidence and not result.exact:
            finding.other_evidence = dict.fromkeys(others, result.evidence) | finding.other_evidence
        self._unsaved[finding.folder] = finding
        return finding

    def recheck(self, deadline_s: float) -> None:
        """Repeat the simulated findings of earlier sessions: a change of the driver may fix one, or bring it back."""
        failures: list[TrialResult] = []
        try:
            for finding in self.findings:
                testbed = self._testbed_of(finding)
                if not isinstance(testbed, SimulatedCore):
                    continue
                why = self._repeat_exactly(finding, testbed)
                if finding.has_unconfirmed_fix:
                    self._log(f"confirm   {finding.name}: its run passes now; trying fresh seeds")
                    answer = check_fix(finding, testbed, deadline_s)
                    if isinstance(answer, TrialResult):
                        failures.append(answer)
                        continue
                    if answer:
                        finding.gone, finding.has_unconfirmed_fix = why, False
                        self._write_up(finding)
                if finding.gone:
                    self._log(f"gone      {finding.name} is {finding.gone}")
        finally:
            for result in failures:  # only now, because they replace findings
                self.add(result, self._state.runs)

    def _repeat_exactly(self, finding: HuntFinding, testbed: SimulatedCore) -> str | None:
        """Repeat the smallest trial; if it passes, return what has changed."""
        fingerprint = testbed.fingerprint()
        if has_other_driver(finding.found_with, fingerprint):
            self._of_other_driver.add(finding.folder)
        why = why_gone(finding.name, testbed.execute(finding.best.trial), finding.found_with, fingerprint)
        if why is None:
            finding.gone, finding.has_unconfirmed_fix = None, False
        else:
            finding.record_pass()
        if finding.gone or (finding.run(finding.best) / store.REPORT).exists():
            self._write_up(finding)
        else:
            self._store_run_and_write_up(finding)
        return why

    def next_repetition(self, busy: Collection[Path], *, ending: bool) -> Repetition | None:
        """Return the next repetition of a finding whose folder is not in `busy`; None if no finding needs one.

        If the hunt is `ending`, only findings that were never repeated get one.
        """
        for finding in self.findings:
            if finding.folder in busy or not finding.open or finding.gone or (ending and finding.confirmed.tries):
                continue
            testbed = self._testbed_of(finding)
            task = testbed.shrink_task(finding.first.alarms[0])
            if task is not None:
                self._log(f"confirm   {finding.name}: repeating it with fewer faults, messages and requests")
                return Repetition(task, finding.first.trial, finding, shrinks_completely=True)
            planned = finding.next_try()
            if planned is None:
                self._store_run_and_write_up(finding)
                continue
            trial = planned.candidate.applied_to(finding.first.trial)
            return Repetition(testbed.for_variants(), trial, finding, shrinks_completely=False)
        return None if ending or busy else self._next_measurement()

    def _next_measurement(self) -> Repetition | None:
        """Return a job that runs fresh seeds of a simulated finding. It needs the driver that has the bug."""
        for finding in self.findings:
            testbed = self._testbed_of(finding)
            if finding.wants_fresh_seeds and finding.folder not in self._of_other_driver:
                assert isinstance(testbed, SimulatedCore)
                task = MeasureTask(testbed, finding.name, finding.tally.tries)
                return Repetition(task, finding.first.trial, finding, shrinks_completely=False)
        return None

    def record_fresh_seeds(self, finding: HuntFinding, tally: Tally) -> None:
        """Record the result of a measurement."""
        finding.record_fresh_seeds(tally)
        self._unsaved[finding.folder] = finding

    def record_try(self, finding: HuntFinding, result: TrialResult) -> None:
        """Record the result of one try, and remove the runs that no finding needs any more."""
        self._state.tries += 1
        before, runs = finding.search.best, {*finding.evidence, result.evidence}
        outcome = finding.record_try(result)
        if outcome.unrelated and not outcome.came_back:
            self.add(result, self._state.runs)
        if finding.search.best.complexity < before.complexity:
            self._log(f"smaller   {finding.name}: {finding.search.best}")
        self._write_up(finding)
        for name in filter(None, runs - self.evidence):
            self._folder.remove_run(name)

    def record_smallest(self, finding: HuntFinding, result: TrialResult | None) -> None:
        """Record the smallest trial that the testbed found; None if the finding did not reproduce."""
        self._state.tries += 1
        finding.record_smallest(result)
        if result is not None:
            self._log(f"smaller   {finding.name}: {result.trial.size}")
        elif has_other_driver(finding.found_with, self._fingerprint(finding.first.trial)):
            finding.record_pass()
        self._store_run_and_write_up(finding)

    def save(self) -> None:
        """Write the findings whose counts have changed."""
        for finding in self._unsaved.values():
            self._write_up(finding)
        self._unsaved.clear()

    def _new_finding(self, result: TrialResult, run_number: int) -> HuntFinding:
        name = result.names[0]
        folder = self._folder.make_finding_folder(name if result.batch is None else f"library-{name}")
        finding = HuntFinding(folder, result, found_with=self._fingerprint(result.trial))
        self.findings.append(finding)
        self._log(f"found     {finding.name}, in run {run_number:,}: {folder}")
        self._store_run_and_write_up(finding)
        return finding

    def _testbed_of(self, finding: HuntFinding) -> Testbed:
        return self._testbed.testbed_for(finding.first.trial)

    def _fingerprint(self, trial: Trial) -> Mapping[str, str]:
        return self._testbed.testbed_for(trial).fingerprint() or {}

    def _store_run_and_write_up(self, finding: HuntFinding) -> None:
        """Make sure that the store has a run that shows the finding, then write the finding up.

        A signal leaves a simulated run unwritten; the next session writes it.
        """
        if finding.exact:
            with contextlib.suppress(EndedEarly):
                self._testbed_of(finding).keep(finding.best.trial, finding.run(finding.best), self.command(finding))
        self._write_up(finding)

    def _write_up(self, finding: HuntFinding) -> None:
        """Write the files of a finding, including its issue.md."""
        open_report_with(finding.name, finding.run(finding.best))
        finding.sentence = describe_finding(finding)
        finding.write()
        store.write_text(finding.folder / store.ISSUE, issue_text(finding))
