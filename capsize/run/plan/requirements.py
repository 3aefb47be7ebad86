"""What a run needs of its system and its backend. If something is missing, the run is refused before it starts."""

import contextlib
from collections.abc import Mapping, Sequence

from capsize.cluster.backends.backend import Backend
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarative import DescribedSystem, WithOwnClients
from capsize.cluster.request_ids import NEEDS_REQUEST_IDS
from capsize.cluster.system import LIBFAKETIME, OPTIONAL, System, why_without
from capsize.config import RunConfig, SchedulePattern, is_given
from capsize.errors import BackendError, Refused, UsageError, no_such
from capsize.history.cluster import rollbacks
from capsize.nemesis.fault import Fault
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.target import asks_for_status
from capsize.nemesis.trigger import POINT_SYNTAX, Failpoint
from capsize.run.plan.missing_hooks import is_users_own
from capsize.workloads import Workload
from capsize.workloads.registry import SYSTEM_SPECS

OWN_CLIENTS_ONLY = frozenset({"add", "broadcast", "echo", "generate", "send", "watch"})
"""Operations that cannot be built on a key-value map: the adapter must bring a client for them."""
TARGETS_WITHOUT_QUORUM = ("all", "majority", "lose-quorum")
"""Targets that leave no quorum."""


def check_system(config: RunConfig, system: System, workload: Workload) -> None:
    """Raise Refused if `system` cannot have so many nodes, or its clients lack an operation of `workload`."""
    if system.node_count and config.nodes != system.node_count:
        raise Refused(f"--nodes: {config.system} always has {system.node_count} nodes, not {config.nodes}")
    if config.stop_at_anomaly and workload.model is None:
        raise Refused(f"--stop-at-anomaly: {config.workload} has no model; its checkers need the whole history")
    if workload.name in SYSTEM_SPECS and not system.has_own_client(workload.name):
        raise Refused(f"--workload: {config.system} has no client for {workload.name} (docs/reference/systems.md)")
    lacks = frozenset(system.lacks) | (set() if system.isolation else {"txn"})
    unoffered = [] if _names_workload(system, workload.name) else sorted(workload.needs & OWN_CLIENTS_ONLY - system.has)
    missing = unoffered or sorted(workload.needs & lacks)
    if missing and (unoffered or not (workload.built_on_map and system.has_own_client(workload.name))):
        advice = ""
        if unoffered and is_users_own(config.system):
            key = "client.workloads" if isinstance(system, DescribedSystem) else "workloads"
            advice = f"; if its client has them (docs/reference/operations.md), add {workload.name!r} to {key}"
        raise Refused(
            f"--workload: {config.workload} needs {', '.join(missing)}, which {config.system} lacks, says its adapter"
            f"{advice}"
        )


def _names_workload(system: System, workload: str) -> bool:
    return workload in system.workloads or (isinstance(system, WithOwnClients) and system.has_own_client(workload))


def check_pattern(config: RunConfig, faults: Sequence[type[Fault]]) -> None:
    """Raise UsageError if settings of the schedule contradict each other."""
    pattern = config.pattern
    if faults and pattern.quiet_start >= config.time_limit_s and is_given(pattern, "quiet_start"):
        quiet_s, all_s = pattern.quiet_start, config.time_limit_s
        raise UsageError(f"--quiet-start: {quiet_s:g} s leaves no time for faults; --time-limit is {all_s:g}")
    for fault in faults:
        if contradicts_quorum(pattern, fault):
            raise UsageError(f"--quorum: keep and --faults {fault.word} exclude each other: it always takes the quorum")


def contradicts_quorum(pattern: SchedulePattern, fault: type[Fault]) -> bool:
    """Return whether `pattern` keeps the quorum, but each variant of `fault` takes it."""
    return pattern.quorum == "keep" and all(_takes_quorum(example) for example in fault.examples())


def _takes_quorum(fault: Fault) -> bool:
    """Return whether the fault always leaves no quorum. Cutting links of all nodes mostly leaves one."""
    return fault.impairs and fault.target in TARGETS_WITHOUT_QUORUM and "network" not in fault.needs


def explain_unfair(fault: Fault, system: System) -> str:
    """Return why this fault is injected only if the user names it; "" if it is fair to the system."""
    for what, why in system.unfair.items():
        if what in fault.needs | fault.hooks or what in (fault.does or ()) or getattr(fault, what, None):
            return why
    return ""


def refusal(config: RunConfig, step: Step, reason: str) -> Refused:
    """Return the error for a step that the user asked for. Each `explain_…` of a step returns such a `reason`."""
    return Refused(f"{_flag_of(config)}: {step.kind} {reason}")


def _flag_of(config: RunConfig) -> str:
    return "--schedule" if config.schedule else "--faults"


def check_hooks(config: RunConfig, system: System, schedule: Schedule) -> None:
    """Raise Refused for the first fault that needs a hook which the adapter lacks, UsageError for a wrong failpoint."""
    flag = _flag_of(config)
    for step in schedule.steps:
        when = step.when
        if reason := explain_hooks(config, system, step):
            lacks_failpoints = "failpoints" in _missing_hooks(system, step)
            if isinstance(when, Failpoint) and " " in when.place and lacks_failpoints:
                raise UsageError(f"{flag}: {when.place!r} is not a crash point; expected {POINT_SYNTAX}")
            raise refusal(config, step, reason)
        if (place := unknown_failpoint(system, step)) is not None:
            raise no_such(f"failpoint of {config.system}", place, system.failpoints(), flag=flag)


def explain_hooks(config: RunConfig, system: System, step: Step) -> str:
    """Return which hooks the adapter lacks for a step; "" if it has all."""
    when, target = step.when, step.fault.target
    targets = [target, when.node] if isinstance(when, Failpoint) else [target]
    if "status" not in system.capabilities() and any(asks_for_status(each) for each in targets):
        why = why_without(system, ["status"]) or f"the adapter of {config.system} has no status()"
        return f"hits the leader, but {why}"
    if isinstance(step.fault, Scenario) and step.fault.request_ids and not system.deduplicates_requests:
        return NEEDS_REQUEST_IDS
    if not (missing := _missing_hooks(system, step)):
        return ""
    why = why_without(system, missing)
    page = "systems" if why and not is_users_own(config.system) else "hooks"
    return (
        f"needs {', '.join(missing)}, which the adapter of {config.system} does not have"
        f"{f': {why}' if why else ''} (docs/reference/{page}.md)"
    )


def _missing_hooks(system: System, step: Step) -> list[str]:
    needed, hooks = step.fault.hooks.union(*(trigger.needed_hooks for trigger in step.triggers)), system.capabilities()
    return [hook for hook in OPTIONAL if hook in needed and hook not in hooks]


def unknown_failpoint(system: System, step: Step) -> str | None:
    """Return the failpoint at which a step waits, if the system has no such one."""
    when = step.when
    if isinstance(when, Failpoint) and not when.is_on_disk and when.place not in system.failpoints():
        return when.place
    return None


def explain_size(config: RunConfig, step: Step) -> str:
    """Return how many nodes a step needs; "" if the cluster has enough."""
    least = step.fault.least_nodes
    return f"needs {least} nodes or more; --nodes is {config.nodes}" if least > config.nodes else ""


def explain_rollback(config: RunConfig, workload: Workload, step: Step) -> str:
    """Return why the workload cannot be checked after a restore or a forced recovery; "" if it can."""
    if step.fault.word not in rollbacks.FAULTS or workload.takes_rollbacks():
        return ""
    return (
        f"may lose writes, which the checkers of the workload {config.workload} do not allow for; "
        "use another one, such as register (docs/explanation/verdicts.md)"
    )


def check_clocks(schedule: Schedule) -> None:
    """Raise Refused if one fault changes a process's timers and another must leave them alone."""
    clocks = [step for step in schedule.steps if step.fault.needs & {"clock", "skip"}]
    timers = [step for step in clocks if "monotonic" in step.fault.needs]
    wall_clocks = [step for step in clocks if "monotonic" not in step.fault.needs]
    if timers and wall_clocks:
        raise Refused(
            f"--faults: {timers[0].kind} and {wall_clocks[0].kind} cannot be in one run: whether a process's timers "
            "follow its wall clock is fixed when it starts"
        )


def check_backend(config: RunConfig, system: System, schedule: Schedule, backend: Backend) -> None:
    """Raise Refused for the first fault that is impossible on this backend, or for this system on it."""
    for step in {(step.kind, step.needs): step for step in schedule.steps}.values():
        if reason := explain_backend(config, system, step, backend):
            raise refusal(config, step, reason)


def explain_backend(
    config: RunConfig, system: System, step: Step, backend: Backend, *, is_default: bool = False
) -> str:
    """Return what the backend lacks for a step, or the system on it; "" if nothing.

    `fail-fsync` loses data as a power loss does, but cuts no power. So `refuses` bars it only as a default fault.
    """
    able, refused = backend.capabilities(), refusals(system.refuses(backend.name), backend)
    for need in sorted(step.needs - able):
        lacks = "disks" if need in ("power", "fuse") and "disks" not in able else need  # one cause, one text
        return f"needs {lacks}, which {backend.name} cannot do here: {backend.why_missing(need)}"
    tolerated = {"power"} if step.fault.word == "fail-fsync" and not is_default else set[str]()
    for need in sorted((step.needs - tolerated) & refused.keys()):
        return f"needs {need}, which {config.system} does not have on {backend.name}: {refused[need]}"
    return ""


def refusals(stated: Mapping[str, str], backend: Backend) -> dict[str, str]:
    """Return what a system `refuses` on this backend, and what follows from that for clocks: capability -> why."""
    refused = dict(stated)
    if "clock" in refused:
        refused.setdefault("skip", refused["clock"])
    if why := refused.pop(LIBFAKETIME, ""):
        refused.setdefault("monotonic", why)
        if "skip" not in backend.capabilities():
            refused.setdefault("clock", f"{why}; capsize's own method is impossible, too: {backend.why_not('skip')}")
    return refused


def refused_while_running(cluster: Cluster) -> dict[str, str]:
    """Return the capabilities that do not work with the running servers: capability -> why.

    Only the running processes show to which program a script or the PATH leads.
    """
    stated, able = dict(cluster.system.refuses(cluster.backend.name)), cluster.backend.capabilities()
    with contextlib.suppress(BackendError):  # these faults have probes of their own
        if "monotonic" in able and (why := cluster.nodes[0].agent.clock.why_not_preloaded()):
            stated.setdefault(LIBFAKETIME, why)
        for node in {node.role: node for node in cluster.nodes}.values() if "skip" in able else ():
            if why := node.agent.clock.why_no_skip():
                stated.setdefault("skip", why)
    return refusals(stated, cluster.backend)
