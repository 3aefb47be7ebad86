"""Record which failures one default run shows in a planted server that has six random bugs at once.

    python bench/several_bugs.py raftkv --figures FILE --store STORE
    python bench/several_bugs.py raftkv --figures FILE --store STORE --fixed BUG BUG    # the second run

Read the first run's screens, and name the bugs that they show with `--fixed`. Each run adds a line to FILE.
"""

import argparse
import json
import random
import sys
import time
from pathlib import Path
from typing import Any

from default_runs import run_command
from other_load import add_row, on_idle_machine
from own_server import SERVERS, WITH_CLASS, default_runs, planted_bugs

from capsize.test.origin.provenance import commit

BUGS = 6


def measure(server: str, bugs: list[str], store: Path) -> dict[str, Any]:
    """Make the run, and return its failures."""
    (config,) = default_runs(server, ",".join(bugs), [1])
    began_s = time.monotonic()
    results = run_command(config, f"{server}-{len(bugs)}", store)["figures"]["scenarios"]["results"]
    failures = [[each["name"], each["anomaly"]] for each in results if each["outcome"] == "failed"]
    seconds = round(time.monotonic() - began_s, 1)
    return {"server": server, "bugs": bugs, "failures": failures, "seconds": seconds, "commit": commit()}


def main() -> int:
    """Make one run, and print its row."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", choices=(*SERVERS, *WITH_CLASS))
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, required=True, help="keep the runs in this folder")
    parser.add_argument("--seed", type=int, default=1, help="chooses the bugs")
    parser.add_argument("--fixed", nargs="+", default=[], metavar="BUG")
    asked = parser.parse_args()
    names = [bug["name"] for bug in planted_bugs(asked.server)]
    drawn = random.Random(f"{asked.server} {asked.seed}").sample(names, BUGS)
    if not set(asked.fixed) < set(drawn):
        parser.error(f"--fixed: expected some of {', '.join(drawn)}, but not all")
    row = on_idle_machine(measure, asked.server, [bug for bug in drawn if bug not in asked.fixed], asked.store)
    add_row(asked.figures, row)
    print(json.dumps(row))
    return 0


if __name__ == "__main__":
    sys.exit(main())
