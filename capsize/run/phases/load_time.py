"""How long the load of a run lasts: its share after the scenarios, and its extra time for faults that are late."""

from __future__ import annotations

from capsize.config import MAX_DEFAULT_LOAD_S, RunConfig, SchedulePattern
from capsize.nemesis.faults import find
from capsize.nemesis.scenario import Scenario

LATE_S = 15.0
"""Extra seconds of load, at most, while a fault still waits for its target; never more than the time limit."""
OPEN_ENDED_SHARE_S = 10.0
SHARE = 0.4
SCENARIOS_S = 60.0
"""The most time that the scenarios get of a given time limit."""
TIMED_SHARE, TIMED_S = 0.6, 30.0
"""Upgrades and faults at fixed times need `TIMED_S`. They get it up to `TIMED_SHARE` of a given time limit."""


def random_share_s(config: RunConfig, has_scenarios: bool) -> float:
    """Return how many seconds of load and random faults follow the scenarios. The pattern must be resolved."""
    limit_s = config.time_limit_s
    if not has_scenarios:
        return limit_s
    is_named = not config.schedule and not config.has_default_faults
    if is_named and all(issubclass(find(name), Scenario) for name in config.faults):
        return 0.0
    if not config.is_open_ended:
        limit_s -= quiet_start_s(config)
    is_timed = config.pattern.mix != "brisk" or bool(config.then)
    if config.is_open_ended:
        return min(limit_s, TIMED_S if is_timed else OPEN_ENDED_SHARE_S)
    return max(SHARE * limit_s, limit_s - SCENARIOS_S, min(TIMED_S, TIMED_SHARE * limit_s) if is_timed else 0.0)


def quiet_start_s(config: RunConfig) -> float:
    """Return the seconds of load before the scenarios: a quiet start that was named, or is longer than usual."""
    pattern = config.pattern
    is_wanted = "quiet_start" in pattern.given or pattern.quiet_start > SchedulePattern().quiet_start
    return pattern.quiet_start if is_wanted else 0.0


def late_allowance_s(config: RunConfig) -> float:
    """Return how many seconds the load may last beyond the time limit."""
    limit_s = config.time_limit_s
    if config.is_open_ended and config.pattern.mix == "brisk":
        return MAX_DEFAULT_LOAD_S - limit_s
    if config.schedule:  # the cluster sets the pace of queued faults, and may be slower than in the stored run
        return min(limit_s, max(LATE_S, limit_s / 2))
    return min(limit_s, LATE_S)
