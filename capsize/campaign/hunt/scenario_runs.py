"""The runs of a hunt that play scenarios: generated ones in the order of their coverage, and those with names."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from capsize.campaign.hunt.deck import deal, deal_workload, without
from capsize.campaign.hunt.tried import Tried
from capsize.campaign.testbeds.real_nodes import RealNodes, with_objects
from capsize.campaign.trial import Trial
from capsize.cluster.backends.backend import Backend
from capsize.config import DEFAULT, SchedulePattern
from capsize.nemesis.part_coverage import Play, cost, within_budget
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import SCENARIOS, Scenario, built_in_scenario
from capsize.nemesis.schedule import Step
from capsize.run.plan.generated import possible_combinations
from capsize.run.plan.planner import explain_unplayable, plan_run, supports_workload
from capsize.run.plan.recipe import Recipe
from capsize.run.plan.run_recipes import USUAL_PLAY_S
from capsize.run.plan.scenarios import scenario_step
from capsize.run.plan.settings import vary_snapshots
from capsize.seed import stream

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


@dataclass(frozen=True, slots=True)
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

    def play_generated(self, trial: Trial, number: int, seed: int, tried: Tried, running: Collection[Trial]) -> Trial:
        """Return the hunt's run `number` among those of generated scenarios. It avoids what `running` will cover.

        Its first scenario decides the workload, the cluster's size and the options. In every second run, that is one
        that was missed before.
        """
        plays, rng = tried.generated, stream(seed, "generated", number)
        plays.limit_to(self.possible(tried))
        planned = [play for each in running for play in _plays_of(each)]
        repeats = plays.repeats({play.parts for play in planned})
        best = plays.coverage.choose(sorted(plays.possible), rng, age="new", planned=planned)
        first = next(itertools.chain(repeats if number % 2 else (), best, sorted(plays.possible)))
        wishes = (repeats.get(first), first.snapshots, deal((True, False, None), number, seed, "snapshots"))
        more = next((wish for wish in wishes if wish is not None), None)
        workloads = without(list(self.generated), tried.left_out_workloads)
        workload = self._deal_workload([name for name in workloads if first in self.generated[name]], number, seed)
        options = self._options(trial.seed, workload, [size for size in NODES if first.suits(size)], number, seed)
        if more is not None:
            options = self._with_snapshots(trial.seed, options, more=more)
        size, opposite = options.get("nodes", self.nodes.base.nodes), () if more is None else (not more,)
        fitting = {parts for parts in self.generated[workload] if parts.suits(size)} - {first}
        fitting = {parts for parts in fitting if parts.snapshots not in opposite}
        again = [parts for parts, wish in repeats.items() if parts in fitting and wish in (None, more)][:MAX_REPEATS]
        planned += [Play(first, "new"), *(Play(parts, "aged") for parts in again)]
        later = plays.coverage.choose(sorted(fitting), rng, age="aged", planned=planned)
        chosen = [first, *within_budget(later, deal(ROUNDS, number, seed, "rounds") - cost(first)), *again]
        kinds = filter(None, (built_in_scenario(parts.name) for parts in chosen))
        return self._build(trial, options, [scenario_step(kind, optional=True) for kind in kinds])

    def play_written(self, trial: Trial, number: int, seed: int, tried: Tried, left_out: Collection[str]) -> Trial:
        """Return the hunt's run `number` among those with the scenarios of a default run."""
        workload = self._deal_workload(without(list(self.written), tried.left_out_workloads), number, seed)
        options = self._options(trial.seed, workload, [size for size in NODES if size % 2], number, seed)
        kinds = [SCENARIOS[name] for name in without(self.written[workload], left_out)]
        return self._build(trial, options, self._deal_steps(kinds, WRITTEN_PER_RUN, options, number, seed))

    def play_named(
        self,
        trial: Trial,
        kinds: Sequence[type[Scenario]],
        number: int,
        seed: int,
        tried: Tried,
        left_out: Collection[str],
    ) -> Trial:
        """Return the hunt's run `number` among those with the scenarios of --faults."""
        workload = self._deal_workload(without(self.nodes.choices["workload"], tried.left_out_workloads), number, seed)
        options = self._options(trial.seed, workload, self.nodes.choices.get("nodes", ()), number, seed)
        working = [kind for kind in kinds if kind.word not in left_out]
        first, *later = self._deal_steps(working or kinds, NAMED_PER_RUN if working else 2, options, number, seed)
        # A hunt whose named scenarios never reach their states has proved nothing.
        return self._build(trial, options, [replace(first, optional=False), *later])

    def _deal_workload(self, workloads: Sequence[str], number: int, seed: int) -> str:
        sharp = with_objects(self.nodes.base, workloads)
        others = [name for name in workloads if name not in sharp]
        turns, rest = divmod(number + 1, WITHOUT_OBJECTS_EVERY)
        if others and not (sharp and rest):
            return deal(others, turns if sharp else number, seed, "workload without objects")
        return deal_workload(sharp, number - turns if others else number, seed)

    def _options(self, trial_seed: int, workload: str, sizes: Sequence[int], number: int, seed: int) -> dict[str, Any]:
        choices = {**self.nodes.choices, "workload": (workload,)}
        if "nodes" in choices:
            choices["nodes"] = (deal(sizes, number, seed, "nodes of scenarios"),)
        if "time_limit_s" in choices:
            choices["time_limit_s"] = (LIMIT_S,)
        return replace(self.nodes, choices=choices).sample_options(trial_seed)

    def _with_snapshots(self, trial_seed: int, options: Mapping[str, Any], *, more: bool) -> dict[str, Any]:
        config = self.nodes.config_for(trial_seed, options)
        varied = vary_snapshots(config, self.nodes.base.options, supports_workload, more=more)
        return {**options, "options": {**options.get("options", {}), **varied}} if varied else dict(options)

    def _deal_steps(
        self, kinds: Sequence[type[Scenario]], most: int, options: Mapping[str, Any], number: int, seed: int
    ) -> list[Step]:
        """Every second scenario happens to the node of the one before: what that has left behind may break it."""
        limit_s = options.get("time_limit_s", self.nodes.base.time_limit_s)
        count = max(2, min(most, int(limit_s / USUAL_PLAY_S)))
        steps: list[Step] = []
        played = Counter[str]()
        for index in range(count):
            kind = deal(kinds, number * count + index, seed, "scenarios")
            target = "recovered" if index % 2 else "one"
            steps.append(scenario_step(kind, played[kind.word], optional=True, target=target))
            played[kind.word] += 1
        return steps

    def _build(self, trial: Trial, options: Mapping[str, Any], steps: Sequence[Step]) -> Trial:
        recipe = Recipe((), 0.0, SchedulePattern(), outage_s=0.0, fixed=tuple(steps))
        return replace(self.nodes.build_trial(trial.seed, options, recipe), generation=trial.generation)


def _plays_of(trial: Trial) -> list[Play]:
    faults = [step.fault for step in trial.schedule.steps if isinstance(step.fault, Scenario)]
    return [Play(each.parts, "aged" if index else "new") for index, each in enumerate(faults) if each.parts is not None]
