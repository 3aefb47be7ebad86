"""`capsize replay DIR`: repeat the faults of a stored run, or find the fewest that still fail (`--shrink`)."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from capsize.analysis.simulation.evidence import is_simulated
from capsize.campaign.shrink.recorded_schedule import pin_targets, pin_times
from capsize.campaign.shrink.stored_run import Shrunk, shrink_run
from capsize.cli import options
from capsize.cli.commands.run import run_and_print
from capsize.cli.progress import Progress
from capsize.cluster.fetch.versions import is_release
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.history import store as files
from capsize.nemesis.schedule import Step, parse

ACCEPT = "1/3"


@click.command("replay")
@click.argument("folder", metavar="DIR", type=options.PATH)
@click.option("--shrink", is_flag=True, help="Find the fewest faults that still cause the anomaly.")
@click.option(
    "--accept",
    default="",
    show_default=ACCEPT,
    help="k/n: with --shrink, faults count if the anomaly comes back in k of n tries.",
)
@click.option(
    "--resolved", "concrete", is_flag=True, help="Hit the same nodes as in that run, not e.g. whichever node leads now."
)
@click.option("--backend", default="", show_default=False, help="Run on this backend instead of that of the run.")
@options.store
@options.as_json
@options.quiet
def replay(
    folder: Path, shrink: bool, accept: str, concrete: bool, backend: str, store: Path, as_json: bool, quiet: bool
) -> int:
    """Repeat the faults of a stored run.

    Runs the same faults at the same times as the run in DIR. A real cluster may still behave differently.
    """
    if accept and not shrink:
        raise UsageError("--accept: works only with --shrink")
    k, n = _accepted(accept or ACCEPT)
    folder = files.run_folder(folder)
    stored = files.read_json(folder / files.RUN)
    if is_simulated(stored):
        raise UsageError(f"{folder}: this run was simulated; `{stored.get('repeat')}` repeats it exactly")
    config = config_of(stored)
    path = folder / files.SCHEDULE
    schedule = parse(files.read_given(path, "replay"), where=str(path))
    if concrete:
        schedule = pin_targets(schedule, folder / files.HISTORY)
        path = folder / "schedule-resolved.json"
        files.write_text(path, schedule.to_text())
    elif shrink:
        schedule = pin_times(schedule, folder / files.HISTORY)
    config = replace(config, schedule=str(path), name=f"{config.folder_name}-replay", backend=backend or config.backend)
    with Progress(quiet=quiet) as progress:
        if shrink:
            verdict_path = folder / files.VERDICT
            if verdict_path.is_file() and files.read_json(verdict_path).get("valid") is True:
                progress.log(f"note      the run in {folder} was valid; --shrink needs one that was invalid")
            began = time.monotonic()
            smaller = shrink_run(folder, config, schedule, store, accept=(k, n), argv=sys.argv, listener=progress)
            took_s = time.monotonic() - began
            progress.answer(
                json.dumps(_shrunk_as_data(smaller, took_s)) if as_json else _shrunk_as_text(smaller, took_s)
            )
            return 0
        return run_and_print(config, store, progress, as_json=as_json, command="replay")


def config_of(run: Mapping[str, Any]) -> RunConfig:
    """Return the settings of a stored run. If it tested a default release, name that: the default may have changed."""
    config = RunConfig.from_json(run.get("config", {}))
    product, _, release = str(run.get("tested", "")).partition(" ")
    if product != config.system or not is_release(release) or "version" in config.options:
        return config
    return replace(config, options={**config.options, "version": release})


def _shrunk_as_data(shrunk: Shrunk, took_s: float) -> dict[str, Any]:
    steps = [step.to_json() for step in shrunk.smallest.schedule.steps]
    return {
        "version": 1,
        "command": "replay --shrink",
        "from_faults": len(shrunk.original.schedule.steps),
        "faults": len(steps),
        "time_limit_s": shrunk.smallest.time_limit_s,
        "came_back": shrunk.tally.came_back,
        "tries": shrunk.tally.tries,
        "tried": shrunk.tried,
        "took_s": round(took_s, 1),
        "anomalies": shrunk.anomalies,
        "steps": steps,
        "schedule": str(shrunk.path),
        "repeat": shrunk.repeat,
    }


def _shrunk_as_text(shrunk: Shrunk, took_s: float) -> str:
    lines = [f"SHRUNK   from {shrunk.original} to {shrunk.smallest}; the anomaly {shrunk.tally} tries"]
    lines += [f"  {step_in_words(step)}" for step in shrunk.smallest.schedule.steps]
    names = "".join(f", {name} {count}" for name, count in sorted(shrunk.anomalies.items(), key=lambda item: -item[1]))
    lines.append(f"  tries     {shrunk.tried} in {took_s:.0f} s, {shrunk.remembered} with those remembered{names}")
    return "\n".join([*lines, f"  schedule  {shrunk.path}", f"  repeat    {shrunk.repeat}"])


def step_in_words(step: Step) -> str:
    """Return when a fault of a schedule is injected and for how long, and the fault as JSON."""
    when = f"when {step.when}, from {step.at_s:g} s on," if step.when is not None else f"at {step.at_s:g} s"
    until = f", or until {step.until}" if step.until is not None else ""
    return f"{when} for {step.duration_s:g} s{until}  {json.dumps(step.fault.to_json())}"


def _accepted(text: str) -> tuple[int, int]:
    k, slash, n = text.partition("/")
    if not (slash and k.isdigit() and n.isdigit()):
        raise UsageError(f"--accept: {text!r} is not a share of tries; use k/n, e.g. 2/3")
    if not 1 <= int(k) <= int(n):
        raise UsageError(f"--accept: {text} is impossible; use k/n with 1 <= k <= n, e.g. 2/3")
    return int(k), int(n)
