"""The rules by which runs confirm a fix. They are the same for real and simulated findings.

A fix is confirmed if the program has changed, no run failed or may have failed, and so many runs gave the bug its
chance that luck does not explain them.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import Outcome
from capsize.campaign.finding.removed_points import RemovedPoints
from capsize.campaign.finding.scenario import RealScenario
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.verdict import Validity
from capsize.text.formatting import count

MAX_DOUBTFUL = 8
"""After this many runs in a row that prove nothing, more are unlikely to help."""
MIN_FAULTS, MIN_ANSWERS = 0.5, 0.25
"""A clean run needs these shares of what a failure usually took. They leave room for a fix that costs speed."""
UNCHANGED_FACTOR = 3
"""An unchanged program gets this many times the runs of a fixed one to show its bug again."""


@dataclass(slots=True)
class Replay:
    """The runs of one finding so far, and what they prove."""

    finding: Finding
    has_changed: bool = False
    """Whether program or settings are known, or declared, to differ from those of the finding."""
    failed_before: bool = False
    """Whether the same program showed the anomaly in an earlier replay."""
    runs: int = 0
    clean: int = 0
    """The runs that count toward a fix, including `clean_before`."""
    clean_before: int = 0
    """Those of earlier replays of the same program, whose time ended."""
    doubtful: int = 0
    doubtful_in_a_row: int = 0
    last: Outcome | None = None
    uncounted: Outcome | None = None
    """The first run that may show the bug; without one, the latest run that does not count."""
    ended_by: str | None = None
    seconds: float = 0.0
    points: RemovedPoints = field(default_factory=RemovedPoints)

    def add_points(self, of_run: KnownPoints) -> None:
        """Take the crash points of the last real run. If a point was only rare, the runs without it prove nothing."""
        if self.has_changed and isinstance(self.finding.scenario, RealScenario):
            removed = set(self.points.removed)
            self.points.add(of_run, self.finding.scenario.schedule)
            if removed.difference(self.points.removed):
                self.clean = self.clean_before = 0

    def add_exact(self, outcome: Outcome) -> None:
        """Take the outcome of a stored trial. It can show the bug, but it does not count toward a fix."""
        self.runs += 1
        self.last = outcome
        self.has_changed |= outcome.differs_from(self.finding.fingerprint)
        if outcome.is_suspect and not self.is_suspect:
            self.uncounted = outcome

    def add(self, outcome: Outcome) -> None:
        """Take the outcome of a real run, or of a fresh seed."""
        self.add_exact(outcome)
        if self.anomaly is not None:
            return
        if outcome.doubt is None:
            self.clean += 1
            self.doubtful_in_a_row = 0
            return
        self.doubtful += 1
        self.doubtful_in_a_row += 1
        if not self.is_suspect:
            self.uncounted = outcome

    @property
    def is_settled(self) -> bool:
        """Whether further runs are of no use."""
        if self.anomaly is not None or self.doubtful_in_a_row >= MAX_DOUBTFUL:
            return True
        if self.needed is None or self.points.needs_more_runs:
            return False
        return self.clean >= self.needed * (1 if self.may_be_fixed else UNCHANGED_FACTOR)

    @property
    def needed(self) -> int | None:
        """The clean runs that confirm a fix; None if no number does."""
        return self.finding.clean_runs_needed

    @property
    def may_be_fixed(self) -> bool:
        """False for a program that is known to have the bug."""
        return self.has_changed and not self.failed_before

    @property
    def is_suspect(self) -> bool:
        """Whether some run may show the bug, although it proves nothing."""
        return self.uncounted is not None and self.uncounted.is_suspect

    @property
    def came_back(self) -> bool:
        """Whether the bug of the finding reproduced."""
        return self.last is not None and self.last.came_back

    @property
    def anomaly(self) -> str | None:
        """The anomaly of the last run. An unrelated one also fails the replay: the system is not sound."""
        names = () if self.last is None else (*self.last.related, *self.last.unrelated)
        return self.finding.anomaly if self.finding.anomaly in names else next(iter(names), None)

    @property
    def valid(self) -> Validity:
        """True if the fix is confirmed, False if a run failed, else "unknown"."""
        if self.anomaly is not None:
            return False
        if self.points.needs_more_runs:
            return "unknown"
        if self.may_be_fixed and not self.is_suspect and self.needed is not None and self.clean >= self.needed:
            return True
        return "unknown"

    @property
    def exit_code(self) -> int:
        """0 if the fix is confirmed, 1 after a failure, else 2."""
        return {True: 0, False: 1, "unknown": 2}[self.valid]


def weigh(outcome: Outcome, finding: Finding) -> Outcome:
    """Return the outcome, with a doubt if the run did not give the bug its usual chances."""
    if outcome.came_back or outcome.doubt is not None:
        return outcome
    return replace(outcome, doubt=_lack_of_chances(outcome, finding))


def _lack_of_chances(outcome: Outcome, finding: Finding) -> str | None:
    for operation in finding.operations:
        if operation not in outcome.served:
            return f"no {operation} operation succeeded, but the anomaly needs one"
    if finding.must_survive not in (None, *outcome.survived):
        return f"the state was not compared at the step `{finding.must_survive}`, which showed the anomaly"
    if not isinstance(finding.scenario, RealScenario):
        return None
    if len(outcome.strikes) < MIN_FAULTS * finding.after_faults:
        landed = count(len(outcome.strikes), "fault")
        return f"only {landed} landed, but the anomaly usually took {finding.after_faults}"
    config = finding.scenario.config
    usual = min(finding.after_answers, round(config.rate * config.time_limit_s))  # a stall prolongs the load
    if outcome.answers < MIN_ANSWERS * usual:
        return f"only {count(outcome.answers, 'operation')} succeeded, but the anomaly usually took {usual:,}"
    return None
