"""Measure how long the check of a class with timers takes: default runs of examples/jobs, sound and broken.

    python bench/timed_checks.py --figures FILE

It needs Go. Each run adds a line to the file, with two processor times that include Python's startup: `decided_s` until
the verdict is known, and `explained_s` until its witnesses and causes are, too.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir
from pathlib import Path
from typing import Any

from capsize.analysis.analyze import check_stored_run

JOBS = Path(__file__).resolve().parents[1] / "examples" / "jobs"
CLASS = "capsize-tests/timeouts.py:Timeouts"
BUGS = {
    "sound": ("", ""),
    "early": ("now.Add(timeout)}", "now.Add(timeout).Truncate(time.Second)}"),
    "never": ("if timeout > 0 {", "if timeout > time.Second {"),
}
"""By name, a text of scheduler.go and its replacement."""


def timed_check(project: Path) -> dict[str, Any]:
    """Check the latest run of a project, and return its figures. The times count from the start of this process."""
    decided_s: list[float] = []
    with chdir(project):
        verdict = check_stored_run(
            Path("store/latest"), checker=CLASS, on_verdict=lambda _: decided_s.append(time.process_time())
        )
    return {
        "valid": verdict.valid,
        "anomalies": sorted({anomaly.name for anomaly in verdict.anomalies}),
        "decided_s": round(decided_s[0], 1),
        "explained_s": round(time.process_time(), 1),
    }


def measure(bug: str, seed: int, store: Path) -> dict[str, Any]:
    """Make one default run unless `store` has it, check it in a new process, and return the figures."""
    project = store / f"{bug}-{seed}"
    if not (project / "store/latest/verdict.json").exists():
        shutil.copytree(JOBS, project, dirs_exist_ok=True)
        source = project / "scheduler.go"
        source.write_text(source.read_text().replace(*BUGS[bug]))
        argv = [sys.executable, "-m", "capsize", "run", "--system=capsize-tests/system.toml", f"--workload={CLASS}"]
        subprocess.run([*argv, "--backend=local", f"--seed={seed}", "--quiet"], cwd=project, check=False)
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        return {"bug": bug, "seed": seed, **process.submit(timed_check, project).result()}


def main() -> int:
    """Measure each variant of the server once."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--seed", type=int, default=101)
    parser.add_argument("--store", type=Path, help="keep the runs in this folder, and check those that it has again")
    asked = parser.parse_args()
    for bug in BUGS:
        with tempfile.TemporaryDirectory(prefix="capsize-timed-") as folder:
            line = json.dumps(measure(bug, asked.seed, asked.store or Path(folder)))
        with asked.figures.open("a") as lines:
            lines.write(line + "\n")
        print(line, flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
