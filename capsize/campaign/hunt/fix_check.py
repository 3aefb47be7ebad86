"""Decides whether a simulated finding is fixed once its own trial passes, by the rules of `capsize replay`."""

from __future__ import annotations

import time
from contextlib import closing
from itertools import islice

from capsize.campaign.finding.confirmation import Replay, weigh
from capsize.campaign.finding.fresh_seeds import run_fresh_seeds
from capsize.campaign.finding.outcome import observe
from capsize.campaign.finding.reproducer import SimulatedReproducer
from capsize.campaign.hunt.finding import MAX_FRESH_SEEDS, HuntFinding
from capsize.campaign.testbeds.simulated import SimulatedCore
from capsize.campaign.trial import TrialResult
from capsize.campaign.workers import InProcess


def check_fix(hunted: HuntFinding, testbed: SimulatedCore, deadline_s: float) -> TrialResult | bool:
    """Return a fresh seed that still shows the bug, or else whether the fix is confirmed.

    A hunt can have several bugs, so a run that shows another one is skipped. `deadline_s` is a monotonic time.
    """
    finding = hunted.finding
    if finding is None or not isinstance(finding.reproducer, SimulatedReproducer):
        return False
    replay = Replay(finding, has_changed=True)
    with closing(run_fresh_seeds(finding.reproducer, testbed, InProcess())) as results:
        for result in islice(results, MAX_FRESH_SEEDS + (replay.needed or 0)):
            outcome = observe(hunted.name, result, hunted.folder)
            if outcome.came_back:
                return result
            if not outcome.unrelated:
                replay.add(weigh(outcome, finding))
            if replay.is_settled or time.monotonic() >= deadline_s:
                break
    return replay.valid is True
