"""Repeated kills aim at a snapshot under way, and at a node that has just applied what it missed."""

from types import SimpleNamespace
from typing import Any

import pytest
from composite_faults import play
from fake_cluster import FakeNode, World, nodes_of
from virtual_time import VirtualWaiter

from capsize.cluster.agent.agent import KILLED_WITHIN_S
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan
from capsize.nemesis.faults.composite.catch_up_kill import kill_catching_up
from capsize.nemesis.faults.composite.restarts import kill_again


def active_faults(world: World, **hooks: Any) -> ActiveFaults:
    admin: Any = SimpleNamespace(has=lambda hook: True, leader=lambda timeout_s: ("n1", 1), **hooks)
    return ActiveFaults(nodes_of(world), lambda node: node.start(None), admin)  # type: ignore[arg-type]


@pytest.mark.parametrize(("in_snapshot", "expected"), [(True, [1, 3]), (False, [])])
def test_every_second_kill_follows_a_request_for_a_snapshot(
    monkeypatch: pytest.MonkeyPatch, in_snapshot: bool, expected: list[int]
) -> None:
    kills: list[str] = []
    asked_after: list[int] = []
    monkeypatch.setattr(FakeNode, "kill", lambda node, **_: kills.append(node.name))
    active = active_faults(World(1), snapshot=lambda name: asked_after.append(len(kills)))
    fault, plan = kill_again(serve_s=60.0, in_snapshot=in_snapshot), Plan(("n1",))
    active.waiter = VirtualWaiter()
    assert play(fault, plan, active, wait=lambda _: len(kills) >= 5).details == {"kills": 5}
    assert asked_after == expected


@pytest.mark.parametrize("in_vain", [True, False])
def test_a_node_without_snapshots_dies_when_it_has_applied_what_it_missed(
    monkeypatch: pytest.MonkeyPatch, in_vain: bool
) -> None:
    applied, kills = [0], list[tuple[int, bool]]()

    def statuses(timeout_s: float) -> dict[str, Any]:
        applied[0] += 1
        return {"n1": SimpleNamespace(applied_index=4), "n2": SimpleNamespace(applied_index=applied[0])}

    def kill(node: FakeNode, **how: Any) -> None:
        kills.append((applied[0], "between" in how))
        waiter.advance(2 * KILLED_WITHIN_S if in_vain else 0)

    monkeypatch.setattr(FakeNode, "kill", kill)
    active = active_faults(World(3), statuses=statuses)
    waiter = active.waiter = VirtualWaiter()
    plan = Plan(("n2",), {"n2": frozenset({"n1", "n3"})})
    play(kill_catching_up(when_applied=True), plan, active, wait=lambda _: len(kills) > 1)
    assert kills == [(0, True), (4, False) if in_vain else (0, True)]
