"""The Raft library of the tested system, simulated beside a run with the processor time that the cluster leaves free.

Bugs in votes and log conflicts need rare moments on real nodes, and show within seconds in virtual time. A separate
process simulates the library and writes `library.json`, which `analysis/library_verdict.py` reads.
"""

from __future__ import annotations

import math
import os
import signal
import subprocess
import sys
from pathlib import Path

from capsize.analysis.library_verdict import FOLDER, MIN_RUNS, SUMS, find_invalid_run, read_results
from capsize.supervisor import Part, Reporter, SupervisedThread
from capsize.waiter import Waiter

__all__ = ["DONE", "FOLDER", "RUNS", "SUMS", "LibrarySimulation"]

DONE = "done"
RUNS = 160
"""The most generated runs beside a real one; scripts do not count."""
MORE_RUNS_TIMEOUT_S = 5.0
"""How long a run waits for the simulation to reach `MIN_RUNS`."""
EXPLANATION_TIMEOUT_S = 20.0
"""How long a run waits for the explanation of an invalid simulated run."""
POLL_S = 0.1


class LibrarySimulation:
    """The process that simulates the library, started with the load and ended before the run is checked.

    It runs `python -m MODULE FOLDER PID`, and must end when the process PID does.
    """

    def __init__(self, module: str, folder: Path) -> None:
        self.folder = folder
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(path or str(Path.cwd()) for path in sys.path)}
        argv = [sys.executable, "-m", module, str(folder), str(os.getpid())]
        self._process = subprocess.Popen(
            argv, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        self._is_ended = False
        SupervisedThread("library", self._watch).start()

    def _watch(self) -> None:
        code = self._process.wait()
        if not self._is_ended and code not in (0, -signal.SIGINT, -signal.SIGTERM):  # these signals also end the run
            Reporter()(Part.WATCHER, f"capsize's process that simulates the library ended with code {code}")

    def finish(self, waiter: Waiter) -> None:
        """Wait a little if there are too few runs, or if a finding is being explained; then end the process."""
        began_s = waiter.now_s()

        def is_over() -> bool:
            return self._process.poll() is not None or waiter.now_s() - began_s >= self._timeout_s()

        waiter.until(is_over, math.inf, "the simulation of the library", every_s=POLL_S)
        self.end()

    def _timeout_s(self) -> float:
        results = read_results(self.folder)
        if find_invalid_run(results) is not None:
            return EXPLANATION_TIMEOUT_S
        return MORE_RUNS_TIMEOUT_S if 0 < results.get("runs", 0) < MIN_RUNS else 0.0

    def end(self) -> None:
        """End the process. Safe at any time, and more than once."""
        self._is_ended = True
        if self._process.poll() is None:
            self._process.terminate()
            try:
                self._process.wait(1.0)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()
