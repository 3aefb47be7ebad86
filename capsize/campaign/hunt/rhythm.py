"""Schedules the few kinds of faults of a hunt's run (`focus.py`) as often as its cluster can take them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from capsize.cluster.system import System
from capsize.config import RunConfig, SchedulePattern
from capsize.nemesis.brisk import QUEUE, paced
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.outage import add_outages
from capsize.nemesis.schedule import Schedule, Step, by_time, generate_schedule
from capsize.nemesis.trigger import Serving
from capsize.run.plan.defaults import profile_of
from capsize.run.plan.membership_overlaps import add_membership_overlaps, aim_at_founder
from capsize.run.plan.planner import aim_schedule
from capsize.run.plan.triggered_faults import add_triggered_faults
from capsize.seed import stream

MIN_ELECTIONS = 5
"""A run should last for this many of the system's longest elections."""
MAX_NEEDED_S = 60.0
OUTAGE_S = 10.0
REQUEST_INTERVALS_S = (0.5, 1.5, 4.0)
QUIET_START_S = 0.5


@dataclass(frozen=True, slots=True)
class Rhythm:
    """How the faults of a run follow each other."""

    linger_s: str
    """From-to: how long a fault goes on after a majority serves again. In a long one, its nodes fall far behind."""
    overlaps: bool = False
    """Whether one kind strikes at random times and at rare states, instead of waiting for its turn."""
    gap_s: float = 0.0
    """How long the cluster serves between two faults. With a gap, even a slow system sets the pace itself."""
    calm_s: float = 0.0
    """How long the main queue waits at the start; at most half of the run."""


RHYTHMS = (
    Rhythm("0.2-0.6"),
    Rhythm("0.2-0.6", overlaps=True),
    Rhythm("0.2-1.5", overlaps=True),
    Rhythm("1-2.5", overlaps=True),
    Rhythm("1-4.5"),
)


def time_needed_s(kinds: Sequence[type[Fault]], system: System) -> float:
    """Return the shortest useful time limit for these faults."""
    elections_s = min(MAX_NEEDED_S, MIN_ELECTIONS * float(system.election_s))
    return max(elections_s, 2 * _outage_s(system)) if any(kind.is_outage for kind in kinds) else elections_s


def generate_focused(config: RunConfig, system: System, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> Schedule:
    """Return a schedule of these kinds. Only its first fault must land: a later run repeats a kind that had no luck."""
    seed, limit_s = config.seed, config.time_limit_s
    short = [kind for kind in kinds if not kind.is_outage]
    own_pattern = profile_of(system).pattern
    is_quick = limit_s >= MIN_ELECTIONS * system.election_s > 0 and (own_pattern is None or own_pattern.mix == "brisk")
    if not is_quick and not (rhythm.gap_s and system.election_s):
        interval_s = max(3.0, system.election_s) * (len(short) if rhythm.overlaps else 1)
        pattern = SchedulePattern(mix="storm" if rhythm.overlaps else "turns", fault_interval=min(interval_s, 3600))
        schedule = generate_schedule(seed, short, limit_s, pattern=pattern)
    else:
        free = [kind for kind in short if not (kind.beside_s or kind.claims or kind.exclusive)]
        striking = free[:1] if rhythm.overlaps else []
        storm = SchedulePattern(mix="storm", fault_interval=3.0, fault_duration="0.3-2")
        steps = [
            *_generate_queued(config, system, [kind for kind in short if kind not in striking], rhythm),
            *generate_schedule(seed, striking, limit_s, pattern=storm).steps,
        ]
        schedule = Schedule(by_time(steps), seed)
    schedule = add_outages(schedule, kinds, config.nodes, limit_s, min(_outage_s(system), limit_s / 2))
    first = min(schedule.steps, key=lambda step: bool(step.fault.beside_s or step.when), default=None)
    schedule = replace(schedule, steps=tuple(replace(step, optional=step is not first) for step in schedule.steps))
    if rhythm.overlaps:
        schedule = add_triggered_faults(schedule, system)
    steps = [paced(step, system, config.timeout_s) if step.queue else step for step in schedule.steps]
    steps = [_after_gap(step, rhythm.gap_s) for step in steps]
    calm_s = min(rhythm.calm_s, limit_s / 2)
    steps = [replace(step, at_s=max(step.at_s, calm_s)) if step.queue == QUEUE else step for step in steps]
    schedule = aim_schedule(Schedule(by_time(steps), seed), kinds, system)
    return add_membership_overlaps(aim_at_founder(schedule), system)


def _after_gap(step: Step, gap_s: float) -> Step:
    if step.queue == QUEUE and step.optional and isinstance(step.when, Serving):
        return replace(step, when=replace(step.when, for_s=gap_s))
    return step


def _generate_queued(config: RunConfig, system: System, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> Sequence[Step]:
    pattern = SchedulePattern(mix="brisk", fault_duration=rhythm.linger_s, quiet_start=QUIET_START_S)
    every_s = {kind.word: stream(config.seed, "every", kind.word).choice(REQUEST_INTERVALS_S) for kind in kinds}
    every_s.update({kind.word: kind.beside_s / 2 for kind in kinds if issubclass(kind, AtCrashPoint) and rhythm.gap_s})
    every_s.pop(SkipTime.word, None)  # each skip times all open requests out
    every_s.update(profile_of(system).every_s)
    return generate_schedule(config.seed, kinds, config.time_limit_s, pattern=pattern, every_s=every_s).steps


def _outage_s(system: System) -> float:
    return profile_of(system).outage_s or OUTAGE_S
