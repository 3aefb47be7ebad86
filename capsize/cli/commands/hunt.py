"""`capsize hunt`: search for bugs, for example overnight."""

import json
import os
import re
import shlex
import sys
import textwrap
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import click

from capsize.api.run_config import run_config
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.cluster.backends.choose import backend_for, backend_for_run, prepared_backend
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.cluster.loading.find import load, make
from capsize.config import RunConfig, flag_of
from capsize.diagnosis.preemptions import PREEMPTED
from capsize.errors import CapsizeError, StoreError, UsageError
from capsize.history import store
from capsize.hunt.finding import UNCONFIRMED_FIX, HuntFinding
from capsize.hunt.folder import claim_folder
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.nemesis.faults.preemption import Preempt
from capsize.report.serve.disk_pages import write_index
from capsize.report.stored_run import StoredRun
from capsize.run.generator.space import Space
from capsize.run.generator.turns import TestGenerator
from capsize.run.listing import Listing
from capsize.run.playing import PlayTest
from capsize.run.test import Test
from capsize.run.testbeds.library import library_for_hunt
from capsize.run.testbeds.simulated import DEPENDS_ON_IDS, SimulatedCore, simulated_testbed
from capsize.run.workers import open_workers
from capsize.run.workload_check import describe, find_unusable
from capsize.test.interrupts import interruptible
from capsize.test.plan.planner import prepare_system
from capsize.test.plan.upgrade import blaming_then, make_upgraded
from capsize.text.formatting import count
from capsize.text.progress_lines import backend_line, left_out_line

SIMULATOR = "simulator"
"""A backend that only hunts have."""
WITHOUT = (
    "name",
    "schedule",
    "stop_at_anomaly",
    "mix",
    "fault_interval",
    "fault_duration",
    "quiet_start",
    "quiet_period",
    "quorum",
)
GENERATED = ("workload", "faults", "time_limit_s", "nodes", "concurrency", "rate", "timeout_s")


@click.command("hunt")
@click.option(
    "--for", "seconds", type=options.DURATION, default="8h", help="How long to hunt, not counting interruptions."
)
@click.option("--runs", type=options.Number(int, 1), help="Maximum number of tests.")
@click.option(
    "--keep",
    "disk_bytes",
    type=options.SIZE,
    default="10GB",
    help="Disk space for the tests. Beyond it, the oldest tests without a finding are deleted.",
)
@options.ignore
@options.program
@click.option(
    "--core",
    metavar="COMMAND",
    show_default=False,
    help="Simulate your own Raft library through this driver (docs/how-to/simulate-a-library.md).",
)
@options.of(RunConfig, without=WITHOUT, generated=GENERATED)
@click.option("--name", default="", show_default="hunt-SYSTEM", help="Name of the folder in the store.")
@options.workers
@options.store
@options.as_json
@options.quiet
def hunt(
    seconds: float,
    runs: int | None,
    disk_bytes: float,
    ignore: Sequence[str],
    workers: str,
    store: Path,
    as_json: bool,
    quiet: bool,
    core: str | None,
    **settings: Any,
) -> int:
    """Search for bugs for minutes or hours, and write them up.

    Each test gets scenarios or random faults, and a workload, sizes and settings. Values that you set with an option
    stay fixed. When a test fails, the hunt reproduces the failure, shrinks it, and writes an issue.

    The same command continues an unfinished hunt.
    """
    given = options.only_given(settings)
    simulated = settings["backend"] == SIMULATOR or core is not None
    config = run_config(**given | ({"backend": None} if simulated else {}))
    asked = {name: value for name, value in given.items() if name != "name"} | ({"core": core} if core else {})
    name = config.name or f"hunt-{_short_name(config.system, core, simulated=simulated)}"
    clusters = [] if simulated else [config]
    with (
        Progress(quiet=quiet) as progress,
        open_workers(workers, progress.log, clusters=clusters, overbook=True) as pool,
    ):
        generator = None
        if simulated:
            simulator = _simulator(core, config, given, progress.log)
        else:
            generator, simulator = _generator(replace(config, name=name), progress.log), None
            if "://" in workers:
                progress.log("library   not simulated: the machines of --workers do not have its driver")
            else:
                simulator = library_for_hunt(config, given, progress.log)
        folder = claim_folder(store, name, asked, seconds, runs)
        session = Hunt(
            folder,
            simulator,
            seed=config.seed,
            asked=asked,
            generator=generator,
            remaining=partial(_remaining_tests, generator),
            task=PlayTest(store, ignore=tuple(ignore)),
            argv=sys.argv,
            log=progress.log,
            show=progress.status,
        )
        progress.log(f"{'continue ' if session.resumed else 'hunt     '} {folder}, {session.status()}")
        if session.resumed:
            _clean_up_crashed_runs(folder)
        began = time.monotonic()
        if generator is not None and "://" not in workers:
            unusable = find_unusable(generator.space.base, generator.space.workloads)
            session.state.tried.left_out_workloads = unusable
            for line in describe(unusable):
                progress.log(line)
        try:
            ended = run_hunt(session, Limits(seconds, runs, int(disk_bytes)), pool)
        except CapsizeError as error:
            if not session.confirmed:
                raise
            ended = str(error)
        finally:
            with suppress(StoreError):
                write_index(store)
        took_s = time.monotonic() - began
        # Workers take a while to close. A signal meanwhile must not cost the result.
        click.get_current_context().with_resource(interruptible()).gentle = True
        if generator is not None:
            for line in _retry_failed_cleanups():
                progress.log(f"leftover  {line}")
    repeat = shlex.join(["capsize", *sys.argv[1:]])
    over = session.state.seconds >= seconds or (runs is not None and session.runs >= runs)
    text = as_text(session, ended, took_s, repeat, over=over)
    print(json.dumps(as_data(session, ended, repeat)) if as_json else text, flush=True)
    return session.exit_code


def _short_name(system: str, core: str | None, *, simulated: bool) -> str:
    """Return a name for the hunt's folder. For a TOML file, use the name in it: most files are called system.toml."""
    if core and (words := [Path(word) for word in shlex.split(core)]):  # any other argument may be a secret
        return f"core-{next(filter(os.path.isfile, reversed(words)), words[0]).stem}"
    if simulated:
        return SIMULATOR
    if system.lower().endswith(".toml"):
        return re.sub(r"[^a-z0-9._-]+", "-", load(system).name.lower())
    return system.rpartition(":")[2].lower()


def _generator(config: RunConfig, log: Callable[[str], object]) -> TestGenerator:
    """Prepare the system, and return what generates its tests."""
    system = make(config.system, config.options)
    backend, why = prepared_backend(  # which faults are possible may depend on the built server
        backend_for(system, config.backend),
        lambda name: backend_for_run(replace(config, backend=name), "hunt"),
        lambda backend: prepare_system(system, backend),
    )
    if (upgraded := make_upgraded(config, system)) is not None:
        with blaming_then():
            prepare_system(upgraded, backend)
    space = Space.of(config, backend)
    for reason in space.left_out:
        log(left_out_line(reason))
    log(backend_line(why))
    return TestGenerator(space, backend)


def _remaining_tests(generator: TestGenerator | None, seed: int) -> list[Test]:
    """Return the tests under conditions. A hunt that is continued has its own seed."""
    if generator is None:
        return []
    return Listing(replace(generator.space.base, seed=seed), generator.backend).remaining_tests()


def _simulator(
    core: str | None, config: RunConfig, given: Mapping[str, Any], log: Callable[[str], object]
) -> SimulatedCore:
    """Return the simulator with the user's core or the reference Raft.

    Raises UsageError for options that it does not know, or generates itself.
    """
    from capsize.simulator.drivers.reference import WORD

    known = {"options", "seed", "name", "faults", "nodes"} | ({"system", "backend"} if core is None else set())
    about = {item.name: item.metadata["option"] for item in fields(RunConfig) if "option" in item.metadata}
    if config.then:
        raise UsageError("--then: the simulator cannot upgrade nodes; hunt on real ones")
    for name in given:
        if name in about and name not in known | {"recovery_timeout_s"}:
            raise UsageError(f"{flag_of(name, about[name])}: the simulator generates this itself; leave the option out")
    if core is None and config.system != "raft":
        raise UsageError(
            "--backend simulator: tests only --system raft; for other Raft libraries see "
            "docs/how-to/simulate-a-library.md"
        )
    testbed = simulated_testbed(
        core or WORD,
        faults=config.faults if "faults" in given else None,
        fixed=config.options,
        nodes=config.nodes if "nodes" in given else None,
    )
    if testbed.depends_on_ids:
        log(f"note      {DEPENDS_ON_IDS}")
    log(backend_line(f"{SIMULATOR}: {'asked for' if core is None else 'needed for --core'}"))
    return testbed


def _clean_up_crashed_runs(folder: Path) -> None:
    """Remove what crashed runs of this hunt left on this machine.

    The hunt's store lacks the runs of a killed worker, so the leftovers of every dead process are removed.
    """
    from capsize.cluster.backends.cleanup import cleanup

    runs = [path for path in folder.glob(f"*/{store.RUN}") if not path.with_name(store.VERDICT).exists()]
    labels = {str(store.read_json(path).get("label", "")) for path in runs}
    labels |= {manifest.label for manifest in run_manifests() if manifest.owner.dead()}
    if labels:
        cleanup(labels)


def _retry_failed_cleanups() -> list[str]:
    """Remove what runs could not remove at their end, as when the engine was down; return what is still there."""
    from capsize.cluster.backends.cleanup import cleanup

    labels = [manifest.label for manifest in run_manifests() if manifest.ended]
    return cleanup(labels).stuck if labels else []


def as_text(hunt: Hunt, ended: str, took_s: float, repeat: str, *, over: bool = False) -> str:
    """Return the text for stdout. If the hunt is `over`, the command `repeat` starts a new one."""
    word = ("NOTHING", "FOUND", "UNKNOWN")[hunt.exit_code]
    lines = [f"{word:<8} {hunt.status()} · ended after {timedelta(seconds=round(took_s))}: {ended}"]
    for finding in hunt.confirmed:
        steps = count(len(finding.finding.reproducer.schedule.steps), "fault")  # those of a loop count once
        if finding.open:
            steps += " · not fully minimized"
        lines.append(f"  {finding.name}  {finding.status} · seen in {count(finding.runs, 'test')} · {steps}")
        if finding.sentence:
            lines.append(f"      {finding.sentence}")
        lines += [f"      {line}" for line in _preemptions_of(finding)]
        lines.append(f"      issue   {finding.folder / 'issue.md'}")
        lines.append(f"      repeat  {hunt.triage.command(finding)}")
    for finding in hunt.findings:
        if finding.gone:
            lines.append(f"  note    {finding.name} is {finding.gone}")
    if hunt.state.open_stall:
        lines.append(f"  note    a stall is unconfirmed, in the test {hunt.state.open_stall}")
    for label, text in hunt.state.tried.summary():
        if label in ("note", "covered", "points") or not hunt.confirmed:
            lines += textwrap.wrap(text, 120, initial_indent=f"  {label:<8}", subsequent_indent=" " * 10)
    if note := note_on_unknown_runs(hunt):
        lines.append(f"  note    {note}")
    return "\n".join([*lines, f"  {'repeat' if over else 'continue'}  {repeat}"])


def _preemptions_of(finding: HuntFinding) -> list[str]:
    """Return where goroutines are preempted in the finding's smallest test."""
    if not any(isinstance(step.fault, Preempt) for step in finding.finding.reproducer.schedule.steps):
        return []
    diagnosis = StoredRun.read(finding.run(finding.best)).verdict.added_diagnosis
    return [f"{line.label}: {line.text}" for line in diagnosis if line.kind == PREEMPTED]


def note_on_unknown_runs(hunt: Hunt) -> str | None:
    """Return how many tests proved nothing, with the reason of the last one; None if there were none."""
    number = hunt.state.verdicts["unknown"]
    if not number:
        return None
    note = f"{number:,} of {count(hunt.runs, 'test')} proved nothing"
    return f"{note}; the last one: {hunt.state.why_unknown}" if hunt.state.why_unknown else note


def as_data(hunt: Hunt, ended: str, repeat: str) -> dict[str, Any]:
    """Return the result for --json."""
    return {
        "version": 1,
        "command": "hunt",
        "exit_code": hunt.exit_code,
        "folder": str(hunt.folder.path),
        "runs": hunt.runs,
        "seconds": round(hunt.state.seconds, 1),
        "situations": len(hunt.search.situations),
        "ended": ended,
        "tried": hunt.state.tried.to_json(),
        "repeat": repeat,
        "findings": [
            {
                "name": finding.name,
                "status": finding.status,
                "runs": finding.runs,
                "folder": str(finding.folder),
                "repeat": hunt.triage.command(finding),
            }
            for finding in hunt.confirmed
        ],
        "gone": [finding.name for finding in hunt.findings if finding.gone not in (None, UNCONFIRMED_FIX)],
    }
