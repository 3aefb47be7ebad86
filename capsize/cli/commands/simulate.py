"""`capsize simulate`: runs of a Raft library in virtual time, checked like real ones."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

import click

from capsize.campaign.batches import group_size, in_groups
from capsize.campaign.testbeds.fingerprint import why_gone
from capsize.campaign.testbeds.legacy_trials import translate_legacy
from capsize.campaign.testbeds.scripts import in_turn, load_scripts, names_file, playable_scripts, trials_of
from capsize.campaign.testbeds.simulated import DEPENDS_ON_IDS, SimulatedCore, show_driver_stderr, simulated_testbed
from capsize.campaign.trial import TRIAL, LegacyTrial, ScriptTrial, Trial, TrialResult, read_trial
from capsize.campaign.workers import open_workers
from capsize.cli import ci_output, options
from capsize.cli.progress import Progress
from capsize.cli.simulate_coverage import DriverPerGroup, measuring, reset
from capsize.cli.simulate_results import Results
from capsize.cluster.loading.find import load
from capsize.config import parse_options
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import CapsizeError, UsageError
from capsize.history.store import link_latest, make_store, new_folder, read_json, store_errors
from capsize.raft.mutants import UnknownMutant, find
from capsize.run.interrupts import EndedEarly, Interrupted, interruptible
from capsize.simulator.nemesis import load as load_schedule
from capsize.text.formatting import count, terminal_line

REFERENCE = "raft"
"""The core that stands for the reference Raft."""
STATUS_EVERY_S = 10.0
RUNS = "simulate"
"""The folder of the store for the runs."""
REPORT = Path("report.html")
"""The report that the last line proposes."""


@click.command("simulate")
@click.option(
    "--runs",
    type=options.Number(int, 1, 1_000_000),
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
@click.option("--nodes", "-n", type=options.Number(int, 1, 15), show_default="generated", help="Number of nodes.")
@click.option(
    "--operations", type=options.Number(int, 1), show_default="generated", help="Operations of all clients in each run."
)
@click.option(
    "--core",
    metavar="COMMAND",
    default=REFERENCE,
    show_default="the reference Raft",
    help="Simulate your own Raft library behind this program (docs/how-to/simulate-a-library.md).",
)
@click.option(
    "--system", show_default=False, help="Simulate the Raft library of this system, as etcd; it is built once."
)
@click.option(
    "--opt", "-o", multiple=True, metavar="NAME=VALUE", help="A setting of the core, or of --system; repeatable."
)
@click.option("--faults", "-f", metavar="LIST", show_default="generated", help="Use only these faults, or none.")
@click.option("--twice", is_flag=True, help="Simulate each run twice, and compare.")
@click.option("--mutant", multiple=True, help="Add this bug to the Raft (`capsize list mutants`); repeatable.")
@click.option("--schedule", type=options.PATH, help="Follow this schedule.json, of a simulated or a real run.")
@click.option("--trial", type=options.PATH, help="Repeat this trial.json of a hunt exactly.")
@click.option(
    "--scripts",
    is_flag=False,
    flag_value="all",
    metavar="[NAMES|FILE]",
    help="Play scripts instead of random runs: as they are, and with each single fault at each step "
    "(docs/reference/scripts.md).",
)
@click.option(
    "--coverage",
    is_flag=False,
    flag_value="raft",
    metavar="[PATTERN]",
    help="List the functions and branches that no run reached, in the files whose path matches this regular expression "
    "(without one: raft). Needs a --core that was built for Go's or LLVM's coverage.",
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
def simulate(
    runs: int | None,
    seed: int | None,
    nodes: int | None,
    operations: int | None,
    core: str,
    system: str | None,
    opt: Sequence[str],
    faults: str | None,
    twice: bool,
    mutant: Sequence[str],
    schedule: Path | None,
    trial: Path | None,
    scripts: str | None,
    coverage: str | None,
    save_schedule: Path | None,
    report: Path | None,
    store: Path | None,
    workers: str,
    jobs: int | None,
    ignore: Sequence[str],
    junit: Path | None,
    summary: Path | None,
    as_json: bool,
) -> int:
    """Run a Raft library in virtual time.

    Generates sizes, settings, load and faults from each seed, as a hunt does. The same seed repeats a run exactly. Each
    is checked like a real run.

    Exit code 1: a run is invalid; 2: half of the runs proved too little, or a kind of request never succeeded.
    """
    if scripts and any(value is not None for value in (nodes, operations, faults, schedule, trial)):
        raise UsageError("--scripts: cannot be combined with --nodes, --operations, --faults, --schedule or --trial")
    if system and core != REFERENCE:
        raise UsageError("--system: cannot be combined with --core")
    if mutant and (system or core != REFERENCE):
        raise UsageError("--mutant: works only with the reference Raft, without --core and --system")
    if coverage is not None and core == REFERENCE:
        raise UsageError("--coverage: needs --core with an instrumented driver (docs/how-to/simulate-a-library.md)")
    if coverage is not None and "://" in workers:
        raise UsageError("--coverage: works only with workers on this machine; give --workers a number")
    try:
        find(mutant)
    except UnknownMutant as error:
        raise UsageError(f"--mutant: {error}") from None
    pairs = parse_options([*opt, f"mutant={','.join(mutant)}"] if mutant else opt)
    with Progress(status_every_s=STATUS_EVERY_S) as progress, measuring(core, coverage) as counters:
        progress.status("checking that the core is deterministic")
        given: dict[str, Any] = {"nodes": nodes, "operations": operations}
        given["faults"] = None if faults is None else options.parse_faults(faults)
        testbed = _of_system(system, pairs, given) if system else simulated_testbed(core, fixed=pairs, **given)
        if scripts:
            progress.status("playing the scripts without faults")
            trials = _of_scripts(scripts, testbed, seed, runs)
        elif trial:
            trials = [_read(trial, testbed)]
        else:
            first = options.seed_or_random(seed)
            trials = [testbed.generate(number) for number in range(first, first + (runs or 1))]
        if schedule is not None:
            trials = [_following(schedule, testbed, one) for one in trials]
        if twice:
            testbed = testbed.check_determinism(trials)
        if testbed.depends_on_ids:
            progress.log(f"note      {DEPENDS_ON_IDS}")
        if save_schedule is not None:
            with store_errors(save_schedule, "write the schedule"):
                save_schedule.write_text(trials[-1].schedule.to_text(), encoding="utf-8")
        if store is not None:  # a wrong path must not cost the results of all runs
            make_store(store)
            with store_errors(store, "make the folder"):
                (store / RUNS).mkdir(parents=True, exist_ok=True)
        results = Results(testbed.about, ignore, has_driver=testbed.core != REFERENCE)
        if counters is not None:
            progress.status("checking that the driver measures coverage")
            reset(counters)
        _execute_trials(results, testbed, trials, str(jobs or workers), progress, trial, measured=counters is not None)
        reached = None if counters is None else counters.take()

        def repeating(one: Trial) -> str:
            again: dict[str, Any] = {"--trial": trial} if trial else {"--seed": one.seed}
            if scripts and isinstance(one, ScriptTrial):
                again["--scripts"] = scripts if names_file(scripts) else one.script_name
            again |= {"--nodes": nodes, "--operations": operations, "--faults": faults, "--schedule": schedule}
            words = ["--system", system] if system else [] if core == REFERENCE else ["--core", core]
            words += [str(word) for flag, value in again.items() if value is not None for word in (flag, value)]
            quirk = one.options.get("options", {}).get("quirk") if testbed.hello.quirks and not trial else None
            if quirk and "quirk" not in pairs:  # with further quirks, the seed may choose another one
                words += ["--opt", f"quirk={quirk}"]
            words += [
                word
                for flag, values in (("--opt", opt), ("--mutant", mutant))
                for value in values
                for word in (flag, value)
            ]
            return shlex.join(["capsize", "simulate", *words])

        repeat = repeating(results.shown)
        if report is not None:
            progress.status("writing the report")
            diagnosed = testbed.write_report(results.shown, report, repeat)
            results.diagnosed = diagnosed if results.invalid else None
        elif results.invalid and not results.interrupted:
            progress.status("diagnosing the first invalid run")
            with suppress(Interrupted, CapsizeError), interruptible():  # the results stand without a diagnosis
                results.diagnosed = testbed.diagnose(results.shown, repeat)
        stored = _store_run(testbed, results.shown, store) if store is not None and results.invalid else None
    cases, note = results.as_cases(repeating), "; ".join(results.notes)
    ci_output.deliver(cases, title="capsize simulate", repeat=repeat, junit=junit, summary=summary, note=note)
    if as_json:
        written = None if report is None else str(report)
        data = {"version": 1, "command": "simulate", **results.as_data(), "report": written}
        if reached is not None:
            data["coverage"] = reached.as_data()
        print(json.dumps(data))
    else:
        complete = bool(scripts) and (seed, runs, results.interrupted) == (None, None, None)
        ending = [] if report is None else [f"  report  {report}"]
        if stored is not None:
            ending.append(f"  next    {shlex.join(['capsize', 'shrink', str(stored)])}")
        elif results.invalid or results.weak:
            ending.append(f"  repeat  {repeat}{'' if report else f' --report {REPORT}'}")
        lines = [*results.as_text(complete=complete, reserved=len(ending)), *(reached.as_text() if reached else ())]
        print("\n".join(map(terminal_line, [*lines, *ending])))
    return results.exit_code


def _store_run(testbed: SimulatedCore, trial: Trial, store: Path) -> Path:
    """Keep a trial as the latest run of the store, and return its folder."""
    folder = new_folder(store, RUNS, trial.seed, datetime.now(UTC))
    testbed.keep(trial, folder, testbed.command(trial, folder))
    link_latest(folder)
    return folder


def _execute_trials(
    results: Results,
    testbed: SimulatedCore,
    trials: Sequence[Trial],
    workers: str,
    progress: Progress,
    finding: Path | None,
    *,
    measured: bool,
) -> None:
    """Execute the trials until a signal comes. `finding`: the file that the only trial is from."""
    planned = count(len(trials), "run")
    try:
        with (
            open_workers(workers, progress.log) as pool,
            interruptible(),
            show_driver_stderr(testbed.core) if len(trials) == 1 else nullcontext(),
        ):
            for result in in_groups(
                DriverPerGroup(testbed) if measured else testbed, trials, pool, group_size(testbed.core)
            ):
                if results.add(result) and len(trials) > 1:
                    where = f"script {result.script}" if result.script else f"seed {result.trial.seed}"
                    progress.log(f"found     {anomaly_name(result.alarms[0])}, {where}")
                sums = f"{results.figures['operations']:,} operations · {len(results.invalid)} invalid"
                progress.status(f"{len(results.trials):,} of {planned} · {sums}")
                results.gone = None if finding is None else _gone(finding, result, testbed)
    except Interrupted as signalled:
        if not results.trials:
            raise EndedEarly(f"interrupted by {signalled.by} before the first run ended") from None
        results.interrupted = f"interrupted by {signalled.by} after {len(results.trials):,} of {planned}"


def _gone(path: Path, result: TrialResult, testbed: SimulatedCore) -> str | None:
    """Return a sentence if the trial of a hunt's finding no longer shows it."""
    data = read_json(path, name=TRIAL)
    name, then = data.get("finding"), data.get("found_with")
    if not isinstance(name, str) or not isinstance(then, dict) or result.trial != read_trial(path):
        return None
    why = why_gone(name, result, then, testbed.fingerprint())
    return None if why is None else f"{name} is {why}"


def _of_system(system: str, pairs: Mapping[str, str], given: Mapping[str, Any]) -> SimulatedCore:
    """Return the testbed for the system's library. Options that the system does not know are settings of the core."""
    from capsize.campaign.testbeds.library import simulated_library

    own = {name: value for name, value in pairs.items() if name in load(system).options}
    return simulated_library(system, own, fixed={name: pairs[name] for name in pairs if name not in own}, **given)


def _read(path: Path, testbed: SimulatedCore) -> Trial:
    """Return the trial in a file, with the settings that the user fixed."""
    trial = read_trial(path)
    if isinstance(trial, LegacyTrial):
        trial, left_out = translate_legacy(trial)
        missing = f", without {', '.join(left_out)}" if left_out else ""
        print(f"{path}: written by an earlier simulator; repeated as closely as possible{missing}", file=sys.stderr)
    return testbed.fixing(trial)


def _of_scripts(words: str, testbed: SimulatedCore, seed: int | None, runs: int | None) -> list[Trial]:
    """Return the runs of scripts, in turn: all, the first `runs`, or those from a seed on."""
    scripts = playable_scripts(testbed, load_scripts(words))
    if not scripts:
        raise UsageError("--scripts: they change the members, and the core has no such request")
    if seed is None:
        return list(islice(in_turn(trials_of(testbed, script) for script in scripts), runs))
    seeds = range(seed, seed + (runs or 1))
    chosen = ([trial for trial in trials_of(testbed, script) if trial.seed in seeds] for script in scripts)
    trials: list[Trial] = list(islice(in_turn(chosen), runs))
    if not trials:
        raise UsageError(f"--seed: the scripts have no run {seed}")
    return trials


def _following(path: Path, testbed: SimulatedCore, trial: Trial) -> Trial:
    names = [f"n{number}" for number in range(1, trial.options["nodes"] + 1)]
    return replace(trial, schedule=load_schedule(path, names, testbed.hello.failpoints))
