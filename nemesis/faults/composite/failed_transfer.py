"""Start a leadership transfer that cannot complete."""

from __future__ import annotations

import random
from dataclasses import dataclass

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe
from capsize.nemesis.faults.admin_requests import request_transfer
from capsize.nemesis.faults.partition import Partition

BEHIND_S = 0.1
"""How long the follower misses entries before the request, so that the leader has to wait for it."""
ANSWER_S = 0.3
"""How long the probe waits for the answer. Some leaders answer only when the transfer has succeeded."""


@dataclass(frozen=True)
class FailedTransfer(Partition):
    """Cut off a follower, and ask the leader to transfer leadership to it.

    Leaders refuse writes during a transfer. This one must give up, and serve again.
    """

    target: tuple[str, ...] | str = "follower"

    word = "transfer-leader:failing"
    hooks = frozenset({"status", "transfer_leadership"})
    picks_leader = True
    phase = 0.86

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls()

    @property
    def least_nodes(self) -> int:
        return 3

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = super().inject(number, plan, active)
        active.waiter.sleep(BEHIND_S, f"the fault {self.word}")
        return errors

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe the cut, then send the request. The system may answer it in any way."""
        cut = super().probe(plan, active)
        leader, _ = active.admin.leader()
        if leader is None or leader in plan.targets:
            raise Declined(f"the leader changed while {plan.targets[0]} was being cut off")
        answer = request_transfer(active, leader, plan.targets[0], ANSWER_S)
        return Probe(cut.holds, {**cut.seen, "leader": leader, "answer": answer})
