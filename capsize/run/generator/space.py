"""What generated tests may differ in: workloads, faults, sizes, loads and settings. The user's choices stay fixed."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from capsize.cluster.backends.backend import Backend
from capsize.cluster.loading.find import make
from capsize.config import DEFAULT, OUTAGES, RunConfig, SchedulePattern, is_given
from capsize.errors import Refused
from capsize.history.cluster import rollbacks
from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose
from capsize.nemesis.scenario import Scenario, built_in_scenario
from capsize.run.generator.deck import Slot
from capsize.run.test import Test, seed_for
from capsize.seed import stream
from capsize.test.plan.facts import facts_of, list_default_workloads, supports_workload, workload_of
from capsize.test.plan.fairness import explain_unlisted
from capsize.test.plan.planner import list_default_faults, plan_test
from capsize.test.plan.recipe import Recipe, build_schedule
from capsize.test.plan.scenarios import explain_wrong_workload, split_kinds
from capsize.test.plan.settings import generate_settings
from capsize.test.plan.setup import Setup
from capsize.test.plan.upgrade import require_upgrade_fault
from capsize.test.plan.why_not import why_not
from capsize.workloads.framework.objects import has_objects

SIZES = (3, 3, 3, 4, 5, 5, 5)
LOADS: Mapping[str, tuple[Any, ...]] = {
    "time_limit_s": (15.0, 20.0),
    "concurrency": (1, 2, 3, 3, 4, 4),
    "rate": (100.0, 300.0, 300.0, 600.0),
    "timeout_s": (0.3, 1.0, 1.0, 2.0),
}
"""Fields of a test's config that are dealt unless the user chose them."""
THOROUGH = 1 / 3
"""The share of the tests that end with all last checks, unless the user named the faults."""


@dataclass(frozen=True, slots=True)
class Space:
    """The tests that may be generated. `base` has what all share."""

    base: RunConfig
    faults: tuple[str, ...]
    workloads: tuple[str, ...]
    sizes: tuple[int, ...] = SIZES
    outages: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    """Why other faults are left out unless the user names them."""

    @classmethod
    def of(cls, config: RunConfig, backend: Backend) -> Space:
        """Return the space of a hunt. Its --workload may be a list. Raises Refused or UsageError."""
        require_upgrade_fault(config)
        kinds = [] if config.has_default_faults else choose(config.faults or ("none",))
        scenarios = [kind for kind in split_kinds(kinds)[0] if built_in_scenario(kind.word)]
        sizes = _list_sizes(config, scenarios)
        workloads = _list_workloads(config, kinds, scenarios, min(sizes))
        usual = (with_rollbacks(config, workloads, min(sizes)) or workloads)[0]
        base = replace(config, workload=usual, pattern=only_quorum(config.pattern))
        for workload in workloads:  # raises what a test would
            named = tuple(kind.word for kind in scenarios)
            plan_test(replace(base, workload=workload, faults=named or (DEFAULT,), nodes=max(sizes)))
        facts = facts_of(replace(base, faults=(DEFAULT,), nodes=min(sizes))).on(backend)
        if config.has_default_faults:
            faults, left_out = list_default_faults(facts)
            outages = tuple(name for name in OUTAGES if not why_not(name, facts))
            return cls(base, faults, workloads, sizes, outages, left_out)
        for name in config.faults:
            if reason := why_not(name, facts, is_named=True):
                raise Refused(f"--faults: {name} {reason}")
        return cls(base, config.faults, workloads, sizes)

    @classmethod
    def of_run(cls, config: RunConfig, backend: Backend) -> Space:
        """Return the space of `run --for`. It keeps to the run's workload, and to an adapter's list of faults."""
        space = cls.of(replace(config, given=tuple(dict.fromkeys((*config.given, "workload")))), backend)
        system = make(config.system, config.options)

        def listed(names: Sequence[str]) -> tuple[str, ...]:
            return tuple(name for name in names if name in UPGRADES or not explain_unlisted(name, system))

        return replace(space, faults=listed(space.faults), outages=listed(space.outages))

    @property
    def about(self) -> str:
        """The system with its version and options."""
        system = make(self.base.system, self.base.options)
        chosen = {"version": getattr(system, "version", ""), **self.base.options}
        words = [self.base.system, *(f"{key}={value}" for key, value in chosen.items() if value)]
        return " ".join([*words, *(f"then {key}={value}" for key, value in self.base.then.items())])

    @property
    def has_time_limit(self) -> bool:
        """Whether the user chose the length of the tests."""
        return is_given(self.base, "time_limit_s")

    def config(self, slot: Slot, workload: str, sizes: Sequence[int] = ()) -> RunConfig:
        """Return the config of a test, with the load that it is dealt and random settings. `sizes` are preferred."""
        load = {name: slot.deal(cards, name) for name, cards in LOADS.items() if not is_given(self.base, name)}
        nodes = slot.deal([size for size in sizes if size in self.sizes] or self.sizes, "nodes")
        seed = seed_for(slot.run_seed, slot.name)
        config = replace(self.base, seed=seed, workload=workload, nodes=nodes, faults=(), **load)
        return generate_settings(replace(config, name=self.base.folder_name), supports_workload)

    def test(self, slot: Slot, config: RunConfig, recipe: Recipe) -> Test:
        """Return the test whose schedule is built from `recipe`. It has unfair faults only if the user named them."""
        facts, is_chosen = facts_of(config), self.base.has_default_faults
        schedule = build_schedule(replace(recipe, only_fair=is_chosen), facts.config, facts.system, facts.workload)
        if config.pattern.quorum == "keep":
            steps = [
                step if isinstance(step.fault, Scenario) else replace(step, quorum="keep") for step in schedule.steps
            ]
            schedule = schedule.only(steps)
        setup = Setup(is_chosen=is_chosen, reports_pass=False)
        if is_chosen and stream(config.seed, "ending").random() >= THOROUGH and not config.then:
            setup = replace(setup, last_checks=frozenset())
        return Test(slot.name, replace(config, faults=self.faults), setup, is_extra=True, schedule=schedule)


def _list_sizes(config: RunConfig, scenarios: Sequence[type[Scenario]]) -> tuple[int, ...]:
    if is_given(config, "nodes") or config.ssh.nodes_file or make(config.system, config.options).node_count:
        return (config.nodes,)
    return tuple(size for size in SIZES if all(kind.parts is None or kind.parts.suits(size) for kind in scenarios))


def _list_workloads(
    config: RunConfig, kinds: Sequence[type[Fault]], scenarios: Sequence[type[Scenario]], nodes: int
) -> tuple[str, ...]:
    """Return the workloads that the user named, or else those that suit the named faults and scenarios best."""
    if "workload" in config.given:
        return tuple(config.workload.split(","))
    workloads = list_default_workloads(config)

    def suits(name: str) -> bool:
        return not any(explain_wrong_workload(kind, config, workload_of(config, name)) for kind in scenarios)

    if scenarios:
        workloads = tuple(filter(suits, workloads)) or workloads
        workloads = with_objects(config, workloads) or workloads
    if any(map(rolls_back, kinds)):
        workloads = with_rollbacks(config, workloads, nodes) or workloads
    return workloads


def only_quorum(pattern: SchedulePattern) -> SchedulePattern:
    """Return what holds of the user's pattern in tests that have a rhythm of their own."""
    return SchedulePattern(quorum="keep") if pattern.quorum == "keep" else SchedulePattern()


def with_objects(base: RunConfig, workloads: Sequence[str]) -> tuple[str, ...]:
    """Return those workloads that give scenarios objects of their own."""
    return tuple(name for name in workloads if has_objects(workload_of(base, name)))


def with_rollbacks(base: RunConfig, workloads: Sequence[str], nodes: int) -> tuple[str, ...]:
    """Return those workloads that can be checked after a restore or a forced recovery."""
    return tuple(name for name in workloads if workload_of(replace(base, nodes=nodes), name).takes_rollbacks())


def rolls_back(kind: type[Fault]) -> bool:
    """Return whether a fault may take the cluster back to an earlier state."""
    return any(fault.word in rollbacks.FAULTS for fault in kind.drawn or (kind,))
