"""Adds faults that strike exactly when a node reaches a rare state, such as a snapshot that it has just installed.

Such states last for milliseconds, so faults at drawn times miss them. A system's adapter names them by lines of the
nodes' logs (`states` and `moments`).
"""

from __future__ import annotations

from dataclasses import replace

from capsize.cluster.system import System
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.disk import PowerLoss
from capsize.nemesis.faults.process import Kill, PauseProcess
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import LogMatches
from capsize.seed import stream

APART_S = 5.0
"""The shortest time between two of these faults, so that nodes can reach such states at all."""
DELAYS_MS = (0, 0, 0, 10, 50)


def with_strikes(schedule: Schedule, system: System) -> Schedule:
    """Return the schedule with a short, optional fault for each drawn kill, power loss and pause of a process.

    Such a drawn fault often brings nodes into rare states. The optional one strikes one of them the same way. Every
    second one waits for the first state that the adapter names. The others wait for another one, and only after the
    drawn fault is over, because they would disturb it otherwise.
    """
    # Adapters with traces name states by lines of their traces, which triggers do not read.
    rare = [] if "traces" in system.capabilities() else [state.seen for state in system.states.values()]
    patterns = [*rare, *system.moments]
    drawn: list[tuple[Step, Fault]] = []
    for step in schedule.steps:
        fault = _strike(step.fault)
        if patterns and fault is not None and (not drawn or step.at_s >= drawn[-1][0].at_s + APART_S):
            drawn.append((step, fault))
    strikes: list[Step] = []
    for place, (step, fault) in enumerate(drawn):
        rng = stream(schedule.seed, "strike", place)
        first = place % 2 == 0
        pattern = patterns[0] if first else rng.choice(patterns[1:] or patterns)
        at_s = step.at_s if first else round(step.at_s + step.duration_s, 3)
        over_s = drawn[place + 2][0].at_s if place + 2 < len(drawn) else None  # then the next one of its sort waits
        within_s = 0.0 if over_s is None else max(1.0, round(over_s - at_s, 3))
        when = LogMatches(rng.choice(DELAYS_MS), within_s, pattern)
        # `nth` is never 0, because the load would wait for the first fault of a kind.
        strikes.append(
            Step(
                at_s,
                round(step.duration_s / 2, 3),
                fault.word,
                len(schedule.steps) + place,
                fault,
                when,
                quorum=step.quorum,
                optional=True,
            )
        )
    steps = sorted([*schedule.steps, *strikes], key=lambda step: (step.at_s, step.kind))
    return replace(schedule, steps=tuple(steps))


def _strike(fault: Fault) -> Fault | None:
    """Return the fault that hits one node in the same way; None for other kinds of faults."""
    if isinstance(fault, Kill):
        return Kill("same")
    return replace(fault, target="same") if isinstance(fault, PowerLoss | PauseProcess) else None
