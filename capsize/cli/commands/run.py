"""`capsize run`: one run, from starting the cluster to the verdict."""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Sequence
from dataclasses import fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from capsize.analysis.ignoring import Ignored
from capsize.api import running
from capsize.api.run_config import keyword_of
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.config import RunConfig, SchedulePattern, replay_limit_s, words_of
from capsize.errors import CapsizeError
from capsize.history.store import SCHEDULE
from capsize.report.text import note_lines, render
from capsize.text.formatting import count
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped
from capsize.workloads.registry import WORKLOADS

if TYPE_CHECKING:
    from capsize.report.stored_run import StoredRun
    from capsize.run.runner import Finished

KEPT_IN_HUNTS = ("skip_faults", "skip_operations", "nodes", "backend", "disk", "ssh", "timeout_s", "recovery_timeout_s")
"""Options that a system may need in order to run at all, or to pass."""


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
    """Test a cluster once: send requests, inject faults, check.

    capsize starts the cluster and injects faults while clients send requests. It verifies that each fault took effect.
    Then it heals all faults, reads every key on every node, and checks the history: what the clients asked,
    and which answers they got.
    """
    flags = {option.name: option.opts[0] for option in run.params}
    given = {keyword_of(flags[name]): value for name, value in options.only_given(settings).items()}
    with RunOutput(quiet=quiet, as_json=as_json, ignore=ignore) as output:
        result = running.run(ignore=ignore, store=store, junit=junit, summary=summary, listener=output, **given)
        output.print_last_line()
    return result.exit_code


class RunOutput(Progress):
    """Prints the progress of a run, and its verdict as soon as that is known.

    Only the last line waits until the cluster is removed, so that the next command stays at the end of the output.
    """

    def __init__(self, *, quiet: bool, as_json: bool, command: str = "run", ignore: Sequence[str] = ()) -> None:
        super().__init__(quiet=quiet)
        self._as_json, self._command, self._ignore = as_json, command, ignore
        self._last_line: str | None = None
        self.shown: set[Path] = set()
        """The clusters whose failure has been printed."""

    def cluster_failed(self, run: Finished) -> None:
        if self._as_json:
            return
        if self._live is not None:  # unlike after `answer`, the progress is drawn again
            self._live.update("", refresh=True)
            self._live.stop()
        self._answer(f"{_failure_screen(run, self._ignore)}\n")
        self.shown.add(run.folder)
        if self._live is not None:
            self._live.start()

    def finished(self, run: Finished) -> None:
        if self._as_json:
            self.answer(json.dumps(as_data(run, self._ignore) | {"command": self._command}))
        else:
            text, _, self._last_line = as_text(run, self._ignore, run.given, self.shown).rpartition("\n")
            self.answer(text)

    def print_last_line(self) -> None:
        """Print the line that `finished` has held back."""
        if self._last_line:
            self.answer(self._last_line)


def as_text(
    finished: Finished,
    ignore: Sequence[str] = (),
    given: RunConfig | None = None,
    shown: Collection[Path] = (),
    more: Sequence[str] = (),
) -> str:
    """Return the text for stdout. `given` has the user's options, without those that were generated for this run.

    `shown` are the clusters whose screens have been printed already. `more` are lines to follow a checklist.
    """
    from capsize.report.run_failures import has_closing

    clusters = [each for each in finished.clusters or [finished] if each.folder not in shown]
    if has_closing(finished.verdict):
        screens = [_failure_screen(each, ignore) for each in clusters if each.verdict.valid is False]
        return "\n\n".join([*screens, "\n".join(_closing(finished, ignore, given, more))])
    others = [each for each in clusters if each.verdict.valid is False and each.folder != finished.folder]
    return "\n\n".join([*(_failure_screen(each, ignore) for each in others), _verdict_text(finished, ignore, given)])


def _failure_screen(cluster: Finished, ignore: Sequence[str]) -> str:
    """Return the screen of one invalid cluster, in a run that ends with a checklist."""
    from capsize.report.stored_run import StoredRun

    names = ", ".join(cluster.ignored(ignore).names)
    return render(
        cluster.verdict,
        workload=cluster.config.workload,
        seed=cluster.config.seed,
        report=cluster.report,
        repeat=None,
        folder=cluster.folder,
        run=StoredRun.read(cluster.folder).facts,
        notes=wrapped("  ignored ", names),
    )


def _closing(finished: Finished, ignore: Sequence[str], given: RunConfig | None, more: Sequence[str]) -> list[str]:
    """Return the end of an invalid run with several scenarios: their results, the failures, and what to do next."""
    from capsize.report.checklist import retest_commands
    from capsize.report.run_failures import closing_lines, next_lines
    from capsize.report.stored_run import StoredRun

    config, verdict, ignored = finished.config, finished.verdict, finished.ignored(ignore)
    facts = [
        config.workload,
        f"seed {config.seed}",
        count(len(finished.clusters), "cluster") if finished.clusters else "",
    ]
    lines = closing_lines(verdict, finished.folder, facts, is_ignored=bool(ignored.names) and not ignored.left)
    lines += [*wrapped("  ignored ", str(ignored)), *more]
    if ignored.exit_code == 1:
        retests = retest_commands(verdict, StoredRun.read(finished.folder).facts)
        return [*lines, *next_lines(retests, shrink_command(finished.folder, ignored), ignore)]
    if ignored.exit_code == 0:
        asked = given or config
        return [*lines, f"  next    {_continue_command(finished, asked, ignore) or hunt_command(asked, ignore)}"]
    return [*lines, f"  repeat  {_repeat(config, ignore)}"]


def _verdict_text(finished: Finished, ignore: Sequence[str], given: RunConfig | None) -> str:
    from capsize.report.stored_run import StoredRun

    config, run = finished.config, StoredRun.read(finished.folder)
    ignored = finished.ignored(ignore)
    notes = wrapped("  ignored ", str(ignored))
    if again := _earlier_failure(finished):
        notes += note_lines("this seed gave INVALID before with the same faults, and one valid run can be luck")
    next_steps = {
        0: again or _continue_command(finished, given or config, ignore) or hunt_command(given or config, ignore),
        1: shrink_command(finished.folder, ignored),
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


def _continue_command(finished: Finished, asked: RunConfig, ignore: Sequence[str]) -> str | None:
    """Return the command that plays the scenarios for which the run had no time; None if there are none.

    After a default run with a time limit, that is the same run without the limit: only it tries other options.
    """
    from capsize.report.checklist import only_scenarios, scenarios_left, without_time_limit

    if not (left := scenarios_left(finished.verdict)):
        return None
    if asked.is_open_ended or not asked.has_default_faults:
        return _repeat(only_scenarios(finished.config, left), ignore)
    return _repeat(without_time_limit(asked), ignore)


def shrink_command(folder: Path, ignored: Ignored | None) -> str:
    """Return the command that shrinks the failure of a run; with --ignore, one that the user did not ignore."""
    other = ["--anomaly", ignored.left[0]] if ignored is not None and ignored.names and ignored.left else []
    return shlex.join(["capsize", "shrink", str(relative(folder)), *other])


def hunt_command(config: RunConfig, ignore: Sequence[str]) -> str:
    """Return the command that hunts in the system of `config`."""
    words = ["capsize", "hunt", "--for", "10m", "--system", config.system]
    for flag, settings in (("--opt", config.options), ("--then", config.then)):
        words += [word for key, value in sorted(settings.items()) for word in (flag, f"{key}={value}")]
    if config.workload not in WORKLOADS:  # a hunt generates only these
        words += ["--workload", config.workload]
    words += words_of(config, without=[each.name for each in fields(config) if each.name not in KEPT_IN_HUNTS])
    return shlex.join([*words, *(word for name in ignore for word in ("--ignore", name))])


def _repeat(config: RunConfig, ignore: Sequence[str]) -> str:
    return " ".join([config.command(), *(f"--ignore {shlex.quote(name)}" for name in ignore)])


def _earlier_failure(finished: Finished) -> str | None:
    """If this run is valid, but an earlier one with the same seed and faults was invalid, return a command to retest.

    One valid run does not prove a fix. The command tests the current program and options under the earlier run's
    faults.
    """
    from capsize.report.stored_run import StoredRun

    folder, config = finished.folder, finished.config
    if finished.verdict.valid is not True:
        return None
    now = StoredRun.read(folder)
    for path in sorted(folder.parent.glob(f"*-s{config.seed}"), reverse=True):
        earlier = StoredRun.read(path)
        if path == folder or earlier.word != "invalid" or _test_of(earlier) != _test_of(now):
            continue
        if not _has_same_faults(config, path, earlier):
            continue
        if config.faults and (path / SCHEDULE).is_file():
            schedule, limit_s = str(relative(path / SCHEDULE)), replay_limit_s(earlier.facts)
            config = replace(config, schedule=schedule, pattern=SchedulePattern(), time_limit_s=limit_s)
        return config.command()
    return None


def _has_same_faults(config: RunConfig, folder: Path, earlier: StoredRun) -> bool:
    """Return whether `config` follows the schedule of the run in `folder`, or asks for the same faults."""
    try:
        before = RunConfig.from_json(earlier.facts.child("config"))
        if config.schedule:
            return Path(config.schedule).read_bytes() == (folder / SCHEDULE).read_bytes()
    except (OSError, CapsizeError):
        return False
    return _faults_of(before) == _faults_of(config)


def _faults_of(config: RunConfig) -> tuple[object, ...]:
    pattern = replace(config.pattern, given=())
    return config.schedule, config.faults, set(config.skipped_faults), pattern, set(config.then)


def _test_of(run: StoredRun) -> tuple[object, ...]:
    """Return what tells one test from another. Release and options do not count: changing them may be the fix."""
    config, name = run.facts.child("config"), run.facts.child("attributes").get("name")
    system = config.get("system"), name, config.child("options").get("bin")
    return system, run.facts.array("nodes"), config.get("workload")


def as_data(finished: Finished, ignore: Sequence[str] = ()) -> dict[str, Any]:
    """Return the verdict and the paths of a run, for --json."""
    from capsize.diagnosis.root_cause import find_root_cause

    ignored = finished.ignored(ignore)
    return finished.verdict.to_json() | {
        "command": "run",
        "cause": find_root_cause(finished.verdict).sentence or None,
        "seed": finished.config.seed,
        "folder": str(finished.folder),
        "report": None if finished.report is None else str(finished.report),
        "repeat": _repeat(finished.config, ignore),
        "ignored": list(ignored.names),
        "exit_code": ignored.exit_code,
        **({"clusters": [_cluster_data(each) for each in finished.clusters]} if finished.clusters else {}),
    }


def _cluster_data(cluster: Finished) -> dict[str, Any]:
    from capsize.diagnosis.root_cause import find_root_cause

    return {
        "valid": cluster.verdict.valid,
        "cause": find_root_cause(cluster.verdict).sentence or None,
        "folder": str(cluster.folder),
        "report": None if cluster.report is None else str(cluster.report),
    }
