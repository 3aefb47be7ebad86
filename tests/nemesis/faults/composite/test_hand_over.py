"""A hand-over: nodes that missed writes are connected again only when those die that had them."""

import copy
import json
import random
from types import SimpleNamespace
from typing import Any

import pytest
from composite_faults import play
from fake_cluster import World, nodes_of
from virtual_time import VirtualWaiter

from capsize.cluster.link_quality import LinkQuality
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.composite.hand_over import hand_over, late_hand_over, lost_hand_over
from capsize.nemesis.schedule import parse
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.run import Run, Settings


def planned(count: int, seed: int = 1, fault: Any = None) -> tuple[Plan | Skip, World, ActiveFaults]:
    world = World(count)
    world.alive = dict.fromkeys(world.names, True)
    admin: Any = SimpleNamespace(group=None,
        has=lambda hook: True, system=SimpleNamespace(election_s=2.0), leader=lambda: (world.leader(), 1),
        statuses=lambda: {name: SimpleNamespace(applied_index=9) for name in world.names},
    )  # fmt: skip
    active = ActiveFaults(nodes_of(world), lambda node: node.start(None), admin)  # type: ignore[arg-type]
    active.waiter = VirtualWaiter()
    situation, fault = Situation(tuple(world.names), "n2", 4), fault or hand_over(behind_s=0.01)
    fault.plan(situation, random.Random(seed), active)  # some wait until they know that no node is behind
    return fault.plan(situation, random.Random(seed), active), world, active


@pytest.mark.parametrize(("count", "hit", "behind"), [(3, 1, 1), (4, 1, 1), (5, 2, 2), (7, 3, 3)])
def test_one_node_that_is_up_to_date_and_a_minority_that_is_not_are_left(count: int, hit: int, behind: int) -> None:
    for seed in range(10):
        plan, world, _ = planned(count, seed)
        assert isinstance(plan, Plan)
        assert "n2" in plan.targets
        cut_off = {name for name in world.names if len(plan.cuts[name]) == count - behind}
        assert (len(plan.targets), len(cut_off)) == (hit, behind)
        assert cut_off.isdisjoint(plan.targets)


def test_too_few_nodes_are_skipped_with_a_reason() -> None:
    plan, _, _ = planned(3, fault=hand_over(("n1", "n2")))
    assert isinstance(plan, Skip)
    assert "too few nodes are left" in plan.reason


def test_the_leader_dies_before_the_others_can_catch_up() -> None:
    fault = hand_over(behind_s=0.01)
    plan, world, active = planned(5)
    assert isinstance(plan, Plan)
    at_death: list[Any] = []
    for name in plan.targets:
        node: Any = active.node(name)
        node.kill = lambda wait_s, kill=node.kill: (at_death.append(copy.deepcopy(world.drops)), kill())
    played = play(fault, plan, active)
    assert played.errors == {}
    minority = {name for name in world.names if len(plan.cuts[name]) == 3}
    assert at_death == [{
        name: minority if name in plan.targets else set(plan.targets) if name in minority else set()
        for name in world.names
    }] * 2  # fmt: skip
    assert not any(world.drops.values())
    assert {name for name, alive in world.alive.items() if not alive} == set(plan.targets)
    assert played.probe.holds
    assert played.details["next_leader"] not in (None, *plan.targets)
    assert fault.heal(1, plan, active) == {}
    assert all(world.alive.values())


def test_no_data_waits_in_connections_for_the_end_of_the_cut() -> None:
    """A server sends what waits there even after its death: then the minority would catch up."""
    plan, _, active = planned(5)
    assert isinstance(plan, Plan)
    ended: dict[str, set[str]] = {}

    def drop_from(name: str) -> Any:
        return lambda peers, severed: ended.setdefault(name, set()).update(peer.name for peer in severed)

    for name in active.names:
        active.node(name).drop_from = drop_from(name)  # type: ignore[method-assign]
    active.links.heal(1)
    play(hand_over(), plan, active)
    assert ended == plan.cuts


def test_nobody_is_killed_if_the_minority_could_not_be_cut_off() -> None:
    plan, world, active = planned(5)
    assert isinstance(plan, Plan)
    world.bugs.add("leaky")
    assert "its links were not cut" in play(hand_over(), plan, active).errors.values()
    assert all(world.alive.values())


def test_the_leaders_messages_are_late_before_the_kill_and_after_the_election() -> None:
    fault = late_hand_over(behind_s=0.01)
    plan, world, active = planned(5, fault=fault)
    assert isinstance(plan, Plan)
    at_death: list[Any] = []
    for name in plan.targets:
        node: Any = active.node(name)
        node.kill = lambda wait_s, kill=node.kill: (at_death.append(copy.deepcopy(world.shapes)), kill())
    is_late: list[bool] = []
    assert play(fault, plan, active, when_probed=lambda: is_late.append(any(world.shapes.values()))).errors == {}
    assert is_late == [False]
    for shapes, leader in ((at_death[0], "n1"), (world.shapes, world.leader())):
        late = {name: {frm: shape.delay_ms for frm, shape in shapes[name].items()} for name in world.names}
        assert late == {name: {leader: 200.0} if name != leader else {} for name in world.names}
    assert fault.heal(1, plan, active) == {}
    assert not any(world.shapes.values())


def test_what_the_leader_sent_last_is_lost_and_the_next_one_is_slow_at_once() -> None:
    fault = lost_hand_over(behind_s=0.01)
    plan, world, active = planned(5, fault=fault)
    assert isinstance(plan, Plan)
    (following,) = {*world.names} - {*plan.targets} - {*plan.cuts[plan.targets[0]]}
    at_death: list[frozenset[str]] = []
    for name in plan.targets:
        node: Any = active.node(name)
        node.kill = lambda wait_s, kill=node.kill: (at_death.append(active.links.drops(following)), kill())
    slow: list[Any] = []
    assert play(fault, plan, active, wait=lambda seconds: slow.append(copy.deepcopy(world.shapes))).errors == {}
    assert at_death[0] == {*plan.targets}
    assert slow[0] == {
        name: {} if name == following else {following: LinkQuality(delay_ms=200.0)} for name in world.names
    }
    assert fault.heal(1, plan, active) == {}
    assert not any(world.shapes.values())


def simulated(mutant: str, seed: int) -> Any:
    steps = [
        {"at_s": 0.5 + 1.5 * n, "duration_s": 0.8, "fault": {"fault": "hand-over", "behind_s": 0.4}} for n in range(4)
    ]
    schedule = parse(json.dumps({"steps": steps}), where="test")
    given = Settings(seed, 5, 7.0, {"mutant": mutant}, schedule=schedule)
    (run,) = SideBySide(ReferenceRaft).execute([lambda handle: Run(given, ReferenceRaft().about, handle=handle)])
    return run, check_simulation(run)


@pytest.mark.slow
def test_a_simulated_hand_over_finds_votes_for_candidates_that_are_behind() -> None:
    run, verdict = simulated("", 1)
    assert verdict.valid is True, verdict.axes
    assert run.nemesis.landed == 4
    assert any(simulated("vote.uptodate_term_only", seed)[1].valid is False for seed in range(1, 4))
