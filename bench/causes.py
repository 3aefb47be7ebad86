"""Compare explanations with what really happened: `python bench/causes.py --runs 500`.

Simulates the mutants of the reference Raft in turn until that many histories are not linearizable, and explains each
from its history alone. tests/checker/assumptions/truth.py watches the state machines meanwhile. A mutant that clients
seldom notice is dropped. The cause on the first screen is right if it has happened, to the operations that it names.

`--planted DIR` instead grades the real runs of hashikv and raftkv below DIR that have wrong answers, and prints a JSON
line for each. `python bench/own_server.py NAME --figures new.jsonl --store DIR` makes such runs. A cause is right if
figures/cause_labels.json (model-labelled) has its family for the run's bug.
"""

import argparse
import json
import pickle
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from importlib import import_module
from itertools import count, islice
from pathlib import Path

from capsize.analysis.analyze import check_stored_run
from capsize.checker.assumptions.fit import FIGURE, Attempt
from capsize.history.json_object import JsonObject
from capsize.raft.mutants import catalogue

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

COLUMNS = ("right", "wrong", "none stands out", "none fits")
LABELS = Path(__file__).with_name("figures") / "cause_labels.json"
MAX_OF_A_MUTANT = 70
FREE_MISSES, MISSES_FOR_A_HIT = 3, 2
NOT_SIMULATED = ("stall.", "txn.", "force.", "restore.", "upgrade.")
"""These need faults or requests that generated runs lack, or harm no answer."""


def grade(mutant: str, seed: int, keep: Path | None) -> tuple[str, str] | None:
    """Return the column of a run, and its first assumption; None if its history is linearizable."""
    truth = import_module("tests.checker.assumptions.truth")
    path = None if keep is None else keep / f"{mutant}-{seed}.pickle"
    if path is not None and path.exists():
        run = pickle.loads(path.read_bytes())
    else:
        run = truth.invalid_run(mutant, seed)
        if path is not None:
            path.write_bytes(pickle.dumps(run))
    if run is None:
        return None
    graded: tuple[str, str] = run.grade()
    return graded


def graded_runs(
    pool: ProcessPoolExecutor, mutants: list[str], first_seed: int, keep: Path | None
) -> Iterator[tuple[str, int, str, str]]:
    """Yield the mutant, the seed, the column and the first assumption of each invalid run."""
    hits = Counter[str]()
    for tries, seed in enumerate(count(first_seed)):
        mutants = [
            name
            for name in mutants
            if hits[name] < MAX_OF_A_MUTANT and tries - hits[name] < FREE_MISSES + MISSES_FOR_A_HIT * hits[name]
        ]
        if not mutants:
            return
        for name, graded in zip(mutants, pool.map(partial(grade, seed=seed, keep=keep), mutants), strict=True):
            if graded is not None:
                hits[name] += 1
                yield name, seed, *graded


def grade_planted(store: Path) -> Iterator[dict[str, object]]:
    """Check each run of a labelled bug again, and yield the grade of those with wrong answers."""
    labels = json.loads(LABELS.read_text(encoding="utf-8"))
    for path in sorted({path.resolve() for path in store.rglob("run.json")}):
        config = json.loads(path.read_text(encoding="utf-8"))["config"]
        server, bug = Path(config["system"]).parent.name, config["options"].get("bug")
        if bug not in labels.get(server, {}):
            continue
        figure = check_stored_run(path.parent).figures.get(FIGURE)
        if figure is None:
            continue
        attempt = Attempt.from_json(JsonObject.of(figure))
        if attempt.cause is not None:
            column = "right" if attempt.cause.family in labels[server][bug] else "wrong"
        else:
            column = "none stands out" if attempt.fits else "none fits"
        run = {"server": server, "bug": bug, "faults": config["faults"], "seed": config["seed"]}
        yield run | {"grade": column, "fits": attempt.names, "undecided": attempt.undecided}


def main() -> int:
    """Print each run, then a table by the first assumption."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=500, help="invalid runs to explain")
    parser.add_argument("--jobs", type=int, default=None, help="processes; by default one for each core")
    parser.add_argument("--keep", type=Path, help="a folder of your own that keeps the runs for the next measurement")
    parser.add_argument("--seed", type=int, default=0, help="the first seed; capsize was tuned on those from 0")
    parser.add_argument("--mutants", nargs="+", default=[""], help="only those whose names begin like this")
    parser.add_argument("--planted", type=Path, metavar="DIR", help="grade stored runs of hashikv and raftkv")
    asked = parser.parse_args()
    if asked.planted is not None:
        for row in grade_planted(asked.planted):
            print(json.dumps(row), flush=True)
        return 0
    names = sorted(each.name for each in catalogue() if not each.control and not each.name.startswith(NOT_SIMULATED))
    names = [name for name in names if name.startswith(tuple(asked.mutants))]
    if asked.keep is not None:
        asked.keep.mkdir(parents=True, exist_ok=True)
    cells, mutants = Counter[tuple[str, str]](), set[str]()
    with ProcessPoolExecutor(asked.jobs) as pool:
        runs = islice(graded_runs(pool, names, asked.seed, asked.keep), asked.runs)
        for number, (mutant, seed, column, first) in enumerate(runs, 1):
            cells.update([(first, column), ("all", column)])
            mutants.add(mutant)
            print(f"{number} {mutant} seed {seed}: {column}, {first}", file=sys.stderr, flush=True)
    print(f"| first assumption | {' | '.join(COLUMNS)} |\n|{'---|' * (1 + len(COLUMNS))}")
    for first in sorted({first for first, _ in cells}, key=lambda first: (first == "all", first)):
        print(f"| {first} | {' | '.join(str(cells[first, column]) for column in COLUMNS)} |")
    print(f"\n{sum(cells['all', column] for column in COLUMNS)} runs of {len(mutants)} mutants")
    return 0


if __name__ == "__main__":
    sys.exit(main())
