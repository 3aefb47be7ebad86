"""Turn a config into everything a run needs. What is impossible is refused here, not five minutes later.

A plan is completed in three steps, as more becomes known:

    plan_run                 the system and the workload; the faults, if the user named them
    plan_for_backend         otherwise the default faults that are possible on the backend
    plan_for_ready_cluster   the faults' targets, because some systems show only now whether they have a leader;
                             before it, `plan_for_running_servers` drops what the running servers rule out

The step that knows the faults writes the `Recipe`. Each later one builds the schedule from it again.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from random import Random

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for, backend_for_run, fallback_backend
from capsize.cluster.cluster import Cluster
from capsize.cluster.fetch.platforms import fetch_for
from capsize.cluster.loading.find import make
from capsize.cluster.node import names_of
from capsize.cluster.roles import client_names
from capsize.cluster.system import System, why_without
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.errors import BackendError, Refused, UsageError
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.cluster.upgrades import UPGRADES
from capsize.history.store import read_given
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS, choose, find
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.faults.upgrade import Upgrade
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.nemesis.schedule import Schedule, parse, step_of
from capsize.nemesis.target import check_target
from capsize.nemesis.trigger import BecomesLeader
from capsize.run.plan import requirements, scenarios, time_faults
from capsize.run.plan.defaults import DefaultFaults, explain_no_outage, profile_of, resolve_defaults
from capsize.run.plan.missing_hooks import join_left_out
from capsize.run.plan.recipe import Recipe, aim_schedule, at_known_failpoints, build_schedule
from capsize.run.plan.run_recipes import default_recipe, named_recipe
from capsize.run.plan.setup import LastCheck, Setup
from capsize.run.plan.upgrade import blaming_then, check_upgrades, explain_upgrade, make_upgraded
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework import loading
from capsize.workloads.framework.objects import has_objects


@dataclass(frozen=True, slots=True)
class RunPlan:
    """The parts of one run, all of them checked."""

    config: RunConfig
    """What the user asked for, with the generated settings. `--faults default` stays: its command repeats the run."""
    system: System
    workload: Workload
    schedule: Schedule
    """The schedule for the nemesis; empty until the faults are known."""
    fault_names: tuple[str, ...] = ()
    """The faults and scenarios of the config, or the default faults once they are chosen."""
    recipe: Recipe | None = None
    """What the schedule is built from; None if the user gave a file, or the faults are not known yet."""
    left_out: Mapping[str, str] = field(default_factory=dict[str, str])
    """The default faults that are impossible here, each with the reason."""
    upgraded: System | None = None
    """The adapter with the options of `--then`."""
    default_faults: DefaultFaults | None = None
    """None if the faults are named. Otherwise only those must land for which a slow cluster left time."""
    chosen_options: Mapping[str, str] = field(default_factory=dict[str, str])
    """The options whose values capsize chose instead of the adapter's defaults."""
    has_groups: bool = False
    """Whether the running cluster has shown several Raft groups."""
    setup: Setup = field(default_factory=Setup)

    @property
    def faults(self) -> tuple[type[Fault], ...]:
        """The kinds of the random faults."""
        return () if self.recipe is None else self.recipe.kinds

    @property
    def has_scenarios(self) -> bool:
        """Whether the run plays a scenario."""
        return any(isinstance(step.fault, Scenario) for step in self.schedule.steps)

    @property
    def has_only_scenarios(self) -> bool:
        """Whether no random faults follow them."""
        return {isinstance(step.fault, Scenario) for step in self.schedule.steps} == {True}

    @property
    def scenario_timeout_s(self) -> float:
        """The timeout of a scenario's requests: that of the run, plus the time that an election may take."""
        return self.config.timeout_s + self.system.election_s

    @property
    def resolved_config(self) -> RunConfig:
        """The config with the names of the chosen faults, which readers of run.json expect there."""
        return replace(self.config, faults=self.fault_names)

    @property
    def needs(self) -> frozenset[str]:
        """The capabilities that the scheduled faults need of the backend; those of all named faults if none is yet."""
        needs = [step.needs for step in self.schedule.steps] or [fault.needs for fault in self.faults]
        return frozenset[str]().union(*needs)


def plan_run(config: RunConfig, setup: Setup | None = None) -> RunPlan:
    """Return the plan for `config`. Raises UsageError, Refused or AdapterError before anything is started.

    Default faults are chosen later, by `plan_for_backend`: they depend on the backend.
    """
    given_options = config.options
    config, default_faults = resolve_defaults(config, supports_workload)
    system = make(config.system, config.options)
    upgraded = make_upgraded(config, system)
    config = replace(config, backend=backend_for(system, config.backend))
    if system.rejoin_s and not is_given(config, "recovery_timeout_s"):
        config = replace(config, recovery_timeout_s=config.recovery_timeout_s + system.rejoin_s)
    client_nodes = client_names(system.roles, names_of(config.nodes))
    workload = loading.make(config.workload, config.seed, max(1, len(client_nodes)) * config.concurrency)
    workload.clients_per_node = config.concurrency
    workload.skip_operations(config.skip_operations)
    requirements.check_system(config, system, workload)
    plan = RunPlan(config, workload.fit(system), workload, Schedule((), config.seed), config.faults)
    chosen_options = {name: value for name, value in config.options.items() if name not in given_options}
    plan = replace(plan, upgraded=upgraded, default_faults=default_faults, chosen_options=chosen_options)
    plan = replace(plan, setup=setup or Setup())
    if config.schedule:
        text = read_given(Path(config.schedule), "--schedule")
        given = parse(text, where=config.schedule, nodes=_node_names(plan))
        plan = _validate(replace(plan, schedule=at_known_failpoints(given, plan.system)))
    elif default_faults is None:
        plan = _build(plan, named_recipe(config, plan.system, choose(config.faults or ("none",))))
    if config.disk == "auto" and "fuse" in plan.needs:  # only capsize's own file system can do these faults
        return replace(plan, config=replace(plan.config, disk="fuse"))
    return plan


def plan_without_faults(config: RunConfig, system: System, workload: Workload) -> RunPlan:
    """Return the plan for a cluster that code drives. It refuses no system: `system` must have its clients already."""
    config = replace(config, faults=("none",))
    plan = RunPlan(config, system, workload, Schedule((), config.seed), setup=Setup(last_checks=frozenset()))
    return _build(plan, named_recipe(config, system, choose(config.faults)))


def plan_for_backend(plan: RunPlan, backend: Backend) -> RunPlan:
    """Return the plan with those default faults that are possible on `backend`.

    Raises Refused if the backend cannot inject a fault that the user named, or none of the default faults.
    """
    if plan.default_faults is None:
        check_backend(plan, backend)
        return plan
    return _plan_defaults(plan, backend)


def check_backend(plan: RunPlan, backend: Backend) -> None:
    """Raise as `plan_for_backend`, before the system is downloaded or a host is made. Builds no schedule."""
    if plan.default_faults is None:
        _refuse_unplayable(plan, backend)
        requirements.check_backend(plan.config, plan.system, plan.schedule, backend)
    else:
        names, _ = _choose_default_faults(plan, backend)
        requirements.check_pattern(plan.config, choose(names))


def _plan_defaults(plan: RunPlan, backend: Backend) -> RunPlan:
    """Return the plan with the random faults of a default run."""
    names, left_out = _choose_default_faults(plan, backend)
    playable = sum(not explain_unplayable(name, plan, backend) for name in SCENARIOS)
    is_covered = 2 * playable >= len(SCENARIOS) and not plan.has_groups and has_objects(plan.workload)
    recipe = default_recipe(plan.config, plan.system, plan.workload, choose(names), is_covered=is_covered)
    return _build(replace(plan, fault_names=names, left_out=left_out), recipe)


def _refuse_unplayable(plan: RunPlan, backend: Backend) -> None:
    """Raise Refused if capsize chose a scenario that the hosts or the running servers rule out."""
    for name in plan.config.faults if plan.setup.is_chosen and not plan.config.schedule else ():
        if built_in_scenario(name) and (reason := explain_unplayable(name, plan, backend)):
            raise Refused(reason)


def explain_unplayable(name: str, plan: RunPlan, backend: Backend) -> str:
    """Return why capsize does not choose one of its scenarios here; "" if it may."""
    kind, config = built_in_scenario(name), plan.config
    assert kind is not None, name
    return (
        _explain_no_scenarios(plan)
        or scenarios.explain_wrong_workload(kind, config, plan.workload)
        or scenarios.explain_impossible_scenario(kind, config, plan.system, backend)
        or scenarios.explain_unwanted_scenario(kind, config, plan.system, obeys_list=True)
    )


def _explain_no_scenarios(plan: RunPlan) -> str:
    if plan.has_groups and not (has_objects(plan.workload) and "group_of" in plan.system.capabilities()):
        return "with several Raft groups, it needs a workload with objects, and the hook group_of"
    return ""


def _choose_default_faults(plan: RunPlan, backend: Backend) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the default faults for this backend, and why others are left out. Raises Refused if there is none."""
    faults = plan.default_faults
    assert faults is not None
    further = faults.without_scenarios if _explain_no_scenarios(plan) else ()
    chosen, left_out = _choose_possible([*faults.groups, *further], plan, backend)
    if all(find(name).is_outage or issubclass(find(name), AtCrashPoint) for name in chosen):
        outages = [(name,) for name in chosen]
        chosen, left_out = _choose_possible([*faults.fallback, *outages], plan, backend)
    if time_faults.timer_lengths_s(plan.workload) and SkipTime.word not in chosen:
        skips, no_skips = _choose_possible([(SkipTime.word,)], plan, backend)
        chosen, left_out = (*chosen, *skips), left_out | no_skips
    if plan.upgraded is not None:
        if reason := explain_impossible(Upgrade.word, plan, backend):
            raise Refused(f"--then: {Upgrade.word} {reason}")
        chosen = (*chosen, Upgrade.word)
    if not chosen:
        reasons = "; ".join(f"{name}: {reason}" for name, reason in left_out.items())
        raise Refused(f"--faults: no default fault is possible: {reasons}")
    return chosen, left_out


def _choose_possible(
    groups: Sequence[tuple[str, ...]], plan: RunPlan, backend: Backend
) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the first possible fault of each group, and why the first one of a group is impossible."""
    chosen: list[str] = []
    left_out: dict[str, str] = {}
    for names in groups:
        for name in names:
            reason = why_left_out(name, plan, backend)
            if not reason:
                chosen.append(name)
                break
            if name == names[0]:
                left_out[name] = reason
    return tuple(dict.fromkeys(chosen)), left_out


@dataclass(frozen=True, slots=True)
class CreatedCluster:
    """Where a run happens: its cluster, not yet started, and why this backend was chosen."""

    cluster: Cluster
    why: str


ClusterFactory = Callable[[RunPlan, str], CreatedCluster]
"""Makes the hosts of a run: (plan, label) -> cluster. Bounded in time; leaves nothing behind if it fails."""


def create_cluster(plan: RunPlan, label: str) -> CreatedCluster:
    """Make the hosts of a run on a real backend. Raises Refused if the plan is impossible there."""
    backend, why = backend_for_run(plan.config, label)
    backend.require_room(plan.config.nodes)
    check_backend(plan, backend)
    prepare_systems(plan, backend)
    backend.fit(plan.system, plan.upgraded)
    try:
        nodes = backend.create(plan.config.nodes, plan.system.first_node)
    except BackendError as error:
        prepared_for = backend.platform
        backend, why = fallback_backend(plan.config, label, backend, error)
        check_backend(plan, backend)
        if backend.platform != prepared_for:
            prepare_systems(plan, backend)
        nodes = backend.create(plan.config.nodes, plan.system.first_node)
    return CreatedCluster(Cluster(plan.system, backend, nodes, plan.upgraded), why)


def prepare_systems(plan: RunPlan, backend: Backend) -> None:
    """Prepare both adapters of a plan. The first one comes last: if both build a client, its build counts."""
    plan.system.planned_hooks = frozenset[str]().union(*(step.fault.hooks for step in plan.schedule.steps))
    if plan.upgraded is not None:
        plan.upgraded.planned_hooks = plan.system.planned_hooks
        with blaming_then():
            prepare_system(plan.upgraded, backend)
    prepare_system(plan.system, backend)


def prepare_system(system: System, backend: Backend) -> None:
    """Download or build the system for the nodes of `backend`. Raises AdapterError if it cannot run on them."""
    fetch_for(backend.platform)
    system.prepare()
    backend.prepare_images(system)
    if system.provenance is not None:
        system.provenance.require_fit(backend.platform)


def explain_impossible(name: str, plan: RunPlan, backend: Backend, *, is_default: bool = False) -> str:
    """Return why a fault is impossible here, in any of its variants; "" if it is possible."""
    kinds = choose((name,))
    schedule = aim_schedule(_example_schedule(kinds[0]), kinds, plan.system)
    config, system = plan.config, plan.system
    lacks = {  # each answer takes a call of the adapter
        needs: requirements.explain_backend(config, system, step, backend, is_default=is_default)
        for needs, step in {step.needs: step for step in schedule.steps}.items()
    }
    for step in schedule.steps:
        reason = (
            requirements.explain_size(config, step)
            or requirements.explain_hooks(config, system, step)
            or explain_upgrade(system, plan.upgraded, step)
            or requirements.explain_rollback(config, plan.workload, step)
            or lacks[step.needs]
        )
        if reason:
            return reason
        if step.role is not None and step.role not in system.roles:
            return f"needs the role {step.role}, which {config.system} does not have"
        if (place := requirements.unknown_failpoint(system, step)) is not None:
            return f"needs the failpoint {place}, which {config.system} does not have"
    return ""


@cache
def _example_schedule(kind: type[Fault]) -> Schedule:
    examples = enumerate(kind.examples())
    return Schedule(tuple(step_of(kind, Random(nth), nth, 0.0, 1.0, fault) for nth, fault in examples), 0)


def supports_workload(config: RunConfig) -> bool:
    """Return whether, according to its adapter, the system has the operations of the workload."""
    try:
        plan = plan_run(replace(config, faults=()))
    except Refused:
        return False
    return bool(plan.system.isolation) or "txn" not in plan.workload.needs


def takes_rollbacks(config: RunConfig) -> bool:
    """Return whether the workload can be checked after a restore or a forced recovery. Raises as `plan_run`."""
    return plan_run(replace(config, faults=(), schedule="")).workload.takes_rollbacks()


def list_default_workloads(config: RunConfig) -> tuple[str, ...]:
    """Return the workloads to test this system with if the user names none. Raises as `plan_run` if there is none."""
    named = make(config.system, config.options).workloads
    possible = tuple(name for name in named or WORKLOADS if supports_workload(replace(config, workload=name)))
    if not possible:
        plan_run(replace(config, faults=(DEFAULT,)))  # raises the reason
    return possible


def list_default_faults(plan: RunPlan, backend: Backend) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the faults that may be injected without being named, and why the others may not, each reason once.

    Faults with a `caveat` are never among them, nor are long outages: a hunt varies the durations of all
    faults. Raises Refused if there is none.
    """
    names = [name for name, fault in FAULTS.items() if fault_facts(name).caveat is None and not fault.is_outage]
    if plan.upgraded is None:
        names = [name for name in names if name not in UPGRADES]
    reasons = {name: why_left_out(name, plan, backend) for name in names}
    left_out = tuple(join_left_out({name: reason for name, reason in reasons.items() if reason}, plan.system))
    if all(reasons.values()):
        raise Refused(f"--faults: no fault is possible: {'; '.join(left_out)}")
    return tuple(name for name in names if not reasons[name]), left_out


def explain_left_out(name: str, plan: RunPlan, backend: Backend) -> str:
    """Return `why_left_out` as a sentence that names the fault; "" if it can be a default fault."""
    reason = why_left_out(name, plan, backend)
    return reason and f"{name}: {reason}"


def why_left_out(name: str, plan: RunPlan, backend: Backend) -> str:
    """Return why a fault is no default fault here: it is impossible or unfair; "" if it can be one."""
    (kind,) = choose((name,))
    reasons = [requirements.explain_unfair(fault, plan.system) for fault in kind.examples()]
    if requirements.contradicts_quorum(plan.config.pattern, kind):
        return "it always takes the quorum, and --quorum is keep"
    if name in profile_of(plan.system).without:
        return "default_faults.without names it"
    if name in plan.config.skipped_faults:
        return "--skip-faults names it"
    if kind.is_outage and (reason := explain_no_outage(plan.config, plan.system)):
        return reason
    is_unfair = all(reasons) and name not in UPGRADES  # the user asked for them with --then
    if reason := reasons[0] if is_unfair else explain_impossible(name, plan, backend, is_default=True):
        return reason
    return time_faults.why_not_chosen(kind, plan.config, plan.system, plan.workload, backend)


def explain_unavailable(name: str, plan: RunPlan, backend: Backend) -> str:
    """Return why a scenario must do without a fault that it could use; "" if it may inject it."""
    if reason := explain_left_out(name, plan, backend):
        return reason
    if scenarios.name_in(name, (*plan.config.skipped_faults, *profile_of(plan.system).without)):
        return f"{name}: it is left out by another name"
    return scenarios.explain_unlisted(name, plan.system) if plan.setup.is_chosen else ""


def _build(plan: RunPlan, recipe: Recipe) -> RunPlan:
    """Return the plan with the schedule for this recipe, and for the system as it is now."""
    requirements.check_pattern(plan.config, recipe.kinds)
    schedule = build_schedule(recipe, plan.config, plan.system, plan.workload)
    is_built_in = bool(recipe.fixed) and all(built_in_scenario(step.kind) for step in recipe.fixed)
    every_node = LastCheck.EVERY_NODE in plan.setup.last_checks and (recipe.is_default or is_built_in)
    return _validate(replace(plan, recipe=recipe, schedule=replace(schedule, every_node=every_node)))


def plan_for_running_servers(plan: RunPlan, cluster: Cluster) -> RunPlan:
    """Return the plan without the default faults of time that do not suit the running servers.

    Raises Refused if the user named such a fault. In a given schedule, its steps are skipped with the reason.
    """
    plan = replace(plan, has_groups=len(cluster.groups.names) > 1)
    if plan.default_faults is None:
        _refuse_unplayable(plan, cluster.backend)
    else:
        plan = _plan_defaults(plan, cluster.backend)
    plan = _without_unwanted_skips(plan)
    kinds = [kind for kind in plan.faults if kind.needs & {"clock", "skip"}]
    if not kinds:
        return plan
    refused = requirements.refused_while_running(cluster)
    not_allowed = time_faults.why_not_allowed(plan.config, plan.system, plan.workload)
    if plan.default_faults is not None and "monotonic" in refused and not_allowed:
        refused.setdefault("clock", not_allowed)
    reasons = {kind.word: refused[need] for kind in kinds for need in kind.needs & refused.keys()}
    if reasons and plan.default_faults is None and not plan.setup.is_chosen:
        name, why = next(iter(reasons.items()))
        raise Refused(f"--faults: {name}: {why}")
    return _leave_out(plan, reasons)


def _without_unwanted_skips(plan: RunPlan) -> RunPlan:
    """Return the plan without any skip, even a named one, if a trial or --skip-faults rules them out."""
    why = "--skip-faults names it" if SkipTime.word in plan.config.skipped_faults else plan.setup.traits.no_skips
    if why is None or "skip" not in plan.needs:
        return plan
    return _leave_out(replace(plan, schedule=time_faults.without_skips(plan.schedule)), {SkipTime.word: why})


def _leave_out(plan: RunPlan, reasons: Mapping[str, str]) -> RunPlan:
    """Return the plan without these kinds of faults."""
    return replace(
        plan,
        fault_names=tuple(name for name in plan.fault_names if name not in reasons),
        recipe=None if plan.recipe is None else plan.recipe.without(reasons),
        schedule=plan.schedule.only([step for step in plan.schedule.steps if step.kind not in reasons]),
        left_out={**plan.left_out, **reasons},
    )


def plan_for_ready_cluster(plan: RunPlan) -> RunPlan:
    """Return the plan for a cluster that is ready: some systems show only then whether they have a leader.

    Raises Refused if a fault that was named needs one, or each step of a schedule that was given.
    """
    if not plan.config.schedule:
        assert plan.recipe is not None, "plan_for_backend chooses the default faults first"
        return _build(plan, plan.recipe)
    return _validate(plan if "status" in plan.system.capabilities() else _drop_leader_faults(plan))


def _drop_leader_faults(plan: RunPlan) -> RunPlan:
    """Return the plan for a system without `status`: drop the steps that need the leader, aim others at any node."""
    kinds = {step.kind: FAULTS.get(step.kind, type(step.fault)) for step in plan.schedule.steps}
    free = {name for name, kind in kinds.items() if not kind.needs_status()}
    free -= {name for name, kind in kinds.items() if issubclass(kind, Scenario) and "status" in kind.hooks}
    steps = tuple(
        replace(step, until=None) if isinstance(step.until, BecomesLeader) else step
        for step in plan.schedule.steps
        if step.kind in free and not isinstance(step.when, BecomesLeader)
    )
    if not steps:
        return plan
    why = why_without(plan.system, ["status"])
    gone = [kind for kind in kinds if kind not in {step.kind for step in steps}]
    schedule = aim_schedule(replace(plan.schedule, steps=steps), [kinds[name] for name in free], plan.system)
    return replace(plan, schedule=schedule, left_out={**plan.left_out, **dict.fromkeys(gone, why)})


def _validate(plan: RunPlan) -> RunPlan:
    """Return the plan. Raises Refused for a fault that this system or this number of nodes rules out anywhere."""
    for step in plan.schedule.steps:
        check_target(step.fault.target, _node_names(plan))
        if step.role is not None and step.role not in plan.system.roles:
            known = ", ".join(plan.system.roles) or "none"
            raise UsageError(f"{step.kind}: unknown role {step.role!r}; {plan.system.name} has {known}")
        if reason := requirements.explain_size(plan.config, step):
            raise requirements.refusal(plan.config, step, reason)
    requirements.check_hooks(plan.config, plan.system, plan.schedule)
    check_upgrades(plan.config, plan.system, plan.upgraded, plan.schedule)
    for step in plan.schedule.steps:
        if reason := requirements.explain_rollback(plan.config, plan.workload, step):
            raise requirements.refusal(plan.config, step, reason)
    requirements.check_clocks(plan.schedule)
    scenarios.check_steps(plan.config, plan.workload, plan.schedule, _node_names(plan))
    return plan


def _node_names(plan: RunPlan) -> list[str]:
    return list(plan.system.node_names) or names_of(plan.config.nodes, plan.system.first_node)
