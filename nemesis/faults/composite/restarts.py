"""Composite faults that restart nodes again and again, or one after the other."""

from __future__ import annotations

import contextlib
import math
from concurrent import futures
from functools import partial

from capsize.cluster.client import in_background
from capsize.nemesis.faults.composite.kind import Details, composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.trigger import ANSWER_S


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


@composite("kill-again", Kill, target="all", brisk={"in_snapshot": True}, stretch=2.0, phase=0.22)
def kill_again(steps: FaultSteps, serve_s: float = 0.5, in_snapshot: bool = False) -> Details:
    """Kill all nodes repeatedly, each time shortly after the cluster has a leader again.

    The cluster serves for `serve_s` between two kills, so that there are new writes to lose. With `in_snapshot`, every
    second kill comes while the nodes take a snapshot: what they have saved by then must fit together.
    """
    steps.kill(steps.targets)
    steps.confirm()
    kills = 1
    while not steps.ends_within(0.0):
        steps.start_for_next_kill()
        _await_leader(steps)
        with_snapshots = in_snapshot and kills % 2 == 1 and steps.has("snapshot")
        if steps.ends_within(serve_s / 2 if with_snapshots else serve_s):
            break
        if with_snapshots:
            _await_first_snapshot(steps, serve_s)
        steps.kill(steps.killable())
        kills += 1
    return {"kills": kills}


def _await_leader(steps: FaultSteps) -> None:
    """Wait for a leader, or without `status` as long as an election may take; but not beyond the fault's end."""
    if steps.has("status"):
        steps.until(lambda: steps.ends_within(0.0) or steps.active.admin.leader(ANSWER_S)[0], math.inf, "a leader")
    else:
        steps.ends_within(steps.election_s)


def _await_first_snapshot(steps: FaultSteps, within_s: float) -> None:
    """Ask the targets for a snapshot; return when the first one has taken it, or after `within_s`."""
    asked = [in_background(f"snapshot-{name}", partial(steps.active.admin.snapshot, name)) for name in steps.targets]
    with contextlib.suppress(TimeoutError):
        for answer in futures.as_completed(asked, within_s):
            if answer.exception() is None:
                return
