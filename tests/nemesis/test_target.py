"""Whom symbols mean, whom nobody is, and how quorum-aware targets count what other faults hold."""

import random
from collections.abc import Collection
from types import SimpleNamespace
from typing import Any

import pytest
from fake_cluster import FakeSystem, World, nodes_of

from capsize.cluster.system import NodeStatus
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.state.connectivity import connectivity
from capsize.nemesis.target import resolve

FIVE = ("n1", "n2", "n3", "n4", "n5")


def who(target: str, seed: int = 1, leader: str | None = "n2", **known: object) -> tuple[str, ...]:
    return resolve(target, FIVE, leader, random.Random(seed), **known)  # type: ignore[arg-type]


def test_the_old_leader_is_who_led_before_and_nobody_while_that_is_not_known() -> None:
    assert who("old-leader", old_leader="n4") == ("n4",)
    assert who("old-leader") == ()


def test_the_longest_and_the_shortest_log_are_found_and_of_several_one_that_does_not_lead() -> None:
    ends = {"n1": 40, "n2": 41, "n3": 41, "n4": 12}
    assert who("most-up-to-date", last_index=ends) == ("n3",)
    assert who("least-up-to-date", last_index=ends) == ("n4",)
    assert who("most-up-to-date", last_index={"n2": 41, "n1": 3}) == ("n2",)
    assert who("least-up-to-date", last_index={}) == ()


@pytest.mark.parametrize(("count", "size"), [(2, 1), (3, 1), (4, 1), (5, 2), (7, 3)])
def test_a_leader_with_the_largest_minority_is_one_node_short_of_a_majority(count: int, size: int) -> None:
    nodes = [f"n{number}" for number in range(1, count + 1)]
    groups = {resolve("leader-minority", nodes, "n2", random.Random(seed)) for seed in range(40)}
    assert all("n2" in group and len(group) == size for group in groups)
    assert set().union(*groups) == (set(nodes) if size > 1 else {"n2"})
    assert resolve("leader-minority", nodes, None, random.Random(1)) == ()
    followers = {resolve("follower-minority", nodes, "n2", random.Random(seed)) for seed in range(40)}
    assert all("n2" not in group and len(group) == (count - 1) // 2 for group in followers)
    assert resolve("follower-minority", nodes, None, random.Random(1)) == ()


def test_a_log_reaches_at_least_as_far_as_its_node_has_committed_or_applied() -> None:
    """etcd reports no last index."""
    reports = {
        "n1": NodeStatus("n1", commit_index=90, applied_index=88), "n2": NodeStatus("n2", applied_index=40),
        "n3": NodeStatus("n3", commit_index=70, last_index=91), "n4": NodeStatus("n4", role="follower"), "n5": None,
    }  # fmt: skip
    cluster: Any = SimpleNamespace(
        system=FakeSystem(), groups=None, main_group=None, statuses=lambda timeout_s, **_: reports
    )
    assert ClusterAdmin(cluster).last_index() == {"n1": 90, "n2": 40, "n3": 91}


@pytest.mark.parametrize("seed", range(20))
def test_keep_quorum_takes_as_many_as_can_go_and_lose_quorum_one_more(seed: int) -> None:
    assert len(who("keep-quorum", seed)) == 2
    assert len(who("lose-quorum", seed)) == 3


def with_down(*down: str) -> ActiveFaults:
    world = World(5)
    active = ActiveFaults(nodes_of(world), lambda node: None)
    active.hold("down", 99, down)
    return active


def situation(active: ActiveFaults, quorum: str = "", voters: tuple[str, ...] | None = None) -> Situation:
    def without(names: Collection[str]) -> bool:
        return active.quorum.remaining({}, names, voters=voters).quorum

    return Situation(FIVE, "n2", 3, quorum_without=without, quorum=quorum)


@pytest.mark.parametrize("seed", range(20))
def test_a_quorum_is_kept_although_another_fault_holds_a_node_down(seed: int) -> None:
    active = with_down("n4")
    chosen = situation(active).resolve("keep-quorum", random.Random(seed))
    assert len(set(chosen) | {"n4"}) == 2 if "n4" not in chosen else len(chosen) == 2
    assert active.quorum.remaining({}, chosen).quorum


def test_nobody_is_hit_when_no_quorum_can_be_kept_or_lost_any_more() -> None:
    active = with_down("n1", "n3", "n4")
    assert situation(active).resolve("keep-quorum", random.Random(1)) == ()
    assert situation(active).resolve("lose-quorum", random.Random(1)) == ()
    plan = Kill("keep-quorum").plan(situation(active), random.Random(1), active)
    assert isinstance(plan, Skip)


@pytest.mark.parametrize("seed", range(20))
def test_a_quorum_aware_step_gives_up_targets_until_a_quorum_stays(seed: int) -> None:
    active = with_down("n5")
    plan = Kill("majority").plan(situation(active, "keep"), random.Random(seed), active)
    if isinstance(plan, Plan):
        assert active.quorum.remaining({}, plan.targets).quorum


@pytest.mark.parametrize("seed", range(20))
def test_a_step_that_is_to_lose_the_quorum_takes_more_targets_until_it_is_lost(seed: int) -> None:
    active = with_down()
    plan = Kill("one").plan(situation(active, "lose"), random.Random(seed), active)
    assert isinstance(plan, Plan)
    assert len(plan.targets) == 3
    assert not active.quorum.remaining({}, plan.targets).quorum


def test_only_voters_count_for_a_quorum() -> None:
    """After two members were removed, two of the three that are left are a majority, however many nodes run."""
    voters = ("n1", "n2", "n3")
    assert connectivity(FIVE, {}, ["n3"], voters=voters).quorum
    assert not connectivity(FIVE, {}, ["n2", "n3"], voters=voters).quorum
    assert connectivity(FIVE, {}, [], voters=voters).leaders == voters
    active = with_down()
    for seed in range(10):
        chosen = situation(active, voters=voters).resolve("keep-quorum", random.Random(seed))
        assert len(set(chosen) & set(voters)) == 1


def test_what_faults_are_about_to_take_is_counted_before_it_is_taken() -> None:
    active = with_down("n1")
    active.quorum.reserve(7, ["n2"], {})
    assert not active.quorum.remaining({}, ["n3"]).quorum
    active.quorum.unreserve(7)
    assert active.quorum.remaining({}, ["n3"]).quorum
