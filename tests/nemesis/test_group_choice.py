"""Faults count the voters of one Raft group, can aim at a role, and wait for the successor of a leader."""

from random import Random
from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem, World, cluster_of

from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.finding.recorded_schedule import pin_targets
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.timeline import Timeline
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.damage import _of_the_minority
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step, generate_schedule, parse
from capsize.nemesis.succession import Succession
from capsize.nemesis.trigger import Serving
from capsize.test.plan.planner import plan_test
from capsize.waiter import Waiter

VOTERS = {"meta": ("n1", "n2", "n3"), **{f"g{number}": ("n4", "n5", "n6") for number in range(100)}}
ROLES = ["controller"] * 3 + ["broker"] * 3 + ["store"]


class Sharded(FakeSystem):
    """The first running voter of each group leads, unless the next `slow_polls` of n2 are still to come."""

    election_s, slow_polls = 600, 0

    def status(self, node):
        super().status(node)
        groups = {}
        for name, voters in VOTERS.items():
            if node.name in voters:
                leads = node.name == next(filter(self.world.well, voters), None)
                if leads and node.name == "n2" and self.slow_polls:
                    leads, self.slow_polls = False, self.slow_polls - 1
                groups[name] = GroupStatus(node.name, "leader" if leads else "follower", voters=voters)
        return NodeStatus(node.name, groups=groups)


def active_on(system):
    world = World(7)
    world.alive.update(dict.fromkeys(world.names, True))
    cluster = cluster_of(world, system)
    for node, role in zip(cluster.nodes, ROLES, strict=True):
        node.role = role
    cluster.polls(60)
    return ActiveFaults(cluster.nodes, lambda node: node.start(None), ClusterAdmin(cluster))


def inject(active, *steps):
    """Run the steps one after the other, and return what was recorded about each."""
    timeline = Timeline()

    def record(word, value):
        timeline.add({"f": word, "value": value})

    nemesis = Nemesis(Schedule((), 1), active, record=record, leader=active.admin.leader, clock=MonotonicClock())
    for step in steps:
        nemesis.begin(step, Waiter(), record).join(60)
    nemesis.stop()
    return list(timeline.faults.values())


def kill(target, nth=1, kind="kill", **more):
    return Step(0, 0, kind, nth, Kill(target), **more)


def test_kinds_of_groups_take_turns_and_groups_in_use_come_first():
    active = active_on(Sharded())
    active.groups.in_use = frozenset({"g42"})
    faults = inject(active, *(kill("leader-minority", nth) for nth in range(4)))
    assert [(each.detail("intend")["group"], *each.targets) for each in faults] == 2 * [("g42", "n4"), ("meta", "n1")]


@pytest.mark.parametrize(("target", "count"), [("minority", 1), ("majority", 2), ("followers", 2), ("lose-quorum", 2)])
def test_targets_count_the_voters_of_their_group(target, count):
    (fault,) = inject(active_on(Sharded()), kill(target, group="g7"))
    assert len(fault.targets) == len({*fault.targets} & {*VOTERS["g7"]}) == count


def test_targets_count_the_voters_of_a_single_group_too():
    active = active_on(FakeSystem())
    active.groups.members = VOTERS["meta"]
    assert [len(each.targets) for each in inject(active, kill("leader-minority"), kill("all"))] == [1, 7]


def test_to_keep_the_quorum_is_to_keep_that_of_every_group():
    (fault,) = inject(active_on(Sharded()), kill("all", quorum="keep"))
    assert {len({*fault.targets} & {*voters}) for voters in VOTERS.values()} == {1}


def test_a_fault_that_calls_other_hooks_hits_only_the_main_group(monkeypatch):
    monkeypatch.setattr(Kill, "hooks", frozenset({"snapshot"}))
    monkeypatch.setattr(Sharded, "main_group", "meta")
    faults = inject(active_on(Sharded()), kill("all"), kill("leader"), kill("leader"))
    assert [each.targets for each in faults] == [VOTERS["meta"], ("n1",), ("n1",)]


def test_damage_stays_within_a_minority_of_the_smallest_group(monkeypatch):
    monkeypatch.setitem(VOTERS, "all", tuple(World(7).names))
    active = active_on(Sharded())
    assert len(_of_the_minority(active.names, active, Random(1), 7)) == 1


@pytest.mark.parametrize(
    ("kind", "target", "hit"),
    [
        ("kill@broker", "all", "n4 n5 n6"),
        ("kill-leader@controller", "leader", "n1"),
        ("kill@store", "follower", "n7"),
        ("kill@store", "leader-minority", "n7"),
        ("kill-leader@store", "leader", ""),
        ("kill@nothing", "one", ""),
    ],
)
def test_a_fault_hits_only_its_role(kind, target, hit):
    (fault,) = inject(active_on(Sharded()), kill(target, kind=kind, role=kind.partition("@")[2]))
    assert (" ".join(fault.targets), bool(fault.skipped)) == (hit, not hit)


def test_a_role_that_has_only_the_leader_of_a_group_is_hit_all_the_same(monkeypatch):
    monkeypatch.setitem(VOTERS, "meta", ("n7", "n1", "n2"))
    (fault,) = inject(active_on(Sharded()), kill("follower", kind="kill@store", role="store"))
    assert fault.targets == ("n7",)


def test_a_role_in_the_name_of_a_fault_is_stored_with_its_steps():
    schedule = generate_schedule(1, choose(["pause@broker"]), 30)
    names = {(step.kind, step.role, step.fault.word) for step in schedule.steps}
    assert names == {("pause-process@broker", "broker", "pause-process")}
    assert parse(schedule.to_text(), where="schedule") == schedule


def test_an_unknown_role_is_refused_before_the_start():
    with pytest.raises(UsageError, match="unknown role 'broker'"):
        plan_test(RunConfig(seed=1, faults=("kill@broker",)))


def test_a_step_keeps_its_group_when_a_schedule_is_shrunk(monkeypatch):
    (fault,) = inject(active_on(Sharded()), kill("leader", role="controller"))
    timeline = Timeline({"time_ns": line.time_ns, "f": line.word, "value": line.value} for line in fault.lines)
    monkeypatch.setattr("capsize.finding.recorded_schedule.read_timeline", lambda history: timeline)
    (step,) = pin_targets(Schedule((kill("leader"),), 1), None).steps
    assert step.group == "meta"


def test_a_leader_stays_down_until_another_leads_although_writes_go_on():
    system = Sharded()
    system.slow_polls = 3
    (fault,) = inject(active_on(system), Step(0, 600, "kill", 0, Kill("leader"), until=Serving(), group="meta"))
    assert (fault.healed, system.slow_polls) == (True, 0)


def test_the_wait_for_a_successor_ends_when_an_election_should_be_over():
    times_ns = iter([0, 599 * 10**9, 600 * 10**9])
    succession = Succession(active_on(Sharded()).admin, SimpleNamespace(now_ns=times_ns.__next__), ["n4"])
    assert [succession.is_over() for _ in range(3)] == [False, False, True]
