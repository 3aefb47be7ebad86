"""The trials of a hunt that have a few kinds of faults, with many chances for each.

Ten minutes have room for only few trials, and independent samples would miss whole families of faults. So faults,
workloads and rhythms are dealt like cards: none comes again before all have come.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.cluster.backends.backend import Backend
from capsize.cluster.loading.find import make
from capsize.config import DEFAULT, DEFAULT_FAULTS, DEFAULT_RUNS, OUTAGES, RunConfig
from capsize.hunt.crash_runs import CRASH_RUN_EVERY, CRASHES, crash_rhythm, crash_run_faults
from capsize.hunt.deck import Slot, without
from capsize.hunt.rhythm import RHYTHMS, Rhythm, focused_recipe, time_needed_s
from capsize.hunt.tried import Tried
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose, find
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.scenario import Scenario
from capsize.run.plan.planner import explain_left_out, plan_run, takes_rollbacks
from capsize.run.plan.time_faults import timer_lengths_s
from capsize.suite.testbeds.real_nodes import RealNodes, rolls_back, with_timers_shifted
from capsize.suite.trial import Trial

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
"""After the first generation, every n-th trial has many kinds of faults, once or twice each."""
PROVEN = frozenset(group[0] for run in DEFAULT_RUNS.values() for group in (*run.faults, run.outage, *DEFAULT_FAULTS))
"""The faults of default runs. They come twice as often as their variants."""


def list_outages(nodes: RealNodes, backend: Backend) -> tuple[str, ...]:
    """Return the long outages that are possible in all runs of a hunt, and fair to its system."""
    fewest = min(nodes.choices.get("nodes", (nodes.base.nodes,)))
    plan = plan_run(replace(nodes.base, faults=(DEFAULT,), nodes=fewest))
    return tuple(name for name in OUTAGES if not explain_left_out(name, plan, backend))


def play_faults(nodes: RealNodes, outages: Sequence[str], slot: Slot, tried: Tried, *, is_early: bool) -> Trial:
    """Return a trial with some faults of `nodes`, or one of the `outages`. `is_early` holds in the first generation."""
    base = replace(nodes.base, faults=without(nodes.base.faults, tried.left_out_faults))
    workloads = without(nodes.choices["workload"], tried.left_out_workloads)
    nodes = replace(nodes, base=base, choices={**nodes.choices, "workload": workloads})
    if not base.faults or base.then or (not is_early and slot.number % SWARM_EVERY == 0):  # upgrades have own stages
        trial = nodes.generate(slot.seed)
    else:
        plain = [name for name in base.faults if not issubclass(find(name), Scenario)]
        names, known = without((*plain, *outages), tried.left_out_faults), tried.crash_points
        crash_runs, rest = divmod(slot.number, CRASH_RUN_EVERY)
        has_crashes = not set(CRASHES).isdisjoint(names)
        if has_crashes and rest == 0 and (is_early or known.untried):
            slot = slot.at(crash_runs)
            trial = _build(nodes, slot, choose(crash_run_faults(names, known, slot)), crash_rhythm(known))
        else:
            if has_crashes and rest:  # no card is lost to a trial at crash points
                slot = slot.at(slot.number - crash_runs - 1)
            trial = _build(nodes, slot, _deal_faults(names, slot), slot.deal(RHYTHMS, "rhythm"))
    if not any(map(chooses_point, trial.schedule.steps)):
        return trial
    return replace(trial, schedule=replace(trial.schedule, crash_points=tried.crash_points))


def _build(nodes: RealNodes, slot: Slot, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> Trial:
    base, workloads = nodes.base, nodes.choices["workload"]
    if any(map(rolls_back, kinds)):
        if fitting := tuple(name for name in workloads if takes_rollbacks(replace(base, workload=name))):
            workloads = fitting
        else:
            kinds = [kind for kind in kinds if not rolls_back(kind)]
    workload = slot.deal_workload(workloads)
    if SkipTime.word in base.faults and SkipTime not in kinds and _has_timers(base, workload, kinds):
        kinds = [*kinds, SkipTime]
    dealt = {name: slot.deal(LOADS[name], name) for name in LOADS}
    options = nodes.sample_options(slot.seed, workload=workload, **dealt)
    config = nodes.config_for(slot.seed, options)
    system = make(base.system, config.options)
    if "time_limit_s" in options:
        options["time_limit_s"] = max(options["time_limit_s"], time_needed_s(kinds, system)) + rhythm.calm_s
        config = nodes.config_for(slot.seed, options)
    return nodes.build_trial(slot.seed, options, focused_recipe(config, system, kinds, rhythm))


def _deal_faults(names: Sequence[str], slot: Slot) -> list[type[Fault]]:
    """Return a fault that forces a restart or an election, two others, and perhaps snapshots, transfers and skips."""
    families: dict[str, list[str]] = {}
    for name in names:
        families.setdefault(family_of(name) or name, []).append(name)
    for family, members in families.items():
        families[family] = [name for name in members if name in {*PROVEN, *TYPICAL_FAULTS.get(family, ())}] or members
    chosen: list[str] = []
    if partners := [family for family in PARTNERS if family in families]:
        family = slot.deal(partners, "partner")
        chosen.append(slot.at(slot.number // len(partners)).deal(families[family], family))
    opening = [family for family in families if family not in PARTNERS]
    for card in (2 * slot.number, 2 * slot.number + 1):
        if card < len(opening):
            chosen.append(slot.at(0).deal(families[slot.at(card).deal(opening, "family")], f"opening {card}"))
        else:
            deck = [*names, *(name for name in names if name in PROVEN)]
            chosen.append(slot.at(card - len(opening)).deal(deck, "fault"))
    chosen += [name for name, cards in BESIDE.items() if name in names and slot.deal(cards, name)]
    return with_timers_shifted(choose(tuple(dict.fromkeys(chosen))))


def _has_timers(base: RunConfig, workload: str, kinds: Sequence[type[Fault]]) -> bool:
    """Return whether a run should have skips in any case, as its workload waits for timers. Not beside `time-rate`."""
    if any("monotonic" in kind.needs for kind in kinds):
        return False
    return bool(timer_lengths_s(plan_run(replace(base, workload=workload, faults=())).workload))
