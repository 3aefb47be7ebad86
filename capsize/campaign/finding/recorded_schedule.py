"""Rewrites a schedule with the times and targets that its faults had in a recorded run."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

from capsize.history import store
from capsize.history.cluster.crash_points import crashes_of
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.nemesis.crash_points.steps import at_point, chooses_point
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.nemesis.trigger import Failpoint

ARMED_EARLIER_S = 1.0


def read_timeline(history: Path) -> Timeline:
    """Return what the nemesis did in a run. A run that was killed may end in half a line, or have no history."""
    if not history.exists():
        return Timeline()
    with store.store_errors(history, "read the history"), history.open("rb") as lines:
        events = [json.loads(line) for line in lines if b'"nemesis"' in line and line.endswith(b"\n")]
    return Timeline(event for event in events if event.get("process") == "nemesis")


def require_only_struck(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with those steps optional that did not land: the stored run did not need them either."""
    landed = {id for id, fault in read_timeline(history).faults.items() if fault.landed}
    steps = enumerate(schedule.steps, start=1)
    return schedule.only([step if str(number) in landed else replace(step, optional=True) for number, step in steps])


def only_struck(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` without the steps that were skipped, or never had their turn."""
    injected, steps = _injected_faults(history), require_only_struck(schedule, history).steps
    return schedule.only([step for number, step in enumerate(steps, start=1) if str(number) in injected])


def _injected_faults(history: Path) -> dict[str, RecordedFault]:
    """Return the faults of a run that began and were not skipped, by the positions of their steps."""
    faults = read_timeline(history).faults
    return {id: fault for id, fault in faults.items() if "intend" in fault.last and not fault.skipped}


def _pin_time(step: Step, fault: RecordedFault) -> Step:
    """Return the step with the Raft group that it hit; a queued one also with the time at which it was injected."""
    step = replace(step, group=fault.detail("intend").get("group", step.group))
    return replace(step, at_s=round(fault.start_ns / 1e9, 3)) if step.queue else step


def pin_targets(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the nodes that each fault hit according to `history`, instead of roles such as "leader".

    Faults that were skipped or never began are left out.
    """
    injected = _injected_faults(history)
    steps = {str(number): step for number, step in enumerate(schedule.steps, start=1)}
    for id, crash in crashes_of(read_timeline(history)).items():
        if id in steps and chooses_point(steps[id]):  # outside the queue, a point that does not come blocks no other
            at_s = round(max(0.0, crash.fault.start_ns / 1e9 - ARMED_EARLIER_S), 3)
            steps[id] = replace(at_point(steps[id], crash.point, crash.state), at_s=at_s, queue="")
    pinned = [
        _pin_target(_pin_time(step, injected[id]), injected[id].targets) for id, step in steps.items() if id in injected
    ]
    return schedule.only(by_time(pinned))


def _pin_target(step: Step, nodes: tuple[str, ...]) -> Step:
    """Return the step, and its failpoint if it has one, aimed at these nodes."""
    when = step.when
    if step.fault.target == "same":  # another node may reach that state next time
        return step
    if isinstance(when, Failpoint) and nodes:
        when = replace(when, node=nodes[0])
    return replace(step, when=when, fault=replace(step.fault, target=nodes))
