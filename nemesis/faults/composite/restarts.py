"""Composite faults that restart nodes again and again, or one after the other."""

from __future__ import annotations

from capsize.nemesis.faults.composite.kind import Details, composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.process import Kill


@composite("crash-loop", Kill, hits=("leader", "follower", "minority"), phase=0.4)
def crash_loop(steps: FaultSteps, every_s: float = 0.4) -> Details:
    """Kill a node repeatedly, each time shortly after its restart.

    The node runs for `every_s`, so some kills interrupt its recovery.
    """
    steps.kill(steps.targets)
    steps.confirm()
    kills = dict.fromkeys(steps.targets, 1)
    while not steps.ends_within(every_s):
        not_started = steps.start_for_next_kill()
        if steps.ends_within(every_s):
            break
        running = steps.killable(without=not_started)
        errors = steps.kill(running)
        for name in running:
            kills[name] += name not in errors
    return {"kills": kills}
