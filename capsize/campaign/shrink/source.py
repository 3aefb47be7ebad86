"""Finds the failed run from which `capsize shrink` starts."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from capsize.campaign.finding.file import FILE, Finding
from capsize.campaign.finding.outcome import related_anomalies
from capsize.campaign.finding.replay import RUNS, replay_finding
from capsize.campaign.finding.reproducer import SimulatedReproducer
from capsize.campaign.finding.sources import (
    failed_run,
    finding_of_run,
    leading_anomaly,
    named_anomaly,
    read_finding,
    run_of_hunt,
)
from capsize.errors import UsageError
from capsize.history import store
from capsize.report.stored_run import StoredRun


def failure_in(folder: Path, wanted: str | None) -> tuple[Path, Finding]:
    """Return the failed run and its finding before shrinking. `folder` is a run, or the finding of a hunt."""
    if (folder / FILE).is_file() and not (folder / store.RUN).exists():
        of_hunt, folder = read_finding(folder), run_of_hunt(folder)
        if of_hunt.exact and wanted is None:
            return folder, of_hunt
        anomaly: str | None = of_hunt.anomaly
    else:
        folder = failed_run(store.run_folder(folder))
        anomaly = leading_anomaly(folder)
    if anomaly is None:
        raise UsageError(f"{folder}: this run has no anomaly; shrink needs one that was INVALID")
    return folder, finding_of_run(folder, anomaly if wanted is None else named_anomaly(folder, wanted))


def stored_failure(finding: Finding, root: Path) -> tuple[Path, Finding] | None:
    """Return the real run that first showed a finding, if the store at `root` still has it, and that run's finding."""
    runs = (file.parent for file in root.glob(f"*/*/{store.VERDICT}") if file.parent.name == finding.origin)
    if finding.exact or finding.rate_is_outdated or (folder := next(runs, None)) is None:
        return None
    verdict = StoredRun.read(folder).verdict
    name = next((name for name in (finding.anomaly, *finding.symptoms) if related_anomalies(name, verdict)), None)
    return None if name is None else (folder, finding_of_run(folder, name))


def fresh_failure(
    finding: Finding, root: Path, seconds: float, workers: str, log: Callable[[str], object]
) -> tuple[Path, Finding] | None:
    """Replay a finding until its bug shows. Return that run and its finding; None if the bug did not show."""
    # A simulated replay tries fresh seeds only for a changed program.
    replay = replay_finding(finding, root, changed=finding.exact, seconds=seconds, workers=workers, log=log)
    if replay.last is None or not replay.came_back:
        return None
    folder, reproducer = root / RUNS / replay.last.run, finding.reproducer
    if isinstance(reproducer, SimulatedReproducer) and replay.runs <= len(reproducer.exact_trials):
        return folder, finding
    name = finding.anomaly if finding.anomaly in replay.last.related else replay.last.related[0]
    return folder, replace(finding_of_run(folder, name), origin=finding.origin)
