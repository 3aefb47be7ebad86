"""Finds the failed run from which `capsize shrink` starts."""

from dataclasses import replace
from pathlib import Path

from capsize.errors import UsageError
from capsize.finding.confirmation import Replay
from capsize.finding.file import FILE, Finding
from capsize.finding.outcome import related_anomalies
from capsize.finding.replay import RUNS
from capsize.finding.reproducer import SimulatedReproducer
from capsize.finding.sources import (
    failed_run,
    finding_of_run,
    leading_anomaly,
    named_anomaly,
    read_finding,
    run_of_hunt,
)
from capsize.history import store
from capsize.report.stored_run import StoredRun

STANDS_IN = "stands-in-for.txt"
"""In the run of a replay from which a search began: the finding's `origin`. The next search continues there."""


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
    """Return the real run from which a finding was shrunk, and that run's finding; None if the store lacks it."""
    runs = [file.parent for file in root.glob(f"{RUNS}/*/{STANDS_IN}") if file.read_text("utf-8") == finding.origin]
    if not finding.rate_is_outdated:
        runs += [file.parent for file in root.glob(f"*/*/{store.VERDICT}") if file.parent.name == finding.origin]
    if finding.exact or not runs:
        return None
    folder = runs[0]
    verdict = StoredRun.read(folder).verdict
    name = next((name for name in (finding.anomaly, *finding.symptoms) if related_anomalies(name, verdict)), None)
    return None if name is None else (folder, replace(finding_of_run(folder, name), origin=finding.origin))


def replayed_failure(finding: Finding, replay: Replay, root: Path) -> tuple[Path, Finding] | None:
    """Return the run of a replay that showed the finding's bug, and that run's finding; None if no run did."""
    if replay.last is None or not replay.came_back:
        return None
    folder, reproducer = root / RUNS / replay.last.run, finding.reproducer
    if isinstance(reproducer, SimulatedReproducer) and replay.runs <= len(reproducer.exact_trials):
        return folder, finding
    if finding.origin is not None:
        store.write_text(folder / STANDS_IN, finding.origin)
    name = finding.anomaly if finding.anomaly in replay.last.related else replay.last.related[0]
    return folder, replace(finding_of_run(folder, name), origin=finding.origin)
