"""During a long outage, faults go on among the other nodes as far as a majority remains; the rest comes afterwards."""

import threading
from random import Random

import pytest
from fake_cluster import FakeSystem, World, cluster_of

from capsize.cluster.agent.polling import wait_until
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.brisk import QUEUE
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import FAULTS, choose
from capsize.nemesis.faults.process import Kill, LongKill
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.outage import add_outages, fits_outage
from capsize.nemesis.schedule import Schedule, Step, generate_schedule
from capsize.nemesis.trigger import Healing, Serving
from capsize.waiter import Waiter


@pytest.mark.parametrize(
    ("names", "sizes"),
    [
        ("snapshot transfer-leader transfer-leader:late slow-disk:followers", [3, 4, 5]),
        ("kill-leader pause-disk pause-process:isolated full-disk", [5]),
        ("hand-over kill-again power-loss:all halves wipe-rejoin rolling-restart restore kill:long", []),
    ],
)
def test_a_fault_fits_if_a_majority_remains(names, sizes):
    for name in names.split():
        fault = FAULTS[name].draw(Random(0), 0)
        assert [nodes for nodes in (3, 4, 5) if fits_outage(fault, nodes)] == sizes, name


def test_a_fault_on_a_minority_waits_because_two_nodes_have_none():
    assert fits_outage(Shaping("one", delay_ms=20), 3)
    assert not fits_outage(Shaping("minority", delay_ms=20), 3)


@pytest.mark.parametrize("seed", range(3))
def test_timed_faults_keep_their_first_turn_and_stay_out_of_the_outage(seed):
    short = generate_schedule(seed, choose(["kill-all", "partition", "snapshot"]), 30)
    steps = add_outages(short, [LongKill], 3, 30, 10).steps
    (outage,) = set(steps) - set(short.steps)
    assert {step for step in short.steps if step.nth == 0} <= set(steps)
    meanwhile = {step.kind for step in steps if outage.at_s - step.duration_s + 0.01 < step.at_s < outage.at_s + 10}
    assert meanwhile == {"kill:long", "snapshot"}


@pytest.mark.parametrize(
    ("order", "place"),
    [("pause-disk kill-all", 0), ("kill-all pause-disk", 1), ("kill-all halves hand-over pause-disk", 2)],
)
def test_a_queued_outage_begins_before_the_first_fault_that_fits(order, place):
    short = [
        Step(at_s, 1, name, 0, FAULTS[name].draw(Random(0), 0), queue=QUEUE) for at_s, name in enumerate(order.split())
    ]
    kinds = [step.kind for step in add_outages(Schedule(tuple(short), 1), [LongKill], 5, 30, 10).steps]
    assert kinds.index("kill:long") == place


@pytest.mark.realtime
def test_no_optional_fault_begins_at_the_end_of_an_outage_while_a_required_one_waits():
    world, begun = World(5), []
    world.alive.update(dict.fromkeys(world.names, True))
    steps = (
        Step(0, 0.5, "kill:long", 0, LongKill("n1"), queue="q"),
        Step(0, 0, "kill-all", 0, Kill("all"), queue="q"),
        Step(0, 0, "kill", 1, Kill("n2"), optional=True, queue="q"),
    )
    cluster = cluster_of(world, FakeSystem())
    nemesis = Nemesis(
        Schedule(steps, 7),
        ActiveFaults(cluster.nodes, lambda node: node.start(None), ClusterAdmin(cluster)),
        record=lambda kind, value: value["phase"] == "intend" and begun.append(kind),
        leader=lambda: (world.leader(), 1),
        clock=MonotonicClock(),
    )
    nemesis.start()
    try:
        assert wait_until(lambda: len(begun) == 3, 60)
    finally:
        nemesis.stop()
    assert begun == ["kill:long", "kill-all", "kill"]


@pytest.mark.realtime
def test_a_queue_goes_on_beside_the_outage_and_loses_no_step():
    world, returns, lines = World(5), threading.Event(), []
    world.alive.update(dict.fromkeys(world.names, True))
    steps = (
        Step(0, 600, "kill:long", 0, LongKill("n1"), name="away", until=Serving(), queue="q"),
        Step(0, 0, "kill-all", 0, Kill("all"), queue="q"),
        Step(0, 0, "kill", 0, Kill("first"), queue="q"),
        Step(0, 600, "at-the-heal", 0, Kill("n5"), Healing(step="away"), until=Serving()),
    )
    cluster = cluster_of(world, FakeSystem())
    nemesis = Nemesis(
        Schedule(steps, 7),
        ActiveFaults(cluster.nodes, lambda node: node.start(None), ClusterAdmin(cluster)),
        record=lambda kind, value: lines.append((kind, value["phase"], *value["targets"])),
        leader=lambda: (world.leader(), 1),
        clock=MonotonicClock(),
        owed=lambda: not returns.is_set(),
    )
    nemesis.start()
    try:
        assert wait_until(lambda: ("kill", "heal-probe", "n2") in lines, 60)
        assert {line[0] for line in lines} == {"kill:long", "kill"}
        assert not world.alive["n1"]
        returns.set()
        assert wait_until(lambda: not nemesis.late and ("at-the-heal", "heal", "n5") in lines, 60)
    finally:
        nemesis.stop()
    assert lines.index(("kill:long", "heal-probe", "n1")) < lines.index(("kill-all", "intend", *world.names))


@pytest.mark.realtime
@pytest.mark.parametrize(
    ("active", "waiting", "without_turn"),
    [([LongKill("n1"), Kill("n2")], Kill("n3"), set()), ([Kill(("n2", "n3"))], LongKill("n1"), {"waiting"})],
)
def test_timed_faults_and_an_outage_never_take_the_majority_together(active, waiting, without_turn):
    world, lines = World(5), []
    world.alive.update(dict.fromkeys(world.names, True))
    cluster = cluster_of(world, FakeSystem())
    nemesis = Nemesis(
        Schedule((Step(0, 600, "waiting", 0, waiting),), 7),
        ActiveFaults(cluster.nodes, lambda node: node.start(None)),
        record=lambda kind, value: lines.append(value["phase"]),
        leader=lambda: (world.leader(), 1),
        clock=MonotonicClock(),
    )
    try:
        for fault in active:
            nemesis.begin(Step(0, 600, fault.word, 1, fault), Waiter(), lambda kind, value: None)
        assert wait_until(lambda: sum(world.alive.values()) == 3, 60)
        nemesis.start()
        assert not wait_until(lambda: lines, 0.3)
        assert nemesis.without_turn == without_turn
    finally:
        nemesis.stop()
