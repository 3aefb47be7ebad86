"""Measure which mutants of the reference Raft one default run finds without traces, as it would in a user's server.

    python bench/mutants.py --figures FILE
    python bench/mutants.py --figures FILE --python OTHER/bin/python    # the mutants and runs of another installation

Each run adds a line to FILE, so the same command continues after an interruption. Mutants that need another workload,
an upgrade or an operator's step are left out. To save time, this installation first plays the test of a mutant's row,
and the other tests only if that one does not fail. Each has the seed that it has in the whole run.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

from own_server import Figures

from capsize.config import RunConfig
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.rules import RULES, Caught
from capsize.nemesis.scenario import SCENARIOS
from capsize.raft.mutants import Mutant, catalogue
from capsize.raft.runtime.recovery import Recovery
from capsize.run.test import AGED, RANDOM

RUN = RunConfig(seed=1, backend="local")
NAMES = "from capsize.raft.mutants import catalogue; print(*(mutant.name for mutant in catalogue()))"

TEST_OF = {entry.mutant: entry.test for rule in RULES for entry in rule.mutants if isinstance(entry, Caught)}


def is_counted(mutant: Mutant) -> bool:
    """Return whether a default run could show the mutant."""
    needs_more = issubclass(mutant.override, Recovery) or {"--workload", "--then"} & set(mutant.bites_with.split())
    return not mutant.control and not needs_more


def make_run(figures: Figures, name: str) -> dict[str, Any]:
    """Return the record of the mutant's run."""
    config = replace(RUN, options={"mutant": name, "trace": "off"})
    if figures.python != sys.executable or (own := TEST_OF.get(name)) is None:
        return figures.make(config)
    return figures.make(config, [[own], [test for test in (*SCENARIOS, *DEFAULT_TESTS, RANDOM, AGED) if test != own]])


def main() -> int:
    """Make the missing runs, and print the score."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--python", default=sys.executable, help="the Python that has another installation of capsize")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    parser.add_argument("--jobs", type=int, default=1, help="how many runs are made at once")
    asked = parser.parse_args()
    known = subprocess.check_output([asked.python, "-P", "-c", NAMES], text=True).split()
    names = [mutant.name for mutant in catalogue() if is_counted(mutant) and mutant.name in known]
    Random(0).shuffle(names)  # so that an unfinished measurement is a random sample
    with tempfile.TemporaryDirectory(prefix="capsize-mutants-") as folder, ThreadPoolExecutor(asked.jobs) as pool:
        figures = Figures(asked.figures, asked.store or Path(folder), asked.python, option="mutant")
        runs = list(pool.map(lambda name: make_run(figures, name), names))
    missed = sorted(run["bug"] for run in runs if run["valid"] is not False)
    print(f"found {len(runs) - len(missed)} of {len(runs)}; not found: {json.dumps(missed)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
