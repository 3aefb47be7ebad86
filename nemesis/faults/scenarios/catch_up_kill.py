"""Kill nodes while they catch up and write the entries that they missed."""

from __future__ import annotations

import random
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.node import Node
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Situation, Skip, Wait
from capsize.nemesis.faults.partition import link_probe, split
from capsize.nemesis.faults.process import Kill

RENAMES, OTHERS = (1, 2, 2), (0, 1, 2, 3, 4, 6, 8, 12, 16)
"""After how many renamed files a node dies, and then how many further changes."""
THAWED_WITHIN_S = 4.0
"""How long to wait for the end of another fault that pauses a disk: until then SIGKILL has no effect."""


@dataclass(frozen=True)
class KillCatchingUp(Kill):
    """Cut off a minority, reconnect it later, and kill it while it catches up; again after each restart.

    A node that missed much installs a snapshot, which takes several steps on its disk. capsize's own disk kills it
    exactly between two of them; on other disks, the moment is random.
    """

    target: tuple[str, ...] | str = "minority"
    behind_s: float = 1.5

    word = "kill-catching-up"
    needs = frozenset({"processes", "network"})
    hits = ("minority",)
    claims = "leaders"
    stretch = 2.0
    phase = 0.5

    @property
    def least_nodes(self) -> int:
        return 3

    def shortened(self) -> Fault:
        return replace(self, behind_s=self.behind_s / 2)

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        return Plan(plan.targets, split([plan.targets, [name for name in situation.nodes if name not in plan.targets]]))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = active.links.cut(number, plan.cuts, sever=True)
        until = time.monotonic() + self.behind_s
        cut = link_probe(plan, active, expected=True)
        if not cut.holds:
            return errors | dict.fromkeys(cut.seen["still_open"], "its links were not cut")
        time.sleep(max(0.0, until - time.monotonic()))
        errors |= active.links.heal(number)
        wait_until(lambda: all(map(active.may_die, plan.targets)), THAWED_WITHIN_S)
        return errors | self._kill(number, plan.targets, active, 0)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        kills = 1
        while not wait(0.1):
            started = active.bounce(number, plan.targets)
            self._kill(number, [name for name in plan.targets if name not in started], active, kills)
            kills += 1
        return {"kills": kills}

    def _kill(self, number: int, names: Any, active: ActiveFaults, nth: int) -> Errors:
        def kill(node: Node) -> None:
            rng = random.Random(f"{number} {nth} {node.name}")
            node.kill(wait_s=2.0, between=(rng.choice(RENAMES), rng.choice(OTHERS)))

        return active.hold("down", number, [name for name in names if active.may_die(name)], kill)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number) | super().heal(number, plan, active)
