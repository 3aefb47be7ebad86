"""Decides by the rules of `capsize replay` whether one of several bugs in a driver is fixed."""

import time
from contextlib import closing
from itertools import islice

from capsize.finding.confirmation import Replay, weigh
from capsize.finding.file import Finding
from capsize.finding.fresh_seeds import run_fresh_seeds
from capsize.finding.outcome import observe_trial
from capsize.finding.reproducer import SimulatedReproducer
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import TrialResult
from capsize.run.workers import InProcess


def check_fix(finding: Finding, testbed: SimulatedCore, spare_seeds: int, deadline_s: float) -> TrialResult | bool:
    """Return a fresh seed that still shows the bug, or else whether the bug has had all its clean runs.

    A run that shows another bug is skipped, and `spare_seeds` make up for those. `deadline_s` is a monotonic time.
    """
    assert isinstance(finding.reproducer, SimulatedReproducer)
    replay = Replay(finding, has_changed=True)
    with closing(run_fresh_seeds(finding.reproducer, testbed, InProcess())) as results:
        for result in islice(results, spare_seeds + (replay.needed or 0)):
            outcome = observe_trial(finding.anomaly, result)
            if outcome.came_back:
                return result
            if not outcome.unrelated:
                replay.add(weigh(outcome, finding))
            if replay.is_settled or time.monotonic() >= deadline_s:
                break
    return replay.passes and not finding.rate_is_outdated
