"""The steps that play scenarios, and the workloads and targets that suit them."""

import math
from collections.abc import Collection, Sequence
from dataclasses import replace
from random import Random

from capsize.config import RunConfig, SchedulePattern
from capsize.errors import UsageError
from capsize.nemesis.fault import Fault
from capsize.nemesis.scenario import MAX_PLAY_S, QUEUE, Scenario
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.step import role_in
from capsize.workloads import Workload
from capsize.workloads.framework.objects import has_objects
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.large import LargeRegisters

OBJECTS_AT_ONCE = 3
"""How many objects of a scenario get requests at the same time."""
SHORTEST_PLAY_S = 1.0
"""No scenario takes less time than this, which limits how many steps are worth generating."""
SUBJECTS = ("one", "recovered")
"""The targets that any scenario takes."""


def split_kinds(kinds: Sequence[type[Fault]]) -> tuple[tuple[type[Scenario], ...], tuple[type[Fault], ...]]:
    """Return the scenarios among `kinds`, and the faults."""
    scenarios = tuple(kind for kind in kinds if issubclass(kind, Scenario))
    return scenarios, tuple(kind for kind in kinds if kind not in scenarios)


def scenario_step(kind: type[Scenario], nth: int = 0, *, optional: bool = False, target: str = "one") -> Step:
    """Return the step that plays a scenario."""
    scenario = replace(kind.draw(Random(0), nth), target=target)
    return Step(0.0, MAX_PLAY_S, kind.word, nth, scenario, optional=optional, queue=QUEUE, role=role_in(kind.word))


def steps_in_rounds(kinds: Sequence[type[Scenario]], fill_s: float = 0.0) -> tuple[Step, ...]:
    """Return a required step for each scenario, and as many optional rounds as could fit into `fill_s`."""
    rounds = max(1, math.ceil(fill_s / SHORTEST_PLAY_S / max(1, len(kinds))))
    return tuple(scenario_step(kind, nth, optional=nth > 0) for nth in range(rounds) for kind in kinds)


def quiet_start_s(config: RunConfig) -> float:
    """Return the seconds of load before the scenarios: a quiet start that was named, or is longer than usual."""
    pattern = config.pattern
    is_wanted = "quiet_start" in pattern.given or pattern.quiet_start > SchedulePattern().quiet_start
    return pattern.quiet_start if is_wanted else 0.0


def explain_wrong_workload(kind: type[Scenario], config: RunConfig, workload: Workload) -> str:
    """Return why a scenario cannot be played with this workload; "" if it can.

    Without objects, most scenarios use the requests of the workload's own clients.
    """
    wanted = {value.workload for value in kind.parts.values} if kind.parts is not None else {kind.workload}
    if "class" in wanted and not (isinstance(workload, SpecWorkload) and has_objects(workload)):
        return "needs a Spec class with a model"
    if "large" in wanted and not isinstance(workload, LargeRegisters):
        return "needs the workload large"
    if kind.request_ids and not has_objects(workload):
        return f"needs objects, which the workload {config.workload} does not have"
    return ""


def check_targets(config: RunConfig, schedule: Schedule, nodes: Collection[str]) -> None:
    """Raise UsageError for a target that a scenario would ignore."""
    flag = "--schedule" if config.schedule else "--faults"
    for step in schedule.steps:
        if not isinstance(step.fault, Scenario):
            continue
        kind, target = type(step.fault), step.fault.target
        names = [target] if isinstance(target, str) else list(target)
        roles = [kind.about] if kind.function is None else ["follower", "leader"]
        takes_name = roles[0] in ("follower", "leader")
        if target in (*SUBJECTS, *roles) or (takes_name and len(names) == 1 and names[0] in nodes):
            continue
        expected = ", ".join([*roles, *SUBJECTS]) + (" or a node's name" if takes_name else "")
        raise UsageError(
            f"{flag}: the scenario {step.kind} would ignore the target {', '.join(names)}; expected {expected}"
        )
