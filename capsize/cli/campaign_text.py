"""The ending of `capsize campaign`: its verdict, its first failure, and what to do next."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from itertools import groupby
from pathlib import Path

from capsize.analysis.coverage_gaps import Note
from capsize.campaign.family_table import count_families
from capsize.campaign.matrix import RunOutcome
from capsize.cli.commands.run import as_text, hunt_command, shrink_command
from capsize.config import RunConfig
from capsize.diagnosis.known_bugs import matches
from capsize.report.checklist import checklist_lines, has_played
from capsize.report.run_failures import has_closing
from capsize.report.stored_run import StoredRun
from capsize.report.text import (
    checked_lines,
    faults_landed,
    first_line,
    gap_lines,
    headline,
    note_lines,
    operations_of,
    problems,
)
from capsize.text.formatting import count, terminal_line
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped

VERDICT_BY_CODE = {0: "VALID", 1: "INVALID", 2: "UNKNOWN"}
MAX_UNDECIDED = 3
"""Runs without a verdict whose reason is shown."""


def ending(
    outcomes: Sequence[RunOutcome],
    planned: int,
    code: int,
    repeat: str,
    notes: Sequence[Note | str],
    given: RunConfig,
    shown: Collection[Path] = (),
) -> list[str]:
    """Return the last lines of a campaign; the first of them is its verdict. `given` has the user's options.

    `shown` are the clusters whose failures have been printed already.
    """
    several = len({outcome.config.system for outcome in outcomes}) > 1
    report = [f"  report  {relative(outcome.page)}" for outcome in outcomes[-1:] if outcome.page is not None]
    if code == 1:
        return _failure(outcomes, planned, report, shown, several=several)
    verdicts = [outcome.finished.verdict for outcome in outcomes if outcome.finished is not None]
    runs = [outcome.finished for outcome in outcomes if outcome.finished is not None]
    parts = [cluster.verdict for run in runs for cluster in run.clusters or [run]]
    totals = f"{len(verdicts)} of {planned} runs", f"{operations_of(*parts):,} operations", faults_landed(*parts)
    passed = code == 0 and any(verdict.valid is False for verdict in verdicts)
    lines = [first_line("IGNORED" if passed else VERDICT_BY_CODE.get(code, "ERROR"), "campaign", *totals)]
    lines += checked_lines(*verdicts) if code == 0 else []
    lines += checklist_lines(*verdicts, is_ignored=passed)
    lines += [f"  known   {match}" for match in matches(a for verdict in parts for a in verdict.anomalies)]
    undecided = [outcome for outcome in outcomes if outcome.exit_code != 0]
    for outcome in undecided[:MAX_UNDECIDED]:
        lines.append(f"  {run_line(outcome, several=several)}")
        lines += [f"      {line}" for line in problems(outcome.finished.verdict)[:2]] if outcome.finished else []
    if len(undecided) > MAX_UNDECIDED:
        lines.append(f"  … and {count(len(undecided) - MAX_UNDECIDED, 'more run')} without a verdict")
    untested = "; ".join(note.to_json()["summary"] for note in notes if isinstance(note, Note))
    lines += gap_lines(verdicts, "" if any(map(has_played, verdicts)) else untested)
    last = f"  repeat  {repeat}"
    if code == 0:
        config = outcomes[0].config
        # The other options were generated for this run, and a hunt generates its own.
        options = {
            key: value for key, value in config.options.items() if {key, f"{config.system}.{key}"} & {*given.options}
        }
        chosen = replace(given, system=config.system, workload=config.workload, options=options, then=config.then)
        last = f"  next    {hunt_command(chosen, outcomes[0].ignore)}"
    return list(map(terminal_line, [*lines, *report, last]))


def _failure(
    outcomes: Sequence[RunOutcome], planned: int, report: Sequence[str], shown: Collection[Path], *, several: bool
) -> list[str]:
    """Return the summary of the first run that failed, and one line on the others that did not pass.

    Each failed run with several scenarios has its screens and its checklist instead.
    """
    from capsize.report.summary import summarize
    from capsize.report.summary_text import failure_lines

    first = next(outcome for outcome in outcomes if outcome.exit_code == 1)
    run = first.finished
    assert run is not None
    others = [
        f"seed {outcome.config.seed} {_result(outcome)}"
        for outcome in outcomes
        if outcome.exit_code != 0 and outcome is not first
    ]
    failed = f"{sum(outcome.exit_code == 1 for outcome in outcomes)} of {planned} failed"
    last = wrapped("  runs    ", f"{failed}; also {', '.join(others)}" if others else failed, 1)
    blocks: list[str] = []
    if not has_closing(run.verdict):
        summary = summarize(StoredRun.with_verdict(run.verdict, StoredRun.read(run.folder).facts), folder=run.folder)
        end = [*last, *wrapped("  ignored ", str(first.ignored or "")), *report]
        end.append(f"  next    {shrink_command(run.folder, first.ignored)}")
        facts = f"campaign · {_name(first, several=several)} · seed {run.config.seed}"
        blocks.append("\n".join(failure_lines(summary, facts, end)))
    for outcome in outcomes:
        if outcome.exit_code == 1 and outcome.finished is not None and has_closing(outcome.finished.verdict):
            more = [*last, *report] if outcome is first else []
            blocks.append(as_text(outcome.finished, outcome.ignore, shown=shown, more=more))
    return "\n\n".join(blocks).split("\n")


def _result(outcome: RunOutcome) -> str:
    if outcome.finished is not None and outcome.exit_code == 1 and outcome.finished.verdict.anomalies:
        return outcome.finished.verdict.anomalies[0].name
    return VERDICT_BY_CODE.get(outcome.exit_code, "ERROR")


def table(outcomes: Sequence[RunOutcome], notes: Sequence[Note | str], *, several: bool) -> list[str]:
    """Return what --verbose adds: a line for each run, each system's families of faults, and the whole notes."""
    lines = [f"  {run_line(outcome, several=several)}" for outcome in outcomes]
    rows = count_families(outcome.finished for outcome in outcomes if outcome.finished is not None)
    width = max((len(row.family) for row in rows), default=0)
    for system, own in groupby(rows, lambda row: row.system):
        heading = f"  faults  {'family':{width}}  landed"
        lines.append(f"{heading}  on {system}" if several else heading)
        lines += [f"          {row.family:{width}}  {row.landed:6}  {row.needs or ''}".rstrip() for row in own]
    for note in notes:
        if isinstance(note, str):
            lines += note_lines(note)
        else:
            lines += note_lines(note.to_json()["summary"], [each["command"] for each in note.to_json()["commands"]])
    return list(map(terminal_line, lines))


def run_line(outcome: RunOutcome, *, several: bool) -> str:
    """Return the line of one run. It names the system if there are `several`."""
    name, seed = _name(outcome, several=several), outcome.config.seed
    if outcome.finished is None:
        return first_line("error", name, f"seed {seed}", f"could not run: {outcome.error}")
    where = outcome.finished.report or outcome.finished.folder
    return f"{headline(outcome.finished.verdict, workload=name, seed=seed)} · {relative(where)}"


def _name(outcome: RunOutcome, *, several: bool) -> str:
    return f"{outcome.config.system} · {outcome.config.workload}" if several else outcome.config.workload
