"""Which scenarios a run may play, and their steps."""

import math
from collections.abc import Collection, Sequence
from dataclasses import replace
from random import Random

from capsize.cluster.backends.backend import Backend
from capsize.cluster.request_ids import NEEDS_REQUEST_IDS
from capsize.cluster.system import OPTIONAL, System
from capsize.config import FaultProfile, RunConfig, SchedulePattern
from capsize.errors import Refused, UsageError
from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS, fault_names, find
from capsize.nemesis.scenario import MAX_PLAY_S, QUEUE, Scenario
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.step import role_in
from capsize.run.plan import requirements
from capsize.run.plan.defaults import profile_of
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
OTHER_NAMES = {"shape": ("delay",)}
"""Scenarios shape links only to delay messages, so skipping either fault stops that."""
AMOUNTS_TO = {"restart:power": ("power-loss:all",)}
"""A scenario can do without these faults, but then does much the same in another way. So skipping them skips it."""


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


def check_steps(config: RunConfig, workload: Workload, schedule: Schedule, nodes: Collection[str]) -> None:
    """Raise Refused for a scenario that does not suit the workload, and UsageError for an ignored target."""
    flag = "--schedule" if config.schedule else "--faults"
    for step in schedule.steps:
        if not isinstance(step.fault, Scenario):
            continue
        kind, target = type(step.fault), step.fault.target
        if reason := explain_wrong_workload(kind, config, workload):
            raise Refused(f"{flag}: {step.kind} {reason}")
        names = [target] if isinstance(target, str) else list(target)
        roles = [kind.about] if kind.function is None else ["follower", "leader"]
        takes_name = roles[0] in ("follower", "leader")
        if target in (*SUBJECTS, *roles) or (takes_name and len(names) == 1 and names[0] in nodes):
            continue
        expected = ", ".join([*roles, *SUBJECTS]) + (" or a node's name" if takes_name else "")
        raise UsageError(
            f"{flag}: the scenario {step.kind} would ignore the target {', '.join(names)}; expected {expected}"
        )


def explain_impossible_scenario(kind: type[Scenario], config: RunConfig, system: System, backend: Backend) -> str:
    """Return what the cluster lacks for a scenario; "" if it lacks nothing.

    The text leaves out the scenario's name, so scenarios that lack the same thing get the same text.
    """
    if kind.nodes > config.nodes:
        return f"needs {kind.nodes} nodes or more; --nodes is {config.nodes}"
    lacking = kind.hooks - system.capabilities()
    if missing := [hook for hook in OPTIONAL if hook in lacking]:
        return f"needs {', '.join(missing)}, which the adapter of {config.system} does not have"
    if kind.request_ids and not system.deduplicates_requests:
        return NEEDS_REQUEST_IDS
    return requirements.explain_backend(config, system, scenario_step(kind), backend, is_default=True)


def explain_unwanted_scenario(
    kind: type[Scenario], config: RunConfig, system: System, *, obeys_list: bool = False
) -> str:
    """Return why a scenario is played only if the user names it; "" if capsize may choose it.

    With `obeys_list`, it must rest on the faults of the adapter's plain list of default faults, if there is one.
    """
    rests_on = (*kind.faults, "snapshot") if kind.snapshots else kind.faults
    for name in (kind.word, *rests_on, *AMOUNTS_TO.get(kind.word, ())):
        named = "it" if name == kind.word else name
        if name_in(name, profile_of(system).without):
            return f"default_faults.without names {named}"
        if name_in(name, config.skipped_faults):
            return f"--skip-faults names {named}"
    for name in kind.faults:
        reasons = [requirements.explain_unfair(fault, system) for fault in FAULTS[name].examples() if system.unfair]
        if reasons and all(reasons):
            return reasons[0]
        if obeys_list and (reason := explain_unlisted(name, system)):
            return reason
    if config.pattern.quorum == "keep" and kind.takes_quorum:
        return "it takes the quorum, and --quorum is keep"
    return requirements.explain_unfair(kind(), system)


def name_in(name: str, given: Collection[str]) -> bool:
    """Return whether a scenario or one of its faults is among the names that a user has given."""
    names = set(fault_names(given)) if given else set[str]()
    return not names.isdisjoint((name, *OTHER_NAMES.get(name, ())))


def explain_unlisted(name: str, system: System) -> str:
    """Return why an adapter's plain list of default faults rules out a fault in scenarios; "" if it does not.

    Such a list replaces all default faults. It allows any fault with the same harm: kill-leader allows kill.
    """
    groups = system.default_faults
    if isinstance(groups, FaultProfile):
        return ""
    listed = {_harm_of(find(each).word.partition("@")[0]) for group in groups for each in group}
    return "" if _harm_of(name) in listed else f"default_faults has no fault like {name}"


def _harm_of(name: str) -> tuple[object, ...]:
    facts = fault_facts(name)
    transfers, wipes = facts.layer == "request" and facts.transfers, facts.fewer_members and facts.kills
    return facts.layer, facts.state == "paused", facts.fails_writes, transfers, wipes
