"""Kill nodes while they catch up and write the entries that they missed."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.cluster.agent.agent import KILLED_WITHIN_S
from capsize.cluster.node import Node
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.catching_up import Goal
from capsize.nemesis.fault import Fault, Plan, Situation, Skip, Wait
from capsize.nemesis.faults.partition import confirm_cut, split
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.trigger import ANSWER_S

RENAMES, OTHERS = (1, 2, 2), (0, 1, 2, 3, 4, 6, 8, 12, 16)
"""After how many renamed files a node dies, and then how many further changes."""
THAWED_WITHIN_S = 4.0
"""How long to wait for the end of another fault that pauses a disk: until then SIGKILL has no effect."""
APPLIED_WITHIN_S = 0.7
POLL_S = 0.01


@dataclass
class RenameNotes:
    """The faults whose first kill waited in vain for a renamed file."""

    in_vain: set[int] = field(default_factory=set[int])


@dataclass(frozen=True)
class KillCatchingUp(Kill):
    """Cut off a minority, reconnect it later, and kill it while it catches up; again after each restart.

    A node that missed much installs a snapshot, which takes several steps on its disk. capsize's own disk kills it
    exactly between two of them; on other disks, the moment is random.

    A node that renames no file catches up from the log. With `when_applied`, it is then killed as soon as it has
    applied what it missed: most of that has not reached its disk yet.
    """

    target: tuple[str, ...] | str = "minority"
    behind_s: float = 1.5
    when_applied: bool = False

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
        return replace(self, behind_s=self.behind_s / 2, when_applied=True)

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        return Plan(plan.targets, split([plan.targets, [name for name in situation.nodes if name not in plan.targets]]))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = active.links.cut(number, plan.cuts, sever=True)
        until = active.waiter.now_s() + self.behind_s
        if still_open := confirm_cut(plan, active):
            return errors | still_open
        active.waiter.sleep(until - active.waiter.now_s(), f"the fault {self.word}")
        errors |= active.links.heal(number)
        active.waiter.until(lambda: all(map(active.may_die, plan.targets)), THAWED_WITHIN_S, "the end of another fault")
        began = active.waiter.now_s()
        errors |= self._kill(number, plan.targets, active, 0)
        if active.waiter.now_s() - began >= KILLED_WITHIN_S:
            active.notes(RenameNotes).in_vain.add(number)
        return errors

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        kills = 1
        from_log = self.when_applied and number in active.notes(RenameNotes).in_vain
        while not wait(0.1):
            goal = _applied_goal(active) if from_log else None
            started = active.bounce(number, plan.targets)
            self._kill(number, [name for name in plan.targets if name not in started], active, kills, goal)
            kills += 1
        return {"kills": kills}

    def _kill(self, number: int, names: Any, active: ActiveFaults, nth: int, goal: Goal | None = None) -> Errors:
        """Kill each node when it has reached the `goal`; without one, between two changes of its disk."""

        def kill(node: Node) -> None:
            if goal is not None:
                is_reached = goal.is_reached
                active.waiter.until(
                    lambda: is_reached(active.admin.statuses(ANSWER_S).get(node.name)),
                    APPLIED_WITHIN_S,
                    "a node to catch up",
                    every_s=POLL_S,
                )
                node.kill(wait_s=2.0)
                return
            rng = random.Random(f"{number} {nth} {node.name}")
            node.kill(wait_s=2.0, between=(rng.choice(RENAMES), rng.choice(OTHERS)))

        return active.hold("down", number, [name for name in names if active.may_die(name)], kill)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number) | super().heal(number, plan, active)


def _applied_goal(active: ActiveFaults) -> Goal | None:
    """Return the highest applied index of any node; None if the system reports none."""
    if not (active.asks and active.admin.has("status")):
        return None
    goal = Goal.of(active.admin.statuses(ANSWER_S).values())
    return goal if goal.is_applied and goal.index else None
