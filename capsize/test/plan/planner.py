"""The plan of one test: the facts about its server, and its schedule. What is impossible is refused here.

The schedule is built as soon as its faults are known: by `plan_test` if the user named them, and otherwise by
`plan_for_backend`. `plan_for_running_servers` builds another one only if the servers contradict the facts.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from pathlib import Path

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for_run, fallback_backend, prepared_backend
from capsize.cluster.cluster import Cluster
from capsize.cluster.fetch.platforms import fetch_for
from capsize.cluster.system import System, why_without
from capsize.config import RunConfig, is_given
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
from capsize.nemesis.schedule import Schedule, parse
from capsize.nemesis.target import check_target
from capsize.nemesis.trigger import BecomesLeader
from capsize.test.plan import time_faults
from capsize.test.plan.facts import Facts, facts_of, refused_while_running
from capsize.test.plan.fairness import contradicts_quorum
from capsize.test.plan.missing_hooks import join_left_out
from capsize.test.plan.recipe import Recipe, aim_schedule, at_known_failpoints, build_schedule
from capsize.test.plan.run_recipes import default_recipe, named_recipe
from capsize.test.plan.scenarios import check_targets
from capsize.test.plan.setup import LastCheck, Setup, Traits
from capsize.test.plan.upgrade import blaming_then
from capsize.test.plan.why_not import explain_no_scenarios, refuse_impossible, why_not
from capsize.workloads import Workload
from capsize.workloads.framework.objects import has_objects


@dataclass(frozen=True, slots=True, kw_only=True)
class TestPlan(Facts):
    """The parts of one test, all of them checked."""

    __test__ = False  # for pytest

    schedule: Schedule
    """The schedule for the nemesis; empty until the faults are known."""
    fault_names: tuple[str, ...] = ()
    """The faults and scenarios of the config, or the default faults once they are chosen."""
    recipe: Recipe | None = None
    """What the schedule is built from; None if the user gave a file, or the faults are not known yet."""
    left_out: Mapping[str, str] = field(default_factory=dict[str, str])
    """The default faults that are impossible here, each with the reason."""
    chosen_options: Mapping[str, str] = field(default_factory=dict[str, str])
    """The options whose values capsize chose instead of the adapter's defaults."""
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


def plan_test(config: RunConfig, setup: Setup | None = None) -> TestPlan:
    """Return the plan for `config`. Raises UsageError, Refused or AdapterError before anything is started.

    Default faults are chosen later, by `plan_for_backend`: they depend on the backend.
    """
    setup, given_options = setup or Setup(), config.options
    # Not the hooks of the traits: a schedule calls the adapter, which has some hooks only once its servers run.
    facts = replace(facts_of(config), has_groups=setup.traits.has_groups)
    config = facts.config
    plan = TestPlan(
        **{item.name: getattr(facts, item.name) for item in fields(facts)},
        schedule=Schedule((), config.seed),
        fault_names=config.faults,
        chosen_options={name: value for name, value in config.options.items() if name not in given_options},
        setup=setup,
    )
    if config.schedule:
        text = read_given(Path(config.schedule), "--schedule")
        given = parse(text, where=config.schedule, nodes=plan.node_names)
        plan = _validate(replace(plan, schedule=at_known_failpoints(given, plan.system)))
    elif plan.default_faults is None:
        plan = _build(plan, named_recipe(config, plan.system, choose(config.faults or ("none",))))
    if config.disk == "auto" and "fuse" in plan.needs:  # only capsize's own file system can do these faults
        return replace(plan, config=replace(plan.config, disk="fuse"))
    return plan


def plan_without_faults(config: RunConfig, system: System, workload: Workload) -> TestPlan:
    """Return the plan for a cluster that code drives. It refuses no system: `system` must have its clients already."""
    config = replace(config, faults=("none",))
    plan = TestPlan(
        config=config,
        system=system,
        workload=workload,
        hooks=system.capabilities(),
        schedule=Schedule((), config.seed),
        setup=Setup(last_checks=frozenset()),
    )
    return _build(plan, named_recipe(config, system, choose(config.faults)))


def plan_for_backend(plan: TestPlan, backend: Backend) -> TestPlan:
    """Return the plan with those default faults that are possible on `backend`.

    Raises Refused if the backend cannot inject a fault that the user named, or none of the default faults.
    """
    if plan.default_faults is None:
        check_backend(plan, backend)
        return plan.on(backend)
    return _plan_defaults(replace(plan.on(backend), hooks=plan.system.capabilities()))  # the system is built now


def check_backend(plan: TestPlan, backend: Backend) -> None:
    """Raise as `plan_for_backend`, before the system is downloaded or a host is made. Builds no schedule."""
    plan = plan.on(backend)
    if plan.default_faults is None:
        _refuse_unplayable(plan)
        refuse_impossible(plan.schedule.steps, plan)
    else:
        _check_pattern(plan.config, choose(_choose_default_faults(plan)[0]))


def _plan_defaults(plan: TestPlan) -> TestPlan:
    """Return the plan with the random faults of a default run."""
    names, left_out = _choose_default_faults(plan)
    playable = sum(not why_not(name, plan) for name in SCENARIOS)
    is_covered = 2 * playable >= len(SCENARIOS) and not plan.has_groups and has_objects(plan.workload)
    recipe = default_recipe(plan.config, plan.system, plan.workload, choose(names), is_covered=is_covered)
    return _build(replace(plan, fault_names=names, left_out=left_out), recipe)


def _refuse_unplayable(plan: TestPlan) -> None:
    """Raise Refused if capsize chose a scenario that the hosts or the running servers rule out."""
    for name in plan.config.faults if plan.setup.is_chosen and not plan.config.schedule else ():
        if built_in_scenario(name) and (reason := why_not(name, plan)):
            raise Refused(reason)


def _choose_default_faults(plan: Facts) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the default faults, and why others are left out. Raises Refused if there is none."""
    faults = plan.default_faults
    assert faults is not None
    further = faults.without_scenarios if explain_no_scenarios(plan) else ()
    chosen, left_out = _choose_possible([*faults.groups, *further], plan)
    if all(find(name).is_outage or issubclass(find(name), AtCrashPoint) for name in chosen):
        outages = [(name,) for name in chosen]
        chosen, left_out = _choose_possible([*faults.fallback, *outages], plan)
    if time_faults.timer_lengths_s(plan.workload) and SkipTime.word not in chosen:
        skips, no_skips = _choose_possible([(SkipTime.word,)], plan)
        chosen, left_out = (*chosen, *skips), left_out | no_skips
    if plan.upgraded is not None:
        if reason := why_not(Upgrade.word, plan, is_named=True):
            raise Refused(f"--then: {Upgrade.word} {reason}")
        chosen = (*chosen, Upgrade.word)
    if not chosen:
        reasons = "; ".join(f"{name}: {reason}" for name, reason in left_out.items())
        raise Refused(f"--faults: no default fault is possible: {reasons}")
    return chosen, left_out


def _choose_possible(groups: Sequence[tuple[str, ...]], facts: Facts) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the first possible fault of each group, and why the first one of a group is impossible."""
    chosen: list[str] = []
    left_out: dict[str, str] = {}
    for names in groups:
        for name in names:
            reason = why_not(name, facts)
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


ClusterFactory = Callable[[TestPlan, str], CreatedCluster]
"""Makes the hosts of a run: (plan, label) -> cluster. Bounded in time; leaves nothing behind if it fails."""


def create_cluster(plan: TestPlan, label: str) -> CreatedCluster:
    """Make the hosts of a run on a real backend. Raises Refused if the plan is impossible there."""

    def prepare(backend: Backend) -> None:
        backend.require_room(plan.config.nodes)
        check_backend(plan, backend)
        prepare_systems(plan, backend)

    backend, why = prepared_backend(
        plan.config.backend, lambda name: backend_for_run(replace(plan.config, backend=name), label), prepare
    )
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


def prepare_systems(plan: TestPlan, backend: Backend) -> None:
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


def list_default_faults(plan: Facts) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the faults that may be injected without being named, and why the others may not, each reason once.

    Faults with a `caveat` are never among them, nor are long outages: a hunt varies the durations of all
    faults. Raises Refused if there is none.
    """
    names = [name for name, fault in FAULTS.items() if fault_facts(name).caveat is None and not fault.is_outage]
    if plan.upgraded is None:
        names = [name for name in names if name not in UPGRADES]
    reasons = {name: why_not(name, plan) for name in names}
    left_out = tuple(join_left_out({name: reason for name, reason in reasons.items() if reason}, plan.system))
    if all(reasons.values()):
        raise Refused(f"--faults: no fault is possible: {'; '.join(left_out)}")
    return tuple(name for name in names if not reasons[name]), left_out


def _build(plan: TestPlan, recipe: Recipe) -> TestPlan:
    """Return the plan with the schedule for this recipe, and for the system as it is now."""
    _check_pattern(plan.config, recipe.kinds)
    schedule = build_schedule(recipe, plan.config, plan.system, plan.workload)
    is_built_in = bool(recipe.fixed) and all(built_in_scenario(step.kind) for step in recipe.fixed)
    every_node = LastCheck.EVERY_NODE in plan.setup.last_checks and (recipe.is_default or is_built_in)
    return _validate(replace(plan, recipe=recipe, schedule=replace(schedule, every_node=every_node)))


def plan_for_running_servers(plan: TestPlan, cluster: Cluster) -> TestPlan:
    """Return the plan for a cluster that is ready: only then some systems show their leader, groups and runtime.

    Raises Refused if that rules out a named fault. In a given schedule, such steps are skipped with the reason.
    """
    shown = Traits(hooks=plan.system.capabilities(), has_groups=len(cluster.groups.names) > 1)
    if (shown.hooks, shown.has_groups) != (plan.hooks, plan.has_groups):
        plan = _plan_again(plan.knowing(shown))
    refused = refused_while_running(cluster)
    plan = _without_unwanted_skips(plan)
    running, reasons = replace(plan, refused=refused), dict[str, str]()
    for kind in (kind for kind in plan.faults if kind.needs & {"clock", "skip"}):
        if plan.default_faults is not None:
            reasons[kind.word] = why_not(kind.word, running)
        for need in kind.needs & refused.keys():
            if plan.default_faults is None and not plan.setup.is_chosen:
                raise Refused(f"--faults: {kind.word}: {refused[need]}")
            reasons[kind.word] = refused[need]
    return replace(_leave_out(plan, {name: why for name, why in reasons.items() if why}), refused=refused)


def _plan_again(plan: TestPlan) -> TestPlan:
    if plan.default_faults is not None:
        return _plan_defaults(plan)
    _refuse_unplayable(plan)
    if not plan.config.schedule:
        assert plan.recipe is not None
        return _build(plan, plan.recipe)
    return _validate(plan if "status" in plan.hooks else _drop_leader_faults(plan))


def _without_unwanted_skips(plan: TestPlan) -> TestPlan:
    """Return the plan without any skip, even a named one, if a trial or --skip-faults rules them out."""
    why = "--skip-faults names it" if SkipTime.word in plan.config.skipped_faults else plan.setup.traits.no_skips
    if why is None or "skip" not in plan.needs:
        return plan
    return _leave_out(replace(plan, schedule=time_faults.without_skips(plan.schedule)), {SkipTime.word: why})


def _leave_out(plan: TestPlan, reasons: Mapping[str, str]) -> TestPlan:
    """Return the plan without these kinds of random faults."""
    names = tuple(name for name in plan.fault_names if name not in reasons)
    plan = replace(plan, fault_names=names, left_out={**plan.left_out, **reasons})
    return _build(plan, plan.recipe.without(reasons)) if reasons and plan.recipe is not None else plan


def _drop_leader_faults(plan: TestPlan) -> TestPlan:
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


def _validate(plan: TestPlan) -> TestPlan:
    """Return the plan. Raises Refused or UsageError for a step that the facts rule out."""
    for step in plan.schedule.steps:
        check_target(step.fault.target, plan.node_names)
    refuse_impossible(plan.schedule.steps, plan)
    _check_clocks(plan.schedule)
    check_targets(plan.config, plan.schedule, plan.node_names)
    return plan


def _check_pattern(config: RunConfig, faults: Sequence[type[Fault]]) -> None:
    """Raise UsageError if settings of the schedule contradict each other."""
    pattern = config.pattern
    if faults and pattern.quiet_start >= config.time_limit_s and is_given(pattern, "quiet_start"):
        quiet_s, all_s = pattern.quiet_start, config.time_limit_s
        raise UsageError(f"--quiet-start: {quiet_s:g} s leaves no time for faults; --time-limit is {all_s:g}")
    for fault in faults:
        if contradicts_quorum(pattern, fault):
            raise UsageError(f"--quorum: keep and --faults {fault.word} exclude each other: it always takes the quorum")


def _check_clocks(schedule: Schedule) -> None:
    """Raise Refused if one fault changes a process's timers and another must leave them alone."""
    clocks = [step for step in schedule.steps if step.fault.needs & {"clock", "skip"}]
    timers = [step for step in clocks if "monotonic" in step.fault.needs]
    wall_clocks = [step for step in clocks if "monotonic" not in step.fault.needs]
    if timers and wall_clocks:
        raise Refused(
            f"--faults: {timers[0].kind} and {wall_clocks[0].kind} cannot be in one run: whether a process's timers "
            "follow its wall clock is fixed when it starts"
        )
