"""Lets snapshots, elections and restarts meet the changes of members in a default run.

A change takes a few round trips, so faults at random times miss it, and faults in a queue never meet it.
"""

from dataclasses import replace

from capsize.cluster.system import System
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.admin_requests import TakeSnapshot
from capsize.nemesis.faults.membership import RemoveMember, WipeAndRejoin
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.nemesis.trigger import After, Healing, Trigger
from capsize.seed import stream

KILLED = ("leader", "follower", None)
"""Which node is killed while a member is added again, for one change after the other. Every third has no kill."""
DELAYS_MS = (0, 10, 50, 200)
"""From the request to add the member until the kill. By the last one, a new node has begun to catch up."""
DOWN_S = 0.3
"""Shorter than most elections, so that the node restarts during the one that it has caused."""
MAX_CHANGES = 9
"""Each further step waits for its trigger in a thread of its own."""


def aim_at_founder(schedule: Schedule) -> Schedule:
    """Let the first wipe hit the first node. It started the cluster, and may start another one when it is empty."""

    def aim(step: Step) -> Step:
        if isinstance(step.fault, WipeAndRejoin) and step.nth == 0:
            return replace(step, fault=replace(step.fault, target="first"))
        return step

    return replace(schedule, steps=tuple(map(aim, schedule.steps)))


def add_membership_overlaps(schedule: Schedule, system: System) -> Schedule:
    """Return the schedule with optional faults: a snapshot while a member is out, and a kill while it is added again.

    They come only if the schedule has snapshots or kills anyway, so they are possible, and fair to the system.
    """
    steps = list(schedule.steps)
    has_snapshots = any(isinstance(step.fault, TakeSnapshot) for step in steps)
    has_kills = any(isinstance(step.fault, Kill) for step in steps)
    changes = [index for index, step in enumerate(steps) if isinstance(step.fault, RemoveMember)]

    def add(change: Step, fault: Fault, duration_s: float, when: Trigger) -> None:
        nth = len(steps)  # never 0, because the load would wait for the first fault of a kind
        steps.append(Step(change.at_s, duration_s, fault.word, nth, fault, when, quorum=change.quorum, optional=True))

    for number, index in enumerate(changes[:MAX_CHANGES]):
        change = steps[index] = replace(steps[index], name=f"change-{number + 1}")
        if has_snapshots:
            add(change, TakeSnapshot("all"), 0.0, After(step=change.name))
        target = KILLED[number % len(KILLED)]
        if has_kills and target is not None:
            delay_ms = stream(schedule.seed, "overlap", number).choice(DELAYS_MS)
            kill = Kill(target if "status" in system.capabilities() else "one")
            add(change, kill, DOWN_S, Healing(delay_ms, step=change.name))
    return replace(schedule, steps=by_time(steps))
