"""The text of an invalid run with several scenarios: a screen for each cluster that failed, and then the checklist."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

from capsize.analysis.scenario_results import FIGURE, Unplayed
from capsize.history.verdict import Verdict
from capsize.report.checklist import NO_CONFIRMATION, checklist, checklist_lines, failure_group_lines, totals
from capsize.report.text import first_line, note_lines
from capsize.text.formatting import terminal_line


def has_closing(verdict: Verdict) -> bool:
    """Return whether a verdict is invalid, and has more scenarios than its screen can tell of."""
    played = [row for row in checklist([verdict]) if row.result.unplayed != Unplayed.IMPOSSIBLE and row.result.name]
    return verdict.valid is False and (len(played) > 1 or "clusters" in verdict.figures.get(FIGURE, {}))


def closing_lines(verdict: Verdict, folder: Path, facts: Sequence[str], *, is_ignored: bool) -> list[str]:
    """Return the verdict of the whole run, a line for each scenario, and the failures by kind."""
    rows = checklist([verdict], is_ignored=is_ignored)
    return [
        first_line("invalid", totals(rows), *facts),
        *map(terminal_line, checklist_lines(verdict, is_ignored=is_ignored)),
        *failure_group_lines(rows, folder),
    ]


def next_lines(retests: Sequence[str], shrink: str, ignore: Sequence[str]) -> list[str]:
    """Return the last lines: the commands that play the failed scenarios, or else `shrink`."""
    if not retests:
        return [terminal_line(f"  next    {shrink}")]
    words = "".join(f" --ignore {shlex.quote(name)}" for name in ignore)
    lines = note_lines(f"{NO_CONFIRMATION}. To confirm one, shrink the failure before you fix it:", [shrink])
    return [*lines, *(terminal_line(f"  next    {command}{words}") for command in retests)]
