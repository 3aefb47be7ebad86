"""Isolate nodes, and reconnect them when their term is higher than the leader's."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Plan, Situation, Skip, Wait
from capsize.nemesis.faults.partition import Partition

POLL_S = 0.1
ELECTIONS = 3
"""A follower that hears nothing may wait longer for a leader than an election takes."""


@dataclass(frozen=True)
class LateReturn(Partition):
    """Cut off a minority of the followers until one of them tries to become leader, then reconnect them.

    They return in a later term than the leader, which has to give way to a new one (Ongaro's thesis, §4.2.3).
    """

    target: tuple[str, ...] | str = "follower-minority"
    sever: bool = True

    word = "late-return"
    hooks = frozenset({"status"})
    hits = ("follower-minority",)
    claims = "leaders"
    phase = 0.84
    last = 1

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> LateReturn:
        return cls()

    @property
    def least_nodes(self) -> int:
        return 3

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        # Nodes that are still catching up when they are cut off may not try to become leader.
        return catching_up(active) or super().plan(situation, rng, active)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Go on until a cut-off node is in a later term than the leader, but not longer than elections may take."""
        until = active.waiter.now_s() + ELECTIONS * active.admin.system.election_s
        over, term = wait(0.0), active.admin.leader()[1]
        later: dict[str, int] = {}
        while not later and active.waiter.now_s() < until:
            over = over or wait(0.0)
            active.waiter.sleep(POLL_S, f"the fault {self.word}")
            terms = {name: status.term for name, status in active.admin.statuses().items()}
            later = {name: seen for name in plan.targets if (seen := terms.get(name) or 0) > (term or 0)}
        return {"leader_in_term": term, "returned_in_term": later}
