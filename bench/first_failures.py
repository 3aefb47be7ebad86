"""Measure how soon a default run shows a planted bug, beside another release.

    python bench/first_failures.py ../capsize-0.10 --figures FILE --store STORE

The bugs are a random sample of the first sets of all four planted servers. The other checkout needs its `.venv`, and
uses its own copy of the servers. Both releases take turns, and stop at their first anomaly. Each bug adds a line to
FILE, so the same command continues after an interruption. `repair_loop.py --runs STORE` shrinks the failed runs.
"""

import argparse
import json
import random
import statistics
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from default_runs import make_run
from other_load import add_row, on_idle_machine
from own_server import PLANTED, SERVERS, WITH_CLASS, default_runs, planted_bugs
from sound_systems import recorded

from capsize.config import RunConfig


def sample(count: int, seed: int) -> list[tuple[str, str]]:
    """Return servers and their bugs."""
    bugs = [(server, bug["name"]) for server in (*SERVERS, *WITH_CLASS) for bug in planted_bugs(server)]
    return random.Random(seed).sample(bugs, count)


def timed_run(config: RunConfig, store: Path, python: str) -> dict[str, Any]:
    """Build the server with a short run, and then return the verdict and the time of the whole command."""
    make_run(replace(config, faults=("no-fault",), options={}), "build", store, python)
    began_s = time.monotonic()
    run = make_run(replace(config, stop_at_anomaly=True), config.options["bug"], store, python)
    return {"valid": run["valid"], "anomalies": run["anomalies"], "seconds": round(time.monotonic() - began_s, 1)}


def measure(server: str, bug: str, other: Path, store: Path) -> dict[str, Any]:
    """Return the runs of both releases."""
    (config,) = default_runs(server, bug, [1])
    root = str(PLANTED.parents[1])
    theirs = replace(
        config, system=config.system.replace(root, str(other)), workload=config.workload.replace(root, str(other))
    )
    return {
        "server": server,
        "bug": bug,
        "other": timed_run(theirs, store / "other", str(other / ".venv" / "bin" / "python")),
        "this": timed_run(config, store, sys.executable),
    }


def table(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield a line for each bug, and then the ratio of the times for those that both releases found."""
    yield from ("| bug | this release | the other one |", "|---|---|---|")
    for row in rows:
        cells = (
            f"{run['seconds']:.0f} s" if run["valid"] is False else "not found" for run in (row["this"], row["other"])
        )
        yield f"| {row['server']} `{row['bug']}` | {' | '.join(cells)} |"
    if found := [row for row in rows if row["this"]["valid"] is False and row["other"]["valid"] is False]:
        ratio = statistics.median(row["this"]["seconds"] / row["other"]["seconds"] for row in found)
        yield f"\nmedian ratio of the times, for the {len(found)} bugs that both found: {ratio:.2f}"


def main() -> int:
    """Measure the missing bugs, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=Path, metavar="CHECKOUT")
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, required=True, help="keep the runs in this folder")
    parser.add_argument("--bugs", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1, help="chooses the bugs")
    asked = parser.parse_args()
    done = {(row["server"], row["bug"]) for row in recorded(asked.figures)}
    for server, bug in (each for each in sample(asked.bugs, asked.seed) if each not in done):
        add_row(asked.figures, row := on_idle_machine(measure, server, bug, asked.other.resolve(), asked.store))
        print(json.dumps(row), file=sys.stderr)
    print("\n".join(table(recorded(asked.figures))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
