"""Restarted followers lead one after the other, each as soon as it has caught up."""

import random
from types import SimpleNamespace
from typing import Any

import pytest
from composite_faults import play
from fake_cluster import World, nodes_of
from virtual_time import VirtualWaiter

from capsize.cluster.system import NodeStatus
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Situation
from capsize.nemesis.faults.composite.followers import lead_after_restart


class Led:
    """A cluster of five with a leader that hands over on request; restarted nodes catch up at the second look."""

    def __init__(self) -> None:
        self.world = World(5)
        self.world.alive = dict.fromkeys(self.world.names, True)
        self.leader = "n2"
        self.led: list[str] = []
        self.looks = dict.fromkeys(self.world.names, 0)
        admin: Any = SimpleNamespace(
            group=None,
            has=lambda hook: True,
            leader=lambda: (self.leader, 4),
            statuses=self.statuses,
            transfer=self.transfer,
        )
        self.active = ActiveFaults(nodes_of(self.world), lambda node: node.start(None), admin)  # type: ignore[arg-type]

    def statuses(self) -> dict[str, Any]:
        alive = [name for name, alive in self.world.alive.items() if alive]
        for name in alive:
            self.looks[name] += 1
        return {
            name: NodeStatus(name, leader=self.leader, applied_index=min(7, 5 + self.looks[name])) for name in alive
        }

    def transfer(self, leader: str, to: str) -> None:
        assert leader == self.leader
        assert self.looks[to] > 1
        self.leader = to
        self.led.append(to)


@pytest.fixture
def cluster() -> Led:
    cluster = Led()
    cluster.active.waiter = VirtualWaiter()
    return cluster


def test_each_restarted_follower_leads_in_turn(cluster: Led) -> None:
    fault = lead_after_restart()
    plan = fault.plan(Situation(tuple(cluster.world.names), "n2", 4), random.Random(1), cluster.active)
    assert isinstance(plan, Plan)
    assert len(plan.targets) == 2
    assert "n2" not in plan.targets
    played = play(fault, plan, cluster.active)
    assert played.probe.holds
    assert set(played.probe.seen) == set(plan.targets)
    assert played.details == {"led": dict.fromkeys(plan.targets, "yes")}
    assert tuple(cluster.led) == plan.targets
    assert all(cluster.world.alive.values())


def test_a_refused_transfer_is_noted_and_harms_nothing(cluster: Led, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(leader: str, to: str) -> None:
        raise OSError("not now")

    monkeypatch.setattr(cluster.active.admin, "transfer", refuse)
    plan = Plan(("n1",))
    fault = lead_after_restart()
    assert "not now" in play(fault, plan, cluster.active).details["led"]["n1"]
    assert fault.heal(1, plan, cluster.active) == {}
    assert cluster.world.alive["n1"]
