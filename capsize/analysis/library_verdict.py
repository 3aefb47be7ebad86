"""The verdict on the Raft library of a system, from the simulation that ran beside a run (`run/library_process.py`)."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.diagnosis.root_cause import first_sentence
from capsize.errors import StoreError
from capsize.history import store
from capsize.history.migrations.verdicts import read_verdict
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict

SUMS = "library.json"
FOLDER = "library"
"""The folder of the first invalid simulated run, inside that of the real run."""
MIN_RUNS = 48
"""With fewer simulated runs, the library counts as untested."""


def check_library(folder: Path) -> Verdict:
    """Return what the simulated runs of the library show; without any, a verdict that says nothing."""
    results = read_results(folder)
    figures: dict[str, Any] = {key: results[key] for key in ("core", "runs", "first_seed", "error") if key in results}
    invalid = find_invalid_run(results)
    if invalid is None:
        return Verdict(FOLDER, {}, figures=figures)
    reasons = [str(reason) for reason in invalid["because"]]
    try:
        first = read_verdict(store.read_json(folder / FOLDER / store.VERDICT)).anomalies[0]
        reasons, name, headline = list(first.because), first.name, first_sentence(first)
    except (StoreError, LookupError, TypeError, ValueError):  # it was not explained in time
        name, headline = anomaly_name(str(invalid["alarms"][0])), reasons[0]
    which = f"the script {invalid['script']}," if "script" in invalid else f"simulated run {invalid['seed']},"
    where = f"its report is {FOLDER}/{store.REPORT}; " if (folder / FOLDER / store.REPORT).is_file() else ""
    opening = f"{results['core']}, the Raft library of this system, went wrong in {which} without the servers"
    because = (
        f"{opening}: {reasons[0]}",
        *reasons[1:],
        f"{where}`{results['repeat']}` repeats it exactly.",
    )
    meaning = meaning_of_finding(name)
    anomaly = Anomaly(
        f"library-{name}",
        because,
        details={"means": meaning, "simulated": invalid["seed"]},
        facts=Facts(summary=f"{opening}: {headline}"),
    )
    finding = Finding(False, (f"{anomaly.name}: {because[0]}",))
    return Verdict(FOLDER, {Axis.SAFETY: finding}, (anomaly,), figures)


def was_simulated(folder: Path) -> bool:
    """Return whether the library was simulated often enough to count as tested."""
    return bool(read_results(folder).get("runs", 0) >= MIN_RUNS)


def read_results(folder: Path) -> dict[str, Any]:
    """Return the content of library.json; nothing if the simulation has not written it."""
    try:
        return store.read_json(folder / SUMS)
    except StoreError:
        return {}


def find_invalid_run(results: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the first invalid simulated run."""
    return next((run for run in results.get("found", ()) if run.get("valid") is False), None)
