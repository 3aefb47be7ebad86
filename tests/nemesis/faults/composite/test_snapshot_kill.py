"""Nodes die right after they have compacted; if the system takes no snapshot, they stay alive."""

import random
from types import SimpleNamespace
from typing import Any

import pytest
from composite_faults import play
from fake_cluster import World, nodes_of

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Situation
from capsize.nemesis.faults.composite.followers import kill_after_snapshot


def test_a_minority_dies_after_its_snapshot_and_starts_again() -> None:
    world = World(5)
    world.alive = dict.fromkeys(world.names, True)
    refuses = False

    def snapshot(name: str) -> None:
        if refuses:
            raise OSError("no leader")
        world.orders.append(f"snapshot {name}")

    admin: Any = SimpleNamespace(snapshot=snapshot, has=lambda hook: False)
    active = ActiveFaults(nodes_of(world), lambda node: node.start(None), admin)  # type: ignore[arg-type]
    fault = kill_after_snapshot()
    plan = fault.plan(Situation(tuple(world.names), "n2", 4), random.Random(1), active)
    assert isinstance(plan, Plan)
    assert len(plan.targets) == 2
    assert play(fault, plan, active).errors == {}
    assert sorted(world.orders[:2]) == [f"snapshot {name}" for name in plan.targets]
    assert {name for name, alive in world.alive.items() if not alive} == set(plan.targets)
    assert fault.heal(1, plan, active) == {}
    refuses = True
    with pytest.raises(Declined, match="no leader"):
        play(fault, plan, active)
    assert all(world.alive.values())
