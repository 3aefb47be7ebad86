"""What `capsize run` prints: its progress, each new kind of failure as it comes, and its verdict."""

import json
import os
import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any

from capsize.cli.progress import Progress, can_redraw
from capsize.history.suite_record import Result, ResultRow
from capsize.report.client_text import client_lines
from capsize.report.suite_text import suite_lines, unselected_lines
from capsize.report.text import note_lines, render
from capsize.text.formatting import terminal_line
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped

if TYPE_CHECKING:
    from capsize.run.conclusion import FinishedRun
    from capsize.test.runner import Finished

NO_CONFIRMATION = "--last-failed plays the failed tests again, but only `replay` of a shrunk failure confirms a fix"


class RunOutput(Progress):
    """Prints the progress of a run, and its verdict as soon as that is known.

    Only the last line waits until the hosts are removed, so that the next command stays at the end of the output.
    """

    def __init__(self, *, quiet: bool, as_json: bool, command: str = "run") -> None:
        super().__init__(quiet=quiet)
        self._as_json, self._command = as_json, command
        self._last_line: str | None = None
        self._shown: set[object] = set()
        """The kinds of failures that have had their screen."""
        self._has_listed_tests = not quiet and not can_redraw() and _is_one_stream()
        """Whether the progress has a line for each test, right above the verdict."""

    def test_failed(self, row: ResultRow, test: Finished) -> None:
        if not self._as_json and row.failure_key not in self._shown:
            self._shown.add(row.failure_key)
            notes = [*wrapped("  test    ", row.name), *wrapped("  rule    ", row.rule or "")]
            notes += wrapped("  ignored ", str(row.anomaly) if row.result == Result.IGNORED else "")
            self.answer_and_go_on(f"{_screen(test, notes)}\n")

    def finished(self, run: FinishedRun) -> None:
        if self._as_json:
            self.answer(json.dumps(as_data(run) | {"command": self._command}))
        else:
            text, _, self._last_line = as_text(run, lists_passed=not self._has_listed_tests).rpartition("\n")
            self.answer(text)

    def print_last_line(self) -> None:
        """Print the line that `finished` has held back."""
        if self._last_line:
            self.answer(self._last_line)


def _is_one_stream() -> bool:
    """Return whether stdout and stderr go to the same terminal, pipe or file."""
    try:
        return os.path.sameopenfile(sys.stdout.fileno(), sys.stderr.fileno())
    except AttributeError, OSError, ValueError:  # a stream is closed, or is no file
        return False


def _screen(test: Finished, notes: Sequence[str], repeat: str | None = None, next_step: str | None = None) -> str:
    from capsize.report.stored_run import StoredRun

    return render(
        test.verdict,
        workload=test.config.workload,
        seed=test.config.seed,
        report=test.report,
        repeat=repeat,
        next_step=next_step,
        folder=test.folder,
        run=StoredRun.read(test.folder).facts,
        notes=notes,
    )


def as_text(run: FinishedRun, *, lists_passed: bool = True) -> str:
    """Return the text for stdout: the list of tests, or all about the only one."""
    from capsize.report.stored_run import StoredRun
    from capsize.run.next_step import retest_of_earlier_failure

    record = run.record
    if run.is_single:
        played, row = run.entries[0].played, record.tests[0]
        notes = wrapped("  rule    ", row.rule or "") if row.anomaly is not None else []
        notes += wrapped("  ignored ", str(played.ignored or ""))
        notes += [line for text in row.other_tries for line in note_lines(text)]
        if record.exit_code == 0 and retest_of_earlier_failure(run.config, run.folder) is not None:
            notes += note_lines("this seed gave INVALID before with the same faults, and one valid run can be luck")
        notes += unselected_lines(record)
        return _screen(replace(run.decides, verdict=run.verdict), notes, record.repeat, record.next)
    lines = suite_lines(record, run.folder.parents[1], lists_passed=lists_passed)
    if record.valid is not False:
        lines += client_lines(run.decides.verdict, StoredRun.read(run.folder).facts)
    lines += note_lines(NO_CONFIRMATION) if record.exit_code == 1 else []
    if (report := run.page or run.report) is not None:
        lines.append(f"  report  {relative(report)}")
    lines.append(f"  repeat  {record.repeat}" if record.next is None else f"  next    {record.next}")
    return "\n".join(map(terminal_line, lines))


def as_data(run: FinishedRun) -> dict[str, Any]:
    """Return the verdict, the tests and the paths of a run, for --json."""
    return run.verdict.to_json() | {
        "command": "run",
        **_test_data(run.decides),
        "valid": run.verdict.valid,
        "seed": run.config.seed,
        "page": None if run.page is None else str(run.page),
        "repeat": run.record.repeat,
        "next": run.record.next,
        "ignored": run.ignored,
        "exit_code": run.exit_code,
        "tests": list(map(asdict, run.record.tests)),
        **({} if run.is_single else {"clusters": list(map(_test_data, run.tests))}),
    }


def _test_data(test: Finished) -> dict[str, Any]:
    from capsize.diagnosis.root_cause import find_root_cause

    return {
        "valid": test.verdict.valid,
        "cause": find_root_cause(test.verdict).sentence or None,
        "folder": str(test.folder),
        "report": None if test.report is None else str(test.report),
    }
