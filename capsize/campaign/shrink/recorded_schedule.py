"""Rewrites a schedule with the times and targets that its faults had in a recorded run."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

from capsize.history import store
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.nemesis.trigger import Failpoint


def pin_times(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the times at which its queued steps were injected, and without the others.

    A queue is longer than a run, and its times are only the earliest ones: the rest would move up if steps went.
    """
    if not any(step.queue for step in schedule.steps):
        return schedule
    injected = _injected_faults(history)
    steps = [
        _pin_time(step, injected[str(number)]) if step.queue else step
        for number, step in enumerate(schedule.steps, start=1)
        if not step.queue or str(number) in injected
    ]
    return schedule.only(by_time(steps))


def _injected_faults(history: Path) -> dict[str, RecordedFault]:
    """Return the faults of a run that began and were not skipped, by the positions of their steps."""
    with store.store_errors(history, "read the history"), history.open("rb") as lines:
        faults = Timeline(json.loads(line) for line in lines if b'"nemesis"' in line).faults
    return {id: fault for id, fault in faults.items() if "intend" in fault.last and not fault.skipped}


def _pin_time(step: Step, fault: RecordedFault) -> Step:
    """Return a queued step with the time at which it was injected; any other step as it is."""
    return replace(step, at_s=round(fault.start_ns / 1e9, 3)) if step.queue else step


def pin_targets(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the nodes that each fault hit according to `history`, instead of roles such as "leader".

    Faults that were skipped or never began are left out.
    """
    injected = _injected_faults(history)
    steps = {str(number): step for number, step in enumerate(schedule.steps, start=1)}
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
