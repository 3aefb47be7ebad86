"""Followers that were cut off return when one of them has tried to become leader, not before."""

import random
from types import SimpleNamespace
from typing import Any

from composite_faults import play
from fake_cluster import World, nodes_of
from virtual_time import VirtualWaiter

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.composite.followers import late_return

NAMES = ("n1", "n2", "n3", "n4", "n5")


def cluster(terms: dict[str, int] | None = None, election_s: float = 1.0) -> tuple[World, ActiveFaults]:
    """Return a cluster led by n2, whose nodes report these terms, and have all caught up."""
    terms = dict.fromkeys(NAMES, 4) if terms is None else terms
    world = World(5)
    world.alive = dict.fromkeys(world.names, True)
    admin: Any = SimpleNamespace(group=None,
        has=lambda hook: True, system=SimpleNamespace(election_s=election_s), leader=lambda: ("n2", 4),
        statuses=lambda: {name: SimpleNamespace(term=term, applied_index=9) for name, term in terms.items()},
    )  # fmt: skip
    return world, ActiveFaults(nodes_of(world), lambda node: node.start(None), admin)  # type: ignore[arg-type]


def plan_for(world: World, active: ActiveFaults, seed: int = 1) -> Plan | Skip:
    """Return the plan at the second look: only then is it known that no node is behind."""
    situation = Situation(tuple(world.names), "n2", 4)
    late_return().plan(situation, random.Random(seed), active)
    return late_return().plan(situation, random.Random(seed), active)


def test_a_minority_without_the_leader_is_cut_off() -> None:
    world, active = cluster()
    for seed in range(10):
        plan = plan_for(world, active, seed)
        assert isinstance(plan, Plan)
        assert len(plan.targets) == 2
        assert "n2" not in plan.targets
        assert plan.cuts["n2"] == frozenset(plan.targets)


def test_it_waits_until_all_nodes_have_caught_up() -> None:
    terms = dict.fromkeys(NAMES[:4], 4)
    world, active = cluster(terms)
    plan = plan_for(world, active)
    assert isinstance(plan, Skip)
    assert (plan.reason, plan.passing) == ("n5 is still catching up", True)
    terms["n5"] = 4
    situation = Situation(tuple(world.names), "n2", 4)
    assert isinstance(late_return().plan(situation, random.Random(1), active), Plan)
    assert isinstance(late_return().plan(situation, random.Random(1), active), Skip)  # the next fault looks anew


def test_the_nodes_return_as_soon_as_one_is_in_a_later_term() -> None:
    terms = dict.fromkeys(NAMES, 4)
    world, active = cluster(terms, election_s=60.0)
    plan = plan_for(world, active)
    assert isinstance(plan, Plan)
    waited: list[float] = []

    def sleep(seconds: float) -> None:
        waited.append(seconds)
        if len(waited) == 3:
            terms[plan.targets[1]] = 5

    active.waiter = VirtualWaiter(sleep)
    seen = play(late_return(), plan, active).details
    assert seen == {"leader_in_term": 4, "returned_in_term": {plan.targets[1]: 5}}
    assert len(waited) == 3


def test_it_ends_if_no_node_ever_tries_to_become_leader() -> None:
    world, active = cluster(election_s=1.0)
    plan = plan_for(world, active)
    assert isinstance(plan, Plan)
    waited: list[float] = []
    active.waiter = VirtualWaiter(waited.append)
    assert play(late_return(), plan, active).details["returned_in_term"] == {}
    assert 2.9 < sum(waited) < 3.3
