"""The main loop of a hunt: it starts jobs, collects their results, and ends at a limit or a signal.

`Search` generates the trials, `Scheduler` chooses the next job, `Triage` handles findings, and `HuntFolder` stores all.

Simulated results are processed in the order of their trials, so the findings depend on the seed alone. Those of real
runs are processed at once. An interrupted hunt runs only the trials that have no result yet.
"""

from __future__ import annotations

import contextlib
import logging
import math
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import takewhile
from pathlib import Path
from typing import Any

from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.time_limit import TIME_LIMIT, time_limit
from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.hunt.focus import Focus
from capsize.campaign.hunt.folder import HuntFolder
from capsize.campaign.hunt.scheduler import Job, NewTrial, Scheduler
from capsize.campaign.hunt.search import Search
from capsize.campaign.hunt.state import HuntState
from capsize.campaign.hunt.status import status_line
from capsize.campaign.hunt.triage import JobResult, Repetition, Triage
from capsize.campaign.parallel_note import PARALLEL_NOTE, may_have_shared
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import Trial, TrialResult
from capsize.campaign.workers import InProcess, Workers
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.errors import CapsizeError, StoreError, UsageError, in_words
from capsize.run.interrupts import EndedEarly, Interruption
from capsize.text.formatting import count
from capsize.text.progress_lines import left_out_line

logger = logging.getLogger(__name__)

MAX_FAILURES = 5
"""The hunt ends when this many trials in a row cannot run."""
PAUSES_S = (5, 30, 120, 300)
"""The pause after each of these failures, if any trial ran before: an engine may restart, or a disk be full."""
POLL_S = 0.5
FILE_TIME_STEP_S = 2.0
"""Some file systems round the times of files by this much."""
OVERTIME_S = 40.0
"""Runs may go on for about this long after the time limit. The rest of a minute is for healing and checking them."""
SAVE_EVERY_S = 1.0
"""Minimum time between two writes of hunt.json, except at the end of a generation."""


@dataclass(frozen=True, slots=True)
class Limits:
    """When a hunt ends, counted over all its sessions, and how much disk its runs may use."""

    seconds: float
    runs: int | None = None
    disk_bytes: int = 10_000_000_000


class Hunt:
    """One hunt in its folder of the store. `run` starts or continues it.

    `log` gets lines of progress, `show` the status line. `focus` chooses the trials on real nodes.
    """

    def __init__(
        self,
        folder: Path,
        testbed: Testbed,
        *,
        seed: int,
        asked: Mapping[str, Any],
        focus: Focus | None = None,
        ignore: Iterable[str] = (),
        argv: Sequence[str] = (),
        log: Callable[[str], object] = lambda line: None,
        show: Callable[[str], object] = lambda line: None,
    ) -> None:
        self.folder = HuntFolder(folder)
        started_at = datetime.now(UTC).isoformat(timespec="seconds")
        new = HuntState(
            seed, asked, testbed.about, testbed.faults, started_at, tuple(argv), str(ProcessIdentity.this())
        )
        stored = self.folder.read_state(new)
        self.resumed = stored is not None
        self.state = stored or new
        self.search = Search(self.state.seed, testbed)
        self.search.restore(self.folder.read_learned())
        self.triage = Triage(self.folder, testbed, self.state, ignore=ignore, log=log)
        self._focus = focus
        if focus is not None and focus.scenarios is not None:
            self.state.tried.generated.limit_to(focus.scenarios.possible(self.state.tried))
        self._log = log
        self._show = show
        self._finished = self.folder.read_results(self.search.learned)
        """Processed results of unfinished generations."""
        self.folder.replace_results(self._finished)
        self._scheduler = Scheduler(self.search, self.triage, tuple(self._finished), self._refine)
        self._unprocessed = 0
        """New trials that run, or whose result waits for earlier ones."""
        self._running: dict[Future[JobResult], Job] = {}
        self._started_s: dict[Future[JobResult], float] = {}
        """The wall time at which each running job began."""
        self._beside_failure: set[Future[JobResult]] = set()
        """The jobs that ran when the latest one failed. One cause fails them all, so they count as one."""
        self._failures_in_a_row = 0
        self._has_new_run = True
        self._shown_at_s = 0.0
        self._pause_s = 0
        self._saved_at_s = 0.0
        for result in self._finished:
            if result.alarms and self.triage.finding_of(result) is None:
                self.triage.add(result, self.runs)  # interrupted before the finding was written

    @property
    def runs(self) -> int:
        """Finished trials, without repetitions of findings."""
        return self.state.learned_runs + len(self._finished)

    @property
    def findings(self) -> list[HuntFinding]:
        """All findings, also those that are gone or unconfirmed."""
        return self.triage.findings

    @property
    def confirmed(self) -> list[HuntFinding]:
        """The findings that count against the system."""
        return [finding for finding in self.findings if finding.is_confirmed]

    @property
    def exit_code(self) -> int:
        """1 for confirmed findings; 2 for an unconfirmed stall or fix, or if most trials proved nothing; else 0."""
        if self.confirmed:
            return 1
        if self.state.open_stall or any(finding.has_unconfirmed_fix or not finding.gone for finding in self.findings):
            return 2
        return 0 if self.runs and not self.state.proved_little else 2

    def status(self) -> str:
        """Return the progress in one line."""
        situations = Counter(self.search.situations)
        for result in self._finished:
            situations.update(result.situations)
        covered = self.state.tried.generated.progress()
        return status_line(self.runs, len(self.confirmed), situations, self.state.curve, covered)

    def run(self, limits: Limits, workers: Workers | None = None) -> str:
        """Hunt until a limit is reached or a signal comes; return why it ended.

        Raises CapsizeError if several trials in a row cannot run.
        """
        self._save()  # so that the same command continues it if it is killed during its first run
        began_s = time.monotonic() - self.state.seconds
        workers = workers or InProcess()
        with time_limit(max(0.0, limits.seconds - self.state.seconds) + OVERTIME_S, workers) as interruption:
            try:
                with contextlib.suppress(EndedEarly):
                    self.triage.recheck(began_s + limits.seconds)
                return self._loop(limits, workers, interruption, began_s)
            finally:
                with contextlib.suppress(StoreError):
                    self._save()

    def _loop(self, limits: Limits, workers: Workers, interruption: Interruption, began_s: float) -> str:
        announced_end = ended_workers = False
        while True:
            self.state.seconds = time.monotonic() - began_s
            signal = None if interruption.by == TIME_LIMIT else interruption.by
            end_reason = signal or self._reached_limit(limits)
            if interruption.by and not ended_workers:
                ended_workers = True
                workers.end(interruption.by)
                if not signal:
                    self._log("ending    the last runs were cut short; they count only if they had shown a bug")
            if not announced_end and interruption.by != TIME_LIMIT and (notice := self._end_notice(end_reason, limits)):
                announced_end = True
                self._log(f"ending    {notice}")
            if self._pause_s and not end_reason and not self._running:
                interruption.wait(min(self._pause_s, limits.seconds - self.state.seconds))
                self._pause_s = 0
            if not self._pause_s or end_reason:
                with contextlib.suppress(EndedEarly):  # the first generations play scripts
                    self._start_jobs(limits, workers, interruption)
            if end_reason and not self._running:
                return end_reason
            known, side_by_side = len(self.findings), len(self._running)
            self._collect_jobs(interruption)
            if any(may_have_shared(new.run(new.first), side_by_side) for new in self.findings[known:]):
                self._log(PARALLEL_NOTE)
            self.state.seconds = time.monotonic() - began_s
            self._process_results(interruption)
            if self._has_new_run:
                self._has_new_run = False
                busy_since_s = min(self._started_s.values(), default=math.inf) - FILE_TIME_STEP_S
                starting = max(0, workers.size - len(self._running))
                self.folder.remove_old_runs(
                    limits.disk_bytes, keep=self.triage.evidence, busy_since_s=busy_since_s, starting=starting
                )
            self._show_status()
            if time.monotonic() - self._saved_at_s > SAVE_EVERY_S:
                try:
                    self._save()
                except StoreError as error:
                    self._handle_failure(error, "the state of the hunt is not saved")

    def _reached_limit(self, limits: Limits) -> str | None:
        """Return the limit that was reached, if any."""
        if self.state.seconds >= limits.seconds:
            return "time limit reached"
        if limits.runs is not None and self.runs + self._unprocessed >= limits.runs:
            return "all runs done"
        return None

    def _end_notice(self, end_reason: str | None, limits: Limits) -> str | None:
        """Return what the hunt still has to finish when it is ending, or is about to; None if nothing."""
        if not end_reason:
            mean_s = self.state.seconds / self.runs if self.runs else 0.0
            if self.state.seconds + mean_s <= limits.seconds:
                return None
            return f"the time limit will be reached during the next run, which takes about {mean_s:.0f} s"
        parts: list[str] = []
        if self._running:
            parts.append(count(len(self._running), "run"))
        new = sum(finding.open and not finding.confirmed.tries and not finding.gone for finding in self.findings)
        if new and self._reached_limit(limits) == end_reason:
            parts.append(f"one repetition of {count(new, 'new finding')}")
        return f"{end_reason}; finishing {' and '.join(parts)}" if parts else None

    def _start_jobs(self, limits: Limits, workers: Workers, interruption: Interruption) -> None:
        while not interruption.by and len(self._running) < workers.size:
            job = self._scheduler.next_job(self._running.values(), ending=self._reached_limit(limits) is not None)
            if job is None:
                return
            started_s = time.time()
            future: Future[JobResult] = workers.submit(job.task, job.trial)
            self._running[future], self._started_s[future] = job, started_s
            if isinstance(job, NewTrial):
                self._unprocessed += 1
            if future.done():  # it ran in this process, so the time may be over
                return

    def _refine(self, trial: Trial, position: int) -> Trial:
        if self._focus is None:
            return trial
        running = [job.trial for job in self._running.values() if isinstance(job, NewTrial)]
        return self._focus.refine(trial, position, self.state.seed, self.state.tried, running)

    def _collect_jobs(self, interruption: Interruption) -> None:
        """Wait up to `POLL_S` for jobs to finish, and hand their results to the generation or the triage."""
        for future in wait(self._running, timeout=POLL_S, return_when=FIRST_COMPLETED).done:
            result = self._result_of(future)
            job = self._running.pop(future)
            del self._started_s[future]
            if isinstance(result, Tally):
                assert isinstance(job, Repetition)
                self.triage.record_fresh_seeds(job.finding, result)
                continue
            self._has_new_run |= result is None or not result.exact
            if isinstance(job, NewTrial):
                self._collect_trial(job, result, interruption)
            elif job.shrinks_completely:
                if not interruption.by:
                    self.triage.record_smallest(job.finding, result)
            elif result is not None:
                self.triage.record_try(job.finding, result)

    def _collect_trial(self, job: NewTrial, result: TrialResult | None, interruption: Interruption) -> None:
        if result is None:
            self._unprocessed -= 1
            if not interruption.by:
                job.generation.record(job.index, None)
        elif result.exact:
            job.generation.record(job.index, result)
        else:
            self._record([result])
            job.generation.record(job.index, None)

    def _result_of(self, future: Future[JobResult]) -> JobResult:
        """Return the result of a job; None if it could not run."""
        try:
            result = future.result()
        except EndedEarly:
            return None
        except CapsizeError as error:
            if future in self._beside_failure:
                self.state.failed += 1
            else:
                self._beside_failure = set(self._running)
                self._handle_failure(error)
            return None
        except Exception as error:  # a bug of capsize or of an adapter ends this trial, not the hunt
            logger.exception("a trial ended with an unexpected error")
            self._handle_failure(CapsizeError(f"unexpected error: {in_words(error)}"))
            return None
        self._failures_in_a_row = 0
        return result

    def _handle_failure(self, error: CapsizeError, what: str = "a trial could not run") -> None:
        """Report an error, and plan a pause. Raises after `MAX_FAILURES`, or if no other trial would run either."""
        if isinstance(error, UsageError) and not self.runs:
            raise error
        self._failures_in_a_row += 1
        self.state.failed += 1
        self._log(f"capsize: {what}: {error}")
        if self._failures_in_a_row >= MAX_FAILURES:
            raise type(error)(f"{self._failures_in_a_row} trials in a row could not run; the last error: {error}")
        if self.runs:
            self._pause_s = PAUSES_S[self._failures_in_a_row - 1]
            self._log(f"pause     {self._pause_s} s, then the hunt goes on")

    def _process_results(self, interruption: Interruption) -> None:
        """Process the simulated results in order, and end the generations that are complete.

        After a signal, no more reports are written: the next session repeats the simulated trials that need one.
        """
        generations = self._scheduler.generations
        while generations:
            ready = list(generations[0].ready_results())
            usable = list(takewhile(lambda result: result.valid is True or not interruption.by, ready))
            self._record(usable)
            if len(usable) < len(ready):
                generations.clear()
            elif generations[0].complete:
                self._end_generation(generations.popleft().number)
            else:
                return

    def _record(self, results: Sequence[TrialResult]) -> None:
        if results:
            self.folder.append_results(results)
        for result in results:
            self._unprocessed -= 1
            self._finished.append(result)
            self.state.count(result)
            invalid = result if result.alarms else self.state.never_succeeded.as_invalid(result)
            if invalid is not None:
                self.triage.add(invalid, self.runs)
            if self._focus is not None and not result.exact:
                self._count_tried(result)

    def _count_tried(self, result: TrialResult) -> None:
        with contextlib.suppress(StoreError):  # the user may have removed the run
            for sentence in self.state.tried.add(self.folder.path / result.evidence, result.trial.options["workload"]):
                self._log(left_out_line(sentence))

    def _end_generation(self, number: int) -> None:
        results = [result for result in self._finished if result.trial.generation <= number]
        self._finished = [result for result in self._finished if result.trial.generation > number]
        self.search.learn(results)
        self.folder.write_learned(self.search.lines())
        self.state.end_generation(self.state.learned_runs + len(results), len(self.search.situations))
        self._save()
        self.folder.replace_results(self._finished)

    def _show_status(self) -> None:
        if time.monotonic() - self._shown_at_s < POLL_S:
            return
        self._shown_at_s = time.monotonic()
        line = self.status()
        repeated = sorted({job.finding.name for job in self._running.values() if isinstance(job, Repetition)})
        if repeated:
            line += f" · confirming and shrinking {', '.join(repeated)}"
        self._show(line)

    def _save(self) -> None:
        self._saved_at_s = time.monotonic()
        self.state.runs = self.runs
        self.state.status = self.status()
        self.triage.save()
        self.folder.write_state(self.state)
