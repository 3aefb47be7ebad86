"""Keep a leader running that does not know that it was replaced."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace

from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Plan, Probe, Situation, Skip
from capsize.nemesis.faults.partition import link_probe, split
from capsize.nemesis.faults.process import PauseProcess


@dataclass(frozen=True)
class PauseIsolated(PauseProcess):
    """Pause the leader with writes in flight, and resume it behind a partition, where it cannot learn of its successor.

    A partition alone rarely shows such a leader, because it steps down about when the others elect. After a pause
    alone, the waiting messages depose it at once.

    For `deaf_s` before the pause it sends but does not receive: the next leader commits entries whose outcome the old
    one does not know. For `alone_s` after the pause it answers clients from what it knew.
    """

    target: tuple[str, ...] | str = "leader"
    deaf_s: float = 0.1
    alone_s: float = 0.4

    word = "pause-process:isolated"
    short = ""
    needs = frozenset({"processes", "network"})
    hits = ("leader",)
    phase = 0.24

    @property
    def least_nodes(self) -> int:
        return 3

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        others = [name for name in situation.nodes if name not in plan.targets]
        return replace(plan, cuts=split([plan.targets, others]))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = active.links.cut(number, {name: plan.cuts[name] for name in plan.targets})
        active.waiter.sleep(self.deaf_s, f"the fault {self.word}")
        errors |= super().inject(number, plan, active)
        return errors | active.links.cut(number, plan.cuts)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        paused, cut = super().probe(plan, active), link_probe(plan, active, expected=True)
        return Probe(paused.holds and cut.holds, {**paused.seen, **cut.seen})

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = super().heal(number, plan, active)
        active.waiter.sleep(self.alone_s, f"the fault {self.word}")
        return errors | active.links.heal(number)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        resumed, connected = super().heal_probe(plan, active), link_probe(plan, active, expected=False)
        return Probe(resumed.holds and connected.holds, {**resumed.seen, **connected.seen})
