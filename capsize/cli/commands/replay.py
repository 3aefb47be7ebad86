"""`capsize replay`: ask whether the bug of a finding is still there, or repeat a stored run once."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from capsize.api import ci_output
from capsize.api.running import run_once
from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import are_related
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.recorded_schedule import pin_targets, require_only_struck
from capsize.campaign.finding.replay import Replay, replay_finding, with_changes
from capsize.campaign.finding.replay_output import replay_as_data, replay_as_result, replay_as_text
from capsize.campaign.finding.scenario import RealScenario
from capsize.campaign.finding.sources import finding_files, finding_of_run, leading_anomaly, read_finding, schedule_of
from capsize.campaign.finding.time_limit import TIME_LIMIT
from capsize.campaign.testbeds.alarms import anomaly_names
from capsize.checker.explain import NOT_LINEARIZABLE
from capsize.cli import options
from capsize.cli.commands.run import RunOutput
from capsize.cli.commands.shrink import shrink_and_print
from capsize.cli.progress import Progress
from capsize.config import RunConfig, parse_options
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import CapsizeError, UsageError
from capsize.history import store as files
from capsize.report.ci_result import Result

COULD_NOT_RUN = 255


@click.command("replay")
@click.argument("path", metavar="FINDING|FOLDER|RUN", type=options.PATH)
@click.option("--system", show_default=False, help="Test this system instead, such as a repaired copy.")
@click.option("--opt", multiple=True, metavar="KEY=VALUE", help="Change an option of the system; repeatable.")
@click.option("--backend", show_default=False, help="Run on this backend instead.")
@click.option("--for", "seconds", type=options.DURATION, default="10m", help="The longest time for each finding.")
@click.option("--resolved", is_flag=True, help="RUN: hit the same nodes as then, not e.g. whichever node leads now.")
@click.option("--shrink", is_flag=True, help="RUN: the same as `capsize shrink RUN`.")
@click.option("--accept", show_default=False, help="k/n: with --shrink, the result must fail in k of n tries.")
@options.workers
@options.store
@options.junit
@options.as_json
@options.quiet
def replay(
    path: Path,
    system: str | None,
    opt: Sequence[str],
    backend: str | None,
    seconds: float,
    resolved: bool,
    shrink: bool,
    accept: str | None,
    workers: str,
    store: Path,
    junit: Path | None,
    as_json: bool,
    quiet: bool,
) -> int:
    """Check whether a bug is still there.

    Repeats a FINDING of `capsize shrink`, or each one in a FOLDER, until it fails (exit code 1), until the chance that
    clean runs are luck is below 5 % (0), or until the time is over (2). A stored RUN is repeated once.
    """
    if accept and not shrink:
        raise UsageError("--accept: works only with --shrink")
    accepted, changes = _accepted(accept) if accept else None, parse_options(opt)
    if not path.exists():
        raise UsageError(f"{path}: there is no such run or finding")
    if shrink or resolved or (path / files.RUN).is_file():
        folder = files.run_folder(path)
        anomaly = leading_anomaly(folder)
        findings = {folder: finding_of_run(folder, anomaly or NOT_LINEARIZABLE)}
        finding = with_changes(findings[folder], system, changes, backend)
        if resolved and isinstance(finding.scenario, RealScenario):
            pinned = pin_targets(schedule_of(folder), folder / files.HISTORY)
            finding = replace(finding, scenario=replace(finding.scenario, schedule=pinned))
        if shrink:
            session = shrink_and_print(
                folder,
                finding,
                store,
                seconds,
                workers,
                as_json=as_json,
                quiet=quiet,
                accept=accepted,
                command="replay --shrink",
            )
            if session.finding.tally.came_back:
                return 0
            return COULD_NOT_RUN if session.ended_by else UsageError.exit_code  # as in earlier releases
        if isinstance(finding.scenario, RealScenario):
            if finding.directory != Path.cwd():
                folder, store, junit = folder.resolve(), store.resolve(), junit and junit.resolve()
            with finding.in_directory(), RunOutput(quiet=quiet, as_json=as_json, command="replay") as progress:
                config = _config_of_one_try(folder, finding.scenario, resolved=resolved)
                return _replay_run(folder, anomaly, config, store, junit, progress, as_json=as_json)
    else:
        findings = {file: read_finding(file) for file in (finding_files(path) if path.is_dir() else [path])}
        if not findings:
            raise UsageError(f"{path}: this is no run, and it has no findings; `capsize shrink RUN --out` writes one")
    with Progress(quiet=quiet) as progress:
        repeat = partial(
            replay_finding,
            root=store,
            system=system,
            options=changes,
            backend=backend,
            seconds=seconds,
            workers=workers,
            log=progress.log,
        )
        return _replay_findings(findings, repeat, store, junit, progress, as_json=as_json)


def _replay_findings(
    findings: dict[Path, Finding],
    repeat: Callable[[Finding], Replay],
    store: Path,
    junit: Path | None,
    progress: Progress,
    *,
    as_json: bool,
) -> int:
    """Replay each finding, also after another one has failed; return the most severe exit code."""
    replays: dict[Path, Replay] = {}
    errors: dict[Path, str] = {}
    for path, finding in findings.items():
        progress.log(f"replay    {path}")
        try:
            replays[path] = done = repeat(finding)
        except CapsizeError as error:
            if len(findings) == 1:
                raise
            errors[path] = str(error)
            progress.log(f"warning   {path} could not run: {error}")
            continue
        if not as_json:
            progress.answer(replay_as_text(done, store, path if len(findings) > 1 else None))
        if done.ended_by not in (None, TIME_LIMIT):
            break
    codes = {done.exit_code for done in replays.values()}
    if len(replays) < len(findings):
        codes.add(COULD_NOT_RUN if errors else 2)
    exit_code = 1 if 1 in codes else max(codes)
    results = [replay_as_result(done, store, path) for path, done in replays.items()]
    results += [Result("findings", str(path), error=f"could not run: {error}") for path, error in errors.items()]
    ci_output.deliver(
        results, progress, title="capsize replay", repeat=shlex.join(["capsize", *sys.argv[1:]]), junit=junit
    )
    if as_json:
        rows = [replay_as_data(done, store, path) for path, done in replays.items()]
        rows += [{"finding": str(path), "error": error} for path, error in errors.items()]
        progress.answer(
            json.dumps({"version": 1, "command": "replay FINDING", "exit_code": exit_code, "findings": rows})
        )
    return exit_code


def _config_of_one_try(folder: Path, scenario: RealScenario, *, resolved: bool) -> RunConfig:
    """Return the config that repeats a stored run. A schedule that differs from the stored one is written beside it."""
    stored, path = schedule_of(folder), folder / files.SCHEDULE
    schedule = scenario.schedule if resolved else require_only_struck(stored, folder / files.HISTORY)
    if resolved or schedule != stored:
        path = folder / ("schedule-resolved.json" if resolved else "schedule-replayed.json")
        files.write_text(path, schedule.to_text())
    return replace(scenario.config, schedule=str(path), name=f"{scenario.config.folder_name}-replay")


def _replay_run(
    folder: Path,
    anomaly: str | None,
    config: RunConfig,
    store: Path,
    junit: Path | None,
    progress: RunOutput,
    *,
    as_json: bool,
) -> int:
    """Repeat a stored run once, and say whether its `anomaly` came back."""
    run = run_once(config, store, progress, title="capsize replay", junit=junit)
    progress.print_last_line()
    exit_code, names = run.exit_code, map(anomaly_name, anomaly_names(run.verdict))
    if anomaly is None or as_json:
        return exit_code
    if any(are_related(anomaly, name) for name in names):
        progress.answer(f"  replay  the {anomaly} of the stored run came back")
    else:
        progress.answer(
            f"  replay  {anomaly} did not come back, but one try shows little: a real run often misses its bug.\n"
            f"          To confirm a repair, run this before it: capsize shrink {shlex.quote(str(folder))}"
        )
    return exit_code


def _accepted(text: str) -> Tally:
    k, slash, n = text.partition("/")
    if not (slash and k.isdecimal() and n.isdecimal()):
        raise UsageError(f"--accept: {text!r} is not a share of tries; use k/n, e.g. 2/3")
    if not 1 <= int(k) <= int(n):
        raise UsageError(f"--accept: {text} is impossible; use k/n with 1 <= k <= n, e.g. 2/3")
    return Tally(int(k), int(n))
