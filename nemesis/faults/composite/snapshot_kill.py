"""Kill nodes right after a snapshot, so that they restart from a freshly compacted log."""

from __future__ import annotations

import random
from dataclasses import dataclass

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.process import Kill


@dataclass(frozen=True)
class KillAfterSnapshot(Kill):
    """Make nodes take a snapshot and compact their log, kill them at that moment, then restart them."""

    target: tuple[str, ...] | str = "follower-minority"

    word = "kill-after-snapshot"
    hooks = frozenset({"snapshot"})
    hits = ("follower-minority",)
    claims = "leaders"
    phase = 0.56
    last = 1

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        waits = catching_up(active) if active.admin.has("status") else None
        return waits or super().plan(situation, rng, active)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        refused = active.on_each(plan.targets, lambda name: active.admin.snapshot(name))
        if refused:  # a node that is killed before it has the snapshot shows nothing
            raise Declined(f"the system refused the snapshot: {'; '.join(refused.values())}")
        return super().inject(number, plan, active)
