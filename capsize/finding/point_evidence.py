"""What the runs of a changed program prove about the crash point of a finding.

A change may remove that point, or only rename it, and a pattern may now match other files. So every point at which the
bug may be now needs as many crashes as the old one would. A replay has up to three kinds of runs:

    its own    the schedule of the finding, while the program still has its points
    a series   many crashes in a row at each point that lacks evidence
    a sweep    after a point is gone: one crash at each other point of the program, as soon as a node reaches it
"""

import math
import re
from collections import Counter
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import cycle
from typing import Any

from capsize.cluster.disk.crash_points import point_regex
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome
from capsize.finding.reproducer import RealReproducer
from capsize.history.cluster.crash_points import SWITCHES, KnownPoints, operation_of
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.json_object import JsonObject
from capsize.nemesis.crash_points.steps import at_any_point, chooses_point, named_point
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import Failpoint, RecordedPoint, Trigger
from capsize.text.formatting import count

MIN_FAULTS = 0.5
"""A clean run needs this share of the faults that a failure usually took."""
MAX_IDLE_RUNS = 2
"""A crash point counts as unreachable after this many runs have waited for it without success."""
MIN_SERIES = 5
"""A series has at least this many times the number of crashes that usually preceded a failure.

With the bug, half of the runs fail within the usual number. So five times as many pass by luck in less than 5 %.
"""
STRAY_POLLS = 2
"""One temporary file is seen by at most this many polls."""
MIN_LOOP_S, MAX_LOOP_S = 12.0, 30.0
"""The length of a run that crashes at other points. A shorter one would mostly start and stop its cluster."""


@dataclass
class PointEvidence:
    """The crash points of a changed program, over the runs of one replay. A fix needs `needed` clean runs."""

    finding: Finding
    needed: int
    known: KnownPoints = field(default_factory=KnownPoints)
    runs: dict[str, float] = field(default_factory=dict[str, float])
    """For each point, how many clean runs its crashes are worth."""
    missed: Counter[str] = field(default_factory=Counter[str])
    """For each point, how many series started with that point but had too few crashes there."""
    _seldom: set[str] = field(default_factory=set[str])
    """The points of `missed` that had at least one crash."""
    _matched: set[str] = field(default_factory=set[str])
    """The patterns that have led to a crash. A pattern may contain a file's path, which `known` does not record."""
    _unprompted: set[str] = field(default_factory=set[str])
    """The file operations that occur on their own, and not only after a crash at another point."""
    _idle_runs: int = 0

    # -- what the finding says ---------------------------------------------------------------------------------------
    @cached_property
    def _steps(self) -> list[Step]:
        reproducer = self.finding.reproducer
        return list(reproducer.schedule.steps) if isinstance(reproducer, RealReproducer) else []

    @cached_property
    def _originals(self) -> dict[str, Step]:
        """The crash points at which the failure rate was measured, each with a step that waits for it.

        Some of the points are known only as patterns.
        """
        return {point: step for step in self._steps if (point := self._original_of(step))}

    def _original_of(self, step: Step) -> str | None:
        named, recorded = named_point(step), self.finding.point
        if not step.is_at_crash_point or recorded is None or isinstance(step.when, RecordedPoint):
            return named
        is_elsewhere = any(
            isinstance(each.when, RecordedPoint) and each.when.place == recorded for each in self._steps
        ) or (named is not None and not point_regex(f"{action_of(named)} **").fullmatch(recorded))
        return named if is_elsewhere else recorded

    def _is_pattern(self, original: str) -> bool:
        return original != self.finding.point and not isinstance(self._originals[original].when, RecordedPoint)

    @cached_property
    def _usual_crashes(self) -> int:
        at_points = sum(step.is_at_crash_point for step in self._steps) / len(self._steps)
        return self.finding.after_crashes or max(1, math.ceil(at_points * self.finding.after_faults))

    @property
    def _series(self) -> int:
        """How many crashes at one point give as much evidence as all the needed clean runs.

        For a rare bug, one run has about twice as many crashes as usually precede a failure.
        """
        return max(MIN_SERIES, 2 * self.needed) * self._usual_crashes

    def _is_new(self, point: str) -> bool:
        return operation_of(point) not in self.finding.file_operations

    # -- where the bug may be now ------------------------------------------------------------------------------------
    @property
    def _points(self) -> list[str]:
        """The program's crash points, except those of temporary files whose random names were taken for words.

        Such a name never occurs again, so no run could reach its point.
        """
        seen = self.known.seen
        usual = [
            re.escape(each).replace(r"\*", r"[\w*-]+") for each in seen if "*" in each and seen[each] > STRAY_POLLS
        ]

        def is_stray(operation: str) -> bool:
            return seen[operation] <= STRAY_POLLS and any(re.fullmatch(each, operation) for each in usual)

        return [point for point in self.known.points if not is_stray(operation_of(point))]

    @property
    def _untried(self) -> list[str]:
        return sorted({*self._points} & {*self.known.untried})

    def _comes_by_itself(self, point: str) -> bool:
        """False for a point that only follows crashes at other points, such as the removal of a half-written file."""
        return operation_of(point) in self._unprompted

    @property
    def removed(self) -> list[str]:
        """The points of the finding that no run has seen."""
        if not self.known.seen:
            return []
        return [each for each in self._originals if not self._matches(each) and each not in self._matched]

    def _matches(self, original: str) -> list[str]:
        if self._is_pattern(original):
            return list(filter(point_regex(original).fullmatch, self.known.points))
        return [original] if operation_of(original) in self.known.seen else []

    def _heirs(self, original: str) -> list[str]:
        """Return the heirs of a point of the finding: the points that need evidence in its place."""
        points = self._points
        matches = [point for point in self._matches(original) if point == original or point in points]
        alike = [point for point in points if action_of(point) == action_of(original)]
        if original in self.removed:
            loses_unsynced = fault_facts(self._originals[original].fault.word).loses_unsynced
            # A crash before an operation, or a kill after a sync, leaves the files of an earlier point.
            changes = [point for point in points if point.startswith("after") and self._comes_by_itself(point)]
            others = [point for point in changes if loses_unsynced or action_of(point) != "after sync"]
            return list(dict.fromkeys([*alike, *filter(self._is_new, others)]))
        if original in matches and not self.finding.file_operations:  # nothing shows which points are new
            return matches
        return list(dict.fromkeys([*matches, *filter(self._is_new, alike)]))

    def _is_essential(self, point: str, original: str) -> bool:
        """Return whether a fix needs crashes at this heir. Other heirs may belong to rare, unrelated work."""
        if point == original:
            return True
        may_be_renamed = action_of(point) == action_of(original) and original not in self.known.points
        return self._is_new(point) and (may_be_renamed or point in self._seldom)

    def _has_successor(self, original: str) -> bool:
        """Return whether the program has a point like `original`.

        If it has none, the runs may just have been too short to reach the original point.
        """
        return any(
            action_of(point) == action_of(original)
            or _file(point) == _file(original)
            or (_is_switch(point) and _is_switch(original))
            or (bool(self.finding.file_operations) and self._is_new(point))
            for point in self.known.points
        )

    def _lacking(self, original: str) -> list[str]:
        return [point for point in self._heirs(original) if round(self.runs.get(point, 0.0), 6) < self.needed]

    def _within_reach(self, original: str) -> list[str]:
        """Return the heirs that further runs should crash at: the likeliest first, and the frequent ones."""
        points = [point for point in self._lacking(original) if self.missed[point] < MAX_IDLE_RUNS]

        def order(point: str) -> tuple[int, bool, int]:
            return self.missed[point], action_of(point) != action_of(original), -self.known.seen[operation_of(point)]

        return sorted(points, key=order)

    @property
    def _is_sweeping(self) -> bool:
        return bool(self.removed and self._untried) and self._idle_runs < MAX_IDLE_RUNS

    # -- the answer --------------------------------------------------------------------------------------------------
    @property
    def needs_more_runs(self) -> bool:
        """Whether a further run can add evidence that is missing."""
        return self._is_sweeping or any(map(self._within_reach, self._originals))

    @property
    def lack(self) -> str | None:
        """What is missing for a confirmed fix; None if the crashes so far are enough."""
        for original in self._originals:
            if original in self.removed and not self._has_successor(original):
                return f"no run reached `{original}` or anything like it, so that work may only have become rarer"
            points = self._within_reach(original)
            if points := points or [each for each in self._lacking(original) if self._is_essential(each, original)]:
                others = f" and {count(len(points) - 1, 'other point')}" if len(points) > 1 else ""
                return f"the bug may be at `{points[0]}`{others}, where too few crashes have landed"
        return f"no crash has landed at `{self._untried[0]}` yet" if self._is_sweeping else None

    def __str__(self) -> str:
        return f"the program no longer reaches `{self.removed[0]}`; instead, capsize {self.known}"

    # -- the runs ----------------------------------------------------------------------------------------------------
    def next_reproducer(self, own: RealReproducer, *, has_clean_runs: bool) -> RealReproducer:
        """Return the reproducer of the next run; `own` is that of the finding.

        A series begins once `own` has had its clean runs, or at once if a crash point has been removed.
        """
        removed = self.removed
        lacking = next(filter(self._within_reach, self._originals), None)
        if not removed and not (lacking and has_clean_runs):
            return own
        points = self._next_series(lacking) if lacking else []
        if own.every_s is not None:
            load_s = min(MIN_LOOP_S + len(points) * own.every_s, MAX_LOOP_S)
            own = replace(own, config=replace(own.config, time_limit_s=max(own.config.time_limit_s, round(load_s))))
        series = cycle(points)

        def adapt(step: Step) -> Step:
            original = self._original_of(step)
            if lacking and original == lacking:
                assert isinstance(step.when, Failpoint)
                return replace(step, when=RecordedPoint(place=next(series), node=step.when.node, nth=step.when.nth))
            # An odd number makes the step work through the points quickly.
            return replace(at_any_point(step), nth=step.nth | 1) if original in removed else step

        schedule = own.unrolled
        steps = tuple(map(adapt, schedule.steps))
        return replace(own, schedule=replace(schedule, steps=steps, crash_points=self.known), every_s=None)

    def _next_series(self, original: str) -> list[str]:
        """Return a point for each crash that is missing."""
        series: list[str] = []
        for point in self._within_reach(original):
            missing = math.ceil(self._series * (1 - self.runs.get(point, 0.0) / self.needed))
            series += [point] * max(missing, 2 * self._usual_crashes)
        untried = [point for point in self._untried if point not in series] if self.removed else []
        return series + sorted(
            filter(self._comes_by_itself, untried), key=lambda point: -self.known.seen[operation_of(point)]
        )

    def add(self, of_run: KnownPoints, schedule: Schedule, outcome: Outcome) -> None:
        """Add the crash points and the outcome of a run that followed `schedule`."""
        if not self._originals:
            return
        if self.removed and any(map(chooses_point, schedule.steps)):
            tried = {*self.known.points} - {*self.known.untried}
            self._idle_runs = self._idle_runs + 1 if {*of_run.points} - {*of_run.untried} <= tried else 0
        self.known += of_run
        own = self.finding.reproducer.unrolled
        is_own = {*_point_triggers(schedule)} == {*_point_triggers(own)}
        kinds = {step.kind for step in self._originals.values()}
        for operation, polls in of_run.seen.items():
            if is_own or 2 * sum(of_run.causes.get(operation, Counter())[kind] for kind in kinds) < polls:
                self._unprompted.add(operation)
        strikes = [strike for strike in outcome.strikes if strike.point is not None]
        struck = (schedule.steps[strike.step] for strike in strikes)
        self._matched.update(filter(None, (named_point(step) for step in struck if type(step.when) is Failpoint)))
        crashes = Counter(str(strike.point) for strike in strikes)
        enough = {point: times for point, times in crashes.items() if times >= MIN_FAULTS * self._usual_crashes}
        lacking = {point for original in self._originals for point in self._within_reach(original)}
        pinned = (step.when.place for step in schedule.steps if isinstance(step.when, RecordedPoint))
        if (first := next((point for point in pinned if point in lacking), None)) and first not in enough:
            self.missed[first] += 1
            self._seldom.update([first] if crashes[first] else [])
        if outcome.doubt is not None:
            return
        # The rate was measured with the finding's own schedule, so such a run counts fully with any number of crashes.
        whole_run = crashes.total() if is_own else len(_point_triggers(own))
        for point, times in enough.items():
            share = min(1.0, len(self._originals) * times / whole_run)
            self.runs[point] = self.runs.get(point, 0.0) + max(share, self.needed * times / self._series)
            del self.missed[point]

    # -- between replays ---------------------------------------------------------------------------------------------
    def to_json(self) -> dict[str, Any]:
        """Return the evidence. A later replay gives the points that were out of reach new chances."""
        names = {"matched": sorted(self._matched), "unprompted": sorted(self._unprompted)}
        return {"known": self.known.to_json(), "runs": self.runs, **names}

    def restore(self, data: JsonObject) -> None:
        """Load the evidence that `to_json` wrote. Call it before the first run."""
        runs = data.child("runs")
        self.known = KnownPoints.from_json(data.child("known"))
        self._matched, self._unprompted = set(data.texts("matched")), set(data.texts("unprompted"))
        self.runs = {point: runs.number(point) or 0.0 for point in runs}


def _point_triggers(schedule: Schedule) -> list[Trigger | None]:
    return [step.when for step in schedule.steps if step.is_at_crash_point]


def action_of(point: str) -> str:
    """Return a point without its file, as in "after rename"."""
    return " ".join(point.split(" ", 2)[:2])


def _file(point: str) -> str:
    return point.split(" ", 2)[2].partition(" to ")[0]


def _is_switch(point: str) -> bool:
    return f"after {operation_of(point)}".startswith(SWITCHES)
