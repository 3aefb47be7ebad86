"""Fits the steps at crash points to a run."""

from dataclasses import replace

from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.nemesis.faults.admin_requests import TransferLeadership
from capsize.nemesis.faults.crash_point import AtCrashPoint, KillAtPoint, PowerLossAtPoint
from capsize.nemesis.schedule import Schedule, Step
from capsize.test.plan.defaults import profile_of

DEFAULT_EVERY_S = 3.0


def default_intervals_s(system: System) -> dict[str, float]:
    """Return the time between two crashes in a default run, which must leave room for its other faults."""
    return dict.fromkeys((KillAtPoint.word, PowerLossAtPoint.word), max(DEFAULT_EVERY_S, system.election_s))


def fit_crashes(schedule: Schedule, config: RunConfig, system: System, *, optional: bool) -> Schedule:
    """Return the schedule without transfers after crashes, if the user or the adapter rules those out.

    With `optional`, no step at a crash point must land: the server may not write any file.
    """
    is_skipped = TransferLeadership.word in (*config.skipped_faults, *profile_of(system).without)
    may_transfer = not is_skipped and TransferLeadership.hooks.isdisjoint(system.unfair)

    def fit(step: Step) -> Step:
        if isinstance(step.fault, AtCrashPoint) and not may_transfer:
            step = replace(step, fault=replace(step.fault, then_lead=False))
        return replace(step, optional=True) if optional and step.is_at_crash_point else step

    return replace(schedule, steps=tuple(map(fit, schedule.steps)))
