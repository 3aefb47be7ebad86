"""Rewrites a schedule with the times and targets that its faults had in a recorded run."""

from dataclasses import replace
from pathlib import Path

from capsize.history.cluster.crash_points import crashes_of
from capsize.history.cluster.schedule_steps import begun_scenarios, scheduled_faults
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.nemesis.crash_points.steps import at_point, chooses_point
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.nemesis.trigger import Failpoint

ARMED_EARLIER_S = 1.0


def require_only_struck(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the steps that did not land marked optional: the stored run did not need them either.

    If an anomaly stopped the run during a scenario, that scenario is required even if it did not reach its state. The
    last scenario before the stop is also required if it reached its state: the time limit ends at about that time, so a
    slower run would otherwise skip it.
    """
    timeline = read_timeline(history)
    faults, stopped_ns = scheduled_faults(timeline), timeline.began_ns("stopped")
    begun = [] if stopped_ns is None else begun_scenarios(timeline)
    stopped = [each for each in begun if each.over_ns is None or each.over_ns >= (stopped_ns or 0)]
    stopped += [each for each in begun[-1:] if each.landed]
    steps: list[Step] = []
    for index, step in enumerate(schedule.steps):
        fault = faults.get(index)
        if fault in stopped:
            steps.append(replace(step, optional=False))
        else:
            steps.append(step if fault is not None and fault.landed else replace(step, optional=True))
    return schedule.only(steps)


def only_struck(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` without the steps that were skipped, or never had their turn."""
    injected, steps = _injected_faults(read_timeline(history)), require_only_struck(schedule, history).steps
    return schedule.only([step for index, step in enumerate(steps) if index in injected])


def _injected_faults(timeline: Timeline) -> dict[int, RecordedFault]:
    """Return the faults that began and were not skipped, and all scenarios that began, by their schedule index."""
    began = {index: fault for index, fault in scheduled_faults(timeline).items() if "intend" in fault.last}
    return {index: fault for index, fault in began.items() if fault.step == SCENARIO or not fault.skipped}


def pin_targets(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the nodes that each fault hit according to `history`, instead of roles such as "leader".

    Faults that were skipped or never began are left out. A queued one gets the time at which it was injected.
    """
    timeline = read_timeline(history)
    injected, crashes = _injected_faults(timeline), crashes_of(timeline)
    origin_ns = max((scenario.lines[-1].time_ns for scenario in begun_scenarios(timeline)), default=0)
    pinned: list[Step] = []
    for index, step in enumerate(schedule.steps):
        if (fault := injected.get(index)) is None:
            continue
        if fault.step == SCENARIO:
            pinned.append(_pin_target(step, fault.targets[:1]) if fault.targets else step)
            continue
        at_s = max(0.0, (fault.start_ns - origin_ns) / 1e9)  # the times of faults count from the last scenario
        crash, aimed = crashes.get(str(fault.lines[0].fault_id)), step
        if crash is not None and chooses_point(step):  # outside the queue, a point that does not come blocks no other
            armed_s = round(max(0.0, at_s - ARMED_EARLIER_S), 3)
            aimed = replace(at_point(step, crash.point, crash.state), at_s=armed_s, queue="")
        elif step.queue:
            aimed = replace(step, at_s=round(at_s, 3))
        pinned.append(_pin_target(replace(aimed, group=fault.detail("intend").get("group", step.group)), fault.targets))
    return schedule.only(by_time(pinned))


def _pin_target(step: Step, nodes: tuple[str, ...]) -> Step:
    """Return the step, and its failpoint if it has one, aimed at these nodes."""
    when = step.when
    if step.fault.target == "same":  # another node may reach that state next time
        return step
    if isinstance(when, Failpoint) and nodes:
        when = replace(when, node=nodes[0])
    return replace(step, when=when, fault=replace(step.fault, target=nodes))
