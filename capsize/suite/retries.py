"""Decides whether a result is believed, or the test gets another try. A busy machine must cause no false alarm."""

from dataclasses import dataclass, replace
from typing import Any

from capsize.analysis.scenario_results import Outcome
from capsize.history.suite_record import Result
from capsize.suite.listing import LIBRARY, Listing, PlannedTest, seed_for
from capsize.suite.playing import Played
from capsize.suite.workers import Task

MAX_TRIES = 3
NO_SNAPSHOTS = "no-snapshots"


@dataclass(slots=True, eq=False)
class Try:
    """The job that plays a test once."""

    task: Task[PlannedTest, Any]
    given: PlannedTest
    number: int = 1
    is_alone: bool = False
    """Whether no other job may run beside it."""
    had_company: bool = False
    earlier: Played | None = None
    """The result that it is to confirm. Of a stall, the first one."""


class Retries:
    """Remembers which stalls and misses a test that ran alone has confirmed. Others of that kind are then believed."""

    def __init__(self, listing: Listing) -> None:
        self._listing = listing
        self._confirmed: set[str] = set()
        self.has_proved_stall = False
        """Whether a stall counts against the run, which is then invalid whatever the other tests show."""

    def is_needless(self, job: Try) -> bool:
        """Return whether another test has meanwhile confirmed what this try is for."""
        return job.earlier is not None and job.is_alone and _kind_of(job.earlier) in self._confirmed

    def after(self, job: Try, played: Played, *, has_time: bool) -> Try | Played:
        """Return the next try, or the result that counts."""
        kind, earlier, test = _kind_of(played), job.earlier, job.given
        may_repeat = job.number < MAX_TRIES and test.name != LIBRARY
        if played.result == Result.LEFT:
            return played if earlier is None else self.unconfirmed(earlier)
        if played.result == Result.FAILED and played.is_stall:
            if job.had_company and kind not in self._confirmed:
                return Try(job.task, test, job.number + 1, is_alone=True, earlier=played)
            self._confirmed.add(str(kind))
            self.has_proved_stall = True
        if played.result == Result.FAILED:
            return played
        if earlier is not None and earlier.result == Result.FAILED:
            return replace(job, number=job.number + 1) if may_repeat else self.unconfirmed(earlier)
        if played.result == Result.UNKNOWN:
            has_raised = played.scenario is not None and played.scenario.outcome == Outcome.UNKNOWN
            if job.had_company and may_repeat and not has_raised and not self.has_proved_stall:
                return Try(job.task, test, job.number + 1, is_alone=True, earlier=played)
        elif played.result == Result.MISSED and may_repeat and has_time and not test.is_extra:
            return self._after_miss(job, played)
        return played

    def _after_miss(self, job: Try, played: Played) -> Try | Played:
        """Try another seed: with other options if the scenario asks for them, and otherwise alone."""
        test, scenario = job.given, played.scenario
        config = replace(test.config, seed=seed_for(test.config.seed, job.number))
        if scenario is not None and (scenario.is_hidden or scenario.wants_snapshots):
            options = self._listing.other_snapshots(config, more=scenario.wants_snapshots)
            if options and job.number == 1:
                config = replace(config, options={**config.options, **options})
                return Try(job.task, replace(test, config=config), job.number + 1, earlier=played)
        if (kind := _kind_of(played)) is not None and not job.had_company:
            self._confirmed.add(kind)
        if job.is_alone or kind in self._confirmed:
            return played
        once = replace(test, config=config, setup=replace(test.setup, tries=1))  # all other workers wait for it
        return Try(job.task, once, job.number + 1, is_alone=True, earlier=played)

    def unconfirmed(self, played: Played) -> Played:
        """Return what counts of a result that no test has confirmed. A stall is then neither a failure nor a pass."""
        if played.result != Result.FAILED or _kind_of(played) in self._confirmed:
            return played
        reason = f"{played.anomaly} showed beside other tests, but no try alone has confirmed it: {played.reason}"
        return Played(Result.UNKNOWN, reason, 2, played.finished, played.seconds)


def _kind_of(played: Played) -> str | None:
    """Return what a result has in common with those of other tests, if one confirmation serves them all."""
    if played.result == Result.FAILED:
        return "stall" if played.is_stall else None
    wants_snapshots = played.scenario is not None and played.scenario.wants_snapshots
    return NO_SNAPSHOTS if played.result == Result.MISSED and wants_snapshots else None
