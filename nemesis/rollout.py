"""Schedules an upgrade: one step for each node, in a queue beside the other faults, whatever their mix."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.seed import stream

QUEUE = "upgrade"
STEP_S = 1.0
"""The planned duration of a step. It really lasts until its node is back."""
MIN_GAP_S = 2.0
"""After a downgrade, all nodes are upgraded again if each step gets this much time."""
GRACES_S = (0.0, Upgrade.grace_s)
"""How long nodes get to stop in hunts. With 0, the new release recovers from a crash of the old one."""
END = 0.75
"""The part of the load after which the last node is due. The rest tests the upgraded cluster."""
CHANGES = (1, 1, 2)
"""How many changes of the cluster come before a staged upgrade, and how many after it."""
CHANGE_S = (0.5, 2.0)
QUIET_S = 2.0
"""Load before the first step of a staged upgrade, and after its last one."""


class Stages(NamedTuple):
    """The steps of one queue, and how long a load they probably need."""

    steps: tuple[Step, ...]
    time_limit_s: float


def other_kinds(kinds: Sequence[type[Fault]]) -> list[type[Fault]]:
    """Return the kinds that a mix schedules."""
    return [kind for kind in kinds if not issubclass(kind, Upgrade)]


def add_rollout(
    schedule: Schedule, kinds: Sequence[type[Fault]], nodes: int, time_limit_s: float, *, anywhere: bool = False
) -> Schedule:
    """Return the schedule with the upgrade of all nodes, if `kinds` has it; with a downgrade, some go back first.

    The cluster is mixed in the middle of the load. With `anywhere`, as in hunts, that time may be early or late, short
    or long, so that other faults also come before the first step and after the last one.
    """
    if len(other_kinds(kinds)) == len(kinds):
        return schedule
    rng = stream(schedule.seed, "nemesis", QUEUE)
    if anywhere:
        first = rng.uniform(0.05, 0.7)
        last, grace_s = rng.uniform(first, END), rng.choice(GRACES_S)
    else:
        first, last, grace_s = rng.uniform(0.15, 0.3), rng.uniform(0.6, END), Upgrade.grace_s
    span_s = (last - first) * time_limit_s
    order: list[type[Upgrade]] = [Upgrade] * nodes
    if Downgrade in kinds:
        count = rng.randint(1, nodes)
        there_and_back = [Upgrade] * count + [Downgrade] * count
        has_time = span_s >= MIN_GAP_S * (2 * count + nodes)
        order = there_and_back + order if Upgrade in kinds and has_time else there_and_back
    steps: list[Step] = []
    for index, kind in enumerate(order):
        at_s = round(first * time_limit_s + span_s * index / max(1, len(order) - 1), 3)
        steps.append(Step(at_s, STEP_S, kind.word, order[:index].count(kind), kind(grace_s=grace_s), queue=QUEUE))
    if order[-1] is Upgrade:
        steps.append(_once_more(steps[-1]))
    return replace(schedule, steps=by_time([*schedule.steps, *steps]))


def _once_more(last: Step) -> Step:
    """Return a further upgrade, for a node that another fault held when it was its turn."""
    return replace(last, nth=last.nth + 1, optional=True)


def lasting_changes(kinds: Sequence[type[Fault]]) -> list[type[Fault]]:
    """Return the kinds that change what nodes store about the cluster: its members, or its snapshots."""
    return [kind for kind in other_kinds(kinds) if kind.claims == "members" or "snapshot" in kind.hooks]


def generate_stages(seed: int, changes: Sequence[type[Fault]], nodes: int, election_s: float) -> Stages:
    """Return some of `changes`, the upgrade of all nodes, and some of `changes` again, each step after the one before.

    Many bugs of upgrades lie in what the old release stored, and show when the new one reads it or changes it again.
    Faults at random times rarely come in this order: each of these steps takes seconds, and waits for the others.

    The times are estimates from the system's longest election. A step begins later if the one before takes longer.
    """
    rng = stream(seed, "nemesis", QUEUE, "stages")
    before, after = (rng.choices(changes, k=rng.choice(CHANGES)) for _ in range(2))
    upgrade: Fault = Upgrade(grace_s=rng.choice(GRACES_S))
    steps: list[Step] = []
    counts = Counter[str]()
    at_s = QUIET_S
    upgrades: list[type[Fault]] = [Upgrade] * nodes
    for kind in before + upgrades + after:
        nth = counts[kind.word]
        counts[kind.word] += 1
        if kind is Upgrade:
            fault, duration_s, takes_s = upgrade, STEP_S, election_s / 2
        else:
            fault, duration_s = kind.draw(rng, nth), round(rng.uniform(*CHANGE_S), 3)
            takes_s = duration_s + election_s * (nodes if kind.exclusive else 1)  # then all nodes start anew
        steps.append(Step(round(at_s, 3), duration_s, kind.word, nth, fault, queue=QUEUE))
        at_s += takes_s
        if kind is Upgrade and nth == nodes - 1:
            steps.append(_once_more(steps[-1]))
    return Stages(tuple(steps), round(at_s + QUIET_S, 1))
