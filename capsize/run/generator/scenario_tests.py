"""Tests that play several scenarios on one cluster, for speed and for age: generated ones, or those with names."""

import itertools
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from capsize.cluster.backends.backend import Backend
from capsize.config import DEFAULT, RunConfig, SchedulePattern
from capsize.nemesis.faults import choose
from capsize.nemesis.part_coverage import Play, cost, within_budget
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.nemesis.schedule import Step
from capsize.run.generator.deck import Slot, without
from capsize.run.generator.space import Space, with_objects
from capsize.run.generator.tried import Tried
from capsize.run.test import Test
from capsize.seed import stream
from capsize.test.plan.facts import facts_of, supports_workload
from capsize.test.plan.generated import possible_combinations
from capsize.test.plan.recipe import Recipe
from capsize.test.plan.scenarios import scenario_step, split_kinds
from capsize.test.plan.settings import vary_snapshots
from capsize.test.plan.why_not import why_not

USUAL_PLAY_S = 4.0
"""About how long a scenario takes."""
LIMIT_S = 120.0
"""The time limit of such a test. It ends with its last scenario, usually much earlier."""
ROUNDS = (8, 12, 20)
"""The costs of a test's generated scenarios. Short tests give more new clusters, and long ones older clusters."""
NODES = (3, 3, 3, 4, 5)
"""Small clusters start sooner, and depend more on one node."""
MAX_REPEATS = 2
"""How many missed scenarios a test repeats on its aged cluster."""
WRITTEN_PER_TEST, NAMED_PER_TEST = 10, 6
WITHOUT_OBJECTS_EVERY = 5
"""Objects give sharper tests, so only every n-th test has a workload without them."""


@dataclass(frozen=True)
class ScenarioTests:
    """Builds such tests."""

    space: Space
    written: Mapping[str, Sequence[type[Scenario]]]
    """By workload, the scenarios that the user named, or else the possible ones of a default run."""
    generated: Mapping[str, frozenset[Combination]]
    """By workload, the generated scenarios that are possible in the largest cluster."""

    @classmethod
    def of(cls, space: Space, backend: Backend) -> ScenarioTests:
        """Return the tests with the scenarios that the user named, or with all that are possible and fair."""
        if space.base.then:  # upgrades have their own stages
            return cls(space, {}, {})
        if not space.base.has_default_faults:
            named, _ = split_kinds(choose(space.faults or ("none",)))
            return cls(space, dict.fromkeys(space.workloads if named else (), named), {})
        harmful = [kind for kind in SCENARIOS.values() if kind.needs or kind.hooks]
        written: dict[str, Sequence[type[Scenario]]] = {}
        generated: dict[str, frozenset[Combination]] = {}
        for workload in space.workloads:
            config = replace(space.base, faults=(DEFAULT,), workload=workload)
            sizes = min(space.sizes), max(space.sizes)
            smallest, largest = (facts_of(replace(config, nodes=size)).on(backend) for size in sizes)
            if kinds := [kind for kind in harmful if not why_not(kind.word, smallest)]:
                written[workload] = kinds
            if combinations := possible_combinations(largest):
                generated[workload] = frozenset(combinations)
        return cls(space, written, generated)

    def possible(self, tried: Tried) -> frozenset[Combination]:
        """Return the generated scenarios of the workloads that work."""
        workloads = without(list(self.generated), tried.left_out_workloads)
        return frozenset[Combination]().union(*(self.generated[name] for name in workloads))

    def generated_test(self, slot: Slot, tried: Tried, running: Collection[Test]) -> Test:
        """Return a test of generated scenarios. It avoids what `running` will cover.

        Its first scenario decides the workload, the cluster's size and the options. In every second test, that is one
        that was missed before.
        """
        plays, rng = tried.generated, stream(slot.run_seed, "generated", slot.number)
        plays.limit_to(self.possible(tried))
        planned = [play for each in running for play in generated_plays(each)]
        repeats = plays.repeats({play.parts for play in planned})
        best = plays.coverage.choose(sorted(plays.possible), rng, age="new", planned=planned)
        first = next(itertools.chain(repeats if slot.number % 2 else (), best, sorted(plays.possible)))
        wishes = (repeats.get(first), first.snapshots, slot.deal((True, False, None), "snapshots"))
        more = next((wish for wish in wishes if wish is not None), None)
        workloads = without(list(self.generated), tried.left_out_workloads)
        workloads = tuple(name for name in workloads if first in self.generated[name])
        config = self._config(slot, workloads, [size for size in NODES if first.suits(size)])
        if more is not None:
            varied = vary_snapshots(config, self.space.base.options, supports_workload, more=more)
            config = replace(config, options={**config.options, **varied})
        opposite = () if more is None else (not more,)
        fitting = {parts for parts in self.generated[config.workload] if parts.suits(config.nodes)} - {first}
        fitting = {parts for parts in fitting if parts.snapshots not in opposite}
        again = [parts for parts, wish in repeats.items() if parts in fitting and wish in (None, more)][:MAX_REPEATS]
        planned += [Play(first, "new"), *(Play(parts, "aged") for parts in again)]
        later = plays.coverage.choose(sorted(fitting), rng, age="aged", planned=planned)
        chosen = [first, *within_budget(later, slot.deal(ROUNDS, "rounds") - cost(first)), *again]
        kinds = filter(None, (built_in_scenario(parts.name) for parts in chosen))
        return self._build(slot, config, [scenario_step(kind, optional=True) for kind in kinds])

    def aged_test(self, slot: Slot, tried: Tried) -> Test:
        """Return a test of `written` scenarios.

        Every second one happens to the node of the one before: what that has left behind may break it.
        """
        is_named = not self.space.base.has_default_faults
        workloads = without(list(self.written), tried.left_out_workloads)
        config = self._config(slot, workloads, [size for size in NODES if is_named or size % 2])
        kinds = self.written[config.workload]
        working = [kind for kind in kinds if kind.word not in tried.left_out_faults]
        most = (NAMED_PER_TEST if is_named else WRITTEN_PER_TEST) if working else 0
        count = max(2, min(most, int(config.time_limit_s / USUAL_PLAY_S)))
        steps: list[Step] = []
        played = Counter[str]()
        for index in range(count):
            kind = slot.at(slot.number * count + index).deal(working or kinds, "scenarios")
            is_required = is_named and index == 0  # if named scenarios never reach their states, nothing is proved
            target = "recovered" if index % 2 else "one"
            steps.append(scenario_step(kind, played[kind.word], optional=not is_required, target=target))
            played[kind.word] += 1
        return self._build(slot, config, steps)

    @cached_property
    def _with_objects(self) -> tuple[str, ...]:
        return with_objects(self.space.base, self.space.workloads)

    def _config(self, slot: Slot, workloads: Sequence[str], sizes: Sequence[int]) -> RunConfig:
        config = self.space.config(slot, self._deal_workload(workloads, slot), sizes)
        return config if self.space.has_time_limit else replace(config, time_limit_s=LIMIT_S)

    def _deal_workload(self, workloads: Sequence[str], slot: Slot) -> str:
        sharp = [name for name in workloads if name in self._with_objects]
        others = [name for name in workloads if name not in sharp]
        turns, rest = divmod(slot.number + 1, WITHOUT_OBJECTS_EVERY)
        if others and not (sharp and rest):
            return slot.at(turns if sharp else slot.number).deal(others, "workload without objects")
        return slot.at(slot.number - turns if others else slot.number).deal_workload(sharp)

    def _build(self, slot: Slot, config: RunConfig, steps: Sequence[Step]) -> Test:
        return self.space.test(slot, config, Recipe((), 0.0, SchedulePattern(), outage_s=0.0, fixed=tuple(steps)))


def generated_plays(test: Test) -> list[Play]:
    """Return the generated scenarios of a test."""
    steps = () if test.schedule is None else test.schedule.steps
    faults = [step.fault for step in steps if isinstance(step.fault, Scenario)]
    return [Play(each.parts, "aged" if index else "new") for index, each in enumerate(faults) if each.parts is not None]
