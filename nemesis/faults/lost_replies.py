"""A fault after which a follower cannot know whether the requests that it forwarded took effect."""

from __future__ import annotations

import random
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Wait
from capsize.nemesis.faults.partition import Partition, split

RESET_S = 0.5
"""How long connections are reset: TCP must try to send the lost replies again within this time."""


@dataclass(frozen=True)
class LoseReplies(Partition):
    """Let followers send but not receive, then reset their connections, so that the replies are lost.

    The leader commits what they forwarded in the last `lost_s`. A follower that sends it again applies it twice; one
    that reports a failure denies a committed write.
    """

    target: tuple[str, ...] | str = "follower-minority"
    shape: str = "deaf"
    lost_s: float = 0.3

    word = "lose-replies"
    phase = 0.56

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls()

    @property
    def least_nodes(self) -> int:
        return 3

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = super().inject(number, plan, active)
        time.sleep(self.lost_s / 2)  # the probe takes the rest
        return errors

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        others = [name for name in active.names if name not in plan.targets]
        active.links.cut(number, split([plan.targets, others]), sever=True)
        time.sleep(RESET_S)
        return {}
