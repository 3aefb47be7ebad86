"""`capsize campaign`: many runs and one verdict."""

import json
import shlex
import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import click

from capsize.analysis.coverage_gaps import Note, find_common_gaps
from capsize.api import ci_output
from capsize.api.run_config import parse_faults, run_config
from capsize.api.run_delivery import RunDelivery
from capsize.cli import options
from capsize.cli.campaign_text import ending, run_line, table
from capsize.cli.run_output import RunOutput, as_data
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.errors import CapsizeError
from capsize.history.suite_record import SuiteRecord
from capsize.history.verdict import most_severe_code
from capsize.run.campaign import CampaignFile, RunOutcome, matrix, options_of, replace_unusable_workloads
from capsize.run.conclusion import FinishedRun
from capsize.run.family_table import FamilyRow, count_families
from capsize.run.next_step import longer_command
from capsize.run.playing import PlayTest
from capsize.run.preparation import Preparation
from capsize.run.runs import Runs
from capsize.run.selection import Selection
from capsize.run.supply import Suite
from capsize.run.workers import open_workers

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
@click.option("--verbose", "-v", is_flag=True, help="Also list how often each family of faults landed.")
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
    """Make many runs, and print one verdict.

    Tests every combination of systems, workloads, sets of faults and seeds. Separate systems and workloads with commas.
    The exit code is that of the most severe verdict.

    --opt key=value goes to every system, --opt SYSTEM.key=value to one of them; the same holds for --then.
    """
    ci_output.begin(junit, summary, "campaign")
    base = replace(run_config(**options.only_given(settings)), ignores_anomalies=bool(ignore))
    configs = matrix(
        base,
        systems=base.system.split(","),
        workloads=base.workload.split(","),
        runs=runs,
        faults=[parse_faults(text) for text in fault_sets],
    )
    argv = sys.argv if "seed" in base.given else [*sys.argv, "--seed", str(base.seed)]
    repeat = shlex.join(["capsize", *argv[1:]])
    with (
        _CampaignOutput(quiet=quiet, as_json=as_json) as output,
        _Campaign(output, CampaignFile(store, base.seed, argv, len(configs)), junit, summary, repeat) as played,
    ):
        preparation = Preparation(output.log)
        for config in configs[: len(configs) // runs]:
            preparation.check(config)
        if "://" not in workers and len(configs) > 1:
            configs = replace_unusable_workloads(configs, base, output.log)
        with open_workers(workers, output.log, clusters=configs, overbook=True) as pool:
            Runs(played.suites(configs, preparation, PlayTest(store, tuple(argv), tuple(ignore))), played).play(pool)
        outcomes = sorted(played.outcomes, key=lambda outcome: outcome.number)
        notes = _notes(outcomes, len(configs))
        played.note = "; ".join(map(str, notes))
        played.require(len(configs))
    code = most_severe_code([outcome.exit_code for outcome in outcomes], len(configs))
    if as_json:
        print(json.dumps(_data(outcomes, code, repeat, played.families) | {"notes": list(map(str, notes))}))
    else:
        first = configs[0]
        own = options_of(first.system, base.system.split(","), base.options)
        hunt = longer_command(replace(base, system=first.system, options=own, then=first.then), "hunt", tuple(ignore))
        details = table(played.families, notes) if verbose else []
        print("\n".join([*details, *ending(outcomes, len(configs), code, played.page, repeat, hunt)]))
    return code


class _CampaignOutput(RunOutput):
    def finished(self, run: FinishedRun) -> None:
        """Print nothing: the campaign has one verdict."""


class _Campaign(RunDelivery):
    """Keeps the outcome of each run, also in the campaign's file."""

    def __init__(
        self, output: RunOutput, file: CampaignFile, junit: Path | None, summary: Path | None, repeat: str
    ) -> None:
        super().__init__(
            output,
            title="capsize campaign",
            junit=junit,
            summary=summary,
            repeat=repeat,
            label_of=lambda suite: _label(suite.number or 0, suite.config),
        )
        self._file = file
        self.outcomes: list[RunOutcome] = []
        self.families: list[FamilyRow] = []
        self.page: Path | None = None

    def suites(self, configs: Sequence[RunConfig], preparation: Preparation, task: PlayTest) -> Iterator[Suite]:
        """Yield the runs. One that cannot be prepared is an outcome, too: the next one may work."""
        for number, config in enumerate(configs, start=1):
            self.log(f"run {number}/{len(configs)}   {config.command()}")
            try:
                listing = preparation.listing(config)
                yield Suite(listing, task, selection=Selection(), campaign=self._file.name, number=number)
            except CapsizeError as error:
                self.add_error(f"{config.system}.{config.workload}", _label(number, config), str(error))
                self._add_outcome(RunOutcome(number, config, None, error))

    def run_ended(self, suite: Suite, record: SuiteRecord, run: FinishedRun | None) -> None:
        super().run_ended(suite, record, run)
        if run is not None or suite.error is not None:
            self._add_outcome(RunOutcome(suite.number or 0, suite.config, None if suite.error else run, suite.error))

    def require(self, planned: int) -> None:
        """Keep the files for CI red if runs are missing, as after Ctrl-C."""
        if len(self.outcomes) < planned:
            self.add_error("capsize", "finish", f"only {len(self.outcomes)} of {planned} runs were made")

    def _add_outcome(self, outcome: RunOutcome) -> None:
        self.outcomes.append(outcome)
        self.families = count_families(test for each in self.outcomes if each.run for test in each.run.tests)
        self.page = self._file.add(outcome.to_json(), self.families)
        self.log(run_line(outcome))


def _label(number: int, config: RunConfig) -> str:
    return f"run {number} ({','.join(config.faults) or 'no faults'})"


def _notes(outcomes: Sequence[RunOutcome], planned: int) -> list[Note | str]:
    """Return each note of a run once, and for each system what none of its runs tested."""
    runs = [outcome.run for outcome in outcomes if outcome.run is not None]
    notes: list[Note | str] = list(dict.fromkeys(note for run in runs for note in run.record.notes))
    for system in dict.fromkeys(run.config.system for run in runs) if len(runs) == planned else ():
        own = [run for run in runs if run.config.system == system]
        if gaps := find_common_gaps([test.verdict for run in own for test in run.tests], own[0].config):
            notes.append(gaps)
    return notes


def _data(outcomes: Sequence[RunOutcome], code: int, repeat: str, families: Sequence[FamilyRow]) -> dict[str, object]:
    rows = [
        {"seed": each.config.seed, "error": str(each.error), "exit_code": each.exit_code}
        if each.run is None
        else as_data(each.run)
        for each in outcomes
    ]
    return {
        "version": 1,
        "command": "campaign",
        "exit_code": code,
        "runs": rows,
        "families": list(map(asdict, families)),
        "repeat": repeat,
    }
