"""`capsize run`: one run, from starting the cluster to the verdict."""

from __future__ import annotations

import json
import shlex
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from capsize.analysis.ignoring import Ignored
from capsize.cli import ci_output, options
from capsize.cli.progress import Progress
from capsize.config import RunConfig, SchedulePattern, replay_limit_s, words_of
from capsize.history.store import SCHEDULE
from capsize.report.text import not_tested, note_lines, render, unchecked
from capsize.text.wrapping import wrapped

if TYPE_CHECKING:
    from capsize.report.stored_run import StoredRun
    from capsize.run.runner import Finished

KEPT_IN_HUNTS = ("nodes", "backend", "disk", "ssh", "timeout_s", "recovery_timeout_s")
"""Options that a system may need in order to run at all."""


@click.command("run")
@options.program
@options.of(RunConfig)
@options.ignore
@options.store
@options.junit
@options.summary
@options.as_json
@options.quiet
def run(
    ignore: Sequence[str],
    store: Path,
    junit: Path | None,
    summary: Path | None,
    as_json: bool,
    quiet: bool,
    **settings: Any,
) -> int:
    """Test a cluster once, and check its history.

    Starts the cluster, has clients read and write, and injects faults meanwhile; checks that each fault really took
    effect. Then heals everything, reads every key on every node, and checks the history of all clients.
    """
    from capsize.run.plan.upgrade import require_upgrade_fault

    config = options.run_config(**options.only_given(settings))
    require_upgrade_fault(config)
    began = time.monotonic()

    def deliver(finished: Finished) -> None:
        result = ci_output.of_run(finished.config, finished, time.monotonic() - began, ignore=ignore)
        note = "; ".join(filter(None, [*unchecked(finished.verdict), not_tested(finished.verdict)]))
        ci_output.deliver(
            [result], title=f"capsize run {config.workload}", repeat="", junit=junit, summary=summary, note=note
        )

    with Progress(quiet=quiet) as progress:
        return run_and_print(config, store, progress, as_json=as_json, also=deliver, ignore=ignore)


def run_and_print(
    config: RunConfig,
    store: Path,
    progress: Progress,
    *,
    as_json: bool,
    command: str = "run",
    also: Callable[[Finished], object] = lambda finished: None,
    ignore: Sequence[str] = (),
) -> int:
    """Run once, print the answer, and return the exit code.

    The verdict does not wait for the removal of the cluster. Only the last line does: it stays the next command.
    """
    from capsize.campaign.matrix import LIBRARY_MODULE
    from capsize.run.runner import run as execute

    last = ""

    def answer(finished: Finished) -> None:
        nonlocal last
        also(finished)
        if as_json:
            progress.answer(json.dumps(as_data(finished, ignore) | {"command": command}))
        else:
            text, _, last = as_text(finished, ignore, config).rpartition("\n")
            progress.answer(text)

    finished = execute(
        config, store, argv=sys.argv, listener=progress, on_finished=answer, library_module=LIBRARY_MODULE
    )
    if last:
        progress.answer(last)
    return Ignored.of(finished.verdict, ignore).exit_code


def as_text(finished: Finished, ignore: Sequence[str] = (), given: RunConfig | None = None) -> str:
    """Return the text for stdout. `given` has the user's options, without those that were generated for this run."""
    from capsize.report.stored_run import StoredRun

    config, run = finished.config, StoredRun.read(finished.folder)
    ignored = Ignored.of(finished.verdict, ignore)
    notes = wrapped("  ignored ", str(ignored), 2)
    if again := _earlier_failure(finished):
        notes += note_lines("this seed gave INVALID before, and one valid run can be luck; repeat it a few times")
    next_steps = {
        0: again or hunt_command(given or config, ignore),
        1: shlex.join(["capsize", "shrink", str(finished.folder)]),
    }
    return render(
        finished.verdict,
        workload=config.workload,
        seed=config.seed,
        report=finished.report,
        repeat=_repeat(config, ignore),
        next_step=next_steps.get(ignored.exit_code),
        folder=finished.folder,
        run=run.facts,
        notes=notes,
    )


def hunt_command(config: RunConfig, ignore: Sequence[str]) -> str:
    """Return the command that hunts in the system of `config`."""
    words = ["capsize", "hunt", "--for", "10m", "--system", config.system]
    for flag, settings in (("--opt", config.options), ("--then", config.then)):
        words += [word for key, value in sorted(settings.items()) for word in (flag, f"{key}={value}")]
    if ":" in config.workload:  # a hunt generates only built-in workloads
        words += ["--workload", config.workload]
    words += words_of(config, without=[each.name for each in fields(config) if each.name not in KEPT_IN_HUNTS])
    return shlex.join([*words, *(word for name in ignore for word in ("--ignore", name))])


def _repeat(config: RunConfig, ignore: Sequence[str]) -> str:
    return " ".join([config.command(), *(f"--ignore {shlex.quote(name)}" for name in ignore)])


def _earlier_failure(finished: Finished) -> str | None:
    """Return a command for a valid run whose seed was invalid before: one valid run proves no repair.

    The command tests today's program and options under the earlier faults.
    """
    from capsize.report.stored_run import StoredRun

    folder, config = finished.folder, finished.config
    if finished.verdict.valid is not True:
        return None
    now = StoredRun.read(folder)
    for path in sorted(folder.parent.glob(f"*-s{config.seed}"), reverse=True):
        earlier = StoredRun.read(path)
        if path == folder or earlier.word != "invalid" or _system_of(earlier) != _system_of(now):
            continue
        if config.faults and (path / SCHEDULE).is_file():
            limit_s = replay_limit_s(earlier.facts)
            config = replace(config, schedule=str(path / SCHEDULE), pattern=SchedulePattern(), time_limit_s=limit_s)
        return config.command()
    return None


def _system_of(run: StoredRun) -> tuple[object, ...]:
    """Return what tells a run's system from others, whatever its release and its options."""
    config, name = run.facts.child("config"), run.facts.child("attributes").get("name")
    return config.get("system"), name, config.child("options").get("bin"), run.facts.array("nodes")


def as_data(finished: Finished, ignore: Sequence[str] = ()) -> dict[str, Any]:
    """Return the verdict and the paths of a run, for --json."""
    from capsize.diagnosis.root_cause import find_root_cause

    ignored = Ignored.of(finished.verdict, ignore)
    return finished.verdict.to_json() | {
        "command": "run",
        "cause": find_root_cause(finished.verdict).sentence or None,
        "seed": finished.config.seed,
        "folder": str(finished.folder),
        "report": None if finished.report is None else str(finished.report),
        "repeat": _repeat(finished.config, ignore),
        "ignored": list(ignored.names),
        "exit_code": ignored.exit_code,
    }
