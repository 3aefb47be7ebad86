"""Measure the way from a failure to a confirmed repair, on the planted bugs of raftkv or hashikv.

    python bench/repair_loop.py hashikv --figures FILE                # each bug that three default runs find
    python bench/repair_loop.py raftkv --figures FILE --bug NAME      # only this one; repeatable
    python bench/repair_loop.py hashikv --figures FILE --table        # only print what FILE holds

For each bug: default runs until one fails, plain replays of that run, `capsize shrink`, and `capsize replay` of the
finding without the bug. That takes up to 20 minutes on an idle machine. Each bug adds a line to FILE, so the same
command continues after an interruption.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from default_runs import SEEDS
from own_server import NO_BUG, PLANTED, SERVERS

from capsize.run.origin.provenance import commit

PLAIN_REPLAYS = 3


def capsize(store: Path, *arguments: str) -> dict[str, Any]:
    """Run a command, and return its answer."""
    argv = [sys.executable, "-m", "capsize", *arguments, "--store", str(store), "--json"]
    answer: dict[str, Any] = json.loads(subprocess.run(argv, stdout=subprocess.PIPE, check=False).stdout)
    return answer


def measure(server: str, bug: str, backend: str, store: Path) -> dict[str, Any]:
    """Return the figures of one bug; without `anomaly` if no default run finds it."""
    figures: dict[str, Any] = {"bug": bug, "backend": backend, "commit": commit()}
    tested = "--system", str(PLANTED / server / "system.toml"), "--opt", f"bug={bug}", "--backend", backend
    runs = (capsize(store, "run", *tested, "--seed", str(seed), "--quiet") for seed in SEEDS)
    failed = next((run for run in runs if run["valid"] is False), None)
    if failed is None:
        return figures
    plain = [capsize(store, "replay", failed["folder"], "--quiet")["valid"] for _ in range(PLAIN_REPLAYS)]
    shrunk = capsize(store, "shrink", failed["folder"])
    (repaired,) = capsize(store, "replay", shrunk["finding"], "--opt", f"bug={NO_BUG}", "--for", "5m")["findings"]
    return figures | {
        "seed": failed["seed"],
        "plain_replays": plain,
        **{key: shrunk[key] for key in ("anomaly", "came_back", "tries", "took_s")},
        "kinds": sorted({step["kind"] for step in shrunk["steps"]}),
        "repaired": repaired["valid"],
        "repaired_s": repaired["seconds"],
    }


def table(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the lines of a Markdown table with the bugs that were found."""
    yield "| bug | plain replay fails | finding fails | kinds of faults | shrinking | repair confirmed |"
    yield "|---|---|---|---|---|---|"
    for row in (row for row in rows if "anomaly" in row):
        plain = f"{row['plain_replays'].count(False)} of {len(row['plain_replays'])}"
        confirmed = f"after {row['repaired_s']:.0f} s" if row["repaired"] is True else "no"
        finding = f"{row['came_back']} of {row['tries']} | {len(row['kinds'])} | {row['took_s']:.0f} s"
        yield f"| `{row['bug']}` | {plain} | {finding} | {confirmed} |"


def main() -> int:
    """Measure the missing bugs, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", choices=SERVERS)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--bug", action="append")
    parser.add_argument("--backend", default="local")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    asked = parser.parse_args()
    bugs = asked.bug or [bug["name"] for bug in json.loads((PLANTED / asked.server / "bugs.json").read_text())]
    rows = list(map(json.loads, asked.figures.read_text().splitlines())) if asked.figures.exists() else []
    with tempfile.TemporaryDirectory(prefix="capsize-repair-loop-") as folder:
        for bug in bugs:
            if not asked.table and all(row["bug"] != bug for row in rows):
                rows.append(measure(asked.server, bug, asked.backend, asked.store or Path(folder)))
                with asked.figures.open("a") as lines:
                    lines.write(json.dumps(rows[-1]) + "\n")
    print("\n".join(table(rows)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
