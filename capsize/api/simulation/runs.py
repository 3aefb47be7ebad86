"""Runs of a Raft library in virtual time, checked like real ones: what `capsize simulate` does."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, nullcontext, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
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
from capsize.api.simulation.coverage import execute_and_close, measuring, reset
from capsize.api.simulation.request import REFERENCE, Request
from capsize.api.simulation.results import Results
from capsize.class_loader import name_of
from capsize.class_loader.scope import isolated
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import CapsizeError, UsageError
from capsize.history.output_files import Output
from capsize.history.store import link_latest, make_folder, make_store, new_folder, read_json
from capsize.run.in_order import in_groups
from capsize.run.testbeds.fingerprint import why_gone
from capsize.run.testbeds.simulated import (
    DEPENDS_ON_IDS,
    SimulatedCore,
    close,
    show_driver_stderr,
)
from capsize.run.trial import TRIAL, Trial, TrialResult, read_trial
from capsize.run.workers import InProcess, open_workers
from capsize.simulator.coverage.summary import Coverage
from capsize.test.interrupts import EndedEarly, Interrupted, interruptible
from capsize.text.formatting import count

RUNS = "simulate"
"""The folder of the store for the runs."""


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


@isolated
def simulate(
    *,
    runs: int | None = None,
    seed: int | None = None,
    nodes: int | None = None,
    operations: int | None = None,
    core: str = REFERENCE,
    system: str | type | None = None,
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
    request = Request(
        runs=runs,
        seed=seed,
        nodes=nodes,
        operations=operations,
        core=core,
        system=None if system is None else name_of(system, keyword="system"),
        opt=pair_list(opt),
        faults=None if faults is None else fault_list(faults),
        mutant=name_list(mutant),
        schedule=optional_path(schedule),
        trial=optional_path(trial),
        scripts=scripts,
    )
    report, store, junit, summary = map(optional_path, (report, store, junit, summary))
    ci_output.begin(junit, summary, "simulate")
    Output.PAGE.refuse_foreign(report, "--report")
    _check_coverage(coverage, core, workers)
    with called_by(listener), measuring(core, coverage) as counters, ExitStack() as drivers:
        testbed, trials = _start(request, drivers, listener, twice=twice)
        _prepare_files(trials, optional_path(save_schedule), store)
        results = Results(testbed.about, name_list(ignore), has_driver=testbed.core != REFERENCE)
        if counters is not None:
            listener.status("checking that the driver measures coverage")
            reset(counters)
        _execute_trials(results, testbed, trials, workers, listener, request.trial, measured=counters is not None)
        reached = None if counters is None else counters.take()
        repeat = request.command(testbed, results.shown)
        _diagnose(results, testbed, repeat, report, listener)
        stored = _store_run(testbed, results.shown, store) if store is not None and results.invalid else None
    cases, note = results.as_cases(partial(request.command, testbed)), "; ".join(results.notes)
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


def _check_coverage(coverage: str | None, core: str, workers: str) -> None:
    if coverage is not None and core == REFERENCE:
        raise UsageError("--coverage: needs --core with an instrumented driver (docs/how-to/simulate-a-library.md)")
    if coverage is not None and "://" in workers:
        raise UsageError("--coverage: works only with workers on this machine; give --workers a number")


def _start(
    request: Request, drivers: ExitStack, listener: Listener, *, twice: bool
) -> tuple[SimulatedCore, list[Trial]]:
    """Start the driver, and return its testbed with the runs to make. `drivers` closes it."""
    drivers.callback(close, request.core)  # the next call may come after a change of the driver
    listener.status("checking that the library is deterministic")
    testbed = request.testbed()
    drivers.callback(close, testbed.core)
    trials = request.trials(testbed, listener)
    if twice:
        testbed = testbed.check_determinism(trials)
    if testbed.depends_on_ids:
        listener.log(f"note      {DEPENDS_ON_IDS}")
    return testbed, trials


def _prepare_files(trials: Sequence[Trial], save_schedule: Path | None, store: Path | None) -> None:
    """Write the last schedule and make the store. A wrong path must not cost the results of all runs."""
    if save_schedule is not None:
        Output.SCHEDULE.write(save_schedule, trials[-1].schedule.to_text(), "--save-schedule")
    if store is not None:
        make_store(store)
        make_folder(store / RUNS)


def _diagnose(results: Results, testbed: SimulatedCore, repeat: str, report: Path | None, listener: Listener) -> None:
    """Add the diagnosis of the first invalid run to `results`, and write the report if one is wanted."""
    if report is not None:
        listener.status("writing the report")
        diagnosed = testbed.diagnose(results.shown, repeat, report)
        results.diagnosed = diagnosed if results.invalid else None
    elif results.invalid and not results.interrupted:
        listener.status("diagnosing the first invalid run")
        with suppress(Interrupted, CapsizeError), interruptible():  # the results stand without a diagnosis
            results.diagnosed = testbed.diagnose(results.shown, repeat)


def _store_run(testbed: SimulatedCore, trial: Trial, store: Path) -> Path:
    """Keep a trial as the latest run of the store, and return its folder."""
    from capsize.report.serve.disk_pages import refresh_index

    folder = new_folder(store, RUNS, trial.seed, datetime.now(UTC))
    testbed.keep(trial, folder, testbed.command(trial, folder))
    link_latest(folder)
    refresh_index(store)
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
    planned, size = count(len(trials), "run"), testbed.group_size
    execute_all = partial(execute_and_close, testbed) if measured else testbed.execute_all
    try:
        with (
            open_workers(workers, listener.log) as pool,
            interruptible(),
            show_driver_stderr(testbed.core) if len(trials) == 1 and listener.is_command else nullcontext(),
            closing(
                in_groups(execute_all, trials, size, pool if len(trials) > size else InProcess(), waits=False)
            ) as finished,
        ):
            for result in finished:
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
