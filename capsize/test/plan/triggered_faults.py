"""Adds faults that are triggered when a node reaches a rare state, such as a snapshot that it has just installed.

Such states last for milliseconds, so faults at random times miss them. A system's adapter names them by lines of the
nodes' logs (`states` and `moments`).
"""

from dataclasses import replace
from typing import NamedTuple

from capsize.cluster.system import System
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.disk import PowerLoss
from capsize.nemesis.faults.process import Kill, PauseProcess
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import LogMatches
from capsize.seed import stream

MIN_INTERVAL_S = 5.0
"""The shortest time between two of these faults, so that nodes can reach such states at all."""
DELAYS_MS = (0, 0, 0, 10, 50)


class _Origin(NamedTuple):
    """A scheduled step, and the fault that it may trigger."""

    step: Step
    fault: Fault


def add_triggered_faults(schedule: Schedule, system: System) -> Schedule:
    """Return the schedule with a short, optional fault for each of its kills, power losses and pauses of a process.

    Such a scheduled fault often brings nodes into rare states; the optional one then hits one of them in the same way.
    Every second one waits for the first state that the adapter names. The others wait for another state, and only after
    the scheduled fault is over, because they would disturb it otherwise.
    """
    # Adapters with traces name states by lines of their traces, which triggers do not read.
    rare = [] if "traces" in system.capabilities() else [state.seen for state in system.states.values()]
    patterns = [*rare, *system.moments]
    origins: list[_Origin] = []
    for step in schedule.steps:
        fault = _aim_at_one_node(step.fault)
        if patterns and fault is not None and (not origins or step.at_s >= origins[-1].step.at_s + MIN_INTERVAL_S):
            origins.append(_Origin(step, fault))
    triggered: list[Step] = []
    for index, (step, fault) in enumerate(origins):
        rng = stream(schedule.seed, "strike", index)
        if index % 2 == 0:
            pattern, at_s = patterns[0], step.at_s
        else:
            pattern, at_s = rng.choice(patterns[1:] or patterns), round(step.at_s + step.duration_s, 3)
        within_s = 0.0
        if index + 2 < len(origins):  # it waits only until the next one of its sort begins to
            within_s = max(1.0, round(origins[index + 2].step.at_s - at_s, 3))
        when = LogMatches(rng.choice(DELAYS_MS), within_s, pattern)
        nth = len(schedule.steps) + index  # never 0, because the load would wait for the first fault of a kind
        duration_s = round(step.duration_s / 2, 3)
        triggered.append(Step(at_s, duration_s, fault.word, nth, fault, when, quorum=step.quorum, optional=True))
    steps = sorted([*schedule.steps, *triggered], key=lambda step: (step.at_s, step.kind))
    return replace(schedule, steps=tuple(steps))


def _aim_at_one_node(fault: Fault) -> Fault | None:
    """Return the fault that hits one node in the same way; None for other kinds of faults."""
    if fault.is_outage or fault.beside_s:
        return None
    if isinstance(fault, Kill):
        return Kill("same")
    return replace(fault, target="same") if isinstance(fault, PowerLoss | PauseProcess) else None
