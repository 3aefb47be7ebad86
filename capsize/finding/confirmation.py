"""The rules by which runs confirm a fix. They are the same for real and simulated findings.

A fix is confirmed if the program has changed, no run failed or may have failed, and so many runs could have triggered
the bug that luck does not explain why they passed. A run counts only if its history shows the faults and conditions
with which the finding's failure rate was measured.
"""

from collections import Counter
from dataclasses import dataclass, field, replace

from capsize.finding.file import UNMEASURED_FRESH_SEEDS, Finding
from capsize.finding.outcome import Outcome, Strike
from capsize.finding.point_evidence import MIN_FAULTS, PointEvidence, action_of
from capsize.finding.progress import UnreachedPlay
from capsize.finding.reproducer import RealReproducer
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.verdict import Validity
from capsize.nemesis.schedule import Schedule
from capsize.run.candidate import is_scenario
from capsize.text.formatting import count
from capsize.version import __version__

MAX_DOUBTFUL = 8
"""After this many runs in a row that prove nothing, more are unlikely to help."""
MAX_UNREACHED = 2
"""If the first runs reach the finding's scenario in none of their rounds, it cannot be reached here."""
MIN_ANSWERS = 0.25
"""A clean run needs this share of the answers that usually preceded a failure; a fix may slow the server down."""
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
    unreached: int = 0
    """The runs that reached a scenario of the finding in none of its rounds."""
    last: Outcome | None = None
    uncounted: Outcome | None = None
    """The first run that may show the bug; without one, the latest run that does not count."""
    ended_by: str | None = None
    seconds: float = 0.0
    points: PointEvidence = field(init=False)

    def __post_init__(self) -> None:
        self.points = PointEvidence(self.finding, self.needed or 0)

    def next_reproducer(self) -> RealReproducer:
        """Return the setup of the next real run, chosen so that it adds the evidence that is still missing."""
        reproducer = self.finding.reproducer
        assert isinstance(reproducer, RealReproducer)
        return self.points.next_reproducer(reproducer, has_clean_runs=self._has_clean_runs())

    def add_points(self, of_run: KnownPoints, schedule: Schedule) -> None:
        """Take the crash points of the last real run. If a point was only rare, the runs without it prove nothing."""
        if not self.has_changed or self.last is None:
            return
        removed, missed = set(self.points.removed), self.points.missed.copy()
        self.points.add(of_run, schedule, self.last)
        if removed.difference(self.points.removed):
            self.clean, self.clean_before = 0, 0
        if self.points.missed - missed:  # the next runs wait at other points
            self.doubtful_in_a_row = 0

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
        self.unreached += unreached_scenario(outcome, self.finding) is not None
        if not self.is_suspect:
            self.uncounted = outcome

    @property
    def is_settled(self) -> bool:
        """Whether further runs are of no use."""
        if self.anomaly is not None or self.doubtful_in_a_row >= MAX_DOUBTFUL or self.is_unreachable:
            return True
        if self.needed is None:  # further runs can only show the bug again
            return self.runs >= (UNMEASURED_FRESH_SEEDS if self.finding.exact else self._wanted_factor)
        return not self.points.needs_more_runs and self._has_clean_runs(self._wanted_factor)

    @property
    def is_unreachable(self) -> bool:
        """Whether no run can count, because this system or adapter does not let a scenario reach its state."""
        return self.unreached >= MAX_UNREACHED * self._wanted_factor and not self.clean

    @property
    def needed(self) -> int | None:
        """The clean runs that confirm a fix; None if no number does."""
        return self.finding.clean_runs_needed

    @property
    def _wanted_factor(self) -> int:
        return 1 if self.may_be_fixed else UNCHANGED_FACTOR

    def _has_clean_runs(self, factor: int = 1) -> bool:
        return self.needed is not None and self.clean >= factor * self.needed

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
        has_rate = self.finding.tally.tries > 0 and not self.finding.rate_is_outdated
        return True if self.passes and has_rate else "unknown"

    @property
    def passes(self) -> bool:
        """Whether a changed program has had all the clean runs that the finding asks for."""
        is_clean = self.anomaly is None and not self.is_suspect
        return is_clean and self.may_be_fixed and self._has_clean_runs() and self.points.lack is None

    @property
    def exit_code(self) -> int:
        """0 if it passes, 1 after a failure, else 2."""
        if self.passes:
            return 0
        return 2 if self.anomaly is None else 1


def weigh(outcome: Outcome, finding: Finding) -> Outcome:
    """Return the outcome, with a doubt if the run did not give the bug its usual chances."""
    if outcome.came_back or (outcome.doubt is not None and not outcome.doubts_only_scenarios):
        return outcome
    if (play := unreached_scenario(outcome, finding)) is not None:
        return replace(outcome, doubt=f"the scenario {play.kind} was not reached: {play.reason}")
    missed = [play for play in outcome.unreached if not play.is_complete]
    if outcome.doubt is not None and not all(_went_far_enough(play, finding) for play in missed):
        return outcome
    return replace(outcome, doubt=_lack_of_chances(replace(outcome, strikes=_chances(outcome, finding)), finding))


def unreached_scenario(outcome: Outcome, finding: Finding) -> UnreachedPlay | None:
    """Return the last round of a scenario that the finding needs, if none of its rounds gave the bug a chance."""
    kinds, needed = {strike.kind for strike in _chances(outcome, finding)}, _needed_scenarios(finding)
    return next((play for play in reversed(outcome.unreached) if play.kind in needed - kinds), None)


def _needed_scenarios(finding: Finding) -> set[str]:
    """Return the scenarios whose state the bug may need. Before random faults, that is only the one that showed it."""
    steps = finding.reproducer.schedule.steps if isinstance(finding.reproducer, RealReproducer) else ()
    needed = {step.kind for step in steps if not step.optional} if all(map(is_scenario, steps)) else set[str]()
    return needed if finding.shown_in is None else {*needed, finding.shown_in}


def _chances(outcome: Outcome, finding: Finding) -> tuple[Strike, ...]:
    """Return the strikes that count. A scenario that was not reached counts only if the bug does not need its state."""
    needed = _needed_scenarios(finding)
    plays = {play.step: play for play in outcome.unreached if play.kind in needed}
    far_enough = [Strike(play.kind, step, 0.0, 0.0) for step, play in plays.items() if _went_far_enough(play, finding)]
    return (*(strike for strike in outcome.strikes if strike.step not in plays), *far_enough)


def _went_far_enough(play: UnreachedPlay, finding: Finding) -> bool:
    return play.kind == finding.shown_in and finding.steps_before is not None and play.went_past(finding.steps_before)


def _lack_of_chances(outcome: Outcome, finding: Finding) -> str | None:
    for operation in finding.operations:
        if operation not in outcome.served:
            return f"no {operation} operation succeeded, but the anomaly needs one"
    if finding.must_survive not in (None, *outcome.survived):
        return f"the state was not compared at the step `{finding.must_survive}`, which showed the anomaly"
    if not isinstance(finding.reproducer, RealReproducer):
        return None
    for name, reason in outcome.skipped_conditions.items():
        if name in finding.applied_conditions:
            return f"every failure had the condition {name}, but this run skipped it: {reason}"
    if lack := _lack_of_faults(outcome, finding, finding.reproducer.schedule) or _lack_of_last_look(outcome, finding):
        return lack
    config = finding.reproducer.config
    if finding.script not in (None, *outcome.played):
        return f"no script met the event {finding.script}, which showed the anomaly"
    usual = min(finding.after_answers, round(config.rate * config.time_limit_s))  # a stall prolongs the load
    if outcome.answers < MIN_ANSWERS * usual:
        return f"only {count(outcome.answers, 'operation')} succeeded, but the anomaly usually took {usual:,}"
    return None


def _lack_of_last_look(outcome: Outcome, finding: Finding) -> str | None:
    if not finding.in_last_look:
        return None
    if outcome.unasked is None:
        return "the voters were not asked at the end, where the anomaly had shown"
    left_out = [node for node in outcome.unasked if node not in finding.unasked]
    return f"{left_out[0]} was not asked at the end, where the anomaly had shown" if left_out else None


def _lack_of_points(outcome: Outcome, finding: Finding) -> str | None:
    """Return why the run does not count, if its scenarios missed a crash point at which the bug may be; else None.

    A change to the program may move the bug to a new crash point, or to another point with the same kind of operation
    as a point that no longer exists.
    """
    known = {*outcome.scenario_points, *outcome.missed_points}
    gone = {action_of(point) for point in finding.scenario_points if point not in known}
    for point in outcome.missed_points if finding.scenario_points else ():
        if point in finding.scenario_points:
            return f"no node crashed {point}, where one had crashed before the anomaly"
        # Another release of capsize may know further points in the same program.
        is_new = point not in finding.missed_points and finding.release == __version__
        if is_new or action_of(point) in gone:
            return f"no node crashed {point}, where the bug may be now"
    return None


def _lack_of_faults(outcome: Outcome, finding: Finding, schedule: Schedule) -> str | None:
    """Return why the run does not count, if it lacks a fault or scenario that the failures had; else None.

    The run's verdict cannot show this, because it knows only the faults that were still in the run's plan.
    """
    kinds, landed = {strike.kind for strike in outcome.strikes}, Counter(strike.name for strike in outcome.strikes)
    if finding.shown_in not in (None, *kinds):
        return f"the scenario {finding.shown_in}, which showed the anomaly, was not reached"
    if lack := _lack_of_points(outcome, finding):
        return lack
    for step in schedule.steps:
        if not step.optional and step.kind not in kinds:
            return f"the scenario {step.kind} was not reached" if is_scenario(step) else f"{step.kind} never landed"
    for name, usual in finding.landed.items():
        if landed[name] < MIN_FAULTS * usual:
            return f"{name} landed {count(landed[name], 'time')}, but the anomaly usually took {usual}"
    done = {f"{name} in {play.kind}" for play in outcome.unreached for name in play.begun if name not in play.missed}
    for fault in finding.scenario_faults:
        if fault not in outcome.scenario_faults and (finding.steps_before is None or fault not in done):
            return f"there was no {fault}, but every failure had it; the disk or the backend may not allow it here"
    if len(outcome.strikes) < MIN_FAULTS * finding.after_faults:
        faults = count(len(outcome.strikes), "fault")
        return f"only {faults} landed, but the anomaly usually took {finding.after_faults}"
    return None
