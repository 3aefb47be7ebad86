"""`capsize campaign`: many runs and one verdict."""

from __future__ import annotations

import json
import shlex
import sys
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from capsize.analysis.coverage_gaps import Note, find_common_gaps
from capsize.api import ci_output
from capsize.api.run_config import parse_faults, run_config
from capsize.campaign.family_table import count_families
from capsize.campaign.matrix import RunOutcome, execute, matrix, replace_unusable_workloads, where
from capsize.campaign.workers import open_workers
from capsize.cli import options
from capsize.cli.campaign_text import ending, run_line, table
from capsize.cli.commands.run import RunOutput, as_data
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.history.verdict import most_severe_code
from capsize.run.interrupts import interruptible
from capsize.run.runner import Finished
from capsize.text.formatting import count
from capsize.text.progress_lines import backend_line

if TYPE_CHECKING:
    from capsize.report.ci_result import Result

VARIED = ("workload", "concurrency", "rate")
"""What differs between the runs of a campaign if the user names neither it nor the faults."""


@click.command("campaign")
@click.option(
    "--faults",
    "-f",
    "fault_sets",
    multiple=True,
    default=[DEFAULT],
    show_default="the default sets in turn",
    help="A set of faults, as for `capsize run`; repeat the option for several sets.",
)
@click.option(
    "--runs",
    type=options.Number(int, 1, 100_000),
    default=len(DEFAULT_RUNS),
    help="Runs of each combination, with seeds that count up from --seed.",
)
@options.program
@options.of(RunConfig, without=("faults", "schedule"), generated=VARIED)
@options.ignore
@options.workers
@options.store
@options.junit
@options.summary
@click.option("--verbose", "-v", is_flag=True, help="Also list each run, and how often each family of faults landed.")
@options.as_json
@options.quiet
def campaign(
    fault_sets: Sequence[str],
    runs: int,
    workers: str,
    store: Path,
    junit: Path | None,
    summary: Path | None,
    verbose: bool,
    as_json: bool,
    quiet: bool,
    ignore: Sequence[str],
    **settings: Any,
) -> int:
    """Run many tests, and print one verdict.

    Tests every combination of systems, workloads, sets of faults and seeds. Separate systems and workloads with commas.
    The exit code is that of the most severe verdict.

    --opt key=value goes to every system, --opt SYSTEM.key=value to one of them; the same holds for --then.
    """
    ci_output.refuse_foreign(junit, summary)
    base = replace(run_config(**options.only_given(settings)), ignores_anomalies=bool(ignore))
    configs = matrix(
        base,
        systems=base.system.split(","),
        workloads=base.workload.split(","),
        runs=runs,
        faults=[parse_faults(text) for text in fault_sets],
    )
    argv = sys.argv if "seed" in base.given else [*sys.argv, "--seed", str(base.seed)]
    several = len({config.system for config in configs}) > 1
    progress = RunOutput(quiet=quiet, as_json=as_json, ignore=ignore)
    with progress, open_workers(workers, progress.log, clusters=configs) as pool:
        progress.log(backend_line(where(configs)))
        if "://" not in workers:
            configs = replace_unusable_workloads(configs, base, progress.log)
        outcomes: list[RunOutcome] = []
        results: list[Result] = []
        began = time.monotonic()
        with interruptible() as interruption:
            interruption.gentle = True
            ends = execute(
                configs,
                store,
                argv=argv,
                listener=progress,
                workers=pool,
                ignore=ignore,
                on_failure=progress.cluster_failed,
            )
            for ended in ends:
                outcome = replace(ended, ignore=ignore)
                outcomes.append(outcome)
                seconds = time.monotonic() - began
                results.append(
                    ci_output.of_run(outcome.config, outcome.finished, seconds, outcome.error, ignore=ignore)
                )
                began = time.monotonic()
                progress.log(run_line(outcome, several=several))
    repeat = shlex.join(["capsize", *argv[1:]])
    code = most_severe_code([outcome.exit_code for outcome in outcomes], len(configs))
    notes: list[Note | str] = [*_unchecked(outcomes), *not_tested(outcomes, len(configs))]
    ci_output.deliver(
        results,
        progress,
        title="capsize campaign",
        repeat=repeat,
        junit=junit,
        summary=summary,
        note="; ".join(map(str, notes)),
    )
    if as_json:
        print(json.dumps(_data(outcomes, code, repeat) | {"notes": list(map(str, notes))}))
    else:
        details = table(outcomes, notes, several=several) if verbose else []
        print("\n".join([*details, *ending(outcomes, len(configs), code, repeat, notes, base, progress.shown)]))
    return code


def _unchecked(outcomes: list[RunOutcome]) -> list[str]:
    """Return each check that did not run, with the number of such runs."""
    from capsize.report.text import unchecked

    notes = Counter(note for outcome in outcomes if outcome.finished for note in unchecked(outcome.finished.verdict))
    return [f"{note} ({count(runs, 'run')})" for note, runs in notes.items()]


def not_tested(outcomes: list[RunOutcome], planned: int) -> list[Note | str]:
    """Return for each system what none of its runs tested; nothing if a run is missing."""
    of_system: dict[str, list[Finished]] = {}
    for outcome in outcomes:
        if outcome.finished is not None:
            of_system.setdefault(outcome.config.system, []).append(outcome.finished)
    if sum(map(len, of_system.values())) < planned:
        return []
    notes = [
        find_common_gaps([run.verdict for run in runs], runs[0].config) or _all_tested(runs, several=len(of_system) > 1)
        for runs in of_system.values()
    ]
    return [note for note in notes if note]


def _all_tested(runs: list[Finished], *, several: bool) -> str:
    """Return the note on valid runs that left no fault out which is possible there; else ""."""
    if any(run.verdict.valid is not True or run.families for run in runs):  # the table of families says more
        return ""
    where = f"{runs[0].config.system}: " if several else ""
    others = "`capsize list faults` has others"
    return f"{where}together, these runs tested every usual kind of fault that is possible here; {others}"


def _data(outcomes: list[RunOutcome], code: int, repeat: str) -> dict[str, object]:
    rows: list[dict[str, object]] = []
    for outcome in outcomes:
        if outcome.finished is not None:
            rows.append(as_data(outcome.finished, outcome.ignore))
        else:
            rows.append({"seed": outcome.config.seed, "error": str(outcome.error), "exit_code": outcome.exit_code})
    families = [
        asdict(row) for row in count_families(outcome.finished for outcome in outcomes if outcome.finished is not None)
    ]
    return {
        "version": 1,
        "command": "campaign",
        "exit_code": code,
        "runs": rows,
        "families": families,
        "repeat": repeat,
    }
