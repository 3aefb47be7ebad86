"""Measure the wall time and the CPU time of a default run, beside another release.

    python bench/run_cost.py OTHER/bin/python --system hashikv --figures FILE
    python bench/run_cost.py OTHER/bin/python --system etcd --figures FILE --backend docker --workers 1

Both releases make the default run of a server without bugs, one after the other. This one plays only the tests that
the other one has; with `--all-tests`, it then also makes its whole default run. The CPU time is that of the whole
machine, so it includes the servers and their containers.

The run with the same tests names each of them, so one test that is skipped or missed makes its verdict unknown.
"""

import argparse
import itertools
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from other_load import OtherLoad, add_row
from sound_systems import SYSTEMS

from capsize.machine import Machine
from capsize.test.origin.provenance import commit

LIMIT_S = 1200


def ask(python: str, *words: str) -> dict[str, Any]:
    """Return the JSON answer of a command."""
    argv = [python, "-P", "-m", "capsize", *words, "--json"]
    elsewhere = tempfile.gettempdir()  # in this checkout, the other release's helper processes would import our code
    return json.loads(subprocess.run(argv, stdout=subprocess.PIPE, cwd=elsewhere, timeout=LIMIT_S, check=False).stdout)


def measure(python: str, *words: str) -> tuple[dict[str, Any], list[str]]:
    """Make one run; return its verdict, times and counts, and the names of the tests that it played."""
    machine = Machine()
    began_s, busy_s = time.monotonic(), machine.busy_s()
    answer = ask(python, *words)
    scenarios = answer["figures"]["scenarios"]
    played = [test["name"] for test in answer["tests"] if test["tries"]]
    figures = {
        "valid": answer["valid"],
        "seconds": round(time.monotonic() - began_s, 1),
        "cpu_s": round(machine.busy_s() - busy_s, 1),
        "reached": len(scenarios["reached"]),
        "left": len(scenarios["left"]),
        "tests": len(played),
    }
    return figures, played


def main() -> int:
    """Measure both releases, record the figures, and print their ratios."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("python", type=os.path.abspath, help="the Python that has the other release")
    parser.add_argument("--system", choices=SYSTEMS, default="hashikv")
    parser.add_argument("--backend", default="local")
    parser.add_argument("--workers", nargs="+", default=["auto"], help="this release makes one run with each")
    parser.add_argument("--all-tests", action="store_true")
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    asked = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with tempfile.TemporaryDirectory(prefix="capsize-cost-") as folder:
        run = ["run", "--quiet", f"--system={SYSTEMS[asked.system].system}", f"--backend={asked.backend}", "--seed=1"]
        run.append(f"--store={Path(asked.store or folder).absolute()}")
        for python in (asked.python, sys.executable):  # a first run also builds the server, and compiles capsize
            ask(python, *run, "--faults=none", "--time-limit=1")
        with OtherLoad() as load:
            other, names = measure(asked.python, *run)
            selections = [[f"-k{name}" for name in names], *([[]] if asked.all_tests else [])]
            for selection, workers in itertools.product(selections, asked.workers):
                this, _ = measure(sys.executable, *run, *selection, f"--workers={workers}")
                ratios = {key: round(this[key] / other[key], 2) for key in ("seconds", "cpu_s")}
                row = {"system": asked.system, "backend": asked.backend, "workers": workers, "commit": commit()}
                row = load.stamp({**row, "other": other, "this": this, "ratios": ratios})
                add_row(asked.figures, row)
                print(json.dumps(row))
    return 0


if __name__ == "__main__":
    sys.exit(main())
