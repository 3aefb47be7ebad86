"""Gives each run of a hunt on real nodes its scenarios, or a few kinds of faults with many chances for each.

Ten minutes have room for only a few dozen runs, and independent samples would miss whole families of faults. So faults,
workloads and rhythms are dealt like cards: none comes again before all have come.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any

from capsize.campaign.hunt.crash_runs import CRASH_RUN_EVERY, CRASHES, crash_rhythm, crash_run_faults
from capsize.campaign.hunt.deck import deal, deal_workload, without
from capsize.campaign.hunt.rhythm import RHYTHMS, focused_recipe, time_needed_s
from capsize.campaign.hunt.scenario_runs import ScenarioRuns
from capsize.campaign.hunt.tried import Tried
from capsize.campaign.testbeds.real_nodes import RealNodes
from capsize.campaign.trial import Trial
from capsize.cluster.backends.backend import Backend
from capsize.cluster.loading.find import make
from capsize.config import DEFAULT, DEFAULT_FAULTS, DEFAULT_RUNS, OUTAGES, RunConfig
from capsize.history.cluster import rollbacks
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose, find
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.scenario import Scenario
from capsize.run.plan.planner import explain_left_out, plan_run, takes_rollbacks
from capsize.run.plan.scenarios import split_kinds
from capsize.run.plan.time_faults import timer_lengths_s


class Turn(Enum):
    """What a run plays: generated scenarios, those of a default run, those of --faults, or random faults."""

    GENERATED = auto()
    WRITTEN = auto()
    NAMED = auto()
    FAULTS = auto()


WITH_GENERATED = (
    *(Turn.GENERATED, Turn.WRITTEN, Turn.GENERATED, Turn.FAULTS),
    *(Turn.GENERATED, Turn.GENERATED, Turn.FAULTS, Turn.GENERATED),
)
WITH_WRITTEN = (Turn.FAULTS, Turn.WRITTEN, Turn.FAULTS, Turn.FAULTS)
WITH_NAMED = (Turn.FAULTS, Turn.NAMED, Turn.FAULTS, Turn.FAULTS)
"""The turns of a hunt's runs, by the scenarios that it has."""
LOADS: Mapping[str, tuple[Any, ...]] = {
    "nodes": (3, 3, 3, 4, 5, 5, 5),
    "time_limit_s": (15.0, 20.0),
    "concurrency": (1, 2, 3, 3, 4, 4),
    "rate": (100.0, 300.0, 300.0, 600.0),
    "timeout_s": (0.3, 1.0, 1.0, 2.0),
}
"""Fields of a run's config that are dealt unless the user chose them."""
PARTNERS = ("kills", "partitions", "power losses", "membership changes")
"""Each run has a fault of these families: what other faults break often shows only after a restart or an election."""
BESIDE = {"snapshot": (True, False), "transfer-leader": (True, False, False), "skip-time": (True, False)}
"""Requests that cost little, and the runs that send them. They also hide bugs: a new leader ends many a stall."""
SWARM_EVERY = 4
"""After the first generation, every n-th run has many kinds of faults, once or twice each."""
RETRY_EVERY = 4
"""Every n-th generation also tries what was left out, because that may have failed by bad luck."""
PROVEN = frozenset(group[0] for run in DEFAULT_RUNS.values() for group in (*run.faults, run.outage, *DEFAULT_FAULTS))
"""The faults of default runs. They come twice as often as their variants."""


def list_outages(nodes: RealNodes, backend: Backend) -> tuple[str, ...]:
    """Return the long outages that are possible in all runs of a hunt, and fair to its system."""
    fewest = min(nodes.choices.get("nodes", (nodes.base.nodes,)))
    plan = plan_run(replace(nodes.base, faults=(DEFAULT,), nodes=fewest))
    return tuple(name for name in OUTAGES if not explain_left_out(name, plan, backend))


@dataclass(frozen=True, slots=True)
class Focus:
    """Chooses the trials for `nodes`; `outages` and `scenarios` come beside the faults of that testbed."""

    nodes: RealNodes
    outages: tuple[str, ...] = ()
    scenarios: ScenarioRuns | None = None
    """None if the user has named the faults."""

    def refine(self, trial: Trial, position: int, seed: int, tried: Tried, running: Collection[Trial] = ()) -> Trial:
        """Return what runs in place of a generated trial, at this `position` of the hunt with this `seed`."""
        runs = self.scenarios or ScenarioRuns(self.nodes)
        named, faults = split_kinds(choose(self.nodes.base.faults or ("none",)))
        turns: tuple[Turn, ...] = (Turn.FAULTS,)
        if named and not self.nodes.base.then:
            turns = WITH_NAMED if faults else (Turn.NAMED,)
        elif runs.generated and (_is_retry(trial) or not tried.generated.is_futile):
            turns = tuple(turn for turn in WITH_GENERATED if runs.written or turn != Turn.WRITTEN)
        elif runs.written:
            turns = WITH_WRITTEN
        rounds, index = divmod(position, len(turns))
        turn = turns[index]
        position = rounds * turns.count(turn) + turns[:index].count(turn)  # so that no kind of run skips a card
        left_out = () if _is_retry(trial) else tried.left_out_faults
        if turn == Turn.GENERATED:
            return runs.play_generated(trial, position, seed, tried, running)
        if turn == Turn.WRITTEN:
            return runs.play_written(trial, position, seed, tried, left_out)
        if turn == Turn.NAMED:
            return runs.play_named(trial, named, position, seed, tried, left_out)
        trial = self._choose(trial, position, seed, tried)
        if not any(map(chooses_point, trial.schedule.steps)):
            return trial
        return replace(trial, schedule=replace(trial.schedule, crash_points=tried.crash_points))

    def _choose(self, trial: Trial, position: int, seed: int, tried: Tried) -> Trial:
        known = tried.crash_points
        if _is_retry(trial):
            tried = Tried()
        base = self.nodes.base
        faults = without(base.faults, tried.left_out_faults)
        workloads = without(self.nodes.choices["workload"], tried.left_out_workloads)
        nodes = replace(self.nodes, base=replace(base, faults=faults))
        if not faults or base.then or (trial.generation and position % SWARM_EVERY == 0):  # upgrades have own stages
            swarm = replace(nodes, choices={**nodes.choices, "workload": workloads}).generate(trial.seed)
            return replace(swarm, generation=trial.generation)

        plain = [name for name in base.faults if not issubclass(find(name), Scenario)]
        names = without((*plain, *self.outages), tried.left_out_faults)
        crash_runs, rest = divmod(position, CRASH_RUN_EVERY)
        has_crashes = not set(CRASHES).isdisjoint(faults)
        is_crash_run = has_crashes and rest == 0 and (not trial.generation or bool(known.untried))
        if is_crash_run:
            position, rhythm = crash_runs, crash_rhythm(known)
            kinds = list(choose(crash_run_faults(names, known, crash_runs, seed)))
        else:
            position -= crash_runs + 1 if has_crashes and rest else 0  # no card is lost to a run at crash points
            kinds, rhythm = _deal_faults(names, position, seed), deal(RHYTHMS, position, seed, "rhythm")
        if any(map(_rolls_back, kinds)):
            if fitting := tuple(name for name in workloads if takes_rollbacks(replace(base, workload=name))):
                workloads = fitting
            else:
                kinds = [kind for kind in kinds if not _rolls_back(kind)]
        dealt = {name: (deal(LOADS[name], position, seed, name),) for name in LOADS if name in nodes.choices}
        dealt["workload"] = (deal_workload(workloads, position, seed),)
        if SkipTime.word in faults and SkipTime not in kinds and _has_timers(base, *dealt["workload"], kinds):
            kinds.append(SkipTime)
        options = replace(nodes, choices={**nodes.choices, **dealt}).sample_options(trial.seed)
        settings = {**options.get("options", {}), **base.options}
        system = make(base.system, settings)
        if "time_limit_s" in options:
            options["time_limit_s"] = max(options["time_limit_s"], time_needed_s(kinds, system)) + rhythm.calm_s
        config = replace(base, **{**options, "seed": trial.seed, "options": settings})
        focused = nodes.build_trial(trial.seed, options, focused_recipe(config, system, kinds, rhythm))
        return replace(focused, generation=trial.generation)


def _is_retry(trial: Trial) -> bool:
    return trial.generation % RETRY_EVERY == RETRY_EVERY - 1


def _deal_faults(names: Sequence[str], position: int, seed: int) -> list[type[Fault]]:
    """Return a partner, two further faults, and the requests beside them."""
    families: dict[str, list[str]] = {}
    for name in names:
        families.setdefault(family_of(name) or name, []).append(name)
    for family, members in families.items():
        families[family] = [name for name in members if name in {*PROVEN, *TYPICAL_FAULTS.get(family, ())}] or members
    chosen: list[str] = []
    if partners := [family for family in PARTNERS if family in families]:
        family = deal(partners, position, seed, "partner")
        chosen.append(deal(families[family], position // len(partners), seed, family))
    opening = [family for family in families if family not in PARTNERS]
    for card in (2 * position, 2 * position + 1):
        if card < len(opening):
            chosen.append(deal(families[deal(opening, card, seed, "family")], 0, seed, f"opening {card}"))
        else:
            deck = [*names, *(name for name in names if name in PROVEN)]
            chosen.append(deal(deck, card - len(opening), seed, "fault"))
    chosen += [name for name, cards in BESIDE.items() if name in names and deal(cards, position, seed, name)]
    kinds = list(choose(tuple(dict.fromkeys(chosen))))
    if any("monotonic" in kind.needs for kind in kinds):  # a process decides at its start which clocks are shifted
        return [kind for kind in kinds if not kind.needs & {"clock", "skip"} or "monotonic" in kind.needs]
    return kinds


def _has_timers(base: RunConfig, workload: str, kinds: Sequence[type[Fault]]) -> bool:
    """Return whether a run should have skips in any case, as its workload waits for timers. Not beside `time-rate`."""
    if any("monotonic" in kind.needs for kind in kinds):
        return False
    return bool(timer_lengths_s(plan_run(replace(base, workload=workload, faults=())).workload))


def _rolls_back(kind: type[Fault]) -> bool:
    return any(fault.word in rollbacks.FAULTS for fault in kind.drawn or (kind,))
