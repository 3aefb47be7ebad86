"""The record of a run as text: its verdict, what was not tested, and the failures by kind."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from capsize.diagnosis.catalog import anomaly_name
from capsize.diagnosis.known_bugs import matches
from capsize.history import store
from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.history.verdict import Verdict, validity_name
from capsize.report.text import first_line, logged_notes, note_lines, unchecked, upgrade_text
from capsize.report.timers_text import timer_notes
from capsize.report.untested import MAX_REASON, untested_lines
from capsize.text.formatting import count, terminal_line, visible
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped

NAME_WIDTH = 28
"""A longer name pushes the rest of its line to the right."""
MAX_NOTES = 8
MAX_PASSES = 10
"""If more tests have passed, the verdict only counts them."""


def totals(record: SuiteRecord) -> str:
    """Return how many tests have each result: "18 tests: 2 failed, 15 passed, 1 missed"."""
    parts = [f"{number} {result}" for result, number in record.counts.items()]
    tests = count(len(record.tests), "test")
    played = sum(row.result not in (Result.SKIPPED, Result.LEFT) for row in record.tests)
    if record.valid is True and 2 * played < len(record.tests):
        tests = f"only {played} of {tests}"
    if record.unselected:
        parts.append(f"{record.unselected} others not selected" if record.unselected > 1 else "1 other not selected")
    return f"{tests}: {', '.join(parts)}"


def verdict_word(record: SuiteRecord) -> str:
    """Return "valid", "invalid", "unknown", "ignored" or "error"."""
    if record.exit_code not in (None, 0, 1, 2):
        return "error"
    return "ignored" if record.valid is False and record.exit_code == 0 else validity_name(record.valid)


def headline(record: SuiteRecord) -> str:
    """Return the first line of a run."""
    facts = record.workload, f"seed {record.seed}", f"{record.seconds:.0f} s"
    return first_line(verdict_word(record), totals(record), *facts)


def failure_name(row: ResultRow) -> str:
    """Return what went wrong in a failed test. It begins with the anomaly that the test's screen begins with."""
    anomalies = " and ".join(map(_shown_name, filter(None, [row.effect, row.anomaly])))
    return " ".join(filter(None, [anomalies, row.failure_detail]))


def _shown_name(anomaly: str) -> str:
    """Return the name of an anomaly as its screen has it. An invariant also has its id.

    >>> _shown_name("I19"), _shown_name("majority-stalled")
    ('unsafe-read (I19)', 'majority-stalled')
    """
    return anomaly if anomaly_name(anomaly) == anomaly else f"{anomaly_name(anomaly)} ({anomaly})"


def row_lines(row: ResultRow, max_lines: int | None = None) -> list[str]:
    """Return the line of one test; a long remark continues on further lines."""
    remark = visible(row.reason or "", MAX_REASON) if row.anomaly is None else failure_name(row)
    if row.tries > 1:
        remark = "; ".join(filter(None, [count(row.tries, "try", "tries"), remark]))
    label = terminal_line(f"  {row.result:<8}{visible(row.name, MAX_REASON):<{NAME_WIDTH}} {row.seconds:5.1f} s  ")
    return wrapped(label, remark, max_lines, indent=" " * (NAME_WIDTH + 20)) or [label.rstrip()]


def suite_lines(record: SuiteRecord, root: Path, *, lists_passed: bool = True) -> list[str]:
    """Return the verdict of a run with its tests. `root` is the store.

    Without `lists_passed`, a test that passed gets a line only if another of its tries failed or was unknown.
    """
    lines = [headline(record), *(line for reason in record.because for line in wrapped("  because ", reason))]
    lines += wrapped("  checked ", record.checked)
    listed = {Result.FAILED, Result.IGNORED, Result.UNKNOWN}
    if lists_passed and record.counts.get(Result.PASSED, 0) <= MAX_PASSES:
        listed.add(Result.PASSED)
    for row in record.tests:
        if row.result in listed or len(row.other_tries) > row.missed_tries:
            lines += row_lines(row)
            lines += [line for text in row.other_tries for line in wrapped(" " * 10, visible(text, MAX_REASON))]
    lines += untested_lines(record.tests)
    for rows in record.failures():
        lines += wrapped("  failure ", f"{failure_name(rows[0])} in {', '.join(row.name for row in rows)}")
        lines.append(terminal_line(f"          {relative(root / str(rows[0].folder) / store.REPORT)}"))
    if known := dict.fromkeys(row.known_bug for row in record.tests if row.result == Result.FAILED and row.known_bug):
        lines += wrapped("  accept  ", shlex.join(["--ignore", ",".join(known)]))
    for row in record.tests:
        if row.result == Result.UNKNOWN and row.folder is not None:
            lines.append(terminal_line(f"  unknown {relative(root / row.folder / store.REPORT)}"))
    return [*lines, *(line for note in record.notes for line in note_lines(note)), *unselected_lines(record)]


def unselected_lines(record: SuiteRecord) -> list[str]:
    """Return the note that a run without a failure has played only some tests, with the command that plays all."""
    if record.play_all is None or record.exit_code != 0:
        return []
    return note_lines(f"not selected: {count(record.unselected, 'test')}; this command plays all", [record.play_all])


def notes_of(verdicts: Sequence[Verdict], timed: Sequence[Verdict]) -> tuple[str, ...]:
    """Return what the tests of a run have seen beside their results, and the checks that none of them could make.

    `timed` are the verdicts of the tests of deadlines.
    """
    gaps = [set(unchecked(verdict)) for verdict in verdicts]
    notes = [
        *map(str, matches(anomaly for verdict in verdicts for anomaly in verdict.anomalies)),
        *(f"upgraded {text}" for verdict in verdicts if (text := upgrade_text(verdict))),
        *sorted(set[str].intersection(*gaps) if gaps else ()),
        *(note for verdict in timed for note in timer_notes(verdict)),
        *(note for verdict in verdicts for note in logged_notes(verdict)),
    ]
    return tuple(dict.fromkeys(notes))[:MAX_NOTES]
