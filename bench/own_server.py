"""Measure what default runs find in a server that is plugged in as a user's own, from bench/planted.

    python bench/own_server.py raftkv --figures FILE                 # up to three default runs for each bug
    python bench/own_server.py raftkv --figures FILE --seconds 0     # only one
    python bench/own_server.py raftkv --figures FILE --campaign      # and the rest of a default campaign
    python bench/own_server.py raftkv --figures FILE --control 6     # six default runs of the server without a bug
    python bench/own_server.py raftkv --figures FILE --table         # only print what FILE holds
    python bench/own_server.py raftkv --figures FILE --set second    # a later set of bugs, not the first
    python bench/own_server.py raftkv --figures FILE --liveness-of FIRST --without election_s

Each run adds a line to FILE, so the same command continues after an interruption. A bug counts as found if a run is
invalid. A campaign begins with the first default run; its later runs are made only while it has found nothing.

`--liveness-of` takes only the liveness bugs that the runs in FIRST found: it repeats those runs, and then the other
default runs. `--without` removes keys from a copy of system.toml, such as hooks.
"""

import argparse
import json
import math
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from default_runs import SEEDS, NoVerdict, campaign_of, make_run
from other_load import OtherLoad, add_row

from capsize.cluster.loading.find import load
from capsize.config import RunConfig

PLANTED = Path(__file__).resolve().parent.parent / "bench" / "planted"
SERVERS = ("raftkv", "hashikv")
WITH_CLASS = ("leased", "brook")
"""These have a Spec class, and run with three nodes."""
SETS = ("first", "second", "third", "fourth")
NO_BUG = "none"
NOT_FOUND, NOT_MEASURED = "not found", "not measured"


def planted_bugs(server: str, bug_set: str = "first", planted: Path = PLANTED) -> list[dict[str, str]]:
    """Return one set of the server's bugs.json. A bug that names no set belongs to the first."""
    bugs = json.loads((planted / server / "bugs.json").read_text())
    return [bug for bug in bugs if bug.get("set", "first") == bug_set]


def default_runs(server: str, bug: str, seeds: Sequence[int] = SEEDS) -> list[RunConfig]:
    """Return the runs of `capsize run` with these seeds."""
    config = RunConfig(seed=0, system=str(PLANTED / server / "system.toml"), backend="local", options={"bug": bug})
    if server in WITH_CLASS:
        system = str(PLANTED / server / "capsize-tests" / "system.toml")
        config = replace(config, system=system, workload=load(system).workloads[0])
    return [replace(config, seed=seed) for seed in seeds]


def campaign_runs(server: str, bug: str) -> list[RunConfig]:
    """Return the runs of `capsize campaign --seed 1`."""
    return campaign_of(default_runs(server, bug)[0])


def copy_without(server: str, keys: Sequence[str], folder: Path, patch: Path | None = None) -> Path:
    """Copy the server into `folder`, apply `patch`, remove keys from its system.toml, and return that file."""
    path = Path(shutil.copytree(PLANTED / server, folder / server)) / "system.toml"
    if patch is not None:
        subprocess.run(["git", "apply", str(patch)], cwd=path.parent, check=True)
    for key in keys:
        text, removed = re.subn(rf"(?m)^{re.escape(key)} *=.*\n", "", path.read_text())
        if not removed:
            raise SystemExit(f"--without: the system.toml of {server} has no key {key!r}")
        path.write_text(text)
    return path


class Figures:
    """The recorded runs, one JSON object a line. The adapter's `option` switches a bug on."""

    def __init__(self, path: Path, store: Path, python: str = sys.executable, option: str = "bug") -> None:
        self.path, self.store, self.python, self.option = path, store, python, option
        self.runs: list[dict[str, Any]] = list(map(json.loads, path.read_text().splitlines())) if path.exists() else []

    def of(self, config: RunConfig) -> dict[str, Any] | None:
        """Return the record of a run; None if it was not made."""
        wanted = config.options[self.option], config.faults[0], config.seed
        return next((run for run in self.runs if (run["bug"], run["faults"], run["seed"]) == wanted), None)

    def make(self, config: RunConfig, parts: Sequence[Sequence[str]] = ((),)) -> dict[str, Any]:
        """Return the record of a run, after making it if necessary.

        `parts` splits its tests into groups, which are played until one fails. An empty group means all tests.
        """
        if known := self.of(config):
            return known
        bug = config.options[self.option]
        with OtherLoad() as others:
            began = time.monotonic()
            result: dict[str, Any] = {}
            try:
                for tests in parts:
                    if result.get("valid") is not False:
                        result = make_run(replace(config, stop_at_anomaly=True), bug, self.store, self.python, tests)
            except NoVerdict:
                result = {"faults": config.faults[0], "seed": config.seed, "valid": "no verdict"}
            run = others.stamp({"bug": bug, **result, "seconds": round(time.monotonic() - began, 1)})
        self.runs.append(run)
        add_row(self.path, run)
        print(json.dumps(run), file=sys.stderr)
        return run

    def make_until_found(self, configs: Sequence[RunConfig], seconds: float = math.inf) -> None:
        """Make one run after the other, until one is invalid, or another as long would not fit into `seconds`."""
        for config in configs:
            run = self.make(config)
            seconds -= run.get("seconds", 0)
            if run["valid"] is False or seconds < run.get("seconds", 0):
                return

    def cell(self, configs: Sequence[RunConfig]) -> str:
        """Return which of these runs found what."""
        for number, config in enumerate(configs, start=1):
            run = self.of(config)
            if run is None:
                return NOT_MEASURED
            if run["valid"] is False:
                return f"run {number}: {', '.join(run['anomalies']) or 'invalid'}"
        return NOT_FOUND


def liveness_runs(first: Figures, server: str, bugs: Sequence[dict[str, str]]) -> dict[str, list[RunConfig]]:
    """Return for each liveness bug that `first` found the runs that did so, and then the other default runs."""
    series: dict[str, list[RunConfig]] = {}
    for name in (bug["name"] for bug in bugs if bug["kind"] == "liveness"):
        defaults = default_runs(server, name)
        configs = [*defaults, *campaign_runs(server, name)[1:]]
        if found := [config for config in configs if (run := first.of(config)) and run["valid"] is False]:
            series[name] = found + [config for config in defaults if config not in found]
    return series


def table(figures: Figures, server: str, bugs: Sequence[dict[str, str]]) -> Iterator[str]:
    """Yield the lines of a Markdown table with each bug, and the sums."""
    yield from ("| bug | kind | three default runs | default campaign |", "|---|---|---|---|")
    cells = [[figures.cell(runs(server, bug["name"])) for runs in (default_runs, campaign_runs)] for bug in bugs]
    for bug, (by_runs, by_campaign) in zip(bugs, cells, strict=True):
        yield f"| `{bug['name']}` | {bug.get('kind', '')} | {by_runs} | {by_campaign} |"
    by_runs, by_campaign = map(_total, zip(*cells, strict=True))
    yield f"| found, of {len(bugs)} | | {by_runs} | {by_campaign} |"


def _total(column: Sequence[str]) -> str:
    return NOT_MEASURED if NOT_MEASURED in column else str(len(column) - column.count(NOT_FOUND))


def main() -> int:
    """Make the missing runs, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", choices=(*SERVERS, *WITH_CLASS))
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--set", choices=SETS, default="first", help="which bugs to measure")
    parser.add_argument("--campaign", action="store_true")
    parser.add_argument("--control", type=int, default=0, metavar="RUNS")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    parser.add_argument("--liveness-of", type=Path, metavar="FIRST")
    parser.add_argument("--without", nargs="+", metavar="KEY")
    parser.add_argument("--python", default=sys.executable, help="the Python that has another release of capsize")
    parser.add_argument("--seconds", type=float, default=math.inf, help="the time for each bug")
    asked = parser.parse_args()
    patch = next((PLANTED / asked.server).glob(f"{asked.set}.patch"), None)
    with tempfile.TemporaryDirectory(prefix="capsize-own-server-") as folder:
        copy = copy_without(asked.server, asked.without or (), Path(folder), patch) if asked.without or patch else None
        bugs = planted_bugs(asked.server, asked.set, PLANTED if copy is None else Path(folder))
        if not bugs:
            parser.error(f"--set: {asked.server} has no {asked.set} set of bugs")
        series = [default_runs(asked.server, bug["name"]) for bug in bugs]
        series += [campaign_runs(asked.server, bug["name"]) for bug in bugs if asked.campaign]
        if asked.control:
            series = [[config] for config in default_runs(asked.server, NO_BUG, range(1, asked.control + 1))]
        again = liveness_runs(Figures(asked.liveness_of, Path()), asked.server, bugs) if asked.liveness_of else None
        if again is not None:
            series = list(again.values())
        if copy is not None:
            series = [[replace(config, system=str(copy)) for config in configs] for configs in series]
        figures = Figures(asked.figures, asked.store or Path(folder), asked.python)
        for configs in [] if asked.table else series:
            figures.make_until_found(configs, asked.seconds)
    if again is None:
        print("\n".join(table(figures, asked.server, bugs)))
    else:
        print("| bug | found |\n|---|---|")
        print("\n".join(f"| `{name}` | {figures.cell(configs)} |" for name, configs in again.items()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
