"""The tests of a run. Each gets the options, the workload and the number of nodes that it needs."""

import itertools
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from capsize.cluster.backends.backend import Backend
from capsize.cluster.loading.find import load
from capsize.cluster.system import System
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig, is_given
from capsize.errors import UsageError
from capsize.history.cluster.conditions import NO_EFFECT
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.conditions import Condition, can_affect, conditions_of, name_with, split_name
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.part_coverage import PartCoverage, Play, cost
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.run.generator.condition_pairs import remaining_names, turn_of
from capsize.run.generator.space import Space, only_quorum
from capsize.run.generator.turns import GENERATED, WITH_GENERATED, TestGenerator
from capsize.run.test import AGED, DEADLINES, LIBRARY, LONG_S, RANDOM, STATE, Test, seed_for
from capsize.seed import stream
from capsize.test.plan.facts import Facts, facts_of, supports_workload
from capsize.test.plan.generated import possible_combinations
from capsize.test.plan.scenarios import split_kinds
from capsize.test.plan.settings import generate_default_settings, vary_snapshots
from capsize.test.plan.setup import LastCheck, Setup
from capsize.test.plan.why_not import why_not
from capsize.workloads.framework.spec_workload import SpecWorkload

PLAIN = "no-fault"
"""Like `AGED`, this scenario keeps the adapter's default settings."""
USUAL_NODES = 3
AGED_SCENARIOS = 3
SHORT_LOAD_S = 3.0
"""The load before the experiments of `STATE` and `DEADLINES`."""
GENERATED_PER_RUN = 8
"""How many generated scenarios each later run of a campaign adds."""
ROUND_S = 3.0
"""About how long a round of a scenario takes."""


class Listing:
    """Lists the tests of the run that `config` describes. Default runs need the `backend`, with a prepared system."""

    def __init__(self, config: RunConfig, backend: Backend | None = None) -> None:
        self.config, self._backend = config, backend
        self._set = config.faults[0] if config.has_default_faults else DEFAULT
        self._conditions = conditions_of(config.condition_names)
        self._options: dict[bool | None, dict[str, str]] = {}
        self._facts: dict[tuple[int, str], Facts] = {}

    def tests(self) -> list[Test]:
        """Return the tests, those that find the worst bugs first. Raises UsageError for an unknown name."""
        if self.config.has_default_faults:
            return self._default_tests()
        config = self.config
        scenarios, _ = split_kinds(() if config.schedule else choose(config.faults or ("none",)))
        tests = [self._named_scenario(kind, len(scenarios)) for kind in scenarios]
        faults = tuple(name for name in config.faults if all(name != kind.word for kind in scenarios))
        if faults or not tests:
            name = "schedule" if config.schedule else RANDOM if faults else "none"
            tests.append(Test(name, replace(config, faults=faults), Setup(), estimate_s=config.time_limit_s))
        return tests

    def _named_scenario(self, kind: type[Scenario], number: int) -> Test:
        """A given time limit is for repeating the scenarios, unless there are faults to use it."""
        config = self.config
        own = replace(config, faults=(kind.word,), then={}) if kind.function else self._config_for(kind)
        if number < len(config.faults):
            own = without_time_limit(own)
        elif is_given(config, "time_limit_s"):
            own = replace(own, time_limit_s=max(1.0, config.time_limit_s / number))
        return Test(name_with(kind.word, config.condition_names), own, Setup(), kind.word, _estimate_s(kind))

    def _default_tests(self) -> list[Test]:
        number, kinds = list(DEFAULT_RUNS).index(self._set), list(SCENARIOS.values())
        if number:  # the later runs of a campaign deal the scenarios out, to meet other workloads and settings
            generated = self._generated(self.config.seed - number)
            later = itertools.islice(generated, (number - 1) * GENERATED_PER_RUN, number * GENERATED_PER_RUN)
            kinds = [*kinds[number - 1 :: len(DEFAULT_RUNS) - 1], *later]
        tests = [test for kind in kinds for test in self._chosen_scenario(kind)]
        if not number and not self._conditions:
            for name, conditions in map(split_name, DEFAULT_TESTS):
                tests += self._chosen_scenario(SCENARIOS[name], conditions, plays=1)
        makes_all = self.config.then or is_given(self.config, "time_limit_s")  # a limit may cut all other tests off
        checks = LastCheck if makes_all else (LastCheck.EVERY_NODE, LastCheck.HIDDEN_RETRIES)
        tests.append(Test(RANDOM, self.config, _chosen(*checks), estimate_s=2 * LONG_S))
        tests += [self._aged(), *self._tests_of_class()]
        if "library" in self.facts(self.config).hooks:
            tests.append(Test(LIBRARY, self._seeded(self.config, LIBRARY), _chosen()))
        return tests

    def extra_tests(self) -> Iterator[Test]:
        """Yield the tests of --for: those of a hunt, with the run's workload."""
        generated, remaining = self._generated_tests(), self.remaining_tests()
        for number in itertools.count():
            yield test if isinstance(test := turn_of(number, remaining), Test) else next(generated)

    def _generated_tests(self) -> Iterator[Test]:
        assert self._backend is not None
        return TestGenerator(Space.of_run(self.config, self._backend), self._backend).tests(self.config.seed)

    def remaining_tests(self) -> list[Test]:
        """Return the possible tests for the pairs of scenario and condition that a default run lacks."""
        if self.config.conditions or self.config.then:
            return []
        tests = filter(None, map(self.extra_test, remaining_names(self.config.seed)))
        return [replace(test, is_extra=True) for test in tests if test.obstacle is None]

    def extra_test(self, name: str) -> Test | None:
        """Return the test of --for that has this name, or else that of any scenario under any conditions."""
        if not self.config.has_default_faults:
            return None
        if match := re.fullmatch(rf"(?:{GENERATED}|{AGED}|{RANDOM})#(\d{{1,5}})", name):
            early = itertools.islice(self._generated_tests(), int(match[1]) * len(WITH_GENERATED))
            return next((test for test in early if test.name == name), None)
        word, conditions = split_name(name.casefold().partition("#")[0])
        with suppress(UsageError):  # the name may be a pattern
            if (conditions or word not in SCENARIOS) and (kind := built_in_scenario(word)) is not None:
                return self._chosen_scenario(kind, conditions, plays=1)[0]
        return None

    def _generated(self, seed: int) -> Iterator[type[Scenario]]:
        facts = self.facts(self.config)
        possible = possible_combinations(facts)
        planned = [Play(kind.parts, "new") for kind in SCENARIOS.values() if kind.parts is not None]
        chosen = PartCoverage().choose(possible, stream(seed, "generated"), age="new", planned=planned)
        return filter(None, (built_in_scenario(parts.name) for parts in chosen))

    def _chosen_scenario(self, kind: type[Scenario], names: Sequence[str] = (), *, plays: int = 0) -> list[Test]:
        """Return a test for each share of its crash points, and for each play of a race; with `plays`, that many.

        It has the conditions of these `names`, and those of the run that can affect it.
        """
        conditions = conditions_of([*names, *(each.name for each in self._conditions if can_affect(each, kind))])
        names = [each.name for each in conditions]
        config = replace(without_time_limit(self._config_for(kind)), conditions=",".join(names))
        stem, facts = name_with(kind.word, names), self.facts(config)
        if obstacle := why_not(kind.word, facts) or _why_none(conditions, kind, facts):
            return [Test(stem, config, _chosen(), kind.word, obstacle=obstacle)]
        # Only with keys is it short: the requests of a class race, and its timers must run out.
        is_long = kind.word == PLAIN and isinstance(facts.workload, SpecWorkload)
        estimate_s = (LONG_S if is_long else _estimate_s(kind)) + ROUND_S * len(conditions)
        shares = 1 if plays else kind.shares
        tests: list[Test] = []
        for index in range(parts := plays or shares * kind.plays):
            name = stem if parts == 1 else f"{stem}#{index + 1}"
            setup = replace(_chosen(), share=(index % shares, shares))
            tests.append(Test(name, self._seeded(config, name), setup, kind.word, estimate_s))
        return tests

    def _aged(self) -> Test:
        """Return a test that plays several scenarios on one cluster, so that each meets what the others have left."""
        config = self._seeded(self._base(), AGED)
        facts, needs_no_snapshot = self.facts(config), (kind for kind in SCENARIOS.values() if not kind.snapshots)
        names = [kind.word for kind in needs_no_snapshot if kind.faults and not why_not(kind.word, facts)]
        chosen = stream(config.seed, AGED).sample(names, min(AGED_SCENARIOS, len(names)))
        obstacle = None if chosen else "no scenario with faults is possible"
        return Test(AGED, replace(config, faults=(*chosen,)), _chosen(LastCheck.EVERY_NODE), obstacle=obstacle)

    def _tests_of_class(self) -> Iterator[Test]:
        config = replace(self._base(), options=self._options_for(True), time_limit_s=SHORT_LOAD_S)
        config = replace(config, pattern=only_quorum(config.pattern))  # the user's pattern may not fit into that time
        facts = self.facts(config)
        if not isinstance(facts.workload, SpecWorkload):
            return
        if facts.workload.query_rules:
            yield Test(STATE, self._seeded(config, STATE), _chosen(LastCheck.STATE))
        if facts.workload.is_timed:
            faults = () if why_not(SkipTime.word, facts) else (SkipTime.word,)
            config = replace(self._seeded(config, DEADLINES), faults=faults)
            yield Test(DEADLINES, config, _chosen(LastCheck.DEADLINES))

    # -- what a test needs -------------------------------------------------------------------------------------------
    def _base(self, nodes: int = USUAL_NODES) -> RunConfig:
        """Return the config of a small cluster without faults, with the settings of the user and the adapter."""
        config, system = self.config, self._adapter
        if is_given(config, "nodes") or config.ssh.nodes_file or system.node_count or system.roles:
            nodes = config.nodes
        return replace(without_time_limit(config), nodes=nodes, faults=(), then={})

    def _config_for(self, kind: type[Scenario]) -> RunConfig:
        sizes = itertools.count(max(USUAL_NODES, kind.nodes))
        config = self._base(next(size for size in sizes if kind.parts is None or kind.parts.suits(size)))
        if kind.word != PLAIN:
            config = replace(config, options=self._options_for(kind.snapshots))
        wanted = kind.workload or ("large" if kind.parts is not None and kind.parts.size == "large" else None)
        if wanted is not None and not is_given(config, "workload") and wanted in (self._adapter.workloads or (wanted,)):
            other = replace(config, workload=wanted, name=config.folder_name)
            config = other if supports_workload(other) else config
        return replace(config, faults=(kind.word,))

    @cached_property
    def _adapter(self) -> type[System]:
        return load(self.config.system)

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

    def facts(self, config: RunConfig) -> Facts:
        """Return what says which tests are possible with these nodes and this workload."""
        if (key := (config.nodes, config.workload)) not in self._facts:
            assert self._backend is not None
            self._facts[key] = facts_of(replace(config, faults=())).on(self._backend)
        return self._facts[key]


def _chosen(*checks: LastCheck) -> Setup:
    return Setup(is_chosen=True, last_checks=frozenset(checks))


def _why_none(conditions: Sequence[Condition], kind: type[Scenario], facts: Facts) -> str:
    """Return why the test can have none of its conditions, so that it would only repeat the plain one; else ""."""
    reasons = [
        next(filter(None, (why_not(fault, facts) for fault in each.faults)), "")
        if can_affect(each, kind)
        else NO_EFFECT
        for each in conditions
    ]
    return reasons[0] if reasons and all(reasons) else ""


def _estimate_s(kind: type[Scenario]) -> float:
    rounds = max(kind.shares, 1 if kind.parts is None else cost(kind.parts))
    return kind.waits_s + ROUND_S * (rounds + bool(kind.snapshots) + (kind.nodes > USUAL_NODES))


def without_time_limit(config: RunConfig) -> RunConfig:
    """Return the config as if it had no --time-limit."""
    given = tuple(name for name in config.given if name != "time_limit_s")
    return replace(config, time_limit_s=RunConfig(seed=0).time_limit_s, given=given)
