"""How well simulations and hunts use their workers (`measure.py workers`)."""

from __future__ import annotations

import json
import random
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from capsize.campaign.batches import Groups, group_size
from capsize.campaign.hunt.loop import Hunt, Limits
from capsize.campaign.testbeds.simulated import SimulatedCore, simulated_testbed
from capsize.campaign.testbeds.testbed import Testbed
from capsize.campaign.trial import Trial, TrialResult

RUN_S = (0.2, 1.2)
"""How long a stand-in takes for a trial: on average as long as the reference Raft."""


def simulate_s(workers: int, runs: int) -> tuple[float, dict[str, Any]]:
    """Return the wall time of a whole `capsize simulate`, and its answer."""
    options = ["--runs", str(runs), "--seed", "0", "--workers", str(workers), "--json"]
    began = time.monotonic()
    done = subprocess.run([sys.executable, "-m", "capsize", "simulate", *options], capture_output=True, check=True)
    return time.monotonic() - began, json.loads(done.stdout) | {"seconds": None}


@dataclass(frozen=True)
class Sleeping(Testbed):
    """Generates the trials of the reference Raft, and sleeps instead of running them."""

    core: SimulatedCore
    spans: list[tuple[float, float]] = field(default_factory=list[tuple[float, float]])

    @property
    def about(self) -> str:
        return "a stand-in"

    @property
    def faults(self) -> tuple[str, ...]:
        return self.core.faults

    def generate(self, seed: int) -> Trial:
        return self.core.generate(seed)

    def command(self, trial: Trial, folder: Path) -> str:
        return self.core.command(trial, folder)

    def execute(self, trial: Trial) -> TrialResult:
        began, run_s = time.monotonic(), random.Random(trial.seed).uniform(*RUN_S)
        time.sleep(run_s)
        self.spans.append((began, began + run_s))
        return TrialResult(trial, True)

    def execute_all(self, trials: Sequence[Trial]) -> list[TrialResult]:
        return list(map(self.execute, trials))


@dataclass(frozen=True)
class Threads:
    """Stand-in workers."""

    pool: ThreadPoolExecutor
    size: int

    def submit(self, task: Any, given: Any) -> Future[Any]:
        return self.pool.submit(task.execute, given)

    def end(self, by: str) -> None:
        pass


def busy_share(folder: Path, workers: int, seconds: float = 30.0) -> float:
    """Return the share of the time of a real `Hunt` in which its stand-in workers were busy."""
    testbed = Sleeping(simulated_testbed("raft"))
    with (
        ThreadPoolExecutor(workers) as pool,
        closing(Groups(Threads(pool, 2 * workers), max_size=group_size("raft"))) as groups,
    ):
        end = time.monotonic() + seconds
        Hunt(folder, testbed, seed=1, asked={}).run(Limits(seconds), groups)
    return sum(min(stop, end) - start for start, stop in testbed.spans if start < end) / (workers * seconds)
