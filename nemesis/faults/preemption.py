"""The preemption of a goroutine. Only the simulator can do that (docs/how-to/simulate-goroutines.md)."""

import random
from dataclasses import dataclass

from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Momentary, Plan, Probe, Situation, Skip

SITES = 1 << 14
"""A driver numbers the locks, atomic operations and channel operations in its library's code below this, by a hash."""
ONLY_SIMULATED = "only the simulator has this fault"


@dataclass(frozen=True)
class SimulatedOnly(Momentary):
    """A fault inside a simulated core. Real runs skip it."""

    listed = False

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        return Skip(ONLY_SIMULATED)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return dict.fromkeys(plan.targets, ONLY_SIMULATED)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return Probe(False, {})


@dataclass(frozen=True)
class Preempt(SimulatedOnly):
    """Stop the next goroutine that reaches one of `sites` sites, from number `site` on, for the step's duration."""

    site: int = 0
    sites: int = SITES

    word = "preempt"
