"""Composite faults that restart nodes again and again, or one after the other."""

import contextlib
import math
import random
from collections.abc import Sequence
from concurrent import futures
from functools import partial

from capsize.cluster.client import in_background
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault
from capsize.nemesis.faults.composite.kind import Details, composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.process import Kill, StopNotes, probe_running, wait_settled
from capsize.nemesis.trigger import ANSWER_S

UP_WITHIN_S = 10.0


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


class Restarts(StateFault):
    """Its probes expect new processes: the first one on the first target, and that of the heal on all of them."""

    state = "down"
    needs = frozenset({"processes"})
    impairs = False

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        return plan.only(partial(_can_restart, active=active), "is down, or its disk is paused")

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _probe_new_processes(plan.targets[:1], active)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        stopped = active.notes(StopNotes).pid_before
        return _probe_new_processes([name for name in plan.targets if name in stopped], active)


@composite("rolling-restart", Restarts, target="all", phase=0.7)
def rolling_restart(steps: FaultSteps, pause_s: float = 0.3, grace_s: float = 3.0) -> Details:
    """Restart all nodes, one after the other.

    Never two at once: the next node follows `pause_s` after the last one answers (if its status can be read). It goes
    on after its planned end, because a rolling restart is complete or useless.
    """

    def restart(name: str) -> str:
        errors = steps.stop([name], grace_s) | steps.start([name])
        wait_settled(steps.active, name)
        return errors.get(name, steps.active.notes(StopNotes).ended_by.get(name, ""))

    restart(steps.targets[0])
    steps.confirm()
    ended_by: dict[str, str] = {}
    for name in steps.targets[1:]:
        steps.ends_within(pause_s)
        is_free = _can_restart(name, steps.active)
        ended_by[name] = restart(name) if is_free else "skipped: another fault keeps it down or its disk paused"
    return {"restarted": ended_by}


def _can_restart(name: str, active: ActiveFaults) -> bool:
    return not active.excused(name) and active.may_die(name)


def _probe_new_processes(names: Sequence[str], active: ActiveFaults) -> Probe:
    probe = probe_running(names, active, wait_s=UP_WITHIN_S)
    before = {name: active.notes(StopNotes).pid_before.get(name) for name in probe.seen}
    same = [name for name, pid in before.items() if pid is not None and probe.seen[name].get("pid") == pid]
    return Probe(probe.holds and not same, {**probe.seen, "pid_before": before})
