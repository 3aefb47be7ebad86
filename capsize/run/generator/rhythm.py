"""Schedules the few kinds of faults of a test (`fault_tests.py`) as often as its cluster can take them."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from capsize.cluster.system import System
from capsize.config import RunConfig, SchedulePattern
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.seed import stream
from capsize.test.plan.defaults import profile_of
from capsize.test.plan.recipe import Recipe

MIN_ELECTIONS = 5
"""A test should last for this many of the system's longest elections."""
MAX_NEEDED_S = 60.0
OUTAGE_S = 10.0
REQUEST_INTERVALS_S = (0.5, 1.5, 4.0)
QUIET_START_S = 0.5


@dataclass(frozen=True, slots=True)
class Rhythm:
    """How the faults of a test follow each other."""

    linger_s: str
    """From-to: how long a fault goes on after a majority serves again. In a long one, its nodes fall far behind."""
    overlaps: bool = False
    """Whether one kind strikes at random times and at rare states, instead of waiting for its turn."""
    gap_s: float = 0.0
    """How long the cluster serves between two faults. With a gap, even a slow system sets the pace itself."""
    calm_s: float = 0.0
    """How long the main queue waits at the start; at most half of the test."""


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


def focused_recipe(config: RunConfig, system: System, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> Recipe:
    """Return the recipe for these kinds. Only the first fault must land: later tests repeat kinds that did not."""
    limit_s = config.time_limit_s
    short = [kind for kind in kinds if not kind.is_outage]
    recipe = Recipe(
        tuple(kinds),
        limit_s,
        SchedulePattern(mix="brisk", fault_duration=rhythm.linger_s, quiet_start=QUIET_START_S),
        outage_s=min(_outage_s(system), limit_s / 2),
        at_rare_states=rhythm.overlaps,
        overlaps_members=True,
        gap_s=rhythm.gap_s,
        calm_s=min(rhythm.calm_s, limit_s / 2),
        needs_one=True,
    )
    own_pattern = profile_of(system).pattern
    is_quick = limit_s >= MIN_ELECTIONS * system.election_s > 0 and (own_pattern is None or own_pattern.mix == "brisk")
    if not is_quick and not (rhythm.gap_s and system.election_s):
        interval_s = max(3.0, system.election_s) * (len(short) if rhythm.overlaps else 1)
        pattern = SchedulePattern(mix="storm" if rhythm.overlaps else "turns", fault_interval=min(interval_s, 3600))
        return replace(recipe, pattern=pattern)
    free = [kind for kind in short if not (kind.beside_s or kind.claims or kind.exclusive)]
    storm = tuple(free[:1]) if rhythm.overlaps else ()
    return replace(recipe, storm=storm, every_s=_intervals_s(config.seed, system, short, rhythm))


def _intervals_s(seed: int, system: System, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> dict[str, float]:
    every_s = {kind.word: stream(seed, "every", kind.word).choice(REQUEST_INTERVALS_S) for kind in kinds}
    every_s.update({kind.word: kind.beside_s / 2 for kind in kinds if issubclass(kind, AtCrashPoint) and rhythm.gap_s})
    every_s.pop(SkipTime.word, None)  # each skip times all open requests out
    return every_s | dict(profile_of(system).every_s)


def _outage_s(system: System) -> float:
    return profile_of(system).outage_s or OUTAGE_S
