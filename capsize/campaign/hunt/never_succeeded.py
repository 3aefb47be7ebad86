"""Notices a kind of request that never succeeds, such as changes of members, over the runs of a hunt or a simulation.

One such run only proves too little. Several, without any success, are a finding: a hunt shrinks it like any other,
and so shows which faults and settings it takes.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from capsize.campaign.trial import TrialResult
from capsize.simulator.judge import NEVER

RUNS = 5
"""So many runs must have asked a healed cluster in vain."""


class NeverSucceeded:
    """Counts in `kept`, a JSON object: for each kind the runs without a success, or None once one had one."""

    def __init__(self, kept: dict[str, Any]) -> None:
        self._runs = kept

    def add(self, result: TrialResult) -> None:
        """Count a run."""
        self._runs.update(dict.fromkeys(result.succeeded))
        for kind in result.fruitless:
            if self._runs.setdefault(kind, 0) is not None:
                self._runs[kind] += 1

    @property
    def kinds(self) -> dict[str, int]:
        """The kinds that succeeded in no run, with the number of runs that asked for them."""
        return {kind: runs for kind, runs in self._runs.items() if runs is not None and runs >= RUNS}

    def accused(self, result: TrialResult) -> TrialResult | None:
        """Return the run as a finding, if it lacks a kind of request that all runs lacked. Its trial repeats that."""
        kind = next((kind for kind in result.fruitless if kind in self.kinds), None)
        if kind is None:
            return None
        trial = replace(result.trial, options={**result.trial.options, "must_succeed": kind})
        return replace(result, trial=trial, valid=False, alarms=(f"{NEVER}-{kind}",))
