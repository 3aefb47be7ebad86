"""The ending of `capsize campaign`: its verdict, its runs, its failures by kind, and what to do next."""

from collections import Counter
from collections.abc import Sequence
from itertools import groupby
from pathlib import Path

from capsize.analysis.coverage_gaps import Note
from capsize.cli.run_output import as_text
from capsize.history.suite_record import Result
from capsize.report.suite_text import totals, verdict_word
from capsize.report.text import first_line, note_lines
from capsize.run.campaign import RunOutcome
from capsize.run.family_table import FamilyRow
from capsize.text.formatting import count, terminal_line
from capsize.text.paths import relative

VERDICT_BY_CODE = {0: "valid", 1: "invalid", 2: "unknown"}
MAX_LISTED = 20
"""Of more runs, only the first ones that are not valid get a line."""


def ending(
    outcomes: Sequence[RunOutcome], planned: int, code: int, page: Path | None, repeat: str, next_step: str
) -> list[str]:
    """Return the last lines of a campaign. The worst run is shown in full, and so is the only one."""
    worst = next((each.run for each in outcomes if each.run is not None and (each.exit_code == code != 0)), None)
    if planned == 1 and outcomes and outcomes[0].run is not None:
        return as_text(outcomes[0].run).split("\n")
    results = Counter(row.result for each in outcomes if each.run is not None for row in each.run.record.tests)
    counts = ", ".join(f"{results[result]} {result}" for result in Result if results[result])
    word = "ignored" if code == 0 and results[Result.IGNORED] else VERDICT_BY_CODE.get(code, "error")
    runs = f"{sum(each.run is not None for each in outcomes)} of {count(planned, 'run')}"
    is_shown = worst is None or (worst.is_single and code == 1)
    lines = [] if worst is None or is_shown else [*as_text(worst).split("\n")[:-1], ""]
    lines.append(first_line(word, "campaign", runs, f"{count(results.total(), 'test')}{counts and f': {counts}'}"))
    listed = outcomes if len(outcomes) <= MAX_LISTED else [each for each in outcomes if each.exit_code][:MAX_LISTED]
    lines += [f"  {run_line(each)}" for each in listed]
    if page is not None:
        lines.append(f"  report  {relative(page)}")
    command = next_step if code == 0 else worst and worst.record.next
    lines.append(f"  next    {command}" if command else f"  repeat  {repeat}")
    return list(map(terminal_line, lines))


def table(families: Sequence[FamilyRow], notes: Sequence[Note | str]) -> list[str]:
    """Return what --verbose adds: each system's families of faults, and the whole notes."""
    lines: list[str] = []
    width = max((len(row.family) for row in families), default=0)
    for system, own in groupby(families, lambda row: row.system):
        lines.append(f"  faults  {'family':{width}}  landed  on {system}")
        lines += [f"          {row.family:{width}}  {row.landed:6}  {row.needs or ''}".rstrip() for row in own]
    for note in notes:
        if isinstance(note, str):
            lines += note_lines(note)
        else:
            lines += note_lines(note.to_json()["summary"], [each["command"] for each in note.to_json()["commands"]])
    return list(map(terminal_line, lines))


def run_line(outcome: RunOutcome) -> str:
    """Return the line of one run."""
    config, run = outcome.config, outcome.run
    facts = config.system, config.workload, ",".join(config.faults) or "no faults", f"seed {config.seed}"
    if run is None:
        return first_line("error", *facts, f"could not run: {outcome.error}")
    failures = dict.fromkeys(str(rows[0].failure) for rows in run.record.failures())
    results = ", ".join(failures) or totals(run.record)
    return first_line(verdict_word(run.record), *facts, results, str(relative(run.page or run.report or run.folder)))
