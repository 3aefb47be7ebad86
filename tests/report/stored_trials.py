"""Runs of stored trials. Unlike a seed, a trial shows the same thing when the generator changes."""

from __future__ import annotations

import json
from pathlib import Path

from simulated import Simulated, executed

from capsize.campaign.testbeds.simulated import simulated_testbed
from capsize.campaign.trial import Trial

OWN = Path(__file__).with_name("trials")
GOLDEN = Path(__file__).parents[1] / "golden" / "trials"


def stored_run(mutant: str, case: str | None = None) -> Simulated:
    """Return the run of `trials/MUTANT--CASE.json`; without a case, that of the mutant's golden trial."""
    path = GOLDEN / f"{mutant}.json" if case is None else OWN / f"{mutant}--{case}.json"
    testbed = simulated_testbed("raft", fixed={"mutant": "" if mutant == "clean" else mutant})
    return executed(testbed.start(Trial.from_json(json.loads(path.read_text()))))
