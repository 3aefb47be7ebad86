"""What each step does to the nodes, and when it is declined. A step that did not happen must not count as survived."""

import signal
from types import SimpleNamespace
from typing import ClassVar

import pytest
from fake_cluster import FakeNode, FakeSystem, World, cluster_of

from capsize.checker.survival.stages import SurvivalStep
from capsize.cluster.agent.results import ProcessState
from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.errors import BackendError, Declined
from capsize.nemesis.fault import probe_each
from capsize.test.experiments import idle_steps as module
from capsize.test.plan.planner import CreatedCluster
from capsize.testing.fixture import ClusterUnderTest

pytestmark = [pytest.mark.realtime, pytest.mark.slow]
NODES = ["n1", "n2", "n3"]
HOOKS = {"status", "transfer_leadership", "snapshot"}


class Server(FakeSystem):
    """If its leader is paused, the last node takes over. Without the hook, it takes a snapshot every 50 writes."""

    leads, hooks, refusing, elects, reports_base = "n2", HOOKS, (), True, True
    bases: ClassVar[dict]

    def capabilities(self):
        return frozenset(self.hooks)

    def status(self, node):
        super().status(node)
        if self.elects and self.world.stopped.get(self.leads):
            Server.leads = self.world.names[-1]
        base = self.bases.get(node.name, 0) if "snapshot" in self.hooks else self.world.writes // 50
        role = "leader" if node.name == self.leads else "follower"
        return NodeStatus(node.name, role, 1, base_index=base if self.reports_base else None)

    def transfer_leadership(self, leader, to):
        if leader.name in self.refusing:
            raise RuntimeError("busy")
        Server.leads = to.name

    def snapshot(self, node):
        if node.name in self.refusing:
            raise RuntimeError("busy")
        self.bases[node.name] = 1


@pytest.fixture
def start(request, tmp_path, monkeypatch):
    monkeypatch.setattr(module, "LEADER_S", 0.5)
    monkeypatch.setattr(module, "SNAPSHOT_S", 0.0)

    def start(nodes=3, skip_faults="", then=None, leads="n2", **behaviour):
        for name, value in {"leads": "n1", "bases": {}, **behaviour}.items():
            monkeypatch.setattr(Server, name, value, raising=False)
        world = World(nodes)
        config = RunConfig(
            seed=1, system=f"{__name__}:Server", nodes=nodes, faults=("upgrade",) if then else (), then=then or {},
            recovery_timeout_s=1.0, skip_faults=skip_faults,
        )  # fmt: skip
        session = ClusterUnderTest(config, tmp_path, repeat="")
        request.addfinalizer(session.close)

        def open_backend(plan, _):
            return CreatedCluster(cluster_of(world, plan.system), "fake")

        session.open(open_backend)
        session.cluster.then = session.test.plan.upgraded
        session.test.poller.stop()
        session.test.quiesce()
        Server.leads = leads
        world.orders.clear()

        def lines(word):
            return [line["value"] for line in session.test.recorder.nemesis_lines if line["f"] == word]

        return SimpleNamespace(steps=module.Steps(session), world=world, test=session.test, lines=lines)

    return start


def take(idle, step):
    if step is SurvivalStep.LEADER_CHANGE:
        return idle.steps.change_leader([])
    if step is SurvivalStep.SNAPSHOT:
        return idle.steps.snapshot(may_send=True)
    return idle.steps.upgrade(print) if step is SurvivalStep.UPGRADE else idle.steps.restart()


@pytest.mark.parametrize(("old", "heirs", "new"), [("n2", [], "n3"), ("n3", [], "n1"), ("n2", ["n1"], "n1")])
def test_the_leadership_goes_to_an_heir_or_the_next_voter_without_a_signal(start, old, heirs, new):
    idle = start(leads=old)
    facts = idle.steps.change_leader(heirs)
    assert (facts["nodes"], facts["old_leader"], idle.world.orders) == ([new], old, [])


@pytest.mark.parametrize("behaviour", [{"hooks": {"status"}}, {"refusing": ["n2"]}])
def test_without_a_transfer_the_leader_is_paused_and_no_command_is_sent(start, behaviour):
    idle = start(**behaviour)
    writes = idle.world.writes
    assert take(idle, SurvivalStep.LEADER_CHANGE)["nodes"] == ["n3"]
    assert idle.world.orders == [f"signal-{signal.SIGSTOP} n2", f"signal-{signal.SIGCONT} n2"]
    assert idle.world.writes == writes


@pytest.mark.parametrize(
    ("step", "behaviour", "reason"),
    [
        (SurvivalStep.LEADER_CHANGE, {"hooks": set()}, "no `status`"),
        (SurvivalStep.LEADER_CHANGE, {"leads": None}, "no node reported"),
        (SurvivalStep.LEADER_CHANGE, {"nodes": 1, "leads": "n1"}, "no node took over"),
        (SurvivalStep.LEADER_CHANGE, {"nodes": 2, "leads": "n1", "hooks": {"status"}}, "no node took over"),
        (SurvivalStep.SNAPSHOT, {"hooks": {"status"}, "reports_base": False}, "no snapshot would show"),
        (SurvivalStep.SNAPSHOT, {"refusing": NODES}, "busy"),
        (SurvivalStep.RESTART, {"skip_faults": "kill"}, "--skip-faults names kill"),
        (SurvivalStep.RESTART, {"unfair": {"restarts": "it has no disk"}}, "it has no disk"),
        (SurvivalStep.UPGRADE, {"forgets": lambda system, node: "it has no disk"}, "it has no disk"),
    ],
)
def test_an_impossible_step_is_declined_with_its_reason_and_touches_no_process(start, step, behaviour, reason):
    idle = start(**behaviour)
    with pytest.raises(Declined, match=reason):
        take(idle, step)
    assert idle.world.orders == []


def test_a_leader_that_no_node_replaces_is_resumed(start):
    idle = start(hooks={"status"}, elects=False)
    with pytest.raises(Declined, match="no node took over from n2"):
        take(idle, SurvivalStep.LEADER_CHANGE)
    assert idle.world.orders[-1] == f"signal-{signal.SIGCONT} n2"


@pytest.mark.parametrize(
    ("behaviour", "nodes"),
    [
        ({}, NODES),
        ({"reports_base": False}, NODES),
        ({"hooks": {"snapshot"}}, NODES),
        ({"refusing": ["n1"]}, NODES[1:]),
    ],
)
def test_a_requested_snapshot_counts_where_it_was_accepted_and_needs_no_command(start, behaviour, nodes):
    idle = start(**behaviour)
    assert (take(idle, SurvivalStep.SNAPSHOT), idle.test.recorder.outcomes) == ({"nodes": nodes}, {})


def test_without_the_hook_the_log_is_filled_once_for_all_nodes(start):
    idle = start(hooks={"status"})
    with pytest.raises(Declined, match="further commands"):
        idle.steps.snapshot(may_send=False)
    assert take(idle, SurvivalStep.SNAPSHOT) == {"nodes": NODES}
    assert 50 <= idle.world.writes < 100


def test_no_node_starts_before_all_are_dead_and_no_checker_sees_a_fault(start):
    idle = start()
    facts = idle.steps.restart(before=lambda: idle.world.orders.append("timers"))
    orders = [order.split()[0] for order in idle.world.orders]
    assert (orders[:4], orders.count("start")) == (["timers", "kill", "kill", "kill"], 3)
    assert (facts["nodes"], [(each["fault"], each["landed"]) for each in facts["probes"]]) == (NODES, [("kill", True)])
    assert idle.lines("kill") == []


def test_a_node_that_outlives_its_kill_is_not_recorded_as_restarted(start, monkeypatch):
    idle, kill = start(), FakeNode.kill
    monkeypatch.setattr(FakeNode, "kill", lambda node, **more: node.name != "n3" and kill(node, **more))
    with pytest.raises(BackendError, match=r"could not be restarted.*n3"):
        idle.steps.restart()
    assert all(idle.world.alive.values())


def test_a_restart_that_fails_names_its_node(start):
    idle = start()
    with pytest.raises(BackendError, match=r"could not be restarted.*n3"):
        idle.steps.restart(before=lambda: idle.world.gone.add("n3"))
    idle.world.gone.clear()


def test_a_node_that_dies_at_its_start_has_crashed(start, monkeypatch):
    idle, start_node = start(), FakeNode.start
    monkeypatch.setattr("capsize.nemesis.faults.process.probe_each", lambda *args: probe_each(*args[:-1], 0.2))
    monkeypatch.setattr(FakeNode, "start", lambda node, command: node.name == "n3" or start_node(node, command))
    assert idle.steps.restart()["nodes"] == NODES
    assert [line["node"] for line in idle.lines("crash")] == ["n3"]


def test_a_restart_hides_no_earlier_crash(start):
    idle = start()
    idle.world.alive["n3"] = False
    idle.steps.restart()
    assert [line["node"] for line in idle.lines("crash")] == ["n3"]


def test_the_nodes_come_back_although_the_load_had_a_stall(start, monkeypatch):
    idle = start()
    monkeypatch.setattr(idle.test, "liveness", SimpleNamespace(has_stalled=True, owed=lambda: None))
    idle.steps.restart()
    assert all(idle.world.alive.values())


@pytest.fixture
def mixed(start, monkeypatch):
    """A cluster in which n1 is upgraded."""
    idle = start(then={"depth": "2"})
    monkeypatch.setattr("capsize.nemesis.faults.upgrade.SHOWN_WITHIN_S", 0.2)
    idle.test.cluster.upgraded.add("n1")
    return idle


def test_the_remaining_nodes_are_upgraded_one_at_a_time(mixed, monkeypatch):
    def process(node):
        return ProcessState(node.world.alive[node.name], 1 + orders.count(f"start {node.name}"), "S")

    orders = mixed.world.orders
    monkeypatch.setattr(FakeNode, "process", process)
    assert mixed.steps.upgrade(lambda node: orders.append(f"await {node.name}"))["nodes"] == ["n2", "n3"]
    expected = [f"{order} {node}" for node in ("n2", "n3") for order in ("signal-15", "start", "await")]
    assert [order for order in dict.fromkeys(orders) if not order.startswith("kill")] == expected
    assert sorted(mixed.test.cluster.upgraded) == NODES


def test_a_node_without_a_new_process_is_not_recorded_as_upgraded(mixed):
    with pytest.raises(BackendError, match="could not be upgraded"):
        mixed.steps.upgrade(print)


def test_a_crash_at_the_first_start_of_the_new_release_counts_although_the_second_start_works(mixed, monkeypatch):
    def process(node):
        starts = mixed.world.orders.count(f"start {node.name}")
        return ProcessState(node.world.alive[node.name] and starts != 1, 1 + starts, "S")

    monkeypatch.setattr(FakeNode, "process", process)
    mixed.steps.upgrade(print)
    assert [line["node"] for line in mixed.lines("crash")] == ["n2", "n3"]
