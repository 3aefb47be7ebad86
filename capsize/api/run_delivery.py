"""Passes what happens in runs to the caller's listener, and keeps the files for CI true at every moment."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Self

from capsize.api import ci_output
from capsize.api.ci_output import UNFINISHED
from capsize.api.listener import Listener
from capsize.errors import CapsizeError, in_words
from capsize.history.suite_record import Result, SuiteRecord
from capsize.report import ci_result
from capsize.report.ci_cases import case_of_run
from capsize.report.suite_text import row_lines
from capsize.run.conclusion import FinishedRun, row_of
from capsize.run.supply import Entry, Suite
from capsize.test.output.progress_listener import RunProgress
from capsize.text.progress_lines import ResultLine


class RunDelivery:
    """A `RunsListener`. Within its block, a JUnit file is red: a killed run must not leave an earlier green one.

    `label_of` names a run among those of a campaign.
    """

    def __init__(
        self,
        listener: Listener,
        *,
        title: str,
        junit: Path | None,
        summary: Path | None,
        repeat: str = "",
        label_of: Callable[[Suite], str] | None = None,
    ) -> None:
        self._listener, self._title, self._junit, self._summary = listener, title, junit, summary
        self._repeat, self._label_of = repeat, label_of
        self._cases: dict[object, ci_result.Result] = {}
        self.runs: list[tuple[SuiteRecord, FinishedRun | None]] = []
        self.note = ""
        """For the end of the summary."""

    def __enter__(self) -> Self:
        self._write(UNFINISHED, is_final=False)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        is_listed = any(record.exit_code not in (0, 1, 2) for record, _ in self.runs)
        if error is None or is_listed:
            self._write(None, is_final=True)
        else:
            self._write(
                f"could not run: {error if isinstance(error, CapsizeError) else in_words(error)}", is_final=True
            )

    def log(self, text: str) -> None:
        """Pass a line on."""
        self._listener.log(text)

    def show(self, progress: RunProgress) -> None:
        """Pass the progress on."""
        self._listener.show(progress)

    def test_ended(self, suite: Suite, entry: Entry, record: SuiteRecord) -> None:
        """Pass on the result of a test."""
        played = entry.played
        if entry.tries and played.result != Result.LEFT and (not suite.is_single or self._label_of is not None):
            self._listener.log(ResultLine(row_lines(row_of(entry, suite), 1)[0].strip()))
        if played.finished is not None and played.result in (Result.FAILED, Result.IGNORED):
            self._add(suite, record)
            self._write(UNFINISHED, is_final=False)
            if not suite.is_single or self._label_of is not None:
                self._listener.test_failed(row_of(entry, suite), played.finished)

    def run_ended(self, suite: Suite, record: SuiteRecord, run: FinishedRun | None) -> None:
        """Pass on a run that is over."""
        self.runs.append((record, run))
        self._add(suite, record)
        if self._label_of is None:
            self.note = "; ".join(record.notes)
        if run is not None and suite.error is None:
            self._listener.finished(run)

    def add_error(self, suite: str, name: str, error: str) -> None:
        """Add a case for a run of a campaign that did not begin."""
        self._cases[name] = ci_result.Result(suite, name, error=f"could not run: {error}")

    def _add(self, suite: Suite, record: SuiteRecord) -> None:
        verdicts = {name: each.played.finished.verdict for name, each in suite.entries.items() if each.played.finished}
        case = case_of_run(record, verdicts, suite.task.root, self._label_of and self._label_of(suite))
        is_same = suite.is_single and next(iter(suite.entries.values())).test.scenario is None
        self._cases[suite] = replace(case, tests=()) if is_same else case

    def _write(self, problem: str | None, *, is_final: bool) -> None:
        cases = list(self._cases.values())
        if problem is not None:
            cases.append(ci_result.Result("capsize", "finish", error=problem))
        ci_output.deliver(
            cases,
            self._listener,
            title=self._title,
            repeat=self._repeat,
            junit=self._junit,
            summary=self._summary,
            note=self.note,
            is_final=is_final,
        )
