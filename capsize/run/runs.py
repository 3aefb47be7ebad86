"""The supply of `run` and `campaign`: the tests of one run after those of the other, so that no worker waits."""

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Protocol

from capsize.errors import StoreError
from capsize.history import store
from capsize.history.suite_record import Result, SuiteRecord
from capsize.report.opening import open_report_with
from capsize.report.serve.disk_pages import write_index, write_run_page
from capsize.run.conclusion import FinishedRun, conclude, deciding_entry, final_record, record_so_far
from capsize.run.further_tries import Try
from capsize.run.library import PREFIX
from capsize.run.loop import play
from capsize.run.parallel_note import PARALLEL_NOTE, may_have_shared
from capsize.run.result import TestResult
from capsize.run.supply import Entry, Suite
from capsize.run.workers import InProcess, Workers
from capsize.test.interrupts import Interruption, interruptible
from capsize.test.output.progress_listener import Phase, RunProgress
from capsize.test.output.results import write_reports
from capsize.text.progress_lines import warning

FIRST_FAILURE = "the first failure"


class RunsListener(Protocol):
    """Receives what happens in runs, always in the process that plays them."""

    def log(self, text: str) -> None: ...

    def show(self, progress: RunProgress) -> None: ...

    def test_ended(self, suite: Suite, entry: Entry, record: SuiteRecord) -> None:
        """Receive a test that has its result, and the record that includes it."""

    def run_ended(self, suite: Suite, record: SuiteRecord, run: FinishedRun | None) -> None:
        """Receive a run that is over. There is no `run` if none of its tests has a folder."""


class _Ticks:
    """Shows the progress of a run while one of its tests is played in this process."""

    def __init__(self, tick: Callable[[], object]) -> None:
        self._tick = tick

    def log(self, text: str) -> None:
        pass

    def show(self, progress: RunProgress) -> None:
        self._tick()


class Runs:
    """Plays runs, and writes their records and pages."""

    def __init__(self, suites: Iterable[Suite], listener: RunsListener) -> None:
        self._later, self._listener = iter(suites), listener
        self._open: dict[Suite, int] = {}
        """The runs that have begun, each with the number of its tests that the listener has got."""
        self._owners: dict[Try, Suite] = {}
        self._logged: set[str] = set()
        self._workers: Workers = InProcess()

    def play(self, workers: Workers) -> Interruption:
        """Play all tests, or until a signal comes."""
        with interruptible() as interruption:
            interruption.gentle = True
            self._workers = workers
            play(self, workers, interruption)
            for suite in list(self._open):
                if interruption.by:
                    suite.end(f"the run was interrupted by {interruption.by}")
                self._report(suite)
        return interruption

    def next_job(self, running: Sequence[Try], /) -> Try | None:
        """Return a try of the earliest run that has one."""
        for suite in self._suites():
            if (job := suite.next_job(running)) is not None:
                self._owners[job] = suite
                return job
            self._report(suite)
            if suite.wants_quiet:
                break
        return None

    def _suites(self) -> Iterable[Suite]:
        yield from list(self._open)
        for suite in self._later:
            self._open[suite] = 0
            is_verbose = suite.is_single and suite.record.campaign is None
            suite.listen(self._listener if is_verbose else _Ticks(lambda: self.tick(())), is_verbose=is_verbose)
            self._save(suite, record_so_far(suite))
            yield suite

    def finish(self, job: Try, future: Future[TestResult], /) -> None:
        """Take the result of a try."""
        suite = self._owners.pop(job)
        played = suite.finish(job, future, self._workers)
        for line in played.lines:
            self._log_once(line)
        failed = played.finished if played.result == Result.FAILED else None
        if failed is not None and played.ignored is not None and played.ignored.names:
            with suppress(StoreError):  # the new failure comes before the ignored one
                open_report_with(str(played.anomaly).removeprefix(PREFIX), failed.folder)
        if job.had_company and failed is not None and may_have_shared(failed.folder):
            self._log_once(PARALLEL_NOTE)
        if suite.ended_by is not None and suite.record.campaign is None and self._owners:
            self._workers.end(FIRST_FAILURE)
        self._report(suite)

    def tick(self, running: Sequence[Try], /) -> None:
        """Show how far the earliest run has got."""
        for suite in list(self._open)[:1]:
            if not suite.is_single or suite.record.campaign is not None:
                names = tuple(job.given.name for job in self._owners)
                done = sum(each.played.result != Result.LEFT for each in suite.entries.values())
                progress = RunProgress(suite.seconds, suite.for_s or 0.0, Phase.LOAD, {}, None, None, names)
                self._listener.show(replace(progress, tests=(done, len(suite.entries))))

    def _log_once(self, line: str) -> None:
        if line not in self._logged:
            self._logged.add(line)
            self._listener.log(line)

    def _report(self, suite: Suite) -> None:
        """Save and pass on the results that are new, and the run itself if it is over."""
        names, self._open[suite] = suite.order[self._open[suite] :], len(suite.order)
        if names:
            record = record_so_far(suite)
            self._save(suite, record)
            for name in names if suite.error is None or suite.record.campaign else ():  # else the caller raises it
                self._listener.test_ended(suite, suite.entries[name], record)
        if suite.is_over:
            del self._open[suite]
            self._conclude(suite)

    def _conclude(self, suite: Suite) -> None:
        record, deciding = final_record(suite), deciding_entry(suite)
        run = None
        if deciding is not None and (decides := deciding.played.finished) is not None:
            report = decides.report or write_reports(decides.folder, self._listener.log)
            run = conclude(suite, record, replace(decides, report=report))
        page = self._save(suite, record)
        self._listener.run_ended(suite, record, run and replace(run, page=page))

    def _save(self, suite: Suite, record: SuiteRecord) -> Path | None:
        """Write the record and its page. If that fails, the run goes on: each test has its own folder."""
        root = suite.task.root
        if not root.is_dir():  # a run that is refused leaves nothing
            return None
        try:
            if record.folder is not None:
                store.link_latest(root / record.folder)
            if record.exit_code == 254:
                with suppress(OSError):
                    for suffix in ("json", "html"):
                        (root / store.SUITES / f"{record.name}.{suffix}").unlink()
                    write_index(root)
                return None
            record.write(root)
            return write_run_page(root, record)
        except StoreError as error:
            self._log_once(warning(str(error)))
            return None
