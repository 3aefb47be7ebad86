"""Faults that stay armed beside all others, and crash a node at a file operation (`nemesis/crash_points/`)."""

import random
from dataclasses import dataclass
from typing import ClassVar

from capsize.cluster.node import Node
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Situation, Skip
from capsize.nemesis.faults.disk import PowerLoss, PowerNotes
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.target import Target
from capsize.nemesis.trigger import ANY_POINT, Failpoint


@dataclass(frozen=True)
class AtCrashPoint(Fault):
    """Base of these faults."""

    then_lead: bool = True
    """Whether the restarted node is made the leader, if the system can transfer leadership."""

    hits: ClassVar[tuple[Target, ...]] = ("one",)
    trigger = Failpoint(place=ANY_POINT, node="one")
    beside_s = 1.0


@dataclass(frozen=True)
class KillAtPoint(AtCrashPoint, Kill):
    """Kill a node exactly before or after a file operation; rare and untried ones come first."""

    word = "crash-point"
    needs = frozenset({"processes", "fuse"})

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        targets = situation.resolve(self.target, rng)
        if targets and active.notes(MembershipNotes).rejoining.issuperset(targets):  # it runs, although it is held
            return Plan(targets)
        return super().plan(situation, rng, active)


@dataclass(frozen=True)
class PowerLossAtPoint(AtCrashPoint, PowerLoss):
    """Like crash-point, but the node loses its power, and with it unsynced data."""

    seed: int = 0
    """With an even seed all unsynced data is lost. An odd one decides how much of it survives."""

    word = "crash-point:power"
    short = ""
    needs = frozenset({"power", "fuse"})

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(seed=rng.getrandbits(32))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        def pull_the_plug(node: Node) -> None:
            mode = "torn" if self.seed % 2 else "strict"
            active.notes(PowerNotes).cuts[node.name] = active.power_off(node, mode, self.seed)

        return active.hold(self.state, number, plan.targets, pull_the_plug)
