"""What each step does to the nodes, and when it is declined. A step that did not happen must not count as survived."""

import signal
from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem, World, cluster_of
from virtual_time import VirtualWaiter

from capsize.checker.survival.stages import Step
from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.errors import BackendError, Declined
from capsize.nemesis.faults.admin_requests import REPORTED_WITHIN_S
from capsize.run.survival.steps import SNAPSHOT_S, Steps

NODES = ["n1", "n2", "n3"]
HOOKS = {"status", "transfer_leadership", "snapshot"}


class Server(FakeSystem):
    """n2 leads. If it is paused, the last node takes over. A snapshot takes half a second."""

    def __init__(self, world, waiter, **behaviour):
        super().__init__()
        self.world, self.waiter, self.snapshots = world, waiter, {}
        self.leads, self.hooks, self.refusing, self.elects, self.reports_base = "n2", HOOKS, (), True, True
        vars(self).update(behaviour)

    def capabilities(self):
        return self.hooks

    def status(self, node):
        if self.elects and self.world.stopped.get(self.leads):
            self.leads = self.world.names[-1]
        base = int(self.waiter.now_s() >= self.snapshots.get(node.name, 1e9)) if self.reports_base else None
        return NodeStatus(node.name, "leader" if node.name == self.leads else "follower", 1, base_index=base)

    def transfer_leadership(self, leader, to):
        if leader.name in self.refusing:
            raise RuntimeError("busy")
        self.leads = to.name

    def snapshot(self, node):
        if node.name in self.refusing:
            raise RuntimeError("busy")
        self.snapshots[node.name] = self.waiter.now_s() + 0.45


@pytest.fixture
def start(request):
    def start(nodes=3, skip_faults="", **behaviour):
        world, waiter = World(nodes), VirtualWaiter()
        world.alive = dict.fromkeys(world.names, True)
        cluster = cluster_of(world, Server(world, waiter, **behaviour))
        request.addfinalizer(cluster.destroy)
        plan = SimpleNamespace(config=RunConfig(seed=1, recovery_timeout_s=1.0, skip_faults=skip_faults))
        steps = Steps(plan, cluster, waiter, lambda node: world.orders.append(f"await {node.name}"))
        return SimpleNamespace(take=steps.take, world=world, waiter=waiter, cluster=cluster)

    return start


@pytest.mark.parametrize(("old", "new"), [("n1", "n2"), ("n2", "n3"), ("n3", "n1")])
def test_the_leadership_goes_to_the_next_voter_without_a_signal(start, old, new):
    idle = start(leads=old)
    assert idle.take(Step.LEADER_CHANGE) == {"nodes": [new], "old_leader": old}
    assert (idle.world.orders, idle.waiter.pauses) == ([], [])


@pytest.mark.parametrize("behaviour", [{"hooks": {"status"}}, {"refusing": ["n2"]}])
def test_without_a_transfer_the_leader_is_paused_until_another_node_leads(start, behaviour):
    idle = start(**behaviour)
    assert idle.take(Step.LEADER_CHANGE)["nodes"] == ["n3"]
    assert idle.world.orders == [f"signal-{signal.SIGSTOP} n2", f"signal-{signal.SIGCONT} n2"]


@pytest.mark.parametrize(
    ("step", "behaviour", "reason"),
    [
        (Step.LEADER_CHANGE, {"hooks": set()}, "no `status`"),
        (Step.LEADER_CHANGE, {"leads": None}, "no node reported"),
        (Step.LEADER_CHANGE, {"nodes": 1, "leads": "n1"}, "no node took over"),
        (Step.LEADER_CHANGE, {"nodes": 2, "leads": "n1", "hooks": {"status"}}, "no node took over"),
        (Step.SNAPSHOT, {"hooks": {"status"}}, "no `snapshot`"),
        (Step.SNAPSHOT, {"refusing": NODES}, "busy"),
        (Step.RESTART, {"skip_faults": "kill"}, "--skip-faults names kill"),
        (Step.RESTART, {"unfair": {"restarts": "it has no disk"}}, "it has no disk"),
        (Step.UPGRADE, {"forgets": lambda node: "it has no disk"}, "it has no disk"),
    ],
)
def test_an_impossible_step_is_declined_with_its_reason_and_touches_no_process(start, step, behaviour, reason):
    idle = start(**behaviour)
    with pytest.raises(Declined, match=reason):
        idle.take(step)
    assert idle.world.orders == []


def test_a_leader_that_no_node_replaces_is_resumed(start):
    idle = start(hooks={"status"}, elects=False)
    with pytest.raises(Declined, match="no node took over from n2"):
        idle.take(Step.LEADER_CHANGE)
    assert idle.world.orders[-1] == f"signal-{signal.SIGCONT} n2"


@pytest.mark.parametrize(
    ("behaviour", "nodes", "waited_s"),
    [
        ({}, NODES, 0.5),
        ({"reports_base": False}, NODES, SNAPSHOT_S),
        ({"hooks": {"snapshot"}}, NODES, SNAPSHOT_S),
        ({"refusing": ["n1"]}, NODES[1:], REPORTED_WITHIN_S),
    ],
)
def test_a_snapshot_is_awaited_and_counts_only_where_it_was_accepted(start, behaviour, nodes, waited_s):
    idle = start(**behaviour)
    assert idle.take(Step.SNAPSHOT) == {"nodes": nodes}
    assert idle.waiter.now_s() == pytest.approx(waited_s)


@pytest.mark.parametrize("forgets", [lambda node: "", lambda node: 1 / 0])
def test_no_node_starts_before_all_are_dead(start, forgets):
    idle = start(forgets=forgets)
    assert idle.take(Step.RESTART, lambda: idle.world.orders.append("timers")) == {"nodes": NODES}
    orders = [order.split()[0] for order in idle.world.orders]
    assert (orders[:4], orders.count("start")) == (["timers", "kill", "kill", "kill"], 3)


def test_a_restart_that_fails_names_its_node(start):
    idle = start()
    idle.world.gone.add("n3")
    with pytest.raises(BackendError, match="n3 could not be restarted"):
        idle.take(Step.RESTART)


def test_the_remaining_nodes_are_upgraded_one_at_a_time(start):
    idle = start()
    idle.cluster.then = idle.cluster.system
    idle.cluster.switch(idle.cluster.node("n1"), upgraded=True)
    idle.world.orders.clear()
    assert idle.take(Step.UPGRADE) == {"nodes": ["n2", "n3"]}
    orders = [order for order in idle.world.orders if not order.startswith("kill")]
    assert orders == [f"{order} {node}" for node in ("n2", "n3") for order in ("signal-15", "start", "await")]
    assert (sorted(idle.cluster.upgraded), idle.waiter.pauses) == (NODES, [])
