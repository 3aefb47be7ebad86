"""How long the load of a run may go on after its time limit, for faults that are late."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from capsize.config import MAX_DEFAULT_LOAD_S, RunConfig
from capsize.history.json_object import JsonObject

LATE_S = 15.0
"""Extra seconds of load, at most, while a fault still waits for its target; never more than the time limit."""
LOAD_KEY = "load_s"
"""In run.json: how long the faults took, if a run with the same time limit would not reach them all."""


def late_allowance_s(config: RunConfig) -> float:
    """Return how many seconds the load may last beyond the time limit."""
    limit_s = config.time_limit_s
    if config.is_open_ended and config.pattern.mix == "brisk":
        return MAX_DEFAULT_LOAD_S - limit_s
    if config.schedule:  # the cluster sets the pace of queued faults, and may be slower than in the stored run
        return min(limit_s, max(LATE_S, limit_s / 2))
    return min(limit_s, LATE_S)


def replay_limit_s(run: Mapping[str, Any]) -> float:
    """Return the time limit with which the schedule of a stored run reaches all faults that the run did."""
    facts = JsonObject.of(run)
    limit_s = facts.child("config").number("time_limit_s") or RunConfig(seed=0).time_limit_s
    return float(max(limit_s, math.ceil(facts.number(LOAD_KEY) or 0)))
