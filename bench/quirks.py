"""Measure restraint: each quirk of the reference Raft must be valid, and invalid with a liveness mutant added.

    python bench/quirks.py --series first                          # every quirk, simulated and on real nodes
    python bench/quirks.py --series first start.slow logs.late     # only these
    python bench/quirks.py --series first --only simulated         # no real nodes
    python bench/quirks.py --series first --table                  # only print what was measured

Each measurement adds a line to the figures, so the same command continues after an interruption. A series is never
measured twice: after a change of capsize, begin another one.
"""

import argparse
import json
import shlex
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from other_load import OtherLoad, add_row

from capsize.checker.liveness.stall import STALLS
from capsize.history.verdict import validity_name
from capsize.raft import quirks
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.test.origin.provenance import commit

FIGURES = Path(__file__).resolve().parent / "figures" / "quirks.jsonl"
SIMULATED, REAL = "simulated", "real"
SIMULATED_RUNS = 200
MUTANT_RUNS = 40
"""The simulator gets at most this many runs to show the mutant."""
MUTANT = "stall.waits_for_slowest"
ONE_NODE_DOWN = {"steps": [{"at_s": 2, "duration_s": 40, "fault": {"fault": "kill", "target": "n2"}}]}
"""The faults of a real run with the mutant. A sound cluster goes on without the node; the mutant waits for it
once it lags by 20 entries, which takes long on a busy machine. A proved stall ends the run."""
MUTANT_OPTIONS = ("--time-limit", "44", "--rate", "60", "--recovery-timeout", "10")
"""They keep such a run short: a stall is proved after 30 s, twice as long as the slowest quirk takes to start."""
SEED = 1
RUN_TIMEOUT_S = 3600
"""For a real run, with the time that it may wait behind `--through`."""
NOT_MEASURED = "not measured"

Row = dict[str, Any]


def simulate(quirk: str, mutant: str) -> Row:
    """Simulate a quirk; with a mutant until a run stalls that is valid without it."""
    testbed = simulated_testbed("raft", fixed={"quirk": quirk, "mutant": mutant})
    sound = simulated_testbed("raft", fixed={"quirk": quirk})
    verdicts, not_valid = Counter[str](), dict[int, list[str]]()
    for seed in range(MUTANT_RUNS if mutant else SIMULATED_RUNS):
        result = testbed.execute(testbed.generate(seed))
        verdicts[validity_name(result.valid)] += 1
        if result.valid is not True:
            not_valid[seed] = list(result.names) or [result.missing]
        if mutant and STALLS.intersection(result.names) and sound.execute(sound.generate(seed)).valid is True:
            return {"passed": True, "verdicts": verdicts, "not_valid": not_valid}
    return {"passed": not mutant and not not_valid, "verdicts": verdicts, "not_valid": not_valid}


def run_real(quirk: str, mutant: str, *, backend: str, store: Path, through: Sequence[str]) -> Row:
    """Make a default run of a quirk, or a short one with a mutant."""
    words = ["--system", "raft", "--backend", backend, "--opt", f"quirk={quirk}", "--seed", str(SEED)]
    if mutant:
        schedule = store / "one-node-down.json"
        schedule.write_text(json.dumps(ONE_NODE_DOWN))
        words += ["--opt", f"mutant={mutant}", "--schedule", str(schedule), *MUTANT_OPTIONS]
    words += ["--name", f"{quirk}-mutant" if mutant else quirk, "--store", str(store), "--json", "--quiet"]
    argv = [*through, sys.executable, "-m", "capsize", "run", *words]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False)
    answer = json.loads(done.stdout or "{}")
    if done.returncode < 0 or "interrupted by" in done.stderr:
        raise SystemExit(f"{shlex.join(argv)}: interrupted")
    if "valid" not in answer:  # a sound system that capsize cannot start is a result, too
        return {"passed": False, "verdicts": {"no verdict": 1}, "not_valid": {SEED: done.stderr.splitlines()[-1:]}}
    names = sorted({anomaly["name"] for anomaly in answer["anomalies"]})
    doubts = [text for axis in answer["axes"].values() if axis["valid"] == "unknown" for text in axis["because"]]
    return {
        "passed": bool(names) and STALLS.issuperset(names) if mutant else answer["valid"] is True,
        "verdicts": {validity_name(answer["valid"]): 1},
        "not_valid": {} if answer["valid"] is True else {SEED: names or doubts},
        "backend": backend,
    }


def read_series(path: Path, series: str) -> dict[tuple[str, str, str], Row]:
    """Return the rows of a series, by quirk, testbed and mutant."""
    rows = map(json.loads, path.read_text().splitlines() if path.exists() else ())
    return {(row["quirk"], row["where"], row["mutant"]): row for row in rows if row["series"] == series}


def table(rows: dict[tuple[str, str, str], Row], chosen: Sequence[quirks.Quirk]) -> Iterator[str]:
    """Yield the lines of a Markdown table with each quirk, and the sums of what was measured."""
    columns = [(where, mutant) for mutant in ("", MUTANT) for where in (SIMULATED, REAL)]
    yield "| quirk | simulated | real default run | with the mutant: simulated | with the mutant: real |"
    yield "|---|---|---|---|---|"
    for quirk in chosen:
        cells = [
            "cannot be simulated"
            if where == SIMULATED and quirk.real_only
            else _cell(rows.get((quirk.name, where, bug)))
            for where, bug in columns
        ]
        yield f"| `{quirk.name}` | {' | '.join(cells)} |"
    measured = [[rows[key] for quirk in chosen if (key := (quirk.name, *column)) in rows] for column in columns]
    sums = [f"{sum(row['passed'] for row in some)} of {len(some)}" if some else NOT_MEASURED for some in measured]
    yield f"| right verdict | {' | '.join(sums)} |"


def _cell(row: Row | None) -> str:
    if row is None:
        return NOT_MEASURED
    verdicts = row["verdicts"]
    if row["where"] == REAL:
        text = next(iter(verdicts))
    elif row["mutant"] and row["passed"]:
        text = f"invalid in run {sum(verdicts.values())}"
    else:
        text = ", ".join(f"{runs} {verdict}" for verdict, runs in verdicts.items())
    return text if row["passed"] else f"**{text}**"


def main() -> int:
    """Make the missing measurements, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="QUIRK", help="default: all")
    parser.add_argument("--series", required=True, help="the name of this measurement in the figures")
    parser.add_argument("--only", choices=(SIMULATED, REAL))
    parser.add_argument("--mutant", choices=("with", "without"), help="measure only with the mutant, or only without")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--figures", type=Path, default=FIGURES, metavar="FILE")
    parser.add_argument("--backend", default="local")
    parser.add_argument("--store", type=Path, help="keep the real runs in this folder")
    parser.add_argument("--through", default="", metavar="COMMAND", help="starts each real run, such as `flock FILE`")
    asked = parser.parse_args()
    try:
        chosen = quirks.find(asked.names) or list(quirks.catalogue())
    except quirks.UnknownQuirk as error:
        parser.error(str(error))
    wanted = [
        (quirk.name, where, mutant)
        for where in (SIMULATED, REAL)
        for mutant in {"with": [MUTANT], "without": [""], None: ["", MUTANT]}[asked.mutant]
        for quirk in chosen
        if not asked.table and asked.only in (None, where) and not (where == SIMULATED and quirk.real_only)
    ]
    with tempfile.TemporaryDirectory(prefix="capsize-quirks-") as folder:
        store = asked.store or Path(folder)
        store.mkdir(parents=True, exist_ok=True)
        for name, where, mutant in wanted:
            if (name, where, mutant) in read_series(asked.figures, asked.series):
                continue
            row: Row = {"series": asked.series, "quirk": name, "where": where, "mutant": mutant, "commit": commit()}
            with OtherLoad() as load:
                if where == SIMULATED:
                    row |= simulate(name, mutant)
                else:
                    row |= run_real(
                        name, mutant, backend=asked.backend, store=store, through=shlex.split(asked.through)
                    )
                add_row(asked.figures, load.stamp(row))
            print(json.dumps(row), file=sys.stderr)
    print("\n".join(table(read_series(asked.figures, asked.series), chosen)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
