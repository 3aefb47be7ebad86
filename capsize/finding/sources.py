"""Makes a finding from what the user names: its file, a failed run, or a finding of a hunt."""

import contextlib
import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.analysis.ignoring import finding_name, first_ignored, names_of
from capsize.analysis.simulation.evidence import is_simulated
from capsize.cluster.fetch.versions import is_release
from capsize.config import RunConfig, replay_limit_s
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import UsageError
from capsize.finding.file import FILE, MARK, Finding
from capsize.finding.outcome import related_anomalies, witness_of
from capsize.finding.project_folder import in_project
from capsize.finding.recorded_schedule import only_struck
from capsize.finding.reproducer import RealReproducer, SimulatedReproducer
from capsize.history import store
from capsize.history.cluster.conditions import played_conditions
from capsize.history.json_object import JsonObject
from capsize.history.migrations.findings import (
    fingerprint_of_driver,
    first_trial_of_hunt,
    is_of_early_hunt,
    migrate_finding,
    tested_by_command,
)
from capsize.history.migrations.runs import LIBRARY
from capsize.history.migrations.scenario_names import migrate_config
from capsize.nemesis.schedule import Schedule, parse
from capsize.report.stored_run import FINDING, StoredRun
from capsize.run.alarms import anomaly_names
from capsize.run.trial import TRIAL, Trial, read_trial
from capsize.test.origin.program_files import is_finding

LIBRARY_PREFIX = f"{LIBRARY}-"


def read_finding(path: Path) -> Finding:
    """Return the finding in a file, or in the finding.json of a folder. Raises UsageError if there is none."""
    if path.is_dir():
        path = path / FILE
    if not path.exists():
        raise UsageError(f"{path}: there is no such finding; `capsize shrink RUN` writes one")
    data = _read_object(path)
    if data.get("capsize") == MARK:
        directory = path.resolve().parent / data.text("directory")
        path = path.absolute()
        with in_project(directory.resolve() if directory.is_dir() else Path.cwd()):  # a fault may be the user's class
            return Finding.from_json(migrate_finding(data), path)
    if is_of_early_hunt(data):
        finding, first = (
            finding_of_run(run_of_hunt(path.parent), anomaly_name(data.text("name"))),
            first_trial_of_hunt(data),
        )
        return with_first_trial(finding, Trial.from_json(first)) if finding.exact and first else finding
    raise UsageError(f"{path}: this is not a finding; `capsize shrink RUN` writes one")


def _read_object(path: Path) -> JsonObject:
    try:
        return JsonObject.of(json.loads(store.read_given(path, "finding")))
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{path}: not JSON: {error}") from error


def finding_files(folder: Path) -> list[Path]:
    """Return the findings in a folder and its subfolders. A damaged one is listed, too: it must not pass unnoticed."""
    files = (path for path in sorted(folder.rglob("*.[jJ][sS][oO][nN]")) if path.is_file())
    return [
        path for path in files if not (path.parent / store.RUN).exists() and (path.name == FILE or is_finding(path))
    ]


def with_first_trial(finding: Finding, first: Trial) -> Finding:
    """Return a simulated finding with the trial from which it was shrunk."""
    assert isinstance(finding.reproducer, SimulatedReproducer)
    return replace(finding, reproducer=replace(finding.reproducer, unshrunk=first), origin=first.name)


def run_of_hunt(folder: Path) -> Path:
    """Return the smallest run of the hunt's finding in `folder`; its first run if that one is gone."""
    data = _read_object(folder / FILE)
    folder = folder.resolve()
    smallest, first = (
        folder.parents[1] / (data.child(key).text("evidence") or folder.name) for key in ("smallest", "first")
    )
    return smallest if smallest.is_dir() else first


def failed_run(folder: Path) -> Path:
    """Return the run with the failure: the simulated one inside `folder` if only the system's library failed."""
    library = folder / LIBRARY
    return library if leading_anomaly(folder) is None and (library / store.RUN).is_file() else folder


def leading_anomaly(folder: Path) -> str | None:
    """Return the anomaly that the report of a run opens with; None if the run itself has none."""
    run = StoredRun.read(folder)
    names = [anomaly_name(name) for name in anomaly_names(run.verdict) if not name.startswith(LIBRARY_PREFIX)]
    if not names:
        return None
    seen = [problem.seen for problem in run.root_cause.problems[:1] if problem.seen is not None]
    preferred = [run.facts.text(FINDING), *map(finding_name, (*seen, *run.root_cause.order))]
    return next((name for name in map(anomaly_name, preferred) if name in names), names[0])


def named_anomaly(folder: Path, word: str) -> str:
    """Return the anomaly of a run that `word` names, as for --ignore. Raises UsageError if the run has no such one."""
    verdict = StoredRun.read(folder).verdict
    aliases = {anomaly_name(finding_name(anomaly)): names_of(anomaly) for anomaly in verdict.anomalies}
    names = list(dict.fromkeys(map(anomaly_name, anomaly_names(verdict))))
    for name in names:
        if first_ignored([word], (name, *aliases.get(name, ()))):
            return name
    raise UsageError(f"--anomaly: this run has no {word!r}; its anomalies: {', '.join(names) or 'none'}")


def finding_of_run(folder: Path, anomaly: str) -> Finding:
    """Return the finding that repeats a stored run. Its rate is not measured."""
    folder = folder.resolve()
    run = JsonObject(store.read_json(folder / store.RUN))
    directory = directory_of(run)
    if is_simulated(run):
        path = folder / TRIAL
        if not path.is_file():  # a hunt may have the trial only beside its finding
            path = folder.parent / "findings" / folder.name / TRIAL
        if not path.is_file():
            raise UsageError(f"{folder}: this simulated run has no {TRIAL}; `{run.text('repeat')}` repeats it exactly")
        stored, trial = JsonObject(store.read_json(path)), read_trial(path)
        tested = stored.get("tested") or tested_by_command(run.texts("argv"))
        simulated = SimulatedReproducer.from_json({**tested, "trial": stored})
        shown, found_with = related_anomalies(anomaly, StoredRun.read(folder).verdict), stored.child("found_with")
        finding = Finding(anomaly, simulated, directory, fingerprint_of_driver(found_with))
        if shown:
            finding = replace(finding, operations=witness_of(shown), capsize_digest=found_with.text("capsize") or None)
        return with_first_trial(finding, trial)
    with contextlib.chdir(directory):
        schedule = only_struck(schedule_of(folder), folder / store.HISTORY)
    config = config_of(run)
    reproducer = RealReproducer(config, schedule)
    applied = {each.name: each.says for each in played_conditions(run) if each.skipped is None}
    fingerprint = run.text("fingerprint") or None
    return Finding(anomaly, reproducer, directory, fingerprint, origin=folder.name, applied_conditions=applied)


def directory_of(run: JsonObject) -> Path:
    """Return the folder at which the paths of a stored run start: this one if it has the system, else the run's own."""
    system, recorded = run.child("config").text("system"), Path(run.text("directory"))
    module = Path(system.partition(":")[0].replace(".", "/"))
    is_here = Path(system).is_file() or (":" in system and (module.is_dir() or Path(f"{module}.py").is_file()))
    return Path.cwd() if is_here or not recorded.is_dir() else recorded.resolve()


def schedule_of(folder: Path) -> Schedule:
    """Return the schedule of a stored run."""
    path = folder / store.SCHEDULE
    return parse(store.read_given(path, "replay"), where=str(path))


def config_of(run: Mapping[str, Any]) -> RunConfig:
    """Return the settings of a stored run. If it tested a default release, name that: the default may have changed."""
    config = replace(RunConfig.from_json(migrate_config(run.get("config", {}))), time_limit_s=replay_limit_s(run))
    product, _, release = str(run.get("tested", "")).partition(" ")
    if product != config.system or not is_release(release) or "version" in config.options:
        return config
    return replace(config, options={**config.options, "version": release})
