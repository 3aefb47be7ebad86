"""Runs of a Raft library in virtual time, checked like real ones: what `capsize simulate` does."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.api import ci_output
from capsize.api.arguments import (
    AnyPath,
    Names,
    Pairs,
    fault_list,
    name_list,
    optional_path,
    pair_list,
)
from capsize.api.listener import Listener, called_by
from capsize.api.result import Result
from capsize.api.run_config import parse_faults, seed_or_random
from capsize.api.simulation.coverage import DriverPerGroup, measuring, reset
from capsize.api.simulation.results import Results
from capsize.campaign.batches import group_size, in_groups
from capsize.campaign.testbeds.fingerprint import why_gone
from capsize.campaign.testbeds.legacy_trials import translate_legacy
from capsize.campaign.testbeds.scripts import in_turn, load_scripts, names_file, playable_scripts, trials_of
from capsize.campaign.testbeds.simulated import (
    DEPENDS_ON_IDS,
    SimulatedCore,
    close,
    show_driver_stderr,
    simulated_testbed,
)
from capsize.campaign.trial import TRIAL, LegacyTrial, ScriptTrial, Trial, TrialResult, read_trial
from capsize.campaign.workers import open_workers
from capsize.cluster.loading.find import load
from capsize.config import check_between, parse_options
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import CapsizeError, UsageError
from capsize.history.store import link_latest, make_store, new_folder, read_json, store_errors
from capsize.raft.mutants import UnknownMutant, find
from capsize.run.interrupts import EndedEarly, Interrupted, interruptible
from capsize.simulator.coverage.summary import Coverage
from capsize.simulator.nemesis import load as load_schedule
from capsize.text.formatting import count

REFERENCE = "raft"
"""The value of `core` that stands for the reference Raft."""
RUNS = "simulate"
"""The folder of the store for the runs."""
MAX_RUNS = 1_000_000
MAX_NODES = 15


@dataclass(frozen=True, kw_only=True)
class Simulation(Result):
    """The result of `simulate`."""

    runs: int
    """The number of runs that finished."""
    anomalies: Mapping[str, tuple[int, ...]]
    """For each anomaly that was found, the seeds of the runs that show it."""
    notes: tuple[str, ...]
    """Further things to know, such as a kind of request that never succeeded."""
    repeat: str
    """The command that repeats the first invalid run, or else the first run."""
    report: Path | None
    """The HTML report, if you asked for one."""
    stored: Path | None
    """The folder of the first invalid run, if you gave a `store`. `open_run` reads it."""
    results: Results = field(repr=False)
    coverage: Coverage | None = field(repr=False)
    is_exhaustive: bool = field(repr=False)

    def to_json(self) -> dict[str, Any]:
        """Return what `capsize simulate --json` prints."""
        report = None if self.report is None else str(self.report)
        data = {"version": 1, "command": "simulate", **self.results.as_data(), "report": report}
        if self.coverage is not None:
            data["coverage"] = self.coverage.as_data()
        return data


def simulate(
    *,
    runs: int | None = None,
    seed: int | None = None,
    nodes: int | None = None,
    operations: int | None = None,
    core: str = REFERENCE,
    system: str | None = None,
    opt: Pairs = (),
    faults: Names | None = None,
    twice: bool = False,
    mutant: Names = (),
    schedule: AnyPath | None = None,
    trial: AnyPath | None = None,
    scripts: str | None = None,
    coverage: str | None = None,
    save_schedule: AnyPath | None = None,
    report: AnyPath | None = None,
    store: AnyPath | None = None,
    workers: int | str = "auto",
    ignore: Names = (),
    junit: AnyPath | None = None,
    summary: AnyPath | None = None,
    listener: Listener | None = None,
) -> Simulation:
    """Run a Raft library in virtual time, like `capsize simulate`. `scripts="all"` plays all built-in scripts."""
    listener, workers = listener or Listener(), str(workers)
    opt, mutant, ignore = pair_list(opt), name_list(mutant), name_list(ignore)
    faults = None if faults is None else fault_list(faults)
    schedule, trial, save_schedule = optional_path(schedule), optional_path(trial), optional_path(save_schedule)
    report, store = optional_path(report), optional_path(store)
    junit, summary = optional_path(junit), optional_path(summary)
    for flag, number, most in (
        ("--runs", runs, MAX_RUNS),
        ("--nodes", nodes, MAX_NODES),
        ("--operations", operations, None),
    ):
        if number is not None:
            check_between(flag, number, 1, most)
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
    with called_by(listener), measuring(core, coverage) as counters, ExitStack() as drivers:
        drivers.callback(close, core)  # the next call may come after a change of the driver
        listener.status("checking that the library is deterministic")
        given: dict[str, Any] = {"nodes": nodes, "operations": operations}
        given["faults"] = None if faults is None else parse_faults(faults)
        testbed = _of_system(system, pairs, given) if system else simulated_testbed(core, fixed=pairs, **given)
        drivers.callback(close, testbed.core)
        if scripts:
            listener.status("playing the scripts without faults")
            trials = _of_scripts(scripts, testbed, seed, runs)
        elif trial:
            trials = [_read(trial, testbed, listener)]
        else:
            first = seed_or_random(seed)
            trials = [testbed.generate(number) for number in range(first, first + (runs or 1))]
        if schedule is not None:
            trials = [_following(schedule, testbed, one) for one in trials]
        if twice:
            testbed = testbed.check_determinism(trials)
        if testbed.depends_on_ids:
            listener.log(f"note      {DEPENDS_ON_IDS}")
        if save_schedule is not None:
            with store_errors(save_schedule, "write the schedule"):
                save_schedule.write_text(trials[-1].schedule.to_text(), encoding="utf-8")
        if store is not None:  # a wrong path must not cost the results of all runs
            make_store(store)
            with store_errors(store, "make the folder"):
                (store / RUNS).mkdir(parents=True, exist_ok=True)
        results = Results(testbed.about, ignore, has_driver=testbed.core != REFERENCE)
        if counters is not None:
            listener.status("checking that the driver measures coverage")
            reset(counters)
        _execute_trials(results, testbed, trials, workers, listener, trial, measured=counters is not None)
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
            listener.status("writing the report")
            diagnosed = testbed.write_report(results.shown, report, repeat)
            results.diagnosed = diagnosed if results.invalid else None
        elif results.invalid and not results.interrupted:
            listener.status("diagnosing the first invalid run")
            with suppress(Interrupted, CapsizeError), interruptible():  # the results stand without a diagnosis
                results.diagnosed = testbed.diagnose(results.shown, repeat)
        stored = _store_run(testbed, results.shown, store) if store is not None and results.invalid else None
    cases, note = results.as_cases(repeating), "; ".join(results.notes)
    ci_output.deliver(cases, listener, title="capsize simulate", repeat=repeat, junit=junit, summary=summary, note=note)
    return Simulation(
        exit_code=results.exit_code,
        runs=len(results.trials),
        anomalies=results.seeds_by_anomaly(),
        notes=tuple(results.notes),
        repeat=repeat,
        report=report,
        stored=stored,
        results=results,
        coverage=reached,
        is_exhaustive=bool(scripts) and (seed, runs, results.interrupted) == (None, None, None),
    )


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
    listener: Listener,
    finding: Path | None,
    *,
    measured: bool,
) -> None:
    """Execute the trials until a signal comes. `finding`: the file that the only trial is from."""
    planned = count(len(trials), "run")
    try:
        with (
            open_workers(workers, listener.log) as pool,
            interruptible(),
            show_driver_stderr(testbed.core) if len(trials) == 1 and listener.is_command else nullcontext(),
        ):
            for result in in_groups(
                DriverPerGroup(testbed) if measured else testbed, trials, pool, group_size(testbed.core)
            ):
                if results.add(result) and len(trials) > 1:
                    where = f"script {result.script}" if result.script else f"seed {result.trial.seed}"
                    listener.log(f"found     {anomaly_name(result.alarms[0])}, {where}")
                sums = f"{results.figures['operations']:,} operations · {len(results.invalid)} invalid"
                listener.status(f"{len(results.trials):,} of {planned} · {sums}")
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
    return None if why is None else f"{name} is {why}, at least from this run; `capsize replay` confirms a fix"


def _of_system(system: str, pairs: Mapping[str, str], given: Mapping[str, Any]) -> SimulatedCore:
    """Return the testbed for the system's library. Options that the system does not know are settings of the core."""
    from capsize.campaign.testbeds.library import simulated_library

    own = {name: value for name, value in pairs.items() if name in load(system).options}
    return simulated_library(system, own, fixed={name: pairs[name] for name in pairs if name not in own}, **given)


def _read(path: Path, testbed: SimulatedCore, listener: Listener) -> Trial:
    """Return the trial in a file, with the settings that the user fixed."""
    trial = read_trial(path)
    if isinstance(trial, LegacyTrial):
        trial, left_out = translate_legacy(trial)
        missing = f", without {', '.join(left_out)}" if left_out else ""
        listener.log(f"{path}: written by an earlier simulator; repeated as closely as possible{missing}")
    return testbed.fixing(trial)


def _of_scripts(words: str, testbed: SimulatedCore, seed: int | None, runs: int | None) -> list[Trial]:
    """Return the runs of scripts, in turn: all, the first `runs`, or those from a seed on."""
    scripts = playable_scripts(testbed, load_scripts(words))
    if not scripts:
        raise UsageError("--scripts: these scripts change the members, which the driver does not support")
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
