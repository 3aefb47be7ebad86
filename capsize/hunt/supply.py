"""A hunt as a supply of the one loop: in turn a new test and a repetition of a finding, until a limit is reached.

Simulated results are processed in the order of their trials, so the findings depend on the seed alone. Those of real
tests are processed at once. An interrupted hunt plays only the tests that have no result yet.
"""

import contextlib
import itertools
import math
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from typing import Any

from capsize.errors import Refused, StoreError
from capsize.finding.time_limit import TIME_LIMIT, time_limit
from capsize.history.suite_record import Result
from capsize.hunt.failures import Failures
from capsize.hunt.search import GENERATION_SIZE, simulate_as_stored, simulate_batch
from capsize.hunt.session import Hunt
from capsize.hunt.triage import Repetition
from capsize.run.further_tries import FurtherTries, Try
from capsize.run.loop import Job, play, reportable
from capsize.run.parallel_note import PARALLEL_NOTE, may_have_shared
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.run.trial import Trial, TrialResult
from capsize.run.workers import Call, InProcess, Workers
from capsize.test.interrupts import EndedEarly, Interruption
from capsize.text.formatting import count

SHOW_EVERY_S = 0.5
FILE_TIME_STEP_S = 2.0
"""Some file systems round the times of files by this much."""
OVERTIME_S = 40.0
"""Tests may go on for about this long after the time limit. The rest of a minute is for healing and checking them."""
SAVE_EVERY_S = 1.0
"""Minimum time between two writes of hunt.json, except at the end of a generation."""
TIME_IS_OVER = "time limit reached"


@dataclass(slots=True, eq=False)
class NewTrials(Job[list[Trial] | int]):
    """A job that simulates the trials at these positions. It is given the trials, or the position of a batch."""

    positions: Sequence[int]


@dataclass(slots=True, eq=False)
class HuntTry(Try):
    """A try of the test at a position of the hunt. A test that shrinking has made has no position."""

    positions: Sequence[int] = ()


HuntJob = HuntTry | NewTrials | Repetition


@dataclass(frozen=True, slots=True)
class Limits:
    """When a hunt ends, counted over all its sessions, and how much disk its tests may use."""

    seconds: float
    runs: int | None = None
    disk_bytes: int = 10_000_000_000


def run_hunt(hunt: Hunt, limits: Limits, workers: Workers | None = None) -> str:
    """Hunt until a limit is reached or a signal comes; return why it ended.

    Raises CapsizeError if several tests in a row cannot run.
    """
    hunt.save()  # so that the same command continues it if it is killed during its first test
    workers, left_s = workers or InProcess(), limits.seconds - hunt.state.seconds
    with time_limit(max(0.0, left_s) + OVERTIME_S, workers) as interruption:
        supply = _Supply(hunt, limits, workers, interruption)
        try:
            hunt.triage.recheck(time.monotonic() + left_s)
            play(supply, workers, interruption)
            return supply.end_reason() or TIME_IS_OVER
        finally:
            with contextlib.suppress(StoreError):
                supply.close()
                hunt.save()
                hunt.triage.write_issues()


class _Supply:
    """One session of a hunt."""

    def __init__(self, hunt: Hunt, limits: Limits, workers: Workers, interruption: Interruption) -> None:
        self._hunt, self._limits, self._workers, self._interruption = hunt, limits, workers, interruption
        self._began_s = time.monotonic() - hunt.state.seconds
        self._processed = hunt.search.learned * GENERATION_SIZE
        """The first position that is not processed yet."""
        self._waiting: dict[int, TrialResult | None] = dict.fromkeys(hunt.finished)
        """The results that wait for earlier ones; None where there is nothing left to process."""
        self._positions = itertools.filterfalse(set(hunt.finished).__contains__, itertools.count(self._processed))
        self._started = hunt.runs
        """The tests that count against the limit: all that have begun, except those that could not run."""
        self._failures = Failures(hunt.log)
        self._further = FurtherTries[HuntTry](lambda result: bool(result.alarms) or result.is_open_stall)
        """A hunt need not finish any test, so only its failures get further tries."""
        self._failed_at_s = -math.inf
        """When a job last could not run. One cause fails all jobs that ran then, so they count as one."""
        self._findings_first = self._has_announced_end = self._has_ended_workers = False
        self._has_new_run = True
        self._shown_at_s, self._saved_at_s = 0.0, time.monotonic()

    def end_reason(self) -> str | None:
        """Return the signal or the limit that ends the hunt, if any."""
        state, limits = self._hunt.state, self._limits
        state.seconds = time.monotonic() - self._began_s
        if self._interruption.by not in ("", TIME_LIMIT):
            return self._interruption.by
        if state.seconds >= limits.seconds:
            return TIME_IS_OVER
        return "all tests done" if limits.runs is not None and self._started >= limits.runs else None

    def next_job(self, running: Sequence[HuntJob]) -> HuntJob | None:
        if self._failures.pause_s and not self.end_reason():
            if running:
                return None
            self._interruption.wait(min(self._failures.pause_s, self._limits.seconds - self._hunt.state.seconds))
            self._failures.pause_s = 0
        self._announce_end(running)
        if self._interruption.by or (running and self._further.waiting):
            return None
        with contextlib.suppress(EndedEarly):  # the first trials play scripts
            return self._choose_job(running, ending=self.end_reason() is not None)
        return None

    def _choose_job(self, running: Sequence[HuntJob], *, ending: bool) -> HuntJob | None:
        hunt = self._hunt
        if self._further.waiting:
            return self._further.waiting.popleft()
        self._findings_first = not self._findings_first
        if ending or (self._findings_first and hunt.findings):
            busy = {job.hunted for job in running if isinstance(job, Repetition)}
            if (repetition := hunt.triage.next_job(busy, ending=ending)) is not None or ending:
                return repetition
        left = None if self._limits.runs is None else self._limits.runs - self._started
        job = self._new_job(itertools.islice(self._positions, left), running)
        self._started += len(job.positions)
        return job

    def _new_job(self, positions: Iterator[int], running: Sequence[HuntJob]) -> HuntTry | NewTrials:
        hunt, simulator = self._hunt, self._hunt.search.simulator
        if hunt.generator is None:
            assert simulator is not None
            group = list(itertools.islice(positions, simulator.group_size))
            return NewTrials(Call(partial(simulate_as_stored, simulator)), list(map(hunt.search.trial, group)), group)
        position = next(positions)
        if (number := hunt.search.test_number(position)) is not None:
            tests = [job.given for job in running if isinstance(job, HuntTry)]
            return HuntTry(hunt.task, hunt.test(number, tests), positions=[position])
        assert simulator is not None
        return NewTrials(Call(partial(simulate_batch, simulator, hunt.state.seed)), position, [position])

    def finish(self, job: HuntJob, future: Future[Any]) -> None:
        hunt, result = self._hunt, self._result_of(job, future)
        known = len(hunt.findings)
        self._has_new_run |= result is None or isinstance(job.given, Test)
        if isinstance(job, Repetition):
            is_other_failure = (result is not None or not self._interruption.by) and job.record(result)
            if is_other_failure and isinstance(job.given, Test) and isinstance(result, TestResult):
                self._weigh(HuntTry(job.task, job.given, had_company=job.had_company, began_s=job.began_s), result)
        elif isinstance(job, HuntTry) and (result is not None or job.tries):
            self._weigh(job, result or TestResult(Result.LEFT))
        elif result is None:
            self._started -= len(job.positions)
            if not self._interruption.by:
                self._waiting |= dict.fromkeys(job.positions)
        else:
            self._waiting |= zip(job.positions, result, strict=True)
        if job.had_company and any(may_have_shared(new.run(new.first)) for new in hunt.findings[known:]):
            hunt.log(PARALLEL_NOTE)

    def _weigh(self, job: HuntTry, result: TestResult) -> None:
        """Record the result of a try, unless it needs a further one."""
        settled = self._further.add(job, result, self._workers)
        if result.alarms and all(each is not job for each, _ in settled):
            self._hunt.log(f"confirm   {result.names[0]} showed beside other tests; playing that test again, alone")
        self._record(settled)

    def _record(self, settled: Iterable[tuple[HuntTry, TestResult]]) -> None:
        for job, result in settled:
            self._hunt.note_failure(result)
            for position in job.positions:
                self._hunt.record_test(position, job.given, result)
                self._waiting[position] = None

    def close(self) -> None:
        """Record the failures that got no further try."""
        self._record(self._further.give_up())

    def _result_of(self, job: HuntJob, future: Future[Any]) -> Any:
        """Return the result of a job; None if it could not run."""
        try:
            result = future.result()
            if isinstance(job, HuntTry) and result.finished is None:
                if job.given.scenario is not None and result.result == Result.SKIPPED:  # the servers rule it out
                    return None
                raise Refused(result.reason)
        except EndedEarly:
            return None
        except Exception as error:  # a bug of capsize or of an adapter ends this test, not the hunt
            known = reportable(error)
            self._hunt.state.failed += 1
            if job.began_s >= self._failed_at_s:
                self._failed_at_s = time.monotonic()
                self._failures.add("a test could not run", known, has_runs=self._hunt.runs > 0)
            return None
        self._failures.in_a_row = 0
        return None if isinstance(result, TestResult) and result.result == Result.LEFT else result

    def tick(self, running: Sequence[HuntJob]) -> None:
        hunt, now_s = self._hunt, time.monotonic()
        if self._interruption.by and not self._has_ended_workers:
            self._has_ended_workers = True
            self._workers.end(self._interruption.by)
            if self._interruption.by == TIME_LIMIT:
                hunt.log("ending    the last tests were cut short; they count only if they had shown a bug")
        self._announce_end(running)
        self._process_in_order()
        if self._has_new_run:
            self._has_new_run = False
            oldest_s = min((job.began_s for job in running), default=math.inf)
            doubted = (each.played.finished for job in self._further.waiting for each in job.tries)
            hunt.folder.remove_old_runs(
                self._limits.disk_bytes,
                keep=hunt.triage.evidence | {finished.folder.name for finished in doubted if finished is not None},
                busy_since_s=oldest_s - now_s + time.time() - FILE_TIME_STEP_S,
                starting=max(0, self._workers.size - len(running)),
            )
        if now_s - self._shown_at_s >= SHOW_EVERY_S:
            self._shown_at_s = now_s
            repeated = ", ".join(sorted({job.hunted.name for job in running if isinstance(job, Repetition)}))
            hunt.show(f"{hunt.status()} · confirming and shrinking {repeated}" if repeated else hunt.status())
        if now_s - self._saved_at_s > SAVE_EVERY_S:
            self._saved_at_s = now_s
            try:
                hunt.save()
            except StoreError as error:
                self._failures.add("the state of the hunt is not saved", error, has_runs=hunt.runs > 0)

    def _process_in_order(self) -> None:
        """After a signal, no more reports are written: the next session repeats the simulated trials that need one."""
        ready: dict[int, TrialResult] = {}
        while self._processed in self._waiting:
            if (result := self._waiting[self._processed]) is not None:
                if result.valid is not True and self._interruption.by:
                    break
                ready[self._processed] = result
            del self._waiting[self._processed]
            self._processed += 1
            if self._processed % GENERATION_SIZE == 0:
                self._hunt.record_trials(ready)
                self._hunt.end_generation()
                ready = {}
        self._hunt.record_trials(ready)

    def _announce_end(self, running: Sequence[HuntJob]) -> None:
        """Say once what the hunt still has to finish when it is ending, or is about to."""
        hunt, reason, notice = self._hunt, self.end_reason(), None
        if self._has_announced_end or self._interruption.by == TIME_LIMIT:
            return
        if reason is not None:
            new = sum(each.open and not each.confirmed.tries and not each.gone for each in hunt.findings)
            runs = sum(1 if isinstance(job, Repetition) else len(job.positions) for job in running)
            parts = [count(runs, "test")] if runs else []
            if new and not self._interruption.by:
                parts.append(f"one repetition of {count(new, 'new finding')}")
            notice = f"{reason}; finishing {' and '.join(parts)}" if parts else None
        elif hunt.runs and hunt.state.seconds + (mean_s := hunt.state.seconds / hunt.runs) > self._limits.seconds:
            notice = f"the time limit will be reached during the next test, which takes about {mean_s:.0f} s"
        if notice is not None:
            self._has_announced_end = True
            hunt.log(f"ending    {notice}")
