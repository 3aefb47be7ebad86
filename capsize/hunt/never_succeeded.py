"""Notices a kind of request that never succeeds, such as changes of members, over the runs of a hunt or a simulation.

One such run only proves too little. Several, without any success, are a finding: a hunt shrinks it like any other,
and so shows which faults and settings it takes.
"""

from dataclasses import replace

from capsize.analysis.simulation.health import NEVER
from capsize.run.trial import TrialResult

MIN_RUNS = 5
"""A finding needs this many runs in which the request failed even after all faults were healed."""


class NeverSucceeded(dict[str, int | None]):
    """For each kind of request, the number of runs in which it never succeeded; None once it has in any run."""

    def add(self, result: TrialResult) -> None:
        """Count a run."""
        self.update(dict.fromkeys(result.succeeded))
        for kind in result.never_succeeded:
            runs = self.get(kind, 0)
            if runs is not None:
                self[kind] = runs + 1

    @property
    def kinds(self) -> dict[str, int]:
        """The kinds that succeeded in no run, with the number of runs that sent them."""
        return {kind: runs for kind, runs in self.items() if runs is not None and runs >= MIN_RUNS}

    def as_invalid(self, result: TrialResult) -> TrialResult | None:
        """Return the run as an invalid one if it sent one of `kinds`, else None. Its trial then requires a success."""
        kind = next((kind for kind in result.never_succeeded if kind in self.kinds), None)
        if kind is None:
            return None
        trial = replace(result.trial, options={**result.trial.options, "must_succeed": kind})
        return replace(result, trial=trial, valid=False, alarms=(f"{NEVER}-{kind}",))
