"""Which scenarios a run may play, and their steps."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from random import Random

from capsize.cluster.backends.backend import Backend
from capsize.cluster.request_ids import NEEDS_REQUEST_IDS, deduplicates
from capsize.cluster.system import OPTIONAL, System
from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.old_names import current_name
from capsize.nemesis.scenario import MAX_PLAY_S, QUEUE, Scenario
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.step import role_in
from capsize.run.plan import requirements
from capsize.run.plan.defaults import profile_of
from capsize.workloads import Workload
from capsize.workloads.framework.objects import has_objects

OBJECTS_AT_ONCE = 4
"""How many objects of a scenario get requests at the same time."""
SHORTEST_PLAY_S = 1.0
"""No scenario takes less time than this, which limits how many steps are worth generating."""
RESTS_ON = {
    "restart": ("kill",),
    "restart:power": ("power-loss", "power-loss:all", "power-loss:renames"),
    "old-leader:paused": ("pause-process", "pause-process:isolated"),
    "restart:snapshot": ("kill",),
    "resent-commands": ("kill",),
    "lost-tail": ("kill",),
    "forwarding-follower": ("lose-replies",),
    "snapshot-crash": ("kill", "crash-point"),
    "snapshot-crash:received": ("kill", "crash-point"),
    "lost-tail:figure-8": ("shape",),
    "join": ("kill", "wipe-rejoin", "remove-member"),
    "failing-disk": ("kill", "full-disk"),
}
"""The plain faults that do the same harm as a scenario, apart from partitions and snapshots."""
TAKE_QUORUM = frozenset({"restart:power", "lost-tail:figure-8", "join", "failing-disk"})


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


def explain_no_objects(config: RunConfig, workload: Workload) -> str:
    """Return why capsize's own scenarios cannot be played with this workload; "" if they can."""
    return "" if has_objects(workload) else f"the workload {config.workload} has no objects for scenarios"


def check_objects(config: RunConfig, workload: Workload, schedule: Schedule) -> None:
    """Raise Refused for a scenario of capsize if the workload has no objects. A user's own may not need any."""
    for step in schedule.steps:
        is_built_in = isinstance(step.fault, Scenario) and type(step.fault).function is None
        if is_built_in and (reason := explain_no_objects(config, workload)):
            flag = "--schedule" if config.schedule else "--faults"
            raise Refused(f"{flag}: {step.kind}: {reason}; use a Spec class or a workload such as register")


def explain_impossible_scenario(kind: type[Scenario], config: RunConfig, system: System, backend: Backend) -> str:
    """Return what the cluster lacks for a scenario; "" if it lacks nothing.

    The text leaves out the scenario's name, so scenarios that lack the same thing get the same text.
    """
    if kind.nodes > config.nodes:
        return f"needs {kind.nodes} nodes or more; --nodes is {config.nodes}"
    if kind.request_ids and not deduplicates(system):
        return NEEDS_REQUEST_IDS
    if missing := [hook for hook in OPTIONAL if hook in kind.hooks - system.capabilities()]:
        return f"needs {', '.join(missing)}, which the adapter of {config.system} does not have"
    return requirements.explain_backend(config, system, scenario_step(kind), backend, is_default=True)


def explain_unwanted_scenario(kind: type[Scenario], config: RunConfig, system: System) -> str:
    """Return why a scenario is played only if the user names it; "" if capsize may choose it."""
    plain = list(RESTS_ON.get(kind.word, ()))
    if "network" in kind.needs:
        plain.append("partition")
    if kind.snapshots:
        plain.append("snapshot")
    for name in (kind.word, *plain):
        named = "it" if name == kind.word else name
        if name in map(current_name, profile_of(system).without):
            return f"default_faults.without names {named}"
        if name in map(current_name, config.skipped_faults):
            return f"--skip-faults names {named}"
    for name in plain if system.unfair else ():
        reasons = [requirements.explain_unfair(fault, system) for fault in FAULTS[name].examples()]
        if all(reasons) and name != "snapshot":  # without the hook, a scenario fills the log instead
            return reasons[0]
    if config.pattern.quorum == "keep" and kind.word in TAKE_QUORUM:
        return "it takes the quorum, and --quorum is keep"
    return requirements.explain_unfair(kind(), system)
