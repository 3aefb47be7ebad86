"""Measure the way from a failure to a confirmed fix, on the planted bugs of a server in bench/planted.

    python bench/repair_loop.py hashikv --figures FILE                # each of its bugs
    python bench/repair_loop.py brook --figures FILE --bug NAME       # only this one; repeatable
    python bench/repair_loop.py hashikv --figures FILE --table        # only print what FILE holds

For each bug: one default run, five minutes of `capsize shrink`, and three of `capsize replay`, with the bug and without
it. All run one cluster at a time. Each bug adds a line to FILE, so the same command continues after an interruption.
`--runs` takes the failed run from the store of `own_server.py` or `first_failures.py`, if that has one.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from other_load import add_row, on_idle_machine
from own_server import NO_BUG, SERVERS, WITH_CLASS, default_runs, planted_bugs

from capsize.test.origin.provenance import commit

SHRINK_LIMITS = "--for", "5m", "--workers", "1"
REPLAY_LIMITS = "--for", "3m", "--workers", "1"


def capsize(store: Path, *arguments: str) -> dict[str, Any]:
    """Run a command, and return its answer."""
    argv = [sys.executable, "-m", "capsize", *arguments, "--store", str(store), "--json"]
    answer: dict[str, Any] = json.loads(subprocess.run(argv, stdout=subprocess.PIPE, check=False).stdout)
    return answer


def stored_run(runs: Path, server: str, bug: str, store: Path) -> dict[str, Any] | None:
    """Copy the first failed default run of a bug into `store`, and return its verdict and folder."""
    for verdict in sorted((runs / bug).glob("*-s1/verdict.json")):
        system = json.loads(verdict.with_name("run.json").read_text())["config"]["system"]
        if server in Path(system).parts and json.loads(verdict.read_text())["valid"] is False:
            folder = shutil.copytree(verdict.parent, store / bug / verdict.parent.name, dirs_exist_ok=True)
            return {"valid": False, "folder": str(folder)}
    return None


def measure(server: str, bug: str, backend: str, store: Path, runs: Path | None) -> dict[str, Any]:
    """Return the figures of one bug; without `anomaly` if the default run does not find it."""
    figures: dict[str, Any] = {"server": server, "bug": bug, "backend": backend, "commit": commit(), "seed": 1}
    (config,) = default_runs(server, bug, [1])
    tested = "--system", config.system, "--nodes", str(config.nodes), "--opt", f"bug={bug}", "--backend", backend
    tested += "--seed", "1", "--stop-at-anomaly", "--quiet"
    run = (runs and stored_run(runs, server, bug, store)) or capsize(store, "run", *tested)
    if run["valid"] is not False:
        return figures | {"valid": run["valid"], "load": round(os.getloadavg()[1], 1)}
    shrunk = capsize(store, "shrink", run["folder"], "--system", config.system, *SHRINK_LIMITS)
    figures |= {key: shrunk[key] for key in ("anomaly", "came_back", "tries", "took_s")}
    figures |= {"kinds": sorted({step["kind"] for step in shrunk["steps"]}), "load": round(os.getloadavg()[1], 1)}
    if not shrunk["came_back"]:
        return figures
    (replayed,) = capsize(store, "replay", shrunk["finding"], *REPLAY_LIMITS)["findings"]
    (repaired,) = capsize(store, "replay", shrunk["finding"], "--opt", f"bug={NO_BUG}", *REPLAY_LIMITS)["findings"]
    return figures | {"replayed": replayed["valid"], "repaired": repaired["valid"], "repaired_s": repaired["seconds"]}


def table(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the lines of a Markdown table with the bugs that were found."""
    yield "| bug | finding fails | kinds of faults | shrinking | fix confirmed |"
    yield "|---|---|---|---|---|"
    for row in (row for row in rows if "anomaly" in row):
        confirmed = f"after {row['repaired_s']:.0f} s" if row.get("repaired") is True else "no"
        confirmed = confirmed if "repaired" in row else "not tried"
        finding = f"{row['came_back']} of {row['tries']} | {len(row['kinds'])} | {row['took_s']:.0f} s"
        yield f"| `{row['bug']}` | {finding} | {confirmed} |"


def main() -> int:
    """Measure the missing bugs, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", choices=(*SERVERS, *WITH_CLASS))
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--bug", action="append")
    parser.add_argument("--backend", default="local")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    parser.add_argument("--runs", type=Path, metavar="STORE")
    asked = parser.parse_args()
    bugs = asked.bug or [bug["name"] for bug in planted_bugs(asked.server)]
    rows = list(map(json.loads, asked.figures.read_text().splitlines())) if asked.figures.exists() else []
    with tempfile.TemporaryDirectory(prefix="capsize-repair-loop-") as folder:
        for bug in bugs:
            if not asked.table and all(
                (row.get("server", asked.server), row["bug"]) != (asked.server, bug) for row in rows
            ):
                store = asked.store or Path(folder)
                rows.append(on_idle_machine(measure, asked.server, bug, asked.backend, store, asked.runs))
                add_row(asked.figures, rows[-1])
    print("\n".join(table(rows)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
