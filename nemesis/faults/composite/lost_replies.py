"""Drop the replies to a follower, so that it cannot know whether its forwarded requests took effect."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Fault, Plan, Wait
from capsize.nemesis.faults.partition import Partition, split

RESET_S = 0.3
"""How long the old connections stay broken: TCP must try to send on them again within this time."""


@dataclass(frozen=True)
class LoseReplies(Partition):
    """Let followers send but not receive, then reset their connections, so that the replies are lost.

    The leader commits what they forwarded during the cut. A follower that sends it again applies it twice; one
    that reports a failure denies a committed write. New connections work at once, because a retry follows at once.
    """

    target: tuple[str, ...] | str = "follower-minority"
    shape: str = "deaf"
    lost_s: float = 0.15
    times: int = 2

    word = "lose-replies"
    picks_leader = True
    phase = 0.56

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls()

    @property
    def least_nodes(self) -> int:
        return 3

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """End the cut that was probed, which can outlast the clients' timeout. Then repeat it for `lost_s` each."""
        others = [name for name in active.names if name not in plan.targets]
        for nth in range(self.times):
            if nth:
                active.links.heal(number)
                active.links.cut(number, plan.cuts)
                active.waiter.sleep(self.lost_s, f"the fault {self.word}")
            active.links.reset(number, split([plan.targets, others]))
            active.waiter.sleep(RESET_S, f"the fault {self.word}")
        return {}
