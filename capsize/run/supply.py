"""The supply of one run: it hands out the tests of a list, and keeps their results and the run's record."""

import shlex
import time
from collections import Counter, deque
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from capsize.checker.cluster.trouble import Kind, troubles_of
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.errors import CapsizeError
from capsize.history.suite_record import Result, SuiteRecord
from capsize.run.busy_machine import can_cause_error
from capsize.run.further_tries import FurtherTries, Try
from capsize.run.library import PlayLibrary
from capsize.run.listing import Listing
from capsize.run.loop import reportable
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.retries import Again, Confirmed, EndedTry
from capsize.run.selection import Selection
from capsize.run.test import LIBRARY, RANDOM, Test
from capsize.run.workers import Workers
from capsize.test.interrupts import EndedEarly
from capsize.test.output.progress_listener import ProgressListener
from capsize.test.plan.setup import Traits
from capsize.test.plan.why_not import why_not
from capsize.text.progress_lines import warning

MAX_EARLY, MAX_IN_A_ROW = 3, 6
"""The run ends when this many tests had the same failure before any fault, or this many in a row ended alike."""
MAX_ERRORS = 3
"""It also ends when this many tests in a row could not start."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A test as it was last played, with the result that counts."""

    test: Test
    played: TestResult
    tries: tuple[EndedTry, ...] = ()


class Suite:
    """Pass each job of `next_job` to `finish`, until `is_over`. `for_s` is the time that generated tests fill up."""

    def __init__(
        self,
        listing: Listing,
        task: PlayTest,
        *,
        selection: Selection,
        for_s: float | None = None,
        campaign: str | None = None,
        number: int | None = None,
    ) -> None:
        self.config, self.task, self.selection, self.for_s = listing.config, task, selection, for_s
        selected, started = selection.select(listing), datetime.now(UTC)
        tests, self._listing = selection.own_tests(selected), listing
        self.named = selection.named([test.name for test in tests])
        """The names that the user has asked for, each with its tests."""
        self.stand_in = next((test for test in selected if test.obstacle is None and test not in tests), None)
        """A test of another shard, which this one plays if none of its own applies."""
        self.number = number
        """Its number among the runs of its campaign."""
        self.is_single = len(selected) == 1 and tests == selected and for_s is None
        every_test = listing.tests() if selection.patterns or selection.failed else selected
        unselected = len({test.name for test in every_test} - {test.name for test in tests})
        self.record = SuiteRecord(
            name=f"{started:%Y%m%dT%H%M%S.%f}"[:-3] + f"Z-s{self.config.seed}" + (f"-{number}" if number else ""),
            system=self.config.system,
            workload=self.config.workload,
            seed=self.config.seed,
            repeat=self._repeat(selected),
            started_at=started.isoformat(timespec="seconds"),
            owner=str(ProcessIdentity.this()),
            campaign=campaign,
            options=dict(self.config.options),
            config=self.config.to_json(),
            repeats_failures=bool(selection.failed),
            unselected=unselected,
            play_all=self.command(self.config) if unselected else None,
        )
        self.entries = {test.name: Entry(test, _unplayed(test)) for test in tests}
        self.order: list[str] = []
        """The tests that have ended, in that order."""
        self.error: CapsizeError | None = None
        """Why the first test could not start."""
        self.ended_by: str | None = None
        """Why tests were left, unless the user's own limit is the reason."""
        self._is_limited = self.config.has_default_faults and is_given(self.config, "time_limit_s")
        self._has_one_playable = sum(test.obstacle is None for test in tests) == 1
        self._waiting = deque(self._job(test) for test in self._in_order(tests))
        self._further = FurtherTries[Try]()
        self._extra = (test for test in selection.share_of(listing.extra_tests()) if test.name not in self.entries)
        self._has_extra = for_s is not None
        self._traits: dict[frozenset[tuple[str, str]], Traits] = {}
        self._bypass: str | None = None
        """`Setup.bypass`, from the first test that has seen it."""
        self._working = {self.config.workload}
        """The workloads that are known to work with the system."""
        self._unusable: set[str] = set()
        self._running = self._errors = 0
        self._began_s: float | None = None
        self._fill_empty_shard()

    def listen(self, listener: ProgressListener, *, is_verbose: bool) -> None:
        """Let the tests that are played in this process show their progress; see `PlayTest`."""
        self.task = replace(self.task, listener=listener, is_verbose=is_verbose)
        self._waiting = deque(self._job(job.given) for job in self._waiting)

    def command(self, config: RunConfig, words: Sequence[str] = ()) -> str:
        """Return the command of `config` with these words, and with the run's --ignore."""
        words = [*words, *(word for name in self.task.ignore for word in ("--ignore", name))]
        return " ".join([config.command(), *map(shlex.quote, words)])

    def _repeat(self, selected: Sequence[Test]) -> str:
        """In a command, --last-failed would mean another run, so its tests are named instead."""
        config, selection = self.config, self.selection
        if selection.failed:
            selection = Selection(tuple(test.name for test in selected), selection.shard)
            config = self._config_for(selection.patterns)
        return self.command(config, [*selection.words(), *(["--for", f"{self.for_s:.15g}s"] if self.for_s else [])])

    def _config_for(self, names: Sequence[str]) -> RunConfig:
        """Return the run's config for only these tests: without an upgrade that has no effect on them."""
        is_needed = RANDOM in names or not self.config.then.keys().isdisjoint(load(self.config.system).drawn)
        return self.config if is_needed or not self.config.has_default_faults else replace(self.config, then={})

    def _in_order(self, tests: Sequence[Test]) -> list[Test]:
        """Begin with the shortest test: it runs alone, to show whether the server starts and what a cluster shares.

        The longest follow. Under a time limit, or until a first failure, those that find the worst bugs do instead.
        """
        playable = [test for test in tests if test.obstacle is None]
        if self._is_limited or self.config.stop_at_anomaly:
            return [*playable[:1], *sorted(playable[1:], key=lambda test: test.name != RANDOM)]
        first = min(playable, key=lambda test: test.estimate_s, default=None)
        return sorted(playable, key=lambda test: (test is not first, -test.estimate_s))

    def _fill_empty_shard(self) -> None:
        """A valid run needs evidence, and the split into shards must not fail a sound server."""
        is_empty = all(entry.played.result == Result.SKIPPED for entry in self.entries.values())
        if is_empty and self.stand_in is not None and self.stand_in.name not in self.entries:
            self.entries[self.stand_in.name] = Entry(self.stand_in, _unplayed(self.stand_in))
            self._waiting.append(self._job(self.stand_in))

    def _job(self, test: Test) -> Try:
        if test.name == LIBRARY and test.setup.is_chosen:
            return Try(PlayLibrary(self.task.root, self.task.ignore, keeps_pass=self._has_one_playable), test)
        return Try(self.task, test)

    @property
    def seconds(self) -> float:
        """The time since the first test began."""
        return 0.0 if self._began_s is None else time.monotonic() - self._began_s

    @property
    def counted(self) -> list[Entry]:
        """The entries that are the run's evidence: all but the extra tests that the user has not named."""
        named = {name for names in self.named.values() for name in names}
        return [entry for name, entry in self.entries.items() if name in named or not entry.test.is_extra]

    @property
    def is_over(self) -> bool:
        """Whether no test runs, and none will."""
        return not (self._running or self._waiting or self._further.waiting or self._wants_more)

    @property
    def wants_quiet(self) -> bool:
        """Whether its next test must run alone. A failure comes at once: each further one would take as long."""
        further = self._further.waiting
        has_failure = any(each.played.result == Result.FAILED for job in further for each in job.tries)
        return has_failure or (bool(further) and not self._waiting and all(job.is_alone for job in further))

    @property
    def _wants_more(self) -> bool:
        return self._has_extra and self.seconds < (self.for_s or 0.0) and self.ended_by is None

    @property
    def _has_time(self) -> bool:
        return not is_given(self.config, "time_limit_s") or self.seconds < self.config.time_limit_s

    def next_job(self, running: Sequence[Try]) -> Try | None:
        """Return the next try, if it may begin beside these jobs of any run."""
        self._began_s = self._began_s or time.monotonic()
        while (job := self._take(may_be_alone=not running)) is not None:
            if job.given.config.workload in self._unusable:
                job.given = replace(job.given, config=replace(job.given.config, workload=self.config.workload))
            if not job.tries and self._is_cut_off(job.given):
                self._settle(job.given, TestResult(Result.LEFT, "the time limit was over"))
            elif (obstacle := self._late_obstacle(job.given)) is not None:
                self._settle(job.given, TestResult(Result.SKIPPED, obstacle))
            else:
                self._running += 1
                job.given = self._with_setup(job)
                return job
        return None

    def _is_cut_off(self, test: Test) -> bool:
        is_wanted = test.name == RANDOM or any(test.name in names for names in self.named.values())
        return self._is_limited and not self._has_time and not is_wanted

    def _take(self, *, may_be_alone: bool) -> Try | None:
        if self.wants_quiet:
            return self._further.take(is_alone=True) if may_be_alone else None
        if not self._waiting and self._further.waiting:
            return self._further.take(is_alone=False)
        if not self._waiting and self._wants_more:
            if (test := next(self._extra, None)) is None:
                self._has_extra = False
            else:
                self.entries[test.name] = Entry(test, _unplayed(test))
                return self._job(test)
        return self._waiting.popleft() if self._waiting else None

    def _late_obstacle(self, test: Test) -> str | None:
        """Return why a test does not apply, as far as only running servers show it."""
        if test.obstacle is not None or test.scenario is None or not test.setup.is_chosen:
            return test.obstacle
        hooks = next((traits.hooks for traits in self._traits.values()), None)  # options rarely change these
        traits = self._traits.get(_key(test.config), Traits(hooks=hooks))
        return why_not(test.scenario, self._listing.facts(test.config).knowing(traits)) or None

    def _with_setup(self, job: Try) -> Test:
        test = job.given
        setup = replace(test.setup, suite=self.record.name, campaign=self.record.campaign)
        if not self.is_single:
            setup = replace(setup, name=test.name, reports_pass=False)
        if job.again not in (None, Again.ALONE):  # its name would select the first try
            setup = replace(setup, repeat=self.command(test.config) if test.scenario is not None else setup.repeat)
        # A scenario that --faults names gets the options of the first default run, not those of a later one.
        elif job.again is None and setup.is_chosen and (test.scenario is None or self.config.faults != (DEFAULT,)):
            setup = replace(setup, repeat=self.command(self._config_for([test.name]), ["-k", test.name]))
        traits = Traits() if job.is_alone else self._traits.get(_key(test.config), Traits())
        usual = None if test.config.workload in self._working else self.config.workload
        return replace(
            test,
            setup=replace(setup, traits=traits, bypass=self._bypass),
            usual_workload=usual,
        )

    def finish(self, job: Try, future: Future[TestResult], workers: Workers) -> TestResult:
        """Take the result of a try, and return it."""
        self._running -= 1
        played, entry = self._result_of(future), self.entries[job.given.name]
        if played.result == Result.LEFT and self.ended_by is not None:  # the worker knows only the signal that it got
            played = replace(played, reason=self.ended_by)
        self._unusable.update(played.unusable)
        if played.finished is not None:
            for trouble in troubles_of(played.finished.verdict):
                if trouble.kind is Kind.LINKS:
                    self._bypass = self._bypass or trouble.reason
            if played.result in (Result.PASSED, Result.PLAYED):
                key = _key(job.given.config)
                self._traits[key] = played.finished.traits.after(self._traits.get(key, Traits()))
                self._working.add(played.finished.config.workload)
        test, options = job.given, self._other_snapshots(job, played)
        job.had_company &= test.name != LIBRARY
        after_miss = self._has_time and not test.is_extra
        settled = self._further.add(job, played, workers, after_miss=after_miss, other_snapshots=options)
        self.entries[test.name] = replace(entry, test=test, tries=job.tries)
        for each, result in settled:
            self._settle(self.entries[each.given.name].test, result)
        if self._further.misses_need_no_quiet and not self._can_misses_decide():
            self._further.repeat_misses_in_company()
        if played.result == Result.LEFT or self.ended_by is not None:  # a signal may have reached only its worker
            self.end(str(played.reason))
        elif played.result == Result.FAILED and all(each is not job for each, _ in settled):
            line = warning(f"{test.name}: {played.anomaly}, to be confirmed by a try alone: {played.reason}")
            return replace(played, lines=(*played.lines, line))
        return played

    def _can_misses_decide(self) -> bool:
        """Return whether the run would be unknown if all open tests were missed."""
        results = [entry.played.result for entry in self.counted if entry.played.result != Result.SKIPPED]
        named = (self.entries[name].played.result for names in self.named.values() for name in names)
        at_worst = results.count(Result.MISSED) + results.count(Result.LEFT)
        return Result.LEFT in named or are_too_many_missed(at_worst, len(results))

    def _other_snapshots(self, job: Try, played: TestResult) -> dict[str, str]:
        """Return the options that the scenario of a missed first try asks for."""
        scenario = played.scenario if played.result == Result.MISSED and job.again is None else None
        if scenario is None or not (scenario.is_hidden or scenario.wants_snapshots):
            return {}
        return self._listing.other_snapshots(job.given.config, more=scenario.wants_snapshots)

    def _result_of(self, future: Future[TestResult]) -> TestResult:
        try:
            played = future.result()
        except EndedEarly as error:
            return TestResult(Result.LEFT, str(error))
        except Exception as error:
            is_first = not any(entry.tries and entry.played.result != Result.SKIPPED for entry in self.entries.values())
            if is_first and self.record.campaign is None and not isinstance(error, CapsizeError):
                raise
            error = reportable(error)
            self._errors += 1
            if is_first:
                self.error = error
            if is_first or self._errors >= MAX_ERRORS:
                self.end(f"{self._errors} tests in a row could not run")
            return TestResult(Result.UNKNOWN, f"it could not run: {error}", 2, is_excusable=can_cause_error(error))
        self._errors = 0
        return played

    def _settle(self, test: Test, played: TestResult) -> None:
        self.entries[test.name] = replace(self.entries[test.name], test=test, played=played)
        self.order.append(test.name)
        if played.result == Result.FAILED:  # it began beside the test that could not start
            self.error = None
        if self.ended_by is None and (reason := self._why_to_end()) is not None:
            self.end(reason)
        if self.ended_by is None:
            self._fill_empty_shard()

    def _why_to_end(self) -> str | None:
        """Return why the other tests can show nothing new."""
        played = [self.entries[name].played for name in self.order if self.entries[name].played.finished is not None]
        failed = [each for each in played if each.result == Result.FAILED]
        if failed and self.config.stop_at_anomaly:
            return "--stop-at-anomaly ended the run"
        for anomaly, number in Counter(each.anomaly for each in failed if each.is_before_faults).most_common(1):
            if number >= MAX_EARLY:
                return f"{number} tests had {anomaly} before any fault"
        last = played[-MAX_IN_A_ROW:]
        is_stalled = Confirmed.STALL in self._further.confirmed
        is_stalled &= all(each.is_stall or each.exit_code == 2 for each in last)
        is_alike = all(each.result == Result.FAILED for each in last) and len({each.anomaly for each in last}) == 1
        if len(last) == MAX_IN_A_ROW and (is_stalled or (is_alike and len(failed) == len(played))):
            return f"{MAX_IN_A_ROW} tests in a row ended in the same way"
        return None

    def end(self, reason: str) -> None:
        """Begin no further test."""
        self.ended_by = self.ended_by or reason
        unplayed, self._waiting = self._waiting, deque[Try]()
        left = TestResult(Result.LEFT, self.ended_by)
        for job, result in (*self._further.give_up(), *((job, left) for job in unplayed)):
            self._settle(self.entries[job.given.name].test, result)


def are_too_many_missed(missed: int, tried: int) -> bool:
    """Return whether a run with this many missed tests proves too little to be valid."""
    return 2 * missed > tried


def _unplayed(test: Test) -> TestResult:
    return TestResult(Result.LEFT) if test.obstacle is None else TestResult(Result.SKIPPED, test.obstacle)


def _key(config: RunConfig) -> frozenset[tuple[str, str]]:
    return frozenset(config.options.items())
