"""Runs of stored trials. Unlike a seed, a trial shows the same thing when the generator changes."""

from __future__ import annotations

import json
from pathlib import Path

from simulated import Simulated, executed

from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import Trial

OWN = Path(__file__).with_name("trials")
GOLDEN = Path(__file__).parents[2] / "golden" / "trials"


def trial_path(mutant: str, case: str | None = None) -> Path:
    """Return `trials/MUTANT--CASE.json`; without a case, the path of the mutant's golden trial.

    In the case "short-faults" no fault outlasts the schedule; in "lasting-faults" some may.
    """
    return GOLDEN / f"{mutant}.json" if case is None else OWN / f"{mutant}--{case}.json"


def stored_trial(mutant: str, case: str | None = None) -> Trial:
    """Return the trial at `trial_path`."""
    return Trial.from_json(json.loads(trial_path(mutant, case).read_text()))


def stored_run(mutant: str, case: str | None = None) -> Simulated:
    """Return the run of the trial at `trial_path`."""
    testbed = simulated_testbed("raft", fixed={"mutant": "" if mutant == "clean" else mutant})
    return executed(testbed.start(stored_trial(mutant, case)))
