"""Compare every checker with its slow oracle on random histories: `python bench/fuzz.py --histories 1000000`.

Uses the comparisons of tests/checker/fuzz.py, with seeds of its own, on every core; every second batch with the
compiled kernels, the others with the same source in plain Python. Prints for each checker how many histories were
valid, invalid and undecided. If a checker and its oracle disagree, it prints the seed at once, and the shortest such
history at the end; exit code 1.
"""

import argparse
import os
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, as_completed
from importlib import import_module
from pathlib import Path

from capsize.checker.linearizability.jit.compiled import Kernel

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

BATCH = 500
COLUMNS = ("valid", "invalid", "undecided", "unanswered", "DISAGREED")
LIGHT_SHARE = 20
"""Cheap checkers get this number of histories for each history of an expensive one."""
KERNELS = (
    *(f"linearizability.kernels.{name}" for name in ("encoding", "strings", "unique", "depth_first", "frontier")),
    *("transactions.kernels", "transactions.past_kernels"),
)
"""Modules with loops that can be compiled."""
Row = tuple[str, str]
"""A checker, and what came of a history."""


def batch(seed: str, first: int, count: int, only: str, until: float) -> tuple[Counter[Row], list[str]]:
    """Check histories number `first` and following; return how often what came of them, and the disagreements."""
    if time.time() > until:
        return Counter(), []
    compiled = first // BATCH % 2 == 0
    os.environ["CAPSIZE_COMPILE"] = "1" if compiled else "0"
    for module in KERNELS if compiled else ():
        for kernel in vars(import_module(f"capsize.checker.{module}")).values():
            if isinstance(kernel, Kernel):
                kernel.compile()  # otherwise histories as small as these are checked in plain Python
    fuzz = import_module("tests.checker.fuzz")
    seen, disagreements = Counter[Row](), list[str]()
    names = [name for name in fuzz.JUDGES if only in name for _ in range(1 if name in fuzz.COSTLY else LIGHT_SHARE)]
    for number in range(first, first + count):
        name = names[number % len(names)]
        try:
            seen.update((name, word) for word in fuzz.compare(name, f"{seed}/{number}"))
        except Exception as error:  # a checker that breaks is as wrong as one that errs, and the others go on
            seen[name, COLUMNS[-1]] += 1
            disagreements.append("\n".join([f"{type(error).__name__}: {error}", *error.__notes__]))
    return seen, disagreements


def histories(seen: Counter[Row]) -> int:
    """Return how many histories were checked; a history has one of these words, and perhaps others."""
    return sum(times for (_, word), times in seen.items() if word in COLUMNS and word != "unanswered")


def table(seen: Counter[Row]) -> str:
    """Return a line for each checker."""
    names = dict.fromkeys(name for name, _ in sorted(seen))
    rows = [("", *COLUMNS), *((name, *(f"{seen[name, column]:,}" for column in COLUMNS)) for name in names)]
    rows.append(("all", *(f"{sum(seen[name, column] for name in names):,}" for column in COLUMNS)))
    return "\n".join(f"{row[0]:<28}" + "".join(f"{cell:>12}" for cell in row[1:]) for row in rows)


def main() -> int:
    """Run the batches; return the exit code."""
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--histories", type=int, default=20_000)
    arguments.add_argument("--seed", default="capsize")
    arguments.add_argument("--only", default="", help="checkers whose name contains this")
    arguments.add_argument("--minutes", type=float, default=1e6, help="begin no further batch after so long")
    arguments.add_argument("--workers", type=int, default=None)
    chosen = arguments.parse_args()
    began, seen, disagreements = time.monotonic(), Counter[Row](), list[str]()
    with ProcessPoolExecutor(chosen.workers) as pool:
        starts = range(0, chosen.histories, BATCH)
        until = time.time() + 60 * chosen.minutes
        jobs = [
            pool.submit(batch, chosen.seed, at, min(BATCH, chosen.histories - at), chosen.only, until) for at in starts
        ]
        for number, job in enumerate(as_completed(jobs), 1):
            counted, found = job.result()
            seen += counted
            disagreements += found
            for disagreement in found:  # its last line names the seed
                print(f"DISAGREED: {disagreement.splitlines()[-1]}", file=sys.stderr, flush=True)
            if number % 100 == 0:
                print(f"{histories(seen):,} in {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)
    print(table(seen))
    print(f"{histories(seen):,} histories, seed {chosen.seed!r}, {time.monotonic() - began:.0f} s")
    if disagreements:
        print(f"{len(disagreements):,} DISAGREEMENTS, the shortest:\n{min(disagreements, key=len)}")
    return 1 if disagreements else 0


if __name__ == "__main__":
    sys.exit(main())
