"""Tests that have a few kinds of faults, with many chances for each.

Ten minutes have room for only few tests, and independent samples would miss whole families of faults. So faults,
workloads and rhythms are dealt like cards: none comes again before all have come.
"""

from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.loading.find import make
from capsize.config import DEFAULT_FAULTS, DEFAULT_RUNS, RunConfig
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose, find
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.scenario import Scenario
from capsize.run.generator.crash_tests import CRASH_TEST_EVERY, CRASHES, crash_rhythm, crash_test_faults
from capsize.run.generator.deck import Slot, without
from capsize.run.generator.rhythm import RHYTHMS, Rhythm, focused_recipe, time_needed_s
from capsize.run.generator.space import Space, rolls_back, with_rollbacks
from capsize.run.generator.swarm_tests import swarm_test, with_timers_shifted
from capsize.run.generator.tried import Tried
from capsize.run.test import Test
from capsize.test.plan.facts import workload_of
from capsize.test.plan.time_faults import timer_lengths_s

PARTNERS = ("kills", "partitions", "power losses", "membership changes")
"""Each test has a fault of these families: what other faults break often shows only after a restart or an election."""
BESIDE = {"snapshot": (True, False), "transfer-leader": (True, False, False), "skip-time": (True, False)}
"""Requests that cost little, and the tests that send them. They also hide bugs: a new leader ends many a stall."""
SWARM_EVERY = 4
"""After the first round, every n-th test has many kinds of faults, once or twice each."""
PROVEN = frozenset(group[0] for run in DEFAULT_RUNS.values() for group in (*run.faults, run.outage, *DEFAULT_FAULTS))
"""The faults of default runs. They come twice as often as their variants."""


def fault_test(space: Space, slot: Slot, tried: Tried, *, is_early: bool) -> Test:
    """Return a test with some faults of `space`, or one of its outages. `is_early` holds in the first round."""
    faults, workloads = without(space.faults, tried.left_out_faults), without(space.workloads, tried.left_out_workloads)
    space = replace(space, faults=faults, workloads=workloads)
    if not faults or space.base.then or (not is_early and slot.number % SWARM_EVERY == 0):
        test = swarm_test(space, slot)
    else:
        plain = [name for name in faults if not issubclass(find(name), Scenario)]
        names, known = without((*plain, *space.outages), tried.left_out_faults), tried.crash_points
        crash_tests, rest = divmod(slot.number, CRASH_TEST_EVERY)
        has_crashes = not set(CRASHES).isdisjoint(names)
        if has_crashes and rest == 0 and (is_early or known.untried):
            slot = slot.at(crash_tests)
            test = _build(space, slot, choose(crash_test_faults(names, known, slot)), crash_rhythm(known))
        else:
            if has_crashes and rest:  # no card is lost to a test at crash points
                slot = slot.at(slot.number - crash_tests - 1)
            test = _build(space, slot, _deal_faults(names, slot), slot.deal(RHYTHMS, "rhythm"))
    if test.schedule is None or not any(map(chooses_point, test.schedule.steps)):
        return test
    return replace(test, schedule=replace(test.schedule, crash_points=tried.crash_points))


def _build(space: Space, slot: Slot, kinds: Sequence[type[Fault]], rhythm: Rhythm) -> Test:
    workloads = space.workloads
    if any(map(rolls_back, kinds)):
        if fitting := with_rollbacks(space.base, workloads, min(space.sizes)):
            workloads = fitting
        else:
            kinds = [kind for kind in kinds if not rolls_back(kind)]
    config = space.config(slot, slot.deal_workload(workloads))
    if SkipTime.word in space.faults and SkipTime not in kinds and _has_timers(config, kinds):
        kinds = [*kinds, SkipTime]
    system = make(config.system, config.options)
    if not space.has_time_limit:
        config = replace(config, time_limit_s=max(config.time_limit_s, time_needed_s(kinds, system)) + rhythm.calm_s)
    return space.test(slot, config, focused_recipe(config, system, kinds, rhythm))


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


def _has_timers(config: RunConfig, kinds: Sequence[type[Fault]]) -> bool:
    """Return whether a test should have skips in any case, as its workload waits for timers. Not beside `time-rate`."""
    if any("monotonic" in kind.needs for kind in kinds):
        return False
    return bool(timer_lengths_s(workload_of(config)))
