"""The runs that a user makes first, for benchmarks that make and record them one by one."""

import json
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.run.campaign import matrix
from capsize.test.origin.provenance import commit

SEEDS = (1, 2, 3)
RUN_TIMEOUT_S = 1200


class NoVerdict(SystemExit):
    """A run ended with an error; `reason` is the first clause of capsize's message."""

    def __init__(self, argv: list[str], done: subprocess.CompletedProcess[str]) -> None:
        super().__init__(f"{' '.join(argv)}: exit {done.returncode}: {done.stderr}")
        self.reason = done.stderr.rpartition("capsize: ")[2].partition(";")[0].strip()


def campaign_of(base: RunConfig) -> list[RunConfig]:
    """Return the runs of a default campaign that begins with the run `base`."""
    runs = len(DEFAULT_RUNS)
    return matrix(base, systems=[base.system], workloads=[base.workload], faults=[(DEFAULT,)], runs=runs)


def make_run(
    config: RunConfig, name: str, store: Path, python: str = sys.executable, tests: Iterable[str] = ()
) -> dict[str, Any]:
    """Make a run with the capsize that `python` has installed, and return what a benchmark records of it."""
    answer = run_command(config, name, store, python, tests)
    return record_of(config, answer["valid"], {anomaly["name"] for anomaly in answer["anomalies"]})


def run_command(
    config: RunConfig, name: str, store: Path, python: str = sys.executable, tests: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the answer of `capsize run --json`; with `tests`, of only these. Raises NoVerdict."""
    flags = {
        "system": config.system,
        "backend": config.backend,
        "faults": config.faults[0],
        "seed": config.seed,
        "name": name,
        "store": store,
    }
    argv = [python, "-P", "-m", "capsize", "run", "--json", "--quiet"]
    argv += [f"--{flag}={value}" for flag, value in flags.items()]
    argv += [f"--opt={key}={value}" for key, value in config.options.items()]
    for field in ("workload", "nodes", "concurrency", "rate"):  # one that is named would apply to every test
        if (value := getattr(config, field)) != getattr(RunConfig(seed=0), field):
            argv.append(f"--{field}={value}")
    argv += ["--stop-at-anomaly"] if config.stop_at_anomaly else []
    argv += [word for test in tests for word in ("-k", test)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False)
    answer: dict[str, Any] = json.loads(done.stdout or "{}")
    if "valid" not in answer:
        raise NoVerdict(argv, done)
    return answer


def record_of(config: RunConfig, valid: bool | str | None, anomalies: Iterable[str] = ()) -> dict[str, Any]:
    """Return what a benchmark records of a run."""
    return {
        "faults": config.faults[0],
        "seed": config.seed,
        "valid": valid,
        "anomalies": sorted(anomalies),
        "commit": commit(),
    }
