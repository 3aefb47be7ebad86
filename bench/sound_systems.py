"""Measure false alarms and the time of default runs, with systems in which no bug is known.

    python bench/sound_systems.py                 # ten default runs of each system, as local processes
    python bench/sound_systems.py --table         # only print what was recorded
    python bench/sound_systems.py --beside ../capsize-0.8 --only leased --runs 3

Each run adds a line to the file of `--figures`, so the same command continues after an interruption. A run's time is
that of the whole command; the servers are built before.

`--beside` names another checkout, with its `.venv`. Both versions then take turns with the same seeds, and nothing is
recorded. The last line has the ratio of their times.
"""

import argparse
import json
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from default_runs import NoVerdict, make_run
from other_load import OtherLoad, add_row
from own_server import NO_BUG, SERVERS, WITH_CLASS, default_runs

from capsize.cluster.loading.find import make
from capsize.config import RunConfig

FIGURES = Path(__file__).resolve().parent / "figures" / "sound_systems.jsonl"
EXAMPLES = Path(__file__).resolve().parents[1] / "examples"
JOBS = EXAMPLES / "jobs" / "capsize-tests"
SEEDS = range(101, 111)
SYSTEMS = {
    "reference": RunConfig(seed=0, backend="local"),
    "etcd": RunConfig(seed=0, backend="local", system="etcd"),
    "nats": RunConfig(seed=0, backend="local", nodes=3, system="nats"),
    "zookeeper": RunConfig(seed=0, backend="local", nodes=3, system="zookeeper"),
    **{server: default_runs(server, NO_BUG)[0] for server in (*SERVERS, *WITH_CLASS)},
    "jobs": RunConfig(seed=0, backend="local", system=str(JOBS / "system.toml"), workload=f"{JOBS / 'spec.py'}:Jobs"),
    "timeouts": RunConfig(
        seed=0, backend="local", system=str(JOBS / "system.toml"), workload=f"{JOBS / 'timeouts.py'}:Timeouts"
    ),
    "etcd-leases": RunConfig(seed=0, backend="local", system="etcd", workload="etcd-leases"),
    "etcd-auth": RunConfig(seed=0, backend="local", system="etcd", workload="etcd-auth"),
    "etcd-expiry": RunConfig(seed=0, backend="local", system="etcd", workload="etcd-expiry"),
    "nats-expiry": RunConfig(seed=0, backend="local", system="nats", workload="nats-expiry"),
    "nats-streams": RunConfig(seed=0, backend="local", system="nats", workload="nats-streams"),
    "rheakv": RunConfig(
        seed=0, backend="local", nodes=3, system=str(EXAMPLES / "rheakv" / "rheakv.toml"), options={"storage": "Memory"}
    ),
}


def recorded(path: Path) -> list[dict[str, Any]]:
    """Return the runs in a file of figures."""
    return list(map(json.loads, path.read_text().splitlines())) if path.exists() else []


def measure(path: Path, store: Path, names: Sequence[str], seeds: Sequence[int]) -> None:
    """Make the runs that the file lacks, and add them."""
    done = {(run["system"], run["seed"]) for run in recorded(path)}
    for name in names:
        config = SYSTEMS[name]
        make(config.system, config.options).prepare()
        for seed in (seed for seed in seeds if (name, seed) not in done):
            with OtherLoad() as load:
                began = time.monotonic()
                run = make_run(replace(config, seed=seed), name, store)
                row = load.stamp({"system": name, **run, "seconds": round(time.monotonic() - began, 1)})
            add_row(path, row)
            print(json.dumps(row), file=sys.stderr)


def compare(other: Path, store: Path, name: str, seeds: Sequence[int]) -> Iterator[str]:
    """Yield a line for each run of this checkout and the other one, then the ratio for the seeds that both passed."""
    config = SYSTEMS[name]
    make(config.system, config.options).prepare()
    pythons = [("other", str(other.resolve() / ".venv" / "bin" / "python")), ("this", sys.executable)]
    pairs: list[dict[str, float]] = []
    for seed in seeds:
        valid_s: dict[str, float] = {}
        for version, python in pythons:
            began = time.monotonic()
            try:
                valid = make_run(replace(config, seed=seed), name, store / version, python)["valid"]
            except NoVerdict as error:
                valid = f"no verdict ({error.reason})"
            seconds = time.monotonic() - began
            yield f"{name}, seed {seed}, {version} version: {seconds:.1f} s, valid: {valid}"
            if valid is True:
                valid_s[version] = seconds
        if len(valid_s) == len(pythons):
            pairs.append(valid_s)
        pythons.reverse()  # so that neither version always has the warmer machine
    if not pairs:
        yield f"{name}: no seed was valid in both versions"
        return
    this_s, other_s = (statistics.mean(pair[version] for pair in pairs) for version in ("this", "other"))
    yield f"{name}: {this_s:.1f} s against {other_s:.1f} s, mean of {len(pairs)}; ratio {this_s / other_s:.2f}"


def table(runs: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the lines of a Markdown table with a row for each system that has runs."""
    yield from ("| system | valid | unknown | invalid | median | longest |", "|---|---|---|---|---|---|")
    for name in dict.fromkeys(run["system"] for run in runs):
        verdicts = [run["valid"] for run in runs if run["system"] == name]
        seconds = [run["seconds"] for run in runs if run["system"] == name]
        valid, invalid = verdicts.count(True), verdicts.count(False)
        counts = f"{valid} | {len(verdicts) - valid - invalid} | {invalid}"
        yield f"| {name} | {counts} | {statistics.median(seconds):.1f} s | {max(seconds):.1f} s |"


def main() -> int:
    """Make the missing runs, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, default=FIGURES, metavar="FILE")
    parser.add_argument("--only", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--runs", type=int, choices=range(1, len(SEEDS) + 1), help="fewer runs of each system")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    parser.add_argument("--beside", type=Path, metavar="CHECKOUT", help="compare the time with that of another version")
    asked = parser.parse_args()
    if asked.beside:
        with tempfile.TemporaryDirectory(prefix="capsize-sound-") as folder:
            for name in asked.only:
                for line in compare(asked.beside, asked.store or Path(folder), name, SEEDS[: asked.runs]):
                    print(line, flush=True)
        return 0
    if not asked.table:
        with tempfile.TemporaryDirectory(prefix="capsize-sound-") as folder:
            measure(asked.figures, asked.store or Path(folder), asked.only, SEEDS[: asked.runs])
    print("\n".join(table(recorded(asked.figures))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
