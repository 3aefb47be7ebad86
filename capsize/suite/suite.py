"""The supply of one run: it hands out the tests of a list, and keeps their results and the run's record."""

import logging
import shlex
import time
from collections import Counter, deque
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.errors import CapsizeError, in_words
from capsize.history.suite_record import Result, SuiteRecord
from capsize.nemesis.scenario import built_in_scenario
from capsize.run.interrupts import EndedEarly
from capsize.run.output.progress_listener import ProgressListener
from capsize.run.plan.setup import Traits
from capsize.suite.library import PlayLibrary
from capsize.suite.listing import LIBRARY, RANDOM, Listing, PlannedTest
from capsize.suite.playing import Played, PlayTest
from capsize.suite.retries import Retries, Try
from capsize.suite.selection import Selection

logger = logging.getLogger(__name__)

MAX_EARLY, MAX_IN_A_ROW = 3, 6
"""The run ends when this many tests had the same failure before any fault, or this many in a row ended alike."""
MAX_ERRORS = 3
"""It also ends when this many tests in a row could not start."""
AFTER_STALL_S, AFTER_STALL_ELECTIONS = 10.0, 5
"""Once a stall is proved, a scenario gets this time: proving the stall again could take minutes."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A test with the result that counts. `seconds` is the sum of all its tries."""

    test: PlannedTest
    played: Played
    tries: int = 0
    seconds: float = 0.0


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
        tests, started = selection.select(listing), datetime.now(UTC)
        if selection.failed:  # in a command, --last-failed would mean another run
            self.selection = Selection(tuple(test.name for test in tests))
        self.number = number
        """Its number among the runs of its campaign."""
        self.is_single = len(tests) == 1 and for_s is None
        self.record = SuiteRecord(
            name=f"{started:%Y%m%dT%H%M%S.%f}"[:-3] + f"Z-s{self.config.seed}" + (f"-{number}" if number else ""),
            system=self.config.system,
            workload=self.config.workload,
            seed=self.config.seed,
            repeat=self.command(self.config, self.selection.words()),
            started_at=started.isoformat(timespec="seconds"),
            owner=str(ProcessIdentity.this()),
            campaign=campaign,
            options=dict(self.config.options),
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
        self._alone: deque[Try] = deque()
        self._extra = (test for test in selection.share_of(listing.extra_tests()) if test.name not in self.entries)
        self._retries = Retries(listing)
        self._traits: dict[frozenset[tuple[str, str]], Traits] = {}
        self._working = {self.config.workload}
        """The workloads that are known to work with the system."""
        self._running = self._errors = 0
        self._began_s: float | None = None

    def listen(self, listener: ProgressListener, *, is_verbose: bool) -> None:
        """Let the tests that are played in this process show their progress; see `PlayTest`."""
        self.task = replace(self.task, listener=listener, is_verbose=is_verbose)
        self._waiting = deque(self._job(job.given) for job in self._waiting)

    def command(self, config: RunConfig, words: Sequence[str] = ()) -> str:
        """Return the command of `config` with these words, and with the run's --ignore."""
        words = [*words, *(word for name in self.task.ignore for word in ("--ignore", name))]
        return " ".join([config.command(), *map(shlex.quote, words)])

    def _in_order(self, tests: Sequence[PlannedTest]) -> list[PlannedTest]:
        """Begin with a short test, which shows whether the server starts, and what a cluster costs and shares.

        The longest follow. Under a time limit, or until a first failure, those that find the worst bugs do instead.
        """
        playable = [test for test in tests if test.obstacle is None]
        if self._is_limited or self.config.stop_at_anomaly:
            return [*playable[:1], *sorted(playable[1:], key=lambda test: test.name != RANDOM)]
        return [*playable[:1], *sorted(playable[1:], key=lambda test: -test.estimate_s)]

    def _job(self, test: PlannedTest) -> Try:
        if test.name == LIBRARY and test.setup.is_chosen:
            return Try(PlayLibrary(self.task.root, self.task.ignore, keeps_pass=self._has_one_playable), test)
        return Try(self.task, test)

    @property
    def seconds(self) -> float:
        """The time since the first test began."""
        return 0.0 if self._began_s is None else time.monotonic() - self._began_s

    @property
    def is_over(self) -> bool:
        """Whether no test runs, and none will."""
        return not (self._running or self._waiting or self._alone or self._wants_more)

    @property
    def wants_quiet(self) -> bool:
        """Whether its next test must run alone. A stall comes at once: each further one would take as long."""
        has_stall = any(job.earlier is not None and job.earlier.result == Result.FAILED for job in self._alone)
        return has_stall or (bool(self._alone) and not self._waiting)

    @property
    def _wants_more(self) -> bool:
        return self.for_s is not None and self.seconds < self.for_s and self.ended_by is None

    @property
    def _has_time(self) -> bool:
        return not is_given(self.config, "time_limit_s") or self.seconds < self.config.time_limit_s

    def next_job(self, running: Sequence[Try]) -> Try | None:
        """Return the next try, if it may begin beside these jobs of any run."""
        self._began_s = self._began_s or time.monotonic()
        while (job := self._take(may_be_alone=not running)) is not None:
            if self._retries.is_needless(job):
                assert job.earlier is not None
                self._settle(job.given, job.earlier)
            elif self._is_limited and not self._has_time and job.earlier is None and job.given.name != RANDOM:
                self._settle(job.given, Played(Result.LEFT, "the time limit was over"))
            elif (obstacle := self._late_obstacle(job.given)) is not None:
                self._settle(job.given, Played(Result.SKIPPED, obstacle))
            else:
                self._running += 1
                job.given = self._with_setup(job)
                return job
        return None

    def _take(self, *, may_be_alone: bool) -> Try | None:
        if self.wants_quiet:
            return self._alone.popleft() if may_be_alone else None
        if not self._waiting and self._wants_more:
            if (test := next(self._extra, None)) is None:
                self.for_s = None
            else:
                self.entries[test.name] = Entry(test, _unplayed(test))
                return self._job(test)
        return self._waiting.popleft() if self._waiting else None

    def _late_obstacle(self, test: PlannedTest) -> str | None:
        """Return why a test does not apply, as far as only running servers show it."""
        hooks = next((traits.hooks for traits in self._traits.values() if traits.hooks is not None), None)
        kind = built_in_scenario(test.scenario or "") if test.setup.is_chosen else None
        if test.obstacle is None and hooks is not None and kind is not None and (lacking := kind.hooks - hooks):
            return f"needs {', '.join(sorted(lacking))}, which the adapter of {self.config.system} does not have"
        return test.obstacle

    def _with_setup(self, job: Try) -> PlannedTest:
        test = job.given
        setup = replace(test.setup, suite=self.record.name, campaign=self.record.campaign)
        if not self.is_single:
            setup = replace(setup, name=test.name, reports_pass=False)
        # A scenario that --faults names gets the options of the first default run, not those of a later one.
        if test.setup.is_chosen and (test.scenario is None or self.config.faults != (DEFAULT,)):
            setup = replace(setup, repeat=self.command(self.config, ["-k", test.name]))
        if self._retries.has_proved_stall and test.scenario is not None:
            limit_s = AFTER_STALL_S + AFTER_STALL_ELECTIONS * load(self.config.system).election_s
            setup = replace(setup, limit_s=limit_s)
        traits = Traits() if job.is_alone else self._traits.get(_key(test.config), Traits())
        usual = None if test.config.workload in self._working else self.config.workload
        return replace(test, setup=replace(setup, traits=traits), usual_workload=usual)

    def finish(self, job: Try, future: Future[Played]) -> Played:
        """Take the result of a try, and return it."""
        self._running -= 1
        played, entry = self._result_of(future), self.entries[job.given.name]
        if played.finished is not None:
            folder = self.task.root.joinpath(*played.finished.folder.parts[-2:])  # a worker may have another store
            report = played.finished.report and folder / played.finished.report.name
            played = replace(played, finished=replace(played.finished, folder=folder, report=report))
            if played.result in (Result.PASSED, Result.PLAYED):
                assert played.finished is not None
                self._traits[_key(job.given.config)] = played.finished.traits
                self._working.add(job.given.config.workload)
        self.entries[job.given.name] = replace(entry, tries=entry.tries + 1, seconds=entry.seconds + played.seconds)
        if played.result == Result.LEFT:  # the signal may have reached only its worker
            self.end(str(played.reason))
        following = self._retries.after(job, played, has_time=self._has_time)
        if isinstance(following, Played):
            self._settle(job.given, following)
        elif self.ended_by is not None or self.error is not None:
            self._settle(job.given, self._retries.unconfirmed(following.earlier or played))
        else:
            (self._alone if following.is_alone else self._waiting).append(following)
        return played

    def _result_of(self, future: Future[Played]) -> Played:
        try:
            played = future.result()
        except EndedEarly as error:
            return Played(Result.LEFT, str(error))
        except Exception as error:
            is_first = not any(entry.tries and entry.played.result != Result.SKIPPED for entry in self.entries.values())
            if not isinstance(error, CapsizeError):  # a bug of capsize, of an adapter, or of the caller's listener
                if is_first and self.record.campaign is None:
                    raise
                logger.exception("a test ended with an unexpected error")
                error = CapsizeError(f"unexpected error: {in_words(error)}")
            self._errors += 1
            if is_first:
                self.error = error
            if is_first or self._errors >= MAX_ERRORS:
                self.end(f"{self._errors} tests in a row could not run")
            return Played(Result.UNKNOWN, f"it could not run: {error}", 2)
        self._errors = 0
        return played

    def _settle(self, test: PlannedTest, played: Played) -> None:
        self.entries[test.name] = replace(self.entries[test.name], test=test, played=played)
        self.order.append(test.name)
        if played.result == Result.FAILED:  # it began beside the test that could not start
            self.error = None
        if self.ended_by is None and (reason := self._why_to_end()) is not None:
            self.end(reason)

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
        is_stalled = self._retries.has_proved_stall and all(each.is_stall or each.exit_code == 2 for each in last)
        is_alike = all(each.result == Result.FAILED for each in last) and len({each.anomaly for each in last}) == 1
        if len(last) == MAX_IN_A_ROW and (is_stalled or (is_alike and len(failed) == len(played))):
            return f"{MAX_IN_A_ROW} tests in a row ended in the same way"
        return None

    def end(self, reason: str) -> None:
        """Begin no further test."""
        self.ended_by = self.ended_by or reason
        jobs = [*self._alone, *self._waiting]
        self._alone.clear()
        self._waiting.clear()
        for job in jobs:
            self._settle(job.given, self._retries.unconfirmed(job.earlier or Played(Result.LEFT, self.ended_by)))


def _unplayed(test: PlannedTest) -> Played:
    return Played(Result.LEFT) if test.obstacle is None else Played(Result.SKIPPED, test.obstacle)


def _key(config: RunConfig) -> frozenset[tuple[str, str]]:
    return frozenset(config.options.items())
