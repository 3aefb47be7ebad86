"""Measure how long the check of a class with timers takes: default runs of examples/jobs, sound and broken.

    python bench/timed_checks.py --figures FILE

It needs Go. Each run adds a line to the file. `cpu_s` is the processor time of the whole `capsize check`, which also
explains an invalid run.
"""

from __future__ import annotations

import argparse
import json
import resource
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

JOBS = Path(__file__).resolve().parents[1] / "examples" / "jobs"
CLASS = "capsize-tests/timeouts.py:Timeouts"
BUGS = {
    "sound": ("", ""),
    "early": ("now.Add(timeout)}", "now.Add(timeout).Truncate(time.Second)}"),
    "never": ("if timeout > 0 {", "if timeout > time.Second {"),
}
"""By name, a text of scheduler.go and its replacement."""


def capsize(folder: Path, *arguments: str) -> tuple[Any, float]:
    """Return the JSON that a command prints, and its processor time."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    argv = [sys.executable, "-m", "capsize", *arguments, "--json"]
    done = subprocess.run(argv, cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return json.loads(done.stdout), after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def measure(bug: str, seed: int) -> dict[str, Any]:
    """Make one default run, check it again, and return the figures."""
    with tempfile.TemporaryDirectory(prefix="capsize-timed-") as parent:
        folder = Path(shutil.copytree(JOBS, Path(parent) / "jobs"))
        source = folder / "scheduler.go"
        source.write_text(source.read_text().replace(*BUGS[bug]))
        system = ("--system", "capsize-tests/system.toml", "--workload", CLASS)
        capsize(folder, "run", *system, "--backend", "local", "--seed", str(seed), "--quiet")
        checked, cpu_s = capsize(folder, "check", "store/latest", "--model", CLASS)
    verdict = checked["files"][0]["verdict"]
    anomalies = sorted({anomaly["name"] for anomaly in verdict["anomalies"]})
    return {"bug": bug, "seed": seed, "valid": verdict["valid"], "anomalies": anomalies, "cpu_s": round(cpu_s, 1)}


def main() -> int:
    """Measure each variant of the server once."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--seed", type=int, default=101)
    asked = parser.parse_args()
    for bug in BUGS:
        line = json.dumps(measure(bug, asked.seed))
        with asked.figures.open("a") as lines:
            lines.write(line + "\n")
        print(line, flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
