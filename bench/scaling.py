"""How well simulations and hunts use their workers (`measure.py workers`)."""

import json
import pickle
import random
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import TrialResult

RUN_S = (0.2, 1.2)
"""How long a stand-in takes for a trial: on average as long as the reference Raft."""


def simulate_s(workers: int, runs: int) -> tuple[float, dict[str, Any]]:
    """Return the wall time of a whole `capsize simulate`, and its answer."""
    options = ["--runs", str(runs), "--seed", "0", "--workers", str(workers), "--json"]
    began = time.monotonic()
    done = subprocess.run([sys.executable, "-m", "capsize", "simulate", *options], capture_output=True, check=True)
    return time.monotonic() - began, json.loads(done.stdout) | {"seconds": None}


@dataclass(frozen=True)
class StandIns:
    """Workers that sleep instead of simulating. Tasks and results are pickled, as for processes."""

    pool: ThreadPoolExecutor
    size: int
    spans: list[tuple[float, float]] = field(default_factory=list[tuple[float, float]])

    def submit(self, task: Any, given: Any) -> Future[Any]:
        return self.pool.submit(self._sleep, pickle.dumps((task, given)))

    def _sleep(self, request: bytes) -> list[TrialResult]:
        _, trials = pickle.loads(request)
        began, busy_s = time.monotonic(), sum(random.Random(trial.seed).uniform(*RUN_S) for trial in trials)
        time.sleep(busy_s)
        self.spans.append((began, began + busy_s))
        return [TrialResult(trial, True) for trial in trials]

    def end(self, by: str) -> None:
        pass


def busy_share(folder: Path, workers: int, seconds: float = 30.0) -> float:
    """Return the share of the time of a real `Hunt` in which its stand-in workers were busy."""
    testbed = simulated_testbed("raft", nodes=5)  # without scripts, which are played once before a hunt begins
    with ThreadPoolExecutor(workers) as pool:
        stand_ins, end = StandIns(pool, 2 * workers), time.monotonic() + seconds
        run_hunt(Hunt(folder, testbed, seed=1, asked={}), Limits(seconds), stand_ins)
    return sum(min(stop, end) - start for start, stop in stand_ins.spans if start < end) / (workers * seconds)
