"""`capsize simulate`: runs of a Raft library in virtual time, checked like real ones."""

import json
import shlex
from pathlib import Path
from typing import Any

import click

from capsize.api.simulation import runs
from capsize.api.simulation.request import MAX_NODES, MAX_RUNS, REFERENCE
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.text.formatting import terminal_line

STATUS_EVERY_S = 10.0
REPORT = Path("report.html")
"""The report that the last line proposes."""


@click.command("simulate")
@click.option(
    "--runs",
    type=options.Number(int, 1, MAX_RUNS),
    show_default="1; with --scripts, all",
    help="Number of runs, each with its own seed.",
)
@click.option(
    "--seed",
    "-s",
    type=options.Number(int),
    show_default="random",
    help="Seed of the first run; the others count up from it.",
)
@click.option(
    "--nodes", "-n", type=options.Number(int, 1, MAX_NODES), show_default="generated", help="Number of nodes."
)
@click.option(
    "--operations",
    type=options.Number(int, 1),
    show_default="generated",
    help="Total number of operations in each run.",
)
@click.option(
    "--core",
    metavar="COMMAND",
    default=REFERENCE,
    show_default="the reference Raft",
    help="Command that starts the driver of your Raft library (docs/how-to/simulate-a-library.md).",
)
@click.option("--system", show_default=False, help="Simulate the Raft library that this system uses, for example etcd.")
@click.option(
    "--opt", "-o", multiple=True, metavar="NAME=VALUE", help="Set an option of the driver or of --system; repeatable."
)
@click.option("--faults", "-f", metavar="LIST", show_default="generated", help="Use only these faults, or none.")
@click.option("--twice", is_flag=True, help="Simulate each run twice, to check for determinism.")
@click.option("--mutant", multiple=True, help="Plant a bug in the reference Raft (`capsize list mutants`); repeatable.")
@click.option("--schedule", type=options.PATH, help="Follow this schedule.json, of a simulated or a real run.")
@click.option("--trial", type=options.PATH, help="Repeat this trial.json of a hunt exactly.")
@click.option(
    "--scripts",
    is_flag=False,
    flag_value="all",
    metavar="[NAMES|FILE]",
    help="Play scripts instead of random runs, trying every fault at every step (docs/reference/scripts.md).",
)
@click.option(
    "--coverage",
    is_flag=False,
    flag_value="raft",
    metavar="[PATTERN]",
    help="List the functions and branches that no run reached. PATTERN is a regular expression that selects the files, "
    "and defaults to raft. The driver must be built with Go's or LLVM's coverage.",
)
@click.option("--save-schedule", type=options.PATH, help="Write the schedule of the last run to this file.")
@click.option(
    "--report",
    type=options.PATH,
    metavar="PATH",
    help="Write an HTML report of the first invalid run, or else of the first run, to this .html file.",
)
@click.option(
    "--store", type=options.PATH, metavar="FOLDER", help="Keep the first invalid run here, for `capsize shrink`."
)
@options.workers
@click.option("--jobs", "-j", type=options.Number(int, 1), show_default=False, help="The same as --workers N.")
@options.ignore
@options.junit
@options.summary
@options.as_json
def simulate(workers: str, jobs: int | None, as_json: bool, **given: Any) -> int:
    """Run a Raft library in virtual time.

    Each seed decides the cluster size, settings, load and faults of one run. The same seed repeats that run exactly.
    capsize checks simulated runs just like real ones.

    The exit code is 1 if any run is invalid. It is 2 if half of the runs are unknown, or if one kind of request never
    succeeded.
    """
    with Progress(status_every_s=STATUS_EVERY_S) as progress:
        simulation = runs.simulate(**given, workers=jobs or workers, listener=progress)
    if as_json:
        print(json.dumps(simulation.to_json()))
    else:
        print("\n".join(map(terminal_line, _as_text(simulation))))
    return simulation.exit_code


def _as_text(simulation: runs.Simulation) -> list[str]:
    results, report = simulation.results, simulation.report
    ending = [] if report is None else [f"  report  {report}"]
    if simulation.stored is not None:
        ending.append(f"  next    {shlex.join(['capsize', 'shrink', str(simulation.stored)])}")
    elif results.invalid or results.weak:
        ending.append(f"  repeat  {simulation.repeat}{'' if report else f' --report {REPORT}'}")
    coverage = simulation.coverage.as_text() if simulation.coverage else ()
    return [*results.as_text(complete=simulation.is_exhaustive, reserved=len(ending)), *coverage, *ending]
