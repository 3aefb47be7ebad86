"""How long the load of a run may go on after its time limit, for faults that are late."""

from __future__ import annotations

from capsize.config import MAX_DEFAULT_LOAD_S, RunConfig

LATE_S = 15.0
"""Extra seconds of load, at most, while a fault still waits for its target; never more than the time limit."""


def late_allowance_s(config: RunConfig) -> float:
    """Return how many seconds the load may last beyond the time limit."""
    limit_s = config.time_limit_s
    if config.is_open_ended and config.pattern.mix == "brisk":
        return MAX_DEFAULT_LOAD_S - limit_s
    if config.schedule:  # the cluster sets the pace of queued faults, and may be slower than in the stored run
        return min(limit_s, max(LATE_S, limit_s / 2))
    return min(limit_s, LATE_S)
