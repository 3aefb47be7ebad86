"""The fault that kills nodes while they write the entries that they missed."""

import random
from functools import partial

from capsize.cluster.agent.agent import KILLED_WITHIN_S
from capsize.cluster.node import Node
from capsize.nemesis.catching_up import Goal
from capsize.nemesis.faults.composite.kind import Details, composite, isolated
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.trigger import ANSWER_S

RENAMES, OTHERS = (1, 2, 2), (0, 1, 2, 3, 4, 6, 8, 12, 16)
"""The choices for when a node dies: after `RENAMES` renamed files, and then `OTHERS` further changes to its disk."""
THAWED_WITHIN_S = 4.0
"""How long to wait for the end of another fault that pauses a disk: until then SIGKILL has no effect."""
APPLIED_WITHIN_S = 0.7
DOWN_S = 0.1
POLL_S = 0.01


@composite(
    "kill-catching-up",
    Kill,
    target="minority",
    aim=isolated,
    needs=Kill.needs | {"network"},
    nodes=3,
    claims="leaders",
    brisk={"behind_s": 0.75, "when_applied": True},
    stretch=2.0,
    phase=0.5,
)
def kill_catching_up(steps: FaultSteps, behind_s: float = 1.5, when_applied: bool = False) -> Details:
    """Cut off a minority, reconnect it later, and kill it while it catches up; again after each restart.

    A node that missed much installs a snapshot, which takes several steps on its disk. capsize's own disk kills it
    exactly between two of them; on other disks, the moment is random.

    A node that renames no file catches up from the log. With `when_applied`, it is then killed as soon as it has
    applied what it missed: most of that has not reached its disk yet.
    """
    renames_nothing = False
    if steps.leave_behind(behind_s):
        steps.reconnect()
        steps.until(lambda: len(steps.killable()) == len(steps.targets), THAWED_WITHIN_S, "the end of another fault")
        began_s = steps.now_s()
        steps.kill(steps.killable(), partial(_kill_between_changes, steps, 0))
        renames_nothing = steps.now_s() - began_s >= KILLED_WITHIN_S
    steps.confirm()
    kills = 1
    while not steps.ends_within(DOWN_S):
        goal = _applied_goal(steps) if when_applied and renames_nothing else None
        how = partial(_kill_between_changes, steps, kills) if goal is None else partial(_kill_at_goal, steps, goal)
        not_started = steps.start_for_next_kill()
        steps.kill(steps.killable(without=not_started), how)
        kills += 1
    return {"kills": kills}


def _kill_between_changes(steps: FaultSteps, nth: int, node: Node) -> None:
    rng = random.Random(f"{steps.number} {nth} {node.name}")
    node.kill(wait_s=2.0, between=(rng.choice(RENAMES), rng.choice(OTHERS)))


def _kill_at_goal(steps: FaultSteps, goal: Goal, node: Node) -> None:
    def is_reached() -> bool:
        return goal.is_reached(steps.active.admin.statuses(ANSWER_S).get(node.name))

    steps.until(is_reached, APPLIED_WITHIN_S, "a node to catch up", every_s=POLL_S)
    node.kill(wait_s=2.0)


def _applied_goal(steps: FaultSteps) -> Goal | None:
    """Return the highest applied index of any node; None if the system reports none."""
    if not steps.has("status"):
        return None
    goal = Goal.of(steps.active.admin.statuses(ANSWER_S).values())
    return goal if goal.is_applied and goal.index else None
