"""Faults that stop nodes gracefully, or restart them in a given order."""

import random
from dataclasses import dataclass

from capsize.errors import UsageError
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip
from capsize.nemesis.faults.process import Kill, StopNotes, stop_gracefully


@dataclass(frozen=True)
class Stop(Kill):
    """Stop a node with SIGTERM, or with SIGKILL if it does not exit, then restart it.

    A graceful stop lets a node transfer leadership and flush, which a kill never does. SIGKILL follows after `grace_s`.
    The probe reports how each process ended.
    """

    grace_s: float = 3.0

    word = "stop"
    hits = ("leader", "leader", "one", "minority")
    phase = 0.25

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return stop_gracefully(number, plan.targets, active, self.grace_s)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe = super().probe(plan, active)
        notes = active.notes(StopNotes)
        ended_by = {name: notes.ended_by.get(name) for name in plan.targets}
        exited = [name for name in plan.targets if notes.has_exited.get(name)]
        return Probe(probe.holds, {**probe.seen, "ended_by": ended_by, "exited": exited})


@dataclass(frozen=True)
class KillInOrder(Kill):
    """Kill all nodes at once, then restart them one by one.

    `order`: "forward", "reverse", "shuffled", or a list of node names.
    """

    target: tuple[str, ...] | str = "all"
    order: tuple[str, ...] | str = "shuffled"
    gap_s: float = 0.3

    word = "kill-in-order"
    phase = 0.62

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls("all", ("shuffled", "reverse", "forward")[nth % 3])

    def __post_init__(self) -> None:
        if isinstance(self.order, str) and self.order not in ("forward", "reverse", "shuffled"):
            raise UsageError(
                f"order of the fault {self.word} is {self.order!r}; expected forward, reverse, shuffled, or a list of "
                "node names"
            )

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if not isinstance(plan, Plan):
            return plan
        targets = plan.targets
        if self.order == "shuffled":
            targets = tuple(rng.sample(targets, len(targets)))
        elif self.order == "reverse":
            targets = targets[::-1]
        elif not isinstance(self.order, str):
            targets = tuple(dict.fromkeys((*(name for name in self.order if name in targets), *targets)))
        return Plan(targets)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors: Errors = {}
        for index, name in enumerate(plan.targets):
            if index:
                active.waiter.sleep(self.gap_s, f"the fault {self.word}")
            errors |= active.release(self.state, number, [name])
        return errors

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe = super().heal_probe(plan, active)
        return Probe(probe.holds, {"order": list(plan.targets), **probe.seen})
