"""The Raft library of the tested system, simulated beside a run with the processor time that the cluster leaves free.

Mistakes in votes and log conflicts need rare moments on real nodes, and show within seconds in virtual time. The
program `capsize.campaign.library_runs` simulates the library and writes `library.json`, which `judged` reads.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.errors import StoreError
from capsize.history import store
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

SUMS = "library.json"
FOLDER = "library"
"""The folder of the first invalid simulated run, inside that of the real run."""
DONE = "done"
RUNS = 160
"""The most simulated runs beside a real one."""
ENOUGH = 48
"""With fewer, the run waits a little for more, and calls the library untested."""
LONGER_S = 5.0
EXPLAINED_S = 20.0
"""How long a run waits for the explanation of an invalid simulated run."""
LOOK_S = 0.1


class LibraryBeside:
    """The process that simulates the library, started with the load and ended before the run is judged."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(path or str(Path.cwd()) for path in sys.path)}
        argv = [sys.executable, "-m", "capsize.campaign.library_runs", str(folder), str(os.getpid())]
        self._process = subprocess.Popen(
            argv, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def finish(self) -> None:
        """Wait a little if there are too few runs, or if a finding is being explained; then end the process."""
        began = time.monotonic()
        while self._process.poll() is None:
            sums = _read(self.folder)
            waits = EXPLAINED_S if _invalid(sums) else LONGER_S if 0 < sums.get("runs", 0) < ENOUGH else 0.0
            if time.monotonic() - began >= waits:
                break
            time.sleep(LOOK_S)
        self.end()

    def end(self) -> None:
        """End the process. Safe at any time, and more than once."""
        if self._process.poll() is None:
            self._process.terminate()
            try:
                self._process.wait(1.0)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()


def judged(folder: Path) -> Verdict:
    """Return what the simulated runs of the library show; without any, a verdict that says nothing."""
    sums = _read(folder)
    figures: dict[str, Any] = {key: sums[key] for key in ("core", "runs", "first_seed", "error") if key in sums}
    wrong = _invalid(sums)
    if wrong is None:
        return Verdict(FOLDER, {}, figures=figures)
    reasons = [str(reason) for reason in wrong["because"]]
    try:
        first = Verdict.from_json(store.read_json(folder / FOLDER / store.VERDICT)).anomalies[0]
        reasons, name = list(first.because), first.name
    except (StoreError, LookupError, TypeError, ValueError):  # it was not explained in time
        name = anomaly_name(str(wrong["alarms"][0]))
    which = f"the script {wrong['script']}," if "script" in wrong else f"simulated run {wrong['seed']},"
    where = f"its report is {FOLDER}/{store.REPORT}; " if (folder / FOLDER / store.REPORT).is_file() else ""
    because = (
        f"{sums['core']}, the Raft library of this system, went wrong in {which} without the servers: {reasons[0]}",
        *reasons[1:],
        f"{where}`{sums['repeat']}` repeats it exactly.",
    )
    meaning = meaning_of_finding(name)
    anomaly = Anomaly(f"library-{name}", because, details={"means": meaning, "simulated": wrong["seed"]})
    finding = Finding(False, (f"{anomaly.name}: {because[0]}",))
    return Verdict(FOLDER, {Axis.SAFETY: finding}, (anomaly,), figures)


def tested(sums: Mapping[str, Any]) -> bool:
    """Return whether the library was simulated often enough to count as tested."""
    return bool(sums.get("runs", 0) >= ENOUGH)


def _read(folder: Path) -> dict[str, Any]:
    try:
        return store.read_json(folder / SUMS)
    except StoreError:
        return {}


def _invalid(sums: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the first invalid simulated run."""
    return next((run for run in sums.get("found", ()) if run.get("valid") is False), None)
