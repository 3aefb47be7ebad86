"""Simulates the Raft library of a run's system while the run goes on: `python -m capsize.campaign.library_runs FOLDER`.

`capsize.run.library_process` starts this program for each run whose faults the user did not choose. It writes the sums
to `library.json` in the run's folder after each batch of runs, in the form of `capsize simulate --json`. The first
invalid run ends it, and is kept in the folder `library`, with a report of its own.
"""

from __future__ import annotations

import ctypes
import os
import shlex
import signal
import sys
from collections import Counter
from contextlib import suppress
from itertools import count, islice
from pathlib import Path
from typing import Any, NoReturn

import psutil

from capsize.campaign.testbeds.library import BATCH_SIZE, simulated_library
from capsize.campaign.testbeds.simulated import SimulatedCore, close
from capsize.campaign.trial import ScriptTrial, Trial, TrialResult
from capsize.config import RunConfig
from capsize.errors import CapsizeError, in_words
from capsize.history import store
from capsize.run.library_process import DONE, FOLDER, RUNS, SUMS
from capsize.seed import stream

IDLE_NICENESS = 19
"""The priority of the simulation: the cluster comes first."""
SCRIPTS_EVERY = 4
"""Every n-th batch plays scripts with a fault, after the first batches have played each script as it is."""
SIGNAL_WHEN_PARENT_ENDS = 1
"""PR_SET_PDEATHSIG of Linux's prctl."""


def main(folder: Path, parent: int) -> None:
    """Simulate until the parent ends."""
    _end_with(parent)
    simulate(folder)


def simulate(folder: Path) -> None:
    """Simulate until enough runs are done or one is invalid. An error ends up in the file, too."""
    config = RunConfig.from_json(store.read_json(folder / store.RUN)["config"])
    sums: dict[str, Any] = {"version": store.VERSION, "command": "simulate"}
    try:
        testbed = simulated_library(config.system, config.options)
        _lower_priority(testbed)
        try:
            _simulate(testbed, stream(config.seed, "library").randrange(1, 1 << 31), folder, sums)
        finally:
            close(testbed.core)
    except CapsizeError as error:
        sums["error"] = str(error)
    except Exception as error:  # a bug of capsize or of an adapter must not hide the real run
        sums["error"] = f"unexpected error: {in_words(error)}"
    store.write_json(folder / SUMS, {**sums, DONE: True})


def _simulate(testbed: SimulatedCore, first: int, folder: Path, sums: dict[str, Any]) -> None:
    """Play the scripts and generate random runs, in turn."""
    figures = Counter[str]()
    found: list[dict[str, Any]] = []
    invalid: TrialResult | None = None
    scripted = testbed.first_trials()
    generated = played = 0
    plain = True
    for turn in count():
        trials = list(islice(scripted, BATCH_SIZE)) if plain or turn % SCRIPTS_EVERY == 0 else []
        plain = bool(trials) and not _has_fault(trials[-1])
        played += len(trials)
        if not trials:
            trials = [testbed.generate(first + number) for number in range(generated, generated + BATCH_SIZE)]
            generated += BATCH_SIZE
        for result in testbed.execute_all(trials):
            figures.update(result.figures)
            if result.valid is not True:
                found.append(result.summary)
            if result.valid is False:
                invalid = invalid or result
        sums |= {
            "core": testbed.about,
            "first_seed": first,
            "runs": generated + played,
            **figures,
            "found": found,
            "repeat": shlex.join([*testbed.simulate, "--seed", str(first), "--runs", str(generated)]),
            "report": None,
        }
        if invalid is not None:
            sums["repeat"] = testbed.repeat(invalid.trial)
        store.write_json(folder / SUMS, sums)
        if generated >= RUNS or invalid is not None:
            break
    if invalid is not None:
        testbed.keep(invalid.trial, folder / FOLDER, sums["repeat"])
        sums["report"] = f"{FOLDER}/{store.REPORT}"


def _has_fault(trial: Trial) -> bool:
    return isinstance(trial, ScriptTrial) and bool(trial.injected)


def _lower_priority(testbed: SimulatedCore) -> None:
    """From now on, run only when a processor is idle: even with a low priority, the cluster's answers are delayed."""
    close(testbed.core)  # the driver starts again with this priority, too
    psutil.Process().nice(IDLE_NICENESS)
    if sys.platform == "linux":
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def _end_with(parent: int) -> None:
    """Let this process end when its parent does, even if that one is killed."""

    def end(number: int, frame: object) -> NoReturn:
        if sys.platform == "linux":
            with suppress(OSError):  # on a busy machine, it would not get the time to end
                os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        sys.exit(128 + number)

    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the run, which ends this process
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(SIGNAL_WHEN_PARENT_ENDS, signal.SIGTERM)
    if os.getppid() != parent:
        sys.exit(0)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
