"""Repeats a stored run as it was, whether or not it failed."""

from dataclasses import replace
from pathlib import Path

from capsize.checker.explain.proof import NOT_LINEARIZABLE
from capsize.config import RunConfig
from capsize.finding.file import Finding
from capsize.finding.recorded_schedule import pin_targets, require_only_struck
from capsize.finding.reproducer import RealReproducer
from capsize.finding.sources import finding_of_run, leading_anomaly, schedule_of
from capsize.history import store


def finding_to_repeat(folder: Path, *, resolved: bool) -> Finding:
    """Return the run as a finding. If `resolved`, its faults hit the nodes that they hit in that run."""
    finding = finding_of_run(folder, leading_anomaly(folder) or NOT_LINEARIZABLE)
    if not resolved or not isinstance(finding.reproducer, RealReproducer):
        return finding
    pinned = pin_targets(schedule_of(folder), folder / store.HISTORY)
    return replace(finding, reproducer=replace(finding.reproducer, schedule=pinned))


def config_of_one_try(folder: Path, finding: Finding, *, resolved: bool) -> RunConfig:
    """Return the config that repeats a real run. A schedule that differs from the stored one is written beside it."""
    reproducer, stored, path = finding.reproducer, schedule_of(folder), folder / store.SCHEDULE
    assert isinstance(reproducer, RealReproducer)
    schedule = reproducer.schedule if resolved else require_only_struck(stored, folder / store.HISTORY)
    if resolved or schedule != stored:
        path = folder / ("schedule-resolved.json" if resolved else "schedule-replayed.json")
        store.write_text(path, schedule.to_text())
    return replace(reproducer.config, schedule=str(path), name=f"{reproducer.config.folder_name}-replay")
