"""The tests of a run. Each gets the options, the workload and the number of nodes that it needs."""

import itertools
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

from capsize.cluster.backends.backend import Backend
from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig, SchedulePattern, is_given
from capsize.errors import UsageError
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.part_coverage import PartCoverage, Play, cost
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.run.plan.generated import possible_combinations
from capsize.run.plan.planner import RunPlan, explain_unplayable, plan_run, supports_workload, why_left_out
from capsize.run.plan.scenarios import split_kinds
from capsize.run.plan.settings import generate_default_settings, vary_snapshots
from capsize.run.plan.setup import LastCheck, Setup
from capsize.seed import stream
from capsize.workloads.framework.spec_workload import SpecWorkload

RANDOM, AGED, STATE, DEADLINES, LIBRARY = "random", "aged", "state", "deadlines", "library"
"""The tests that are not one scenario."""
PLAIN = "no-fault"
"""Like `AGED`, this scenario keeps the adapter's default settings."""
USUAL_NODES = 3
AGED_SCENARIOS = 3
SHORT_LOAD_S = 3.0
"""The load before the experiments of `STATE` and `DEADLINES`."""
GENERATED_PER_RUN = 8
"""How many generated scenarios each later run of a campaign adds."""
AGED_EVERY = 8
"""With --for, every n-th further test has an aged cluster."""
ROUND_S, LONG_S = 3.0, 20.0
"""About how long a round of a scenario takes, and the other tests. Only the order of the tests depends on that."""


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """One test. With `obstacle`, it does not apply."""

    name: str
    config: RunConfig
    setup: Setup
    scenario: str | None = None
    """The scenario that it plays, if it is that and no more."""
    estimate_s: float = LONG_S
    obstacle: str | None = None
    is_extra: bool = False
    """Whether it was generated for the time of --for. It may then be missed without a further try."""
    usual_workload: str | None = None
    """That of its run, if it has another one that no test has tried yet. Adapters need not say which ones work."""


class Listing:
    """Lists the tests of the run that `config` describes. Default runs need the `backend`, with a prepared system."""

    def __init__(self, config: RunConfig, backend: Backend | None = None) -> None:
        self.config, self._backend = config, backend
        self._set = config.faults[0] if config.has_default_faults else DEFAULT
        self._options: dict[bool | None, dict[str, str]] = {}
        self._plans: dict[tuple[int, str], RunPlan] = {}

    def tests(self) -> list[PlannedTest]:
        """Return the tests, those that find the worst bugs first. Raises UsageError for an unknown name."""
        if self.config.has_default_faults:
            return self._default_tests()
        config = self.config
        scenarios, _ = split_kinds(() if config.schedule else choose(config.faults or ("none",)))
        tests = [self._named_scenario(kind, len(scenarios)) for kind in scenarios]
        faults = tuple(name for name in config.faults if all(name != kind.word for kind in scenarios))
        if faults or not tests:
            name = "schedule" if config.schedule else RANDOM if faults else "none"
            tests.append(PlannedTest(name, replace(config, faults=faults), Setup(), estimate_s=config.time_limit_s))
        return tests

    def _named_scenario(self, kind: type[Scenario], number: int) -> PlannedTest:
        """A given time limit is for repeating the scenarios, unless there are faults to use it."""
        config = self.config
        own = replace(config, faults=(kind.word,), then={}) if kind.function else self._config_for(kind)
        if number < len(config.faults):
            own = without_time_limit(own)
        elif is_given(config, "time_limit_s"):
            own = replace(own, time_limit_s=max(1.0, config.time_limit_s / number))
        return PlannedTest(kind.word, own, Setup(), kind.word, _estimate_s(kind))

    def _default_tests(self) -> list[PlannedTest]:
        number, kinds = list(DEFAULT_RUNS).index(self._set), list(SCENARIOS.values())
        if number:  # the later runs of a campaign deal the scenarios out, to meet other workloads and settings
            generated = self._generated(self.config.seed - number)
            later = itertools.islice(generated, (number - 1) * GENERATED_PER_RUN, number * GENERATED_PER_RUN)
            kinds = [*kinds[number - 1 :: len(DEFAULT_RUNS) - 1], *later]
        tests = [test for kind in kinds for test in self._chosen_scenario(kind)]
        makes_all = self.config.then or is_given(self.config, "time_limit_s")  # a limit may cut all other tests off
        checks = LastCheck if makes_all else (LastCheck.EVERY_NODE, LastCheck.HIDDEN_RETRIES)
        tests.append(PlannedTest(RANDOM, self.config, _chosen(*checks), estimate_s=2 * LONG_S))
        tests += [self._aged(AGED), *self._tests_of_class()]
        if "library" in self._plan(self.config).system.capabilities():
            tests.append(PlannedTest(LIBRARY, self._seeded(self.config, LIBRARY), _chosen()))
        return tests

    def extra_tests(self) -> Iterator[PlannedTest]:
        """Yield generated scenarios, first those with the most pairs of values that are new, and aged clusters."""
        for number, kind in enumerate(self._generated(self.config.seed), start=1):
            if number % AGED_EVERY == 0:
                yield replace(self._aged(f"{AGED}#{number // AGED_EVERY + 1}"), is_extra=True)
            yield replace(self._chosen_scenario(kind)[0], is_extra=True)

    def extra_test(self, name: str) -> PlannedTest | None:
        """Return the test of this name, if `extra_tests` could yield one."""
        if not self.config.has_default_faults:
            return None
        if re.fullmatch(rf"{AGED}#\d+", name):
            return self._aged(name)
        word = name.partition("#")[0]
        with suppress(UsageError):  # the name may be a pattern
            if word not in SCENARIOS and (kind := built_in_scenario(word)) is not None:
                return self._chosen_scenario(kind)[0]
        return None

    def _generated(self, seed: int) -> Iterator[type[Scenario]]:
        plan = self._plan(self.config)
        possible = possible_combinations(plan.config, plan.system, lambda name: self._explain(name, plan))
        planned = [Play(kind.parts, "new") for kind in SCENARIOS.values() if kind.parts is not None]
        chosen = PartCoverage().choose(possible, stream(seed, "generated"), age="new", planned=planned)
        return filter(None, (built_in_scenario(parts.name) for parts in chosen))

    def _chosen_scenario(self, kind: type[Scenario]) -> list[PlannedTest]:
        """Return a test for each share of its crash points, and for each play of a race."""
        config = without_time_limit(self._config_for(kind))
        if obstacle := self._explain(kind.word, self._plan(config)):
            return [PlannedTest(kind.word, config, _chosen(), kind.word, obstacle=obstacle)]
        tests: list[PlannedTest] = []
        for index in range(parts := kind.shares * kind.plays):
            name = kind.word if parts == 1 else f"{kind.word}#{index + 1}"
            setup = replace(_chosen(), share=(index % kind.shares, kind.shares))
            tests.append(PlannedTest(name, self._seeded(config, name), setup, kind.word, _estimate_s(kind)))
        return tests

    def _aged(self, name: str) -> PlannedTest:
        """Return a test that plays several scenarios on one cluster, so that each meets what the others have left."""
        config = self._seeded(self._base(), name)
        plan, needs_no_snapshot = self._plan(config), (kind for kind in SCENARIOS.values() if not kind.snapshots)
        names = [kind.word for kind in needs_no_snapshot if kind.faults and not self._explain(kind.word, plan)]
        chosen = stream(config.seed, AGED).sample(names, min(AGED_SCENARIOS, len(names)))
        obstacle = None if chosen else "no scenario with faults is possible"
        return PlannedTest(name, replace(config, faults=(*chosen,)), _chosen(LastCheck.EVERY_NODE), obstacle=obstacle)

    def _tests_of_class(self) -> Iterator[PlannedTest]:
        config = replace(self._base(), options=self._options_for(True), time_limit_s=SHORT_LOAD_S)
        config = replace(config, pattern=_only_quorum(config.pattern))  # the user's pattern may not fit into that time
        plan = self._plan(config)
        if not isinstance(plan.workload, SpecWorkload):
            return
        if plan.workload.query_rules:
            yield PlannedTest(STATE, self._seeded(config, STATE), _chosen(LastCheck.STATE))
        if plan.workload.is_timed:
            assert self._backend is not None
            faults = () if why_left_out(SkipTime.word, plan, self._backend) else (SkipTime.word,)
            config = replace(self._seeded(config, DEADLINES), faults=faults)
            yield PlannedTest(DEADLINES, config, _chosen(LastCheck.DEADLINES))

    # -- what a test needs -------------------------------------------------------------------------------------------
    def _base(self, nodes: int = USUAL_NODES) -> RunConfig:
        """Return the config of a small cluster without faults, with the settings of the user and the adapter."""
        config, system = self.config, load(self.config.system)
        if is_given(config, "nodes") or config.ssh.nodes_file or system.node_count or system.roles:
            nodes = config.nodes
        return replace(without_time_limit(config), nodes=nodes, faults=(), then={})

    def _config_for(self, kind: type[Scenario]) -> RunConfig:
        sizes = itertools.count(max(USUAL_NODES, kind.nodes))
        config = self._base(next(size for size in sizes if kind.parts is None or kind.parts.suits(size)))
        if kind.word != PLAIN:
            config = replace(config, options=self._options_for(kind.snapshots))
        wanted = kind.workload or ("large" if kind.parts is not None and kind.parts.size == "large" else None)
        if wanted is not None and not is_given(config, "workload") and wanted in (self._workloads or (wanted,)):
            other = replace(config, workload=wanted, name=config.folder_name)
            config = other if supports_workload(other) else config
        return replace(config, faults=(kind.word,))

    @cached_property
    def _workloads(self) -> tuple[str, ...]:
        return tuple(load(self.config.system).workloads)

    def _options_for(self, snapshots: bool | None) -> dict[str, str]:
        """Return the settings that reach most states; with `snapshots`, those with the most or the fewest."""
        if snapshots not in self._options:
            config = replace(self.config, faults=(self._set,))
            config = generate_default_settings(config, DEFAULT_RUNS[self._set], supports_workload)
            varied = {} if snapshots is None else self.other_snapshots(config, more=snapshots, only_forcing=True)
            self._options[snapshots] = {**config.options, **varied}
        return self._options[snapshots]

    def other_snapshots(self, config: RunConfig, *, more: bool, only_forcing: bool = False) -> dict[str, str]:
        """Return `vary_snapshots` for the options that the user has left open."""
        given = {*self.config.options, *self.config.then}
        return vary_snapshots(config, given, supports_workload, more=more, only_forcing=only_forcing)

    def _seeded(self, config: RunConfig, name: str) -> RunConfig:
        return replace(config, seed=seed_for(self.config.seed, name))

    def _plan(self, config: RunConfig) -> RunPlan:
        """Return a plan that says what is possible with these nodes and this workload."""
        if (key := (config.nodes, config.workload)) not in self._plans:
            self._plans[key] = plan_run(replace(config, faults=(), pattern=_only_quorum(config.pattern)))
        return self._plans[key]

    def _explain(self, name: str, plan: RunPlan) -> str:
        assert self._backend is not None
        return explain_unplayable(name, plan, self._backend)


def _only_quorum(pattern: SchedulePattern) -> SchedulePattern:
    return SchedulePattern(quorum="keep") if pattern.quorum == "keep" else SchedulePattern()


def _chosen(*checks: LastCheck) -> Setup:
    return Setup(is_chosen=True, last_checks=frozenset(checks))


def _estimate_s(kind: type[Scenario]) -> float:
    rounds = max(kind.shares, 1 if kind.parts is None else cost(kind.parts))
    return ROUND_S * (rounds + bool(kind.snapshots) + (kind.nodes > USUAL_NODES))


def seed_for(seed: int, *names: str | int) -> int:
    """Return the seed of a test, or of its further try. It is short, like that of a run."""
    return stream(seed, "test", *names).randrange(1_000_000)


def without_time_limit(config: RunConfig) -> RunConfig:
    """Return the config as if it had no --time-limit."""
    given = tuple(name for name in config.given if name != "time_limit_s")
    return replace(config, time_limit_s=RunConfig(seed=0).time_limit_s, given=given)
