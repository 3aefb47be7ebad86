"""Turn a config into everything a run needs. What is impossible is refused here, not five minutes later."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for, place_instead, place_of
from capsize.cluster.cluster import Cluster
from capsize.cluster.fetch.platforms import fetch_for
from capsize.cluster.loading.find import make
from capsize.cluster.node import names_of
from capsize.cluster.system import System, why_without
from capsize.config import DEFAULT, DEFAULT_FAULTS, DEFAULT_RUNS, RunConfig
from capsize.errors import BackendError, Refused, UsageError
from capsize.history.store import read_given
from capsize.nemesis.brisk import paced
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS, choose
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.schedule import Schedule, Step, draw, parse, step_of
from capsize.nemesis.target import asks_for_status, check_target
from capsize.nemesis.trigger import BecomesLeader
from capsize.run.plan import requirements
from capsize.run.plan.settings import settings_of_default_run
from capsize.run.plan.triggered_faults import with_strikes
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework import loading

DEPOSED = ("leader", "leader-minority")
"""Targets that leave a majority without its leader. It elects another one."""


@dataclass(frozen=True, slots=True)
class RunPlan:
    """The parts of one run, all of them checked."""

    config: RunConfig
    system: System
    workload: Workload
    faults: tuple[type[Fault], ...]
    schedule: Schedule
    left_out: tuple[str, ...] = ()
    """The default faults that are impossible here, each with the reason."""

    @property
    def needs(self) -> frozenset[str]:
        """The capabilities that the scheduled faults need of the backend; those of all named faults if none is yet."""
        faults = [step.fault for step in self.schedule.steps] or self.faults
        return frozenset[str]().union(*(fault.needs for fault in faults))


def plan_run(config: RunConfig) -> RunPlan:
    """Return the plan for `config`. Raises UsageError, Refused or AdapterError before anything is started.

    Default faults are chosen later, by `fit`: they depend on the backend.
    """
    if config.has_default_faults:
        config = settings_of_default_run(config, can_ask)
    system = make(config.system, config.options)
    config = replace(config, backend=backend_for(system, config.backend))
    workload = loading.make(config.workload, config.seed, config.nodes * config.concurrency)
    workload.clients_per_node = config.concurrency
    requirements.check_system(config, system, workload)
    plan = RunPlan(config, workload.fit(system), workload, (), Schedule((), config.seed))
    if config.schedule:
        text = read_given(Path(config.schedule), "--schedule")
        plan = _checked(replace(plan, schedule=parse(text, where=config.schedule, nodes=_node_names(plan))))
    elif not config.has_default_faults:
        plan = _with_faults(plan, config.faults)
    if config.disk == "auto" and "fuse" in plan.needs:  # only capsize's own file system can do these faults
        return replace(plan, config=replace(plan.config, disk="fuse"))
    return plan


def fit(plan: RunPlan, backend: Backend) -> RunPlan:
    """Return the plan for this backend, with those default faults that are possible on it.

    Raises Refused for the first fault that was asked for by name and is impossible here.
    """
    if not plan.config.has_default_faults:
        requirements.check_place(plan.config, plan.system, plan.schedule, backend)
        return plan
    word, usual = plan.config.faults[0], plan.system.default_faults
    groups = usual if word == DEFAULT else DEFAULT_RUNS[word].faults
    if plan.config.pattern.mix == "brisk" and usual == DEFAULT_FAULTS:
        groups = (*groups, *DEFAULT_RUNS[word].brisk_groups(plan.config.seed))
    chosen, left_out = _possible(groups, plan, backend)
    if not chosen and word != DEFAULT:
        chosen, left_out = _possible(usual, plan, backend)
    if not chosen:
        raise Refused(f"--faults: no default fault is possible: {'; '.join(left_out)}")
    return replace(_with_faults(plan, chosen), left_out=left_out)


def _possible(
    groups: Sequence[tuple[str, ...]], plan: RunPlan, backend: Backend
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the first possible fault of each group, and why the first one of a group is impossible."""
    chosen: list[str] = []
    left_out: list[str] = []
    for words in groups:
        reasons = [why_left_out(word, plan, backend) for word in words]
        chosen += [word for word, reason in zip(words, reasons, strict=True) if not reason][:1]
        left_out += [reasons[0]] if reasons[0] else []
    return tuple(dict.fromkeys(chosen)), tuple(left_out)


@dataclass(frozen=True, slots=True)
class Place:
    """Where a run happens: its cluster, not yet started, and why this backend was chosen."""

    cluster: Cluster
    why: str


OpenPlace = Callable[[RunPlan, str], Place]
"""Makes the hosts of a run: (plan, label) -> place. Bounded in time; leaves nothing behind if it fails."""


def open_real(plan: RunPlan, label: str) -> Place:
    """Make the hosts of a run on a real backend. Raises Refused if the plan is impossible there."""
    backend, why = place_of(plan.config, label)
    backend.require_room(plan.config.nodes)
    fit(plan, backend)
    prepare_system(plan.system, backend)
    backend.container, backend.image = plan.system.container, plan.system.image
    backend.node_names = plan.system.node_names
    try:
        nodes = backend.create(plan.config.nodes, plan.system.first_node)
    except BackendError as error:
        prepared_for = backend.platform
        backend, why = place_instead(plan.config, label, backend, error)
        fit(plan, backend)
        if backend.platform != prepared_for:
            prepare_system(plan.system, backend)
        nodes = backend.create(plan.config.nodes, plan.system.first_node)
    return Place(Cluster(plan.system, backend, nodes), why)


def prepare_system(system: System, backend: Backend) -> None:
    """Download or build the system for the nodes of `backend`. Raises AdapterError if it cannot run on them."""
    fetch_for(backend.platform)
    system.prepare()
    if system.provenance is not None:
        system.provenance.require_fit(backend.platform)


def why_not(word: str, plan: RunPlan, backend: Backend) -> str:
    """Return why a fault is impossible here, whatever the seed draws of it; "" if it is possible."""
    kinds = choose((word,))
    steps = tuple(step_of(kinds[0], Random(nth), nth, 0.0, 1.0, fault) for nth, fault in enumerate(kinds[0].examples()))
    schedule = aimed(Schedule(steps, 0), kinds, plan.system)
    try:
        _checked(replace(plan, schedule=schedule))
        requirements.check_place(plan.config, plan.system, schedule, backend)
    except (Refused, UsageError) as error:  # UsageError: this system does not have the failpoint
        return str(error).removeprefix("--faults: ")
    return ""


def why_unfair(fault: Fault, system: System) -> str:
    """Return why this fault strikes the system only if the user names it; "" if it always may."""
    for what, why in system.unfair.items():
        if what in fault.needs | fault.hooks or what in (fault.does or ()) or getattr(fault, what, None):
            return why
    return ""


def can_ask(config: RunConfig) -> bool:
    """Return whether, according to its adapter, the system has the operations of the workload."""
    try:
        plan = plan_run(replace(config, faults=()))
    except Refused:
        return False
    return bool(plan.system.isolation) or "txn" not in plan.workload.needs


def usual_workloads(config: RunConfig) -> tuple[str, ...]:
    """Return the workloads to test this system with if the user names none. Raises as `plan_run` if there is none."""
    named = make(config.system, config.options).workloads
    possible = tuple(word for word in named or WORKLOADS if can_ask(replace(config, workload=word)))
    if not possible:
        plan_run(replace(config, faults=(DEFAULT,)))  # raises the reason
    return possible


def usual_faults(plan: RunPlan, backend: Backend) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the faults that may strike here without being named, and why the others may not, each reason once.

    Faults that damage synced data are never among them. Raises Refused if there is none.
    """
    words = [word for word, fault in FAULTS.items() if "damages" not in (fault.does or ())]
    reasons = {word: why_left_out(word, plan, backend) for word in words}
    by_reason: dict[str, list[str]] = {}
    for word, reason in reasons.items():
        if reason:
            by_reason.setdefault(reason.removeprefix(word).lstrip(": "), []).append(word)
    left_out = tuple(f"{', '.join(them)}: {reason}" for reason, them in by_reason.items())
    if all(reasons.values()):
        raise Refused(f"--faults: no fault is possible: {'; '.join(left_out)}")
    return tuple(word for word in words if not reasons[word]), left_out


def why_left_out(word: str, plan: RunPlan, backend: Backend) -> str:
    """Return why a fault does not strike here unless the user names it (impossible or unfair); "" if it does."""
    (kind,) = choose((word,))
    reasons = [why_unfair(fault, plan.system) for fault in kind.examples()]
    return f"{word}: {reasons[0]}" if all(reasons) else why_not(word, plan, backend)


def _with_faults(plan: RunPlan, words: tuple[str, ...]) -> RunPlan:
    """Return the plan with a schedule of these faults, drawn from its seed."""
    config = replace(plan.config, faults=words)
    faults = choose(words or ("none",))
    requirements.check_pattern(config, faults)
    schedule = draw(config.seed, faults, config.time_limit_s, pattern=config.pattern)
    if config.pattern.mix == "brisk":
        schedule = replace(schedule, steps=tuple(paced(step, plan.system, config.timeout_s) for step in schedule.steps))
    schedule = aimed(schedule, faults, plan.system)
    # Strikes would fall into the times without faults that these patterns promise.
    if config.pattern.mix not in ("turns", "brisk") and not config.pattern.quiet_period:
        schedule = with_strikes(schedule, plan.system)
    return _checked(replace(plan, config=config, faults=faults, schedule=schedule))


def aimed(schedule: Schedule, faults: Sequence[type[Fault]], system: System) -> Schedule:
    """Return the schedule for a system that may not tell who leads: then faults that need not hit the leader hit any.

    Faults that make sense on the leader only keep their target.
    """
    if "status" in system.capabilities():
        return _outlasting_elections(schedule, system.election_s)
    free = {fault.word for fault in faults if not fault.needs_status()}
    return replace(
        schedule,
        steps=tuple(
            replace(step, fault=replace(step.fault, target="one"))
            if step.kind in free and asks_for_status(step.fault.target)
            else step
            for step in schedule.steps
        ),
    )


def _outlasting_elections(schedule: Schedule, election_s: float) -> Schedule:
    """Let each leader that is cut off stay so until another one has led for at least half of the drawn duration.

    Such a cut usually lasts about as long as drawn. Longer ones would leave little time with a quorum.
    """

    def longer(step: Step) -> Step:
        cut_off = isinstance(step.fault, Partition) and step.fault.shape == "isolate" and step.fault.target in DEPOSED
        if not election_s or not cut_off or step.until is not None:
            return step
        led_s = max(step.duration_s / 2, step.duration_s - election_s)
        until = BecomesLeader(delay_ms=round(led_s * 1000))
        return replace(step, duration_s=round(max(step.duration_s, led_s + election_s), 3), until=until)

    return replace(schedule, steps=tuple(map(longer, schedule.steps)))


def plan_for_ready_cluster(plan: RunPlan) -> RunPlan:
    """Return the plan for a cluster that is ready: some systems show only then whether they have a leader.

    Raises Refused if a fault that was named needs one, or each step of a schedule that was given.
    """
    if not plan.config.schedule:
        return _with_faults(plan, plan.config.faults)
    return _checked(plan if "status" in plan.system.capabilities() else _without_leader(plan))


def _without_leader(plan: RunPlan) -> RunPlan:
    """Return the plan with the steps that need no leader. They hit any node in its place."""
    kinds = {step.kind: FAULTS.get(step.kind, type(step.fault)) for step in plan.schedule.steps}
    free = {word for word, kind in kinds.items() if not kind.needs_status()}
    steps = tuple(
        replace(step, until=None) if isinstance(step.until, BecomesLeader) else step
        for step in plan.schedule.steps
        if step.kind in free and not isinstance(step.when, BecomesLeader)
    )
    if not steps:
        return plan
    why = why_without(plan.system, ["status"])
    gone = [kind for kind in kinds if kind not in {step.kind for step in steps}]
    schedule = aimed(replace(plan.schedule, steps=steps), [kinds[word] for word in free], plan.system)
    return replace(plan, schedule=schedule, left_out=(*plan.left_out, *(f"{kind}: {why}" for kind in gone)))


def _checked(plan: RunPlan) -> RunPlan:
    """Return the plan. Raises Refused for a fault that this system or this number of nodes rules out anywhere."""
    for step in plan.schedule.steps:
        check_target(step.fault.target, _node_names(plan))
        if step.fault.least_nodes > plan.config.nodes:
            raise Refused(
                f"--faults: {step.kind} needs {step.fault.least_nodes} nodes or more; --nodes is {plan.config.nodes}"
            )
    requirements.check_hooks(plan.config, plan.system, plan.schedule)
    requirements.check_clocks(plan.schedule)
    return plan


def _node_names(plan: RunPlan) -> list[str]:
    return list(plan.system.node_names) or names_of(plan.config.nodes, plan.system.first_node)
