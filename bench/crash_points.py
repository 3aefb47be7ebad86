"""Hunt for ten minutes in each built-in server that writes files, and count its crash points and findings.

    python bench/crash_points.py --store hunts --only zookeeper-snapshots etcd
    python bench/crash_points.py --table          # only print what was recorded

Each hunt has three local nodes and one worker, and adds a line to the file of `--figures`, with the machine's load.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from capsize.history.cluster.crash_points import KnownPoints

FIGURES = Path(__file__).resolve().parent / "figures" / "crash_points.jsonl"
SENDS_SNAPSHOTS = "properties=snapCount=100,preAllocSize=64,snapshotSizeFactor=-1,commitLogCount=500"
SERVERS = ("raft", "etcd", "nats", "zookeeper", "dqlite", "ovsdb", "pysyncobj", "openbao", "rabbitmq", "antietcd")
HUNTS = {
    "zookeeper-snapshots": ["--system", "zookeeper", "--opt", SENDS_SNAPSHOTS],
    **{name: ["--system", name] for name in SERVERS},
}


def hunt(name: str, store: Path, seed: int, minutes: float, faults: str | None) -> dict[str, Any]:
    """Make one hunt, and return its figures."""
    options = [*HUNTS[name], "--nodes", "3", "--backend", "local", "--workers", "1", "--seed", str(seed)]
    options += ["--for", f"{minutes:g}m", *(["--faults", faults] if faults else [])]
    folder = store / f"{name}-{seed}"
    command = [sys.executable, "-m", "capsize", "hunt", *options, "--store", str(store), "--name", folder.name]
    subprocess.run(command, check=False)
    state = json.loads((folder / "hunt.json").read_text())
    known = KnownPoints.from_json(state["tried"]["crash_points"])
    findings = [json.loads(path.read_text()) for path in sorted(folder.glob("findings/*/finding.json"))]
    return {
        "hunt": name,
        "tested": state["about"],
        "options": options,
        "seconds": round(state["seconds"]),
        "runs": sum(state["tried"]["runs"].values()),
        "points": len(known.points),
        "crashed_at": len(known.points) - len(known.untried),
        "findings": {finding["name"]: finding["status"] for finding in findings},
        "load": round(os.getloadavg()[1], 1),
        "cores": os.cpu_count(),
    }


def table(hunts: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the lines of a Markdown table."""
    yield "| hunt | seconds | runs | known points | crashed at | findings | load average |"
    yield "|---|---|---|---|---|---|---|"
    for each in hunts:
        cells = [each[key] for key in ("hunt", "seconds", "runs", "points", "crashed_at")]
        yield f"| {' | '.join(map(str, cells))} | {len(each['findings'])} | {each['load']} |"


def main() -> int:
    """Make the hunts, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, default=FIGURES, metavar="FILE")
    parser.add_argument("--store", type=Path, default=Path("store"))
    parser.add_argument("--only", nargs="+", choices=HUNTS, default=list(HUNTS))
    parser.add_argument("--faults", help="only these faults, instead of all")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--table", action="store_true")
    asked = parser.parse_args()
    for name in () if asked.table else asked.only:
        line = json.dumps(hunt(name, asked.store, asked.seed, asked.minutes, asked.faults))
        with asked.figures.open("a") as lines:
            lines.write(line + "\n")
    print("\n".join(table([json.loads(line) for line in asked.figures.read_text().splitlines()])))
    return 0


if __name__ == "__main__":
    sys.exit(main())
