"""Measure how much of a Raft library the simulator's default runs reach, and record the runs that are not valid.

    python bench/library_coverage.py etcd-raft
    python bench/library_coverage.py raft-rs      # needs LLVM's tools: docs/how-to/simulate-a-library.md

It builds the driver with coverage, and writes figures/coverage/LIBRARY.json. The README there explains what is left.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.run.origin.provenance import commit

ROOT = Path(__file__).resolve().parents[1]
FIGURES = ROOT / "bench" / "figures" / "coverage"


@dataclass(frozen=True, slots=True)
class Library:
    """`build` and `driver` name the folder of the build as {to}. `files` matches those with the protocol."""

    folder: str
    build: str
    driver: str
    files: str


LIBRARIES = {
    "etcd-raft": Library(
        "cluster/systems/drivers/etcd-raft",
        "go build -cover -coverpkg=.,go.etcd.io/raft/v3/... -o {to}/driver .",
        "{to}/driver",
        r"raft/v3/(raft|rawnode|log|log_unstable|read_only|bootstrap|(confchange|quorum|tracker)/\w+)\.go",
    ),
    "raft-rs": Library(
        "examples/cores/raft-rs",
        "RUSTFLAGS='-C instrument-coverage' LLVM_PROFILE_FILE={to}/%m.profraw cargo build --target-dir {to}"
        " --config profile.dev.package.driver.opt-level=2 --config profile.dev.package.driver.debug=false"
        " --config profile.dev.package.driver.debug-assertions=false",
        "{to}/debug/driver",
        r"raft-[\d.]+/src/(raft|raw_node|raft_log|log_unstable|read_only|(confchange|quorum|tracker).*)\.rs",
    ),
}


def measure(library: Library, runs: int, to: Path) -> dict[str, Any]:
    """Build the driver in the folder `to`, simulate the first seeds, and return the figures."""
    folder, measured_commit = ROOT / library.folder, commit()
    subprocess.run(library.build.format(to=to), shell=True, cwd=folder, check=True)
    words = ["--core", library.driver.format(to=to), "--seed", "0", "--runs", str(runs), "--coverage", library.files]
    argv = [sys.executable, "-m", "capsize", "simulate", *words, "--json"]
    done = subprocess.run(argv, cwd=folder, stdout=subprocess.PIPE, check=False)
    result = json.loads(done.stdout or "{}")
    if "coverage" not in result:
        sys.exit(done.returncode)
    coverage = result["coverage"]
    return {
        "commit": measured_commit,
        **{key: result[key] for key in ("core", "runs", "events")},
        "not_valid": {run["seed"]: run["alarms"] for run in result["found"]},
        "statements": coverage["statements"],
        "reached": coverage["reached"],
        "unreached_statements": {
            f"{file['path']}:{part['line']} {part['function']}": part["statements"]
            for file in coverage["files"]
            for part in file["unreached"]
            if part["statements"]
        },
    }


def main() -> None:
    """Measure one library."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("library", choices=LIBRARIES)
    parser.add_argument("--runs", type=int, default=500)
    parser.add_argument("--build", type=Path, help="keep the build in this folder")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        figures = measure(LIBRARIES[arguments.library], arguments.runs, Path(arguments.build or temporary).absolute())
    FIGURES.mkdir(exist_ok=True)
    (FIGURES / f"{arguments.library}.json").write_text(json.dumps(figures, indent=1) + "\n", encoding="utf-8")
    print(f"{figures['reached']} of {figures['statements']} statements; not valid: {figures['not_valid']}")


if __name__ == "__main__":
    main()
