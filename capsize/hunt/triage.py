"""Groups the failed tests of a hunt into findings, and shrinks these between other tests, as `capsize shrink` does."""

import contextlib
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from capsize.finding.file import Finding
from capsize.finding.fix_check import check_fix
from capsize.finding.fresh_seeds import measure_group
from capsize.finding.rate import ENOUGH_FAILURES, Tally
from capsize.finding.reproducer import SimulatedReproducer
from capsize.finding.shrink import tries
from capsize.finding.shrink.conclusion import simplest_failure
from capsize.finding.shrink.real_search import RealSearch, TryJob
from capsize.finding.sources import LIBRARY_PREFIX, finding_of_run, with_first_trial
from capsize.history import store
from capsize.hunt.finding import UNCONFIRMED_FIX, Failure, HuntFinding
from capsize.hunt.folder import FINDINGS, HuntFolder
from capsize.hunt.state import HuntState
from capsize.run.loop import Job
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.run.testbeds.fingerprint import has_other_driver, why_gone
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import Trial, TrialResult
from capsize.run.workers import Call
from capsize.test.interrupts import EndedEarly

SEARCH_S, SEARCH_TESTS = 600.0, 30
"""The tries of a finding get this time, or that of this many tests if the system is slow."""
MAX_FRESH_SEEDS = 400
"""`capsize shrink` can spend more on the rate of a simulated finding."""


@dataclass(slots=True, eq=False)
class Repetition(Job[Test | Trial]):
    """A job that shrinks a finding or measures its rate. `record` takes its result; None if it could not run.

    It returns True if the result is a failure of another kind.
    """

    hunted: HuntFinding
    record: Callable[[Any], bool | None]


def _evidence_of(result: TestResult | TrialResult) -> str:
    """Return the name of a test's folder; "" if it has none."""
    return result.finished.folder.name if isinstance(result, TestResult) and result.finished is not None else ""


class Triage:
    """The findings of a hunt. It counts repetitions and ignored tests in `state`.

    `keeps` names the fields and settings that the user chose. Shrinking changes only the others.
    """

    def __init__(
        self,
        folder: HuntFolder,
        task: PlayTest,
        simulator: SimulatedCore | None,
        state: HuntState,
        keeps: Collection[str],
        log: Callable[[str], object],
    ) -> None:
        self.findings = folder.read_findings()
        self._folder, self._task, self._simulator = folder, task, simulator
        self._state, self._keeps, self._log = state, keeps, log
        self._searches: dict[HuntFinding, RealSearch] = {}
        self._unsaved: set[HuntFinding] = set()
        self._with_old_issue: set[HuntFinding] = set()
        self._of_other_driver: set[HuntFinding] = set()
        for hunted in self.findings:
            self._begin_search(hunted)

    def command(self, hunted: HuntFinding) -> str:
        """Return the command that repeats a finding in its smallest form."""
        reproducer = hunted.finding.reproducer
        if isinstance(reproducer, SimulatedReproducer):
            return (self._simulator or reproducer.testbed()).command(reproducer.trial, hunted.folder)
        schedule = str(hunted.folder / store.SCHEDULE)
        return replace(reproducer.config, name="", schedule=schedule, stop_at_anomaly=False).command()

    def add(self, result: TestResult | TrialResult, number: int) -> None:
        """Add the failure of test `number` to its finding, or make a new finding.

        The crash of a real server also gets a finding of its own: its message tells it apart from other bugs.
        """
        if (ignored := result.first_of(self._task.ignore)) is not None:
            self._state.ignored[ignored] += 1
            return
        counted = self._count(result, result.names, number)
        for name in result.names if isinstance(result, TestResult) else ():
            if name.startswith("crashed-") and name != counted.name:
                self._count(replace(result, alarms=tuple(dict.fromkeys((name, *result.alarms)))), [name], number)

    def _count(self, result: TestResult | TrialResult, names: Collection[str], number: int) -> HuntFinding:
        """Real and simulated tests have separate findings."""
        exact = isinstance(result, TrialResult)
        known = next((each for each in self.findings if each.finding.exact == exact and each.name in names), None)
        if known is not None and known.gone:  # the fix was incomplete: this test is the evidence now
            self.findings.remove(known)
            self._unsaved.discard(known)
            known = None
        hunted = known or self._new_finding(result, number)
        hunted.runs += 1
        others = [name for name in result.names if name != hunted.name]
        hunted.other_anomalies.update(others)
        if evidence := _evidence_of(result):
            hunted.other_evidence = dict.fromkeys(others, evidence) | hunted.other_evidence
        if known is None:
            self._store_run_and_write_up(hunted)
        else:
            self._unsaved.add(hunted)
        return hunted

    def _new_finding(self, result: TestResult | TrialResult, number: int) -> HuntFinding:
        name, prefix, first = result.names[0], "", Failure(result.alarms, result.seconds, _evidence_of(result))
        if isinstance(result, TrialResult):
            assert self._simulator is not None
            now, tested = self._simulator.fingerprint(), self._simulator.library_of or {"core": self._simulator.core}
            reproducer = SimulatedReproducer(result.trial, **tested)
            finding = Finding(name, reproducer, Path.cwd(), now["program"], capsize_digest=now["capsize"])
            finding = with_first_trial(finding, result.trial)
            prefix = LIBRARY_PREFIX if self._simulator.library_of else ""
        else:
            finding = finding_of_run(self._folder.path / first.evidence, name)
        folder = store.make_folder(self._folder.path / FINDINGS / f"{prefix}{name}")
        self.findings.append(hunted := HuntFinding(folder, finding, first, first))
        self._log(f"found     {name}, in test {number:,}: {folder}")
        self._begin_search(hunted)
        return hunted

    def save(self) -> None:
        """Write the counts that have changed."""
        for hunted in self._unsaved:
            hunted.save()
        self._with_old_issue |= self._unsaved
        self._unsaved.clear()

    def write_issues(self) -> None:
        """Put the saved counts into the issues, too. That takes too long to do it after each run."""
        for hunted in filter(self._with_old_issue.__contains__, self.findings):
            hunted.write_up()
        self._with_old_issue.clear()

    def next_job(self, busy: Collection[HuntFinding], *, ending: bool) -> Repetition | None:
        """Return the next repetition of a finding that is not `busy`. A hunt that is `ending` repeats only new ones."""
        for hunted in self.findings:
            if hunted in busy or not hunted.open or hunted.gone or (ending and hunted.confirmed.tries):
                continue
            if (testbed := self._simulator_of(hunted)) is not None:
                self._log(f"confirm   {hunted.name}: repeating it with fewer faults, messages and requests")
                task = Call(partial(testbed.shrink, name=hunted.first.alarms[0]))
                return Repetition(
                    task, hunted.simulated.exact_trials[-1], hunted, partial(self._record_smallest, hunted, testbed)
                )
            if hunted.finding.exact:  # this session cannot simulate the library
                continue
            if (job := self._next_try(hunted)) is not None:
                return Repetition(job.task, job.given, hunted, partial(self._record_try, hunted, job))
            hunted.open = False
            hunted.save()
        for hunted in () if ending or busy else self.findings:
            rate, testbed = hunted.finding.tally, self._simulator_of(hunted)
            is_rough = rate.came_back < ENOUGH_FAILURES and rate.tries < MAX_FRESH_SEEDS
            has_the_bug = hunted.confirmed.came_back and not hunted.gone and hunted not in self._of_other_driver
            if testbed is not None and is_rough and has_the_bug:
                measure = Call(partial(measure_group, testbed, hunted.name, rate.tries))
                return Repetition(
                    measure, hunted.simulated.exact_trials[-1], hunted, partial(self._record_fresh_seeds, hunted)
                )
        return None

    # -- on real nodes -----------------------------------------------------------------------------------------------
    @property
    def evidence(self) -> set[str]:
        """The names of the tests that the findings need. Any candidate of an open search may still become the best."""
        names: set[str] = set()
        for hunted in self.findings:
            names.update((hunted.run(hunted.first).name, hunted.run(hunted.best).name, *hunted.other_evidence.values()))
            failures: dict[str, list[tries.Try]] = {}
            for each in self._searches[hunted].search.log.tries if hunted in self._searches else ():
                if each.outcome.came_back:
                    failures.setdefault(each.candidate.digest, []).append(each)
            names.update(simplest_failure(each, hunted.finding.anomaly).outcome.run for each in failures.values())
        return names

    def _begin_search(self, hunted: HuntFinding) -> None:
        run = hunted.run(hunted.first)
        if hunted.finding.exact or not hunted.open or not run.is_dir():  # the user may have removed it
            return
        finding, log = (
            finding_of_run(run, hunted.name),
            tries.TryLog(hunted.folder / tries.FILE, about={"test": run.name}),
        )
        self._searches[hunted] = RealSearch(finding, run, self._task, run.parent.name, log, keeps=self._keeps)

    def _next_try(self, hunted: HuntFinding) -> TryJob | None:
        if (real := self._searches.get(hunted)) is None:
            return None
        total_s = max(SEARCH_S, SEARCH_TESTS * hunted.first.seconds)
        job = real.next_job(total_s - sum(each.outcome.seconds for each in real.search.log.tries), total_s)
        if job is None:
            del self._searches[hunted]
        return job

    def _record_try(self, hunted: HuntFinding, job: TryJob, result: TestResult | None) -> bool:
        if result is None:
            return False
        self._state.tries += 1
        real, runs = self._searches[hunted], {*self.evidence, _evidence_of(result)}
        search, before, outcome = real.search, real.search.best, real.outcome_of(job, result)
        search.record(job.planned, outcome)
        hunted.confirmed = Tally(tries.tally_of(search.log.tries).came_back, len(search.log.tries))
        concluded, failure = real.conclusion()
        if concluded.supersedes(hunted.finding):  # tries of a fixed program do not replace a rate
            hunted.finding, shown = concluded, failure.outcome
            run = shown.run if (self._folder.path / shown.run).is_dir() else hunted.best.evidence
            hunted.best = Failure(shown.related, shown.seconds, run)
        if search.best.complexity < before.complexity:
            self._log(f"smaller   {hunted.name}: {search.best}")
        if is_other_failure := bool(outcome.unrelated) and not outcome.came_back:
            runs.discard(outcome.run)
        hunted.write_up()
        for name in filter(None, runs - self.evidence):
            self._folder.remove_run(name)
        return is_other_failure

    # -- on the simulator --------------------------------------------------------------------------------------------
    def _simulator_of(self, hunted: HuntFinding) -> SimulatedCore | None:
        return self._simulator if hunted.finding.exact else None

    def _record_smallest(self, hunted: HuntFinding, testbed: SimulatedCore, result: TrialResult | None) -> None:
        self._state.tries += 1
        hunted.open, hunted.confirmed = False, Tally(int(result is not None), 1)
        if result is not None:
            hunted.best = Failure(result.alarms, result.seconds)
            hunted.finding = replace(hunted.finding, reproducer=replace(hunted.simulated, trial=result.trial))
            self._log(f"smaller   {hunted.name}: {result.trial.size}")
        elif has_other_driver(hunted.found_with, testbed.fingerprint()):
            hunted.gone = UNCONFIRMED_FIX
        self._store_run_and_write_up(hunted)

    def _record_fresh_seeds(self, hunted: HuntFinding, tally: Tally | None) -> None:
        hunted.finding = replace(hunted.finding, tally=hunted.finding.tally + (tally or Tally()))
        self._unsaved.add(hunted)

    def _store_run_and_write_up(self, hunted: HuntFinding) -> None:
        """A signal leaves a simulated run unwritten; the next session writes it."""
        if (testbed := self._simulator_of(hunted)) is not None and not hunted.gone:
            with contextlib.suppress(EndedEarly):
                testbed.keep(hunted.simulated.trial, run := hunted.run(hunted.best), self.command(hunted))
                hunted.finding = replace(hunted.finding, operations=finding_of_run(run, hunted.name).operations)
        hunted.write_up()

    def recheck(self, deadline_s: float) -> None:
        """Repeat the simulated findings of earlier sessions: a change of the driver may fix one, or bring it back."""
        failures: list[TrialResult] = []
        for hunted in self.findings:
            if (testbed := self._simulator_of(hunted)) is not None:
                with contextlib.suppress(EndedEarly):
                    failures += filter(None, [self._recheck(hunted, testbed, deadline_s)])
        for result in failures:  # only now, because they replace findings
            self.add(result, self._state.runs)

    def _recheck(self, hunted: HuntFinding, testbed: SimulatedCore, deadline_s: float) -> TrialResult | None:
        """Return a fresh seed that shows the bug, if only the finding's own trial passes."""
        result, now = testbed.execute(hunted.simulated.trial), testbed.fingerprint()
        if has_other_driver(hunted.found_with, now):
            self._of_other_driver.add(hunted)
        why = why_gone(hunted.name, result, hunted.found_with, now)
        hunted.gone = why and (hunted.gone or UNCONFIRMED_FIX)  # a fix that is already confirmed stays so
        self._unsaved.add(hunted)
        if hunted.gone == UNCONFIRMED_FIX:
            self._log(f"confirm   {hunted.name}: its trial passes now; trying fresh seeds")
            answer = check_fix(hunted.finding, testbed, MAX_FRESH_SEEDS, deadline_s)
            if isinstance(answer, TrialResult):
                return answer
            hunted.gone = why if answer else UNCONFIRMED_FIX
        if hunted.gone:
            self._log(f"gone      {hunted.name} is {hunted.gone}")
        elif not (hunted.run(hunted.best) / store.REPORT).exists():
            self._store_run_and_write_up(hunted)
        return None
