"""Tests of the reference Raft that deliver each message by hand (`manual`). Importing this registers them all."""

from __future__ import annotations

from directed import (
    clocks,
    durability,
    elections,
    labs,
    links,
    logs,
    membership,
    reads,
    replication,
    snapshots,
    storms,
    timed,
)
from directed.scenario import SCENARIOS, Scenario, play

__all__ = [
    "SCENARIOS", "Scenario", "clocks", "durability", "elections", "labs", "links", "logs", "membership", "play",
    "reads", "replication", "snapshots", "storms", "timed",
]  # fmt: skip
