"""The runs of a hunt that play scenarios: generated ones in the order of their coverage, and those with names."""

import itertools
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any

from capsize.cluster.backends.backend import Backend
from capsize.config import DEFAULT, SchedulePattern
from capsize.hunt.deck import Slot, without
from capsize.hunt.tried import Tried
from capsize.nemesis.part_coverage import Play, cost, within_budget
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.nemesis.schedule import Step
from capsize.run.plan.generated import possible_combinations
from capsize.run.plan.planner import explain_unplayable, plan_run, supports_workload
from capsize.run.plan.recipe import Recipe
from capsize.run.plan.scenarios import scenario_step
from capsize.run.plan.settings import vary_snapshots
from capsize.seed import stream
from capsize.suite.testbeds.real_nodes import RealNodes, with_objects
from capsize.suite.trial import Trial

USUAL_PLAY_S = 4.0
"""About how long a scenario takes."""
LIMIT_S = 120.0
"""The time limit of such a run. It ends with its last scenario, usually much earlier."""
ROUNDS = (8, 12, 20)
"""The costs of a run's generated scenarios. Short runs give more new clusters, and long ones older clusters."""
NODES = (3, 3, 3, 4, 5)
"""Small clusters start sooner, and depend more on one node."""
MAX_REPEATS = 2
"""How many missed scenarios a run repeats on its aged cluster."""
WRITTEN_PER_RUN, NAMED_PER_RUN = 10, 6
WITHOUT_OBJECTS_EVERY = 5
"""Objects give sharper tests, so only every n-th run has a workload without them."""


@dataclass(frozen=True)
class ScenarioRuns:
    """Builds such trials for `nodes`. Without further arguments, it has only the scenarios that the user named."""

    nodes: RealNodes
    written: Mapping[str, tuple[str, ...]] = field(default_factory=dict[str, tuple[str, ...]])
    """By workload, the possible scenarios of a default run."""
    generated: Mapping[str, frozenset[Combination]] = field(default_factory=dict[str, frozenset[Combination]])
    """By workload, the generated scenarios that are possible in the hunt's largest cluster."""

    @classmethod
    def by_default(cls, nodes: RealNodes, backend: Backend) -> ScenarioRuns:
        """Return the runs with all scenarios that are possible here, and fair to the system."""
        sizes = nodes.choices.get("nodes", (nodes.base.nodes,))
        harmful = [name for name, kind in SCENARIOS.items() if kind.needs or kind.hooks]
        written: dict[str, tuple[str, ...]] = {}
        generated: dict[str, frozenset[Combination]] = {}
        for workload in () if nodes.base.then else nodes.choices["workload"]:  # upgrades have their own stages
            config = replace(nodes.base, faults=(DEFAULT,), workload=workload)
            smallest, largest = (plan_run(replace(config, nodes=size)) for size in (min(sizes), max(sizes)))
            if names := tuple(name for name in harmful if not explain_unplayable(name, smallest, backend)):
                written[workload] = names
            explain = partial(explain_unplayable, plan=largest, backend=backend)
            if combinations := possible_combinations(largest.config, largest.system, explain):
                generated[workload] = frozenset(combinations)
        return cls(nodes, written, generated)

    def possible(self, tried: Tried) -> frozenset[Combination]:
        """Return the generated scenarios of the workloads that work."""
        workloads = without(list(self.generated), tried.left_out_workloads)
        return frozenset[Combination]().union(*(self.generated[name] for name in workloads))

    def play_generated(self, slot: Slot, tried: Tried, running: Collection[Trial]) -> Trial:
        """Return a trial of generated scenarios. It avoids what `running` will cover.

        Its first scenario decides the workload, the cluster's size and the options. In every second run, that is one
        that was missed before.
        """
        plays, rng = tried.generated, stream(slot.hunt_seed, "generated", slot.number)
        plays.limit_to(self.possible(tried))
        planned = [play for each in running for play in _plays_of(each)]
        repeats = plays.repeats({play.parts for play in planned})
        best = plays.coverage.choose(sorted(plays.possible), rng, age="new", planned=planned)
        first = next(itertools.chain(repeats if slot.number % 2 else (), best, sorted(plays.possible)))
        wishes = (repeats.get(first), first.snapshots, slot.deal((True, False, None), "snapshots"))
        more = next((wish for wish in wishes if wish is not None), None)
        workloads = without(list(self.generated), tried.left_out_workloads)
        workload = self._deal_workload([name for name in workloads if first in self.generated[name]], slot)
        options = self._options(slot, workload, [size for size in NODES if first.suits(size)])
        if more is not None:
            options = self._with_snapshots(slot.seed, options, more=more)
        size, opposite = options.get("nodes", self.nodes.base.nodes), () if more is None else (not more,)
        fitting = {parts for parts in self.generated[workload] if parts.suits(size)} - {first}
        fitting = {parts for parts in fitting if parts.snapshots not in opposite}
        again = [parts for parts, wish in repeats.items() if parts in fitting and wish in (None, more)][:MAX_REPEATS]
        planned += [Play(first, "new"), *(Play(parts, "aged") for parts in again)]
        later = plays.coverage.choose(sorted(fitting), rng, age="aged", planned=planned)
        chosen = [first, *within_budget(later, slot.deal(ROUNDS, "rounds") - cost(first)), *again]
        kinds = filter(None, (built_in_scenario(parts.name) for parts in chosen))
        return self._build(slot, options, [scenario_step(kind, optional=True) for kind in kinds])

    def play_written(self, slot: Slot, tried: Tried) -> Trial:
        """Return a trial with scenarios of a default run."""
        workload = self._deal_workload(without(list(self.written), tried.left_out_workloads), slot)
        options = self._options(slot, workload, [size for size in NODES if size % 2])
        kinds = [SCENARIOS[name] for name in without(self.written[workload], tried.left_out_faults)]
        return self._build(slot, options, self._deal_steps(kinds, WRITTEN_PER_RUN, options, slot))

    def play_named(self, slot: Slot, tried: Tried, kinds: Sequence[type[Scenario]]) -> Trial:
        """Return a trial with scenarios of --faults."""
        workload = self._deal_workload(without(self.nodes.choices["workload"], tried.left_out_workloads), slot)
        options = self._options(slot, workload, self.nodes.choices.get("nodes", NODES))
        working = [kind for kind in kinds if kind.word not in tried.left_out_faults]
        first, *later = self._deal_steps(working or kinds, NAMED_PER_RUN if working else 2, options, slot)
        # A hunt whose named scenarios never reach their states has proved nothing.
        return self._build(slot, options, [replace(first, optional=False), *later])

    @cached_property
    def _with_objects(self) -> tuple[str, ...]:
        return with_objects(self.nodes.base, self.nodes.choices["workload"])

    def _deal_workload(self, workloads: Sequence[str], slot: Slot) -> str:
        sharp = [name for name in workloads if name in self._with_objects]
        others = [name for name in workloads if name not in sharp]
        turns, rest = divmod(slot.number + 1, WITHOUT_OBJECTS_EVERY)
        if others and not (sharp and rest):
            return slot.at(turns if sharp else slot.number).deal(others, "workload without objects")
        return slot.at(slot.number - turns if others else slot.number).deal_workload(sharp)

    def _options(self, slot: Slot, workload: str, sizes: Sequence[int]) -> dict[str, Any]:
        nodes = slot.deal(sizes or NODES, "nodes of scenarios")
        return self.nodes.sample_options(slot.seed, workload=workload, nodes=nodes, time_limit_s=LIMIT_S)

    def _with_snapshots(self, trial_seed: int, options: Mapping[str, Any], *, more: bool) -> dict[str, Any]:
        config = self.nodes.config_for(trial_seed, options)
        varied = vary_snapshots(config, self.nodes.base.options, supports_workload, more=more)
        return {**options, "options": {**options.get("options", {}), **varied}} if varied else dict(options)

    def _deal_steps(
        self, kinds: Sequence[type[Scenario]], most: int, options: Mapping[str, Any], slot: Slot
    ) -> list[Step]:
        """Every second scenario happens to the node of the one before: what that has left behind may break it."""
        limit_s = options.get("time_limit_s", self.nodes.base.time_limit_s)
        count = max(2, min(most, int(limit_s / USUAL_PLAY_S)))
        steps: list[Step] = []
        played = Counter[str]()
        for index in range(count):
            kind = slot.at(slot.number * count + index).deal(kinds, "scenarios")
            target = "recovered" if index % 2 else "one"
            steps.append(scenario_step(kind, played[kind.word], optional=True, target=target))
            played[kind.word] += 1
        return steps

    def _build(self, slot: Slot, options: Mapping[str, Any], steps: Sequence[Step]) -> Trial:
        recipe = Recipe((), 0.0, SchedulePattern(), outage_s=0.0, fixed=tuple(steps))
        return self.nodes.build_trial(slot.seed, options, recipe)


def _plays_of(trial: Trial) -> list[Play]:
    faults = [step.fault for step in trial.schedule.steps if isinstance(step.fault, Scenario)]
    return [Play(each.parts, "aged" if index else "new") for index, each in enumerate(faults) if each.parts is not None]
