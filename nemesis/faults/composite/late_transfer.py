"""A fault in which a leader hears of its successor only after that one has served clients."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Fault, Plan, Wait
from capsize.nemesis.faults.admin_requests import request_transfer
from capsize.nemesis.faults.shaping import Shaping

ANSWER_S = 1.0
OVERLAP = 2.5
"""For how many delays the fault goes on after the request: the leader needs a round trip to start the election."""


@dataclass(frozen=True)
class LateTransfer(Shaping):
    """Delay messages to the leader, and ask it to transfer leadership.

    A transfer elects a successor within milliseconds, while every lease of the old leader still runs. For `delay_ms`
    two nodes then believe that they lead, and the old one has writes whose outcome it does not know.
    """

    target: tuple[str, ...] | str = "leader"
    direction: str = "in"
    delay_ms: float = 150.0

    word = "transfer-leader:late"
    hooks = frozenset({"status", "transfer_leadership"})
    picks_leader = True
    phase = 0.88

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls()

    @property
    def least_nodes(self) -> int:
        return 3

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        leader = plan.targets[0]
        heirs = [
            name for name in active.names if name not in {*plan.targets, *active.away} and not active.excused(name)
        ]
        if not heirs:
            return {}
        heir = heirs[number % len(heirs)]
        answer = request_transfer(active, leader, heir, ANSWER_S)
        active.waiter.sleep(OVERLAP * self.delay_ms / 1000, f"the fault {self.word}")
        return {"heir": heir, "answer": answer}
