"""Measure the CPU time that capsize needs for a whole default run, beside another release.

    python bench/run_cost.py OTHER/bin/python --figures FILE

Both releases make the default run of a planted server without its bugs, one after the other. capsize's share is that of
all its Python processes.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import psutil
from other_load import OtherLoad, add_row
from own_server import NO_BUG, WITH_CLASS, default_runs

from capsize.run.origin.provenance import commit

SAMPLE_S = 0.5
LIMIT_S = 900
PARTS = {
    "capsize run": "controller",
    "agent.server": "agents",
    "disk.mount": "disks",
    "network.proxy": "proxy",
    "client.py": "clients",
}
"""A text in the command of a process, and the part that it belongs to."""


def part_of(process: psutil.Process) -> str:
    """Return which part of capsize a Python process is."""
    command = " ".join(process.cmdline())
    return next((part for text, part in PARTS.items() if text in command), "other")


def command_of(python: str, server: str, store: Path) -> list[str]:
    """Return the command of the default run."""
    (config,) = default_runs(server, NO_BUG, [1])
    argv = [python, "-P", "-m", "capsize", "run", "--json", "--quiet", "--system", config.system, "--nodes=3"]
    return [*argv, "--backend=local", "--seed=1", f"--store={store}"]


def measure(argv: list[str]) -> dict[str, Any]:
    """Make one run, and return its verdict, its time and its CPU time."""
    used_s: dict[psutil.Process, float] = {}
    parts: dict[psutil.Process, str] = {}
    with tempfile.TemporaryFile() as output, subprocess.Popen(argv, stdout=output) as run:
        began_s, controller = time.monotonic(), psutil.Process(run.pid)
        while run.poll() is None and time.monotonic() - began_s < LIMIT_S:
            with contextlib.suppress(psutil.Error):
                for process in [controller, *controller.children(recursive=True)]:
                    with contextlib.suppress(psutil.Error):
                        if process.name().startswith("python"):
                            parts[process] = parts.get(process) or part_of(process)
                            used_s[process] = sum(process.cpu_times()[:2])
            time.sleep(SAMPLE_S)
        run.terminate()
        run.wait()
        seconds = time.monotonic() - began_s
        output.seek(0)
        answer = json.load(output)
    operations, cpu_s = answer["figures"]["health"]["operations"], sum(used_s.values())
    parts_s = {part: sum(used_s[each] for each in used_s if parts[each] == part) for part in sorted({*parts.values()})}
    return {
        "valid": answer["valid"],
        "seconds": round(seconds, 1),
        "operations": operations,
        "cpu_s": round(cpu_s, 1),
        "parts_s": {part: round(seconds, 1) for part, seconds in parts_s.items()},
    }


def main() -> int:
    """Measure both releases, record the figures, and print their ratio."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("python", help="the Python that has the other release")
    parser.add_argument("--server", choices=WITH_CLASS, default="brook")
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="capsize-cost-") as folder:
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        os.environ.setdefault("PYTHONPYCACHEPREFIX", f"{folder}/bytecode")
        pythons = {"other": asked.python, "this": sys.executable}
        store = asked.store or Path(folder)
        commands = [command_of(python, asked.server, store / name) for name, python in pythons.items()]
        for argv in commands:  # a first run also builds the server, and compiles capsize
            subprocess.run([*argv, "--faults=none", "--time-limit=1"], capture_output=True, check=False)
        with OtherLoad() as load:
            other, this = map(measure, commands)
            ratio = round(this["cpu_s"] / other["cpu_s"], 2)
            row = load.stamp({"server": asked.server, "other": other, "this": this, "ratio": ratio, "commit": commit()})
    add_row(asked.figures, row)
    print(json.dumps(row))
    return 0


if __name__ == "__main__":
    sys.exit(main())
