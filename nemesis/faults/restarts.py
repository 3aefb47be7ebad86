"""Faults that restart processes in a particular way.

A graceful stop lets a node transfer leadership and flush, which a kill never does. A crash loop interrupts recovery.
Every upgrade does a rolling restart.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.errors import UsageError
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, StateFault, Wait
from capsize.nemesis.faults.process import Kill, StopNotes, probe_running, stop_gracefully, wait_settled

UP_WITHIN_S = 10.0


@dataclass(frozen=True)
class Stop(Kill):
    """Stop a node with SIGTERM, or with SIGKILL if it does not exit, then restart it.

    SIGKILL follows after `grace_s`. The probe reports how each process ended.
    """

    grace_s: float = 3.0

    word = "stop"
    hits = ("leader", "leader", "one", "minority")
    phase = 0.25

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return stop_gracefully(number, plan.targets, active, self.grace_s)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe = super().probe(plan, active)
        ended_by = active.notes(StopNotes).ended_by
        return Probe(probe.holds, {**probe.seen, "ended_by": {name: ended_by.get(name) for name in plan.targets}})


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
            targets = tuple(sorted(targets, key=lambda name: self._rank(name)))
        return Plan(targets)

    def _rank(self, name: str) -> int:
        return self.order.index(name) if name in self.order else len(self.order)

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


@dataclass(frozen=True)
class RollingRestart(StateFault):
    """Restart all nodes, one after the other.

    Never two at once: the next node follows `pause_s` after the last one answers (if its status can be read).
    """

    target: tuple[str, ...] | str = "all"
    pause_s: float = 0.3
    grace_s: float = 3.0

    word = "rolling-restart"
    state = "down"
    needs = frozenset({"processes"})
    impairs = False
    hits = ("all",)
    phase = 0.7

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Plan):
            able = tuple(name for name in plan.targets if not active.excused(name) and active.may_die(name))
            reason = f"{', '.join(plan.targets)} is down, or its disk is paused"
            return Plan(able) if able else Skip(reason, passing=True)
        return plan

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return self._restart(number, plan.targets[0], active)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _restarted(plan.targets[:1], active)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Restart all other nodes, even if the fault's time is over: a rolling restart is complete or useless."""
        ended: dict[str, str] = {}
        for name in plan.targets[1:]:
            wait(self.pause_s)
            if active.excused(name) or not active.may_die(name):
                ended[name] = "skipped: another fault keeps it down or its disk paused"
                continue
            errors = self._restart(number, name, active)
            ended[name] = errors.get(name, active.notes(StopNotes).ended_by.get(name, ""))
        return {"restarted": ended}

    def _restart(self, number: int, name: str, active: ActiveFaults) -> Errors:
        errors = stop_gracefully(number, [name], active, self.grace_s) | active.release("down", number, [name])
        wait_settled(active, name)
        return errors

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _restarted([name for name in plan.targets if name in active.notes(StopNotes).pid_before], active)


def _restarted(names: Sequence[str], active: ActiveFaults) -> Probe:
    """Probe whether these nodes run again, as new processes."""
    probe = probe_running(names, active, wait_s=UP_WITHIN_S)
    before = {name: active.notes(StopNotes).pid_before.get(name) for name in probe.seen}
    same = [name for name, pid in before.items() if pid is not None and probe.seen[name].get("pid") == pid]
    return Probe(probe.holds and not same, {**probe.seen, "pid_before": before})
