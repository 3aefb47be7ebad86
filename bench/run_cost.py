"""Measure the CPU time that capsize needs for an operation of a default run, beside another release.

    python bench/run_cost.py OTHER/bin/python --figures FILE

Both releases make the same default run of a planted server without its bugs, one after the other. capsize's share is
that of all its Python processes: the controller, the agents, the disks and the client programs.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import psutil
from own_server import NO_BUG, WITH_CLASS, default_runs

from capsize.run.origin.provenance import commit

SAMPLE_S = 0.5
LIMIT_S = 900


def measure(python: str, server: str, store: Path) -> dict[str, Any]:
    """Make one run, and return its verdict, its time and its CPU time."""
    (config,) = default_runs(server, NO_BUG, [1])
    argv = [python, "-P", "-m", "capsize", "run", "--json", "--quiet", "--system", config.system, "--nodes=3"]
    argv += ["--backend=local", "--seed=1", f"--store={store}"]
    used_s: dict[psutil.Process, float] = {}
    with tempfile.TemporaryFile() as output, subprocess.Popen(argv, stdout=output) as run:
        began_s, controller = time.monotonic(), psutil.Process(run.pid)
        while run.poll() is None and time.monotonic() - began_s < LIMIT_S:
            with contextlib.suppress(psutil.Error):
                for process in [controller, *controller.children(recursive=True)]:
                    with contextlib.suppress(psutil.Error):
                        if process.name().startswith("python"):
                            used_s[process] = sum(process.cpu_times()[:2])
            time.sleep(SAMPLE_S)
        run.terminate()
        seconds = time.monotonic() - began_s
        output.seek(0)
        answer = json.load(output)
    operations, cpu_s = answer["figures"]["health"]["operations"], sum(used_s.values())
    return {
        "valid": answer["valid"],
        "seconds": round(seconds, 1),
        "operations": operations,
        "cpu_s": round(cpu_s, 1),
        "controller_s": round(used_s[controller], 1),
        "ms_per_operation": round(1000 * cpu_s / operations, 2),
    }


def main() -> int:
    """Measure both releases, record the figures, and print their ratio."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("python", help="the Python that has the other release")
    parser.add_argument("--server", choices=WITH_CLASS, default="brook")
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="capsize-cost-") as store:
        other, this = (measure(python, asked.server, Path(store)) for python in (asked.python, sys.executable))
    ratio = round(this["ms_per_operation"] / other["ms_per_operation"], 2)
    line = json.dumps({"server": asked.server, "other": other, "this": this, "ratio": ratio, "commit": commit()})
    with asked.figures.open("a") as lines:
        lines.write(line + "\n")
    print(line)
    return 0


if __name__ == "__main__":
    sys.exit(main())
