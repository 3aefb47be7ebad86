"""A fix may remove the crash point of a finding, or only rename it. A replay then tries all points of the program."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from capsize.cluster.disk.crash_points import point_regex
from capsize.history.cluster.crash_points import KnownPoints
from capsize.nemesis.crash_points.steps import at_any_point, named_point
from capsize.nemesis.schedule import Schedule, Step

MAX_IDLE_RUNS = 2
"""After this many runs in a row without a new point, the rest counts as out of reach."""


@dataclass(slots=True)
class RemovedPoints:
    """The crash points of a changed program, over the runs of one replay."""

    known: KnownPoints = field(default_factory=KnownPoints)
    removed: tuple[str, ...] = ()
    """The points of the finding that no run has seen."""
    _idle_runs: int = 0

    def add(self, of_run: KnownPoints, schedule: Schedule) -> None:
        """Take what a run saw. `schedule` is that of the finding."""
        tried = {*self.known.points} - {*self.known.untried}
        is_idle = bool(self.removed) and {*of_run.points} - {*of_run.untried} <= tried
        self._idle_runs = self._idle_runs + 1 if is_idle else 0
        self.known += of_run
        if points := self.known.points:
            named = dict.fromkeys(filter(None, map(named_point, schedule.steps)))
            self.removed = tuple(each for each in named if not any(map(point_regex(each).fullmatch, points)))

    @property
    def needs_more_runs(self) -> bool:
        """Whether the bug may have moved to a point that a further run can reach."""
        return bool(self.removed and self.known.untried) and self._idle_runs < MAX_IDLE_RUNS

    def applied_to(self, schedule: Schedule) -> Schedule:
        """Return the schedule of the next run."""
        if not self.removed:
            return schedule
        steps: list[Step] = []
        for step in schedule.steps:
            # An odd number makes the step work through the points quickly.
            steps.append(replace(at_any_point(step), nth=step.nth | 1) if named_point(step) in self.removed else step)
        return replace(schedule, steps=tuple(steps), crash_points=self.known)

    def __str__(self) -> str:
        return f"the program no longer reaches `{self.removed[0]}`; instead, capsize {self.known}"
