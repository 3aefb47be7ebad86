"""Queued faults take turns, end when the majority serves, and stay while it does not."""

import threading

import pytest
from fake_cluster import FakeSystem, World, nodes_of

from capsize.cluster.agent.polling import wait_until
from capsize.config import SchedulePattern
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.brisk import QUEUE, hold_s, paced
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step, generate_schedule, parse
from capsize.nemesis.trigger import Serving

pytestmark = pytest.mark.realtime

WORDS = ("kill-leader", "pause-process", "pause-disk", "ring", "kill-again", "transfer-leader", "snapshot")


def steps_of(system, seed=1, time_limit_s=30):
    drawn = generate_schedule(seed, choose(WORDS), time_limit_s, pattern=SchedulePattern(mix="brisk"))
    return [paced(step, system, 1.0) for step in drawn.steps]


@pytest.mark.parametrize("time_limit_s", [1, 5, 30])
def test_each_kind_is_required_once_and_cheap_requests_have_their_own_queues(time_limit_s):
    steps = steps_of(FakeSystem(), time_limit_s=time_limit_s)
    assert sorted(step.kind for step in steps if not step.optional) == sorted(WORDS)
    assert {step.kind for step in steps if step.queue != QUEUE} == {"transfer-leader", "snapshot"}
    assert all(isinstance(step.when, Serving) for step in steps)


def test_the_schedule_is_data_that_depends_on_the_seed():
    schedule = Schedule(tuple(steps_of(FakeSystem())), 1)
    assert parse(schedule.to_text(), where="schedule.json") == schedule
    assert steps_of(FakeSystem()) == steps_of(FakeSystem()) != steps_of(FakeSystem(), seed=2)


def test_a_fault_waits_for_service_only_where_the_system_promises_it():
    system = FakeSystem()
    assert {step.kind for step in steps_of(system) if step.until} == {"kill-leader", "pause-process"}
    system.survives_stalled_disks = system.survives_partial_partitions = True
    held = [step for step in steps_of(system) if step.until]
    assert {step.kind for step in held} == {"kill-leader", "pause-process", "pause-disk", "ring"}
    assert all(step.duration_s > hold_s(system.election_s) for step in held)


def test_a_pause_outlasts_the_timeout_of_the_clients():
    assert all(step.until.for_s > 1.0 for step in steps_of(FakeSystem()) if step.kind == "pause-process")


@pytest.mark.parametrize("seed", range(6))
def test_the_first_paused_disk_is_the_leaders_and_hangs_for_a_whole_election(seed):
    system = FakeSystem()
    first = next(step for step in steps_of(system, seed) if step.kind == "pause-disk")
    assert first.fault.target == "leader"
    assert first.duration_s >= system.election_s


class Queued:
    """Three kills in one queue, on a cluster that serves when `serves` is set."""

    def __init__(self, *, optional=False):
        self.world, self.serves, self.lines = World(3), threading.Event(), []
        self.world.alive.update(dict.fromkeys(self.world.names, True))
        steps = [
            Step(0, 600, "kill", nth, Kill(name), until=Serving(), optional=optional and nth > 0, queue="q")
            for nth, name in enumerate(("n3", "n1", "n2"))
        ]
        self.nemesis = Nemesis(
            Schedule(tuple(steps), 7),
            ActiveFaults(nodes_of(self.world), lambda node: node.start(None)),
            record=lambda word, value: self.lines.append((value["id"], value["phase"])),
            leader=lambda: (self.world.leader(), 1),
            clock=MonotonicClock(),
            owed=lambda: not self.serves.is_set(),
        )


def test_each_fault_of_a_queue_begins_when_the_one_before_is_healed():
    queued = Queued()
    queued.serves.set()
    queued.nemesis.start()
    assert wait_until(lambda: not queued.nemesis.late, 60)
    queued.nemesis.stop()
    phases = ("intend", "inject", "probe", "heal", "heal-probe")
    assert queued.lines == [(number, phase) for number in (1, 2, 3) for phase in phases]


def test_a_stall_keeps_its_fault_and_the_rest_is_recorded_as_skipped():
    queued = Queued()
    queued.nemesis.start()
    assert wait_until(lambda: (1, "probe") in queued.lines, 60)
    assert not wait_until(lambda: (1, "heal") in queued.lines, 0.3)
    assert queued.nemesis.late
    queued.nemesis.stop()
    assert queued.lines[-3:] == [(1, "heal-probe"), (2, "skip"), (3, "skip")]


def test_optional_faults_do_not_begin_at_the_end_of_the_load():
    queued = Queued(optional=True)
    queued.serves.set()
    queued.nemesis.start(optional_until_s=0.0)
    assert wait_until(lambda: not queued.nemesis.late, 60)
    queued.nemesis.stop()
    assert {number for number, _ in queued.lines} == {1}


def test_no_fault_begins_or_is_healed_while_the_schedule_is_held():
    queued = Queued()
    queued.nemesis.clock.hold()
    queued.nemesis.start()
    assert not wait_until(lambda: queued.lines, 0.1)
    queued.nemesis.clock.release()
    assert wait_until(lambda: (1, "probe") in queued.lines, 60)
    queued.nemesis.clock.hold()
    queued.serves.set()
    assert not wait_until(lambda: (1, "heal") in queued.lines, 0.2)
    queued.nemesis.stop()
    assert queued.lines[-3:] == [(1, "heal-probe"), (2, "skip"), (3, "skip")]


def test_a_fault_that_waited_for_a_leader_also_waits_until_the_schedule_goes_on():
    world, lines = World(3), []
    world.alive.update(dict.fromkeys(world.names, True))

    def leader():
        if nemesis.clock.held_s == 0:
            nemesis.clock.hold()
        return "n1", 2

    nemesis = Nemesis(
        Schedule((Step(0, 0.1, "kill", 0, Kill("leader")),), 7),
        ActiveFaults(nodes_of(world), lambda node: node.start(None)),
        record=lambda word, value: lines.append(value["phase"]),
        leader=leader,
        clock=MonotonicClock(),
    )
    nemesis.start()
    assert wait_until(lambda: nemesis.clock.is_held, 60)
    assert not wait_until(lambda: lines, 0.2)
    nemesis.clock.release()
    assert wait_until(lambda: "heal-probe" in lines, 60)
    nemesis.stop()
