"""Faults that aim at one moment of a leader: deposed without knowing it, a lost reply, a transfer that fails."""

import random
from types import SimpleNamespace

import pytest
from composite_faults import play
from fake_cluster import World, nodes_of
from virtual_time import VirtualWaiter

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Situation
from capsize.nemesis.faults.composite import leaders
from capsize.nemesis.faults.composite.followers import lose_replies
from capsize.nemesis.faults.composite.leaders import failing_transfer, late_transfer, pause_isolated

OTHERS = {"n1", "n3", "n4", "n5"}


def cluster(transfer=None):
    world = World(5)
    world.alive = dict.fromkeys(world.names, True)
    admin = SimpleNamespace(has=lambda hook: True, leader=lambda: ("n2", 4), transfer=transfer)
    active = ActiveFaults(nodes_of(world), lambda node: node.start(None), admin)
    return world, active, Situation(tuple(world.names), "n2", 4)


def test_a_paused_leader_first_only_sends_and_resumes_while_it_is_still_cut_off() -> None:
    world, active, situation = cluster()
    moments = []

    def note(_seconds) -> None:
        moments.append((active.held("paused", "n2"), set(world.drops["n2"]), set(world.drops["n1"])))

    active.waiter = VirtualWaiter(note)
    fault = pause_isolated()
    plan = fault.plan(situation, random.Random(1), active)
    played = play(fault, plan, active)
    assert not played.errors
    assert played.probe.holds
    assert "dropped" in played.probe.seen
    assert not fault.heal(1, plan, active)
    assert moments == [(False, OTHERS, set()), (False, OTHERS, {"n2"})]
    assert fault.heal_probe(plan, active).holds
    assert not any(world.drops.values())


def test_lost_replies_end_the_connections_and_open_the_links_in_one_step() -> None:
    _, active, situation = cluster()
    active.waiter = VirtualWaiter()
    calls = []
    drop_from = active.node("n1").drop_from

    def note(peers, severed) -> None:
        calls.append((len(peers), len(severed)))
        drop_from(peers, severed=severed)

    active.node("n1").drop_from = note
    fault = lose_replies(("n1",), times=2)
    plan = fault.plan(situation, random.Random(1), active)
    play(fault, plan, active)
    fault.heal(1, plan, active)
    assert calls == [(4, 0), (0, 4), (0, 0)] * 2


@pytest.mark.parametrize("error", [None, TimeoutError("no answer")])
def test_a_transfer_to_a_node_that_is_cut_off_lands_whatever_the_leader_answers(monkeypatch, error) -> None:
    asked = []

    def transfer(leader, heir) -> None:
        asked.append((leader, heir, leader in world.drops[heir]))
        if error:
            raise error

    world, active, situation = cluster(transfer)
    monkeypatch.setattr(leaders, "BEHIND_S", 0.0)
    monkeypatch.setattr(leaders, "REFUSAL_S", 60.0)
    fault = failing_transfer(("n3",))
    plan = fault.plan(situation, random.Random(1), active)
    assert play(fault, plan, active).probe.holds
    assert asked == [("n2", "n3", True)]


def test_the_target_recovered_is_a_node_that_the_last_fault_hit() -> None:
    situation = Situation(("n1", "n2", "n3"), "n1", 1, recovered=("n3",))
    assert {situation.resolve("recovered", random.Random(seed)) for seed in range(10)} == {("n3",)}
    assert situation.resolve("followers", random.Random(1)) == ("n2", "n3")


def test_a_late_transfer_asks_the_leader_while_only_the_messages_to_it_are_delayed(monkeypatch) -> None:
    delayed = []
    world, active, situation = cluster(
        lambda leader, heir: delayed.append({name for name, senders in world.shapes.items() if senders})
    )
    monkeypatch.setattr(leaders, "OVERLAP", 0.0)
    monkeypatch.setattr(leaders, "TRANSFER_S", 60.0)
    fault = late_transfer()
    plan = fault.plan(situation, random.Random(1), active)
    assert play(fault, plan, active).details["heir"] in OTHERS
    assert delayed == [{"n2"}]
    fault.heal(1, plan, active)
    assert not any(world.shapes.values())


def test_a_failing_transfer_is_declined_if_its_target_has_become_leader() -> None:
    _, active, situation = cluster()
    fault = failing_transfer(("n2",))
    plan = fault.plan(situation, random.Random(1), active)
    with pytest.raises(Declined):
        play(fault, plan, active)
