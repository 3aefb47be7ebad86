"""Schedules a long outage: one node is away while other faults go on among the rest, whatever their mix.

Short faults never let a log be compacted past a node, a session expire, or an entry be applied long after its request.
"""

from collections.abc import Sequence
from dataclasses import replace

from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis import brisk
from capsize.nemesis.fault import Fault
from capsize.nemesis.schedule import QUIET_END_S, Schedule, Step, by_time, sever_connections
from capsize.nemesis.step import role_in
from capsize.nemesis.target import MINORITIES, is_one_node
from capsize.seed import stream

SPARES_TWO = 5
"""The smallest cluster that has a majority without two of its nodes."""


def fits_outage(fault: Fault, nodes: int) -> bool:
    """Return whether `fault` may run while one of the `nodes` is away: a majority remains, and it needs no more.

    A fault that does not fit waits instead of hitting fewer nodes, because it would then find less.
    """
    if fault.is_outage or fault.claims or fault.exclusive or fault.target in MINORITIES:
        return False
    return not takes_nodes(fault) or (nodes >= SPARES_TWO and is_one_node(fault.target))


def takes_nodes(fault: Fault) -> bool:
    """Return whether the targets of `fault` may stop working, instead of only being slow."""
    facts = fault_facts(fault.word, fault.does)
    is_slow_disk = facts.layer == "disk" and facts.state is None
    return facts.may("restarts") or (fault.impairs and not is_slow_disk)


def add_outages(
    schedule: Schedule, kinds: Sequence[type[Fault]], nodes: int, time_limit_s: float, outage_s: float
) -> Schedule:
    """Return the schedule with one step for each long outage among `kinds`; together they last `outage_s`."""
    outages = [kind for kind in kinds if kind.is_outage]
    steps = list(schedule.steps)
    for kind in outages:
        rng = stream(schedule.seed, "nemesis", kind.word)
        outage = Step(0.0, round(outage_s / len(outages), 3), kind.word, 0, kind.draw(rng, 0), quorum="keep")
        outage = sever_connections(replace(outage, role=role_in(kind.word)), schedule.seed)
        if any(step.queue == brisk.QUEUE for step in steps):
            steps = _add_queued(steps, outage, nodes)
        else:
            steps = _add_timed(steps, outage, nodes, time_limit_s)
    return replace(schedule, steps=by_time(steps))


def _add_queued(steps: Sequence[Step], outage: Step, nodes: int) -> list[Step]:
    """Insert the outage before the first queued fault that can run during it, but after two faults at the latest.

    This way, those faults run for the first time during the outage, the outage makes the run only a little longer, and
    the node serves for a long time afterwards. A second outage is placed in the second half of the first round, so that
    no fault has to wait for both outages.
    """
    queued = [step for step in steps if step.queue == brisk.QUEUE]
    if any(step.fault.is_outage for step in queued):
        queued = queued[sum(step.nth == 0 for step in queued) // 2 :]
    queued = queued[:3]
    following = next((step for step in queued if fits_outage(step.fault, nodes)), queued[-1])
    place = steps.index(following)
    return [*steps[:place], replace(outage, at_s=following.at_s, queue=brisk.QUEUE), *steps[place:]]


def _add_timed(steps: Sequence[Step], outage: Step, nodes: int, time_limit_s: float) -> list[Step]:
    """Begin the outage when each kind that does not fit has had its turn; leave out their repetitions meanwhile."""
    unfit = [step for step in steps if not fits_outage(step.fault, nodes) and not step.fault.beside_s]
    start_s = max([time_limit_s / 3, *(step.at_s + step.duration_s for step in unfit if step.nth == 0)])
    start_s = max(0.0, min(start_s, time_limit_s - QUIET_END_S))
    end_s = start_s + outage.duration_s
    in_the_way = [step for step in unfit if step.nth and step.at_s < end_s and start_s < step.at_s + step.duration_s]
    return [*(step for step in steps if step not in in_the_way), replace(outage, at_s=round(start_s, 3))]
