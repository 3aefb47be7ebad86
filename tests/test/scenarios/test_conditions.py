"""The conditions that the session applies, on a cluster in this process: what is done to the nodes, and recorded."""

import contextlib
import json
import textwrap

import pytest
from fake_cluster import FakeNode, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.cluster.conditions import NO_EFFECT, played_conditions
from capsize.history.cluster.timeline import Timeline
from capsize.nemesis.conditions import CONDITIONS, can_affect
from capsize.nemesis.scenario import built_in_scenario
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run
from capsize.test.scenarios.conditions import outages
from capsize.testing.fixture import ClusterUnderTest

ABLE = ("processes", "network", "disks", "power")
RESTART = """
    objects = session.objects(2).fill()
    session.restart("n2")
    objects.examine()
"""


class Obedient(FakeSystem):
    """It has transfers, snapshots and members. Each write is one entry of the log."""

    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **keywords)
        self.removed, self.bases = set(), {}

    def status(self, node):
        status, world = super().status(node), self.world
        indexes = dict.fromkeys(("last_index", "commit_index", "applied_index"), world.writes)
        return NodeStatus(node.name, status.role, status.term, base_index=self.bases.get(node.name, 0), **indexes)

    def transfer_leadership(self, node, to):
        with self.world.lock:
            self.world.names.sort(key=lambda name: name != to.name)

    def snapshot(self, node):
        self.bases[node.name] = self.world.writes
        self.world.orders.append(f"snapshot {node.name} {self.world.term} {self.world.writes}")

    def members(self, node):
        return sorted(set(self.world.names) - self.removed)

    def remove_member(self, through, node):
        self.removed.add(node.name)
        self.world.orders.append(f"remove {node.name}")

    def add_member(self, through, node):
        self.removed.discard(node.name)


class Played:
    def __init__(self, tmp_path, body, conditions, *, able=ABLE, **settings):
        file, self.world = tmp_path / "mine.py", World(3)
        file.write_text("def scenario(session):\n" + textwrap.indent(textwrap.dedent(body).strip(), "    ") + "\n")
        system, faults = f"{__file__}:Obedient", (f"{file}:scenario",)
        config = RunConfig(seed=7, system=system, nodes=3, faults=faults, conditions=conditions, **settings)

        def place(plan, label):
            return CreatedCluster(cluster_of(self.world, plan.system, able), "fake")

        finished = run(config, tmp_path / "store", open_backend=place)
        expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
        self.recorded = list(Timeline.of(load_history(finished.folder / "history.jsonl")).faults.values())
        self.faults = [(each.name, *each.targets) for each in self.recorded if each.step != "scenario" and each.landed]
        run_json = json.loads((finished.folder / "run.json").read_text())
        self.conditions = {each.name: each for each in played_conditions(run_json)}

    def orders(self, node, *words):
        """Return what was done to a node after its first start."""
        of_node = [order.split()[0] for order in self.world.orders if order.split()[1] == node]
        return [word for word in of_node if word in words][1:]


PROCESS = ("start", "kill", "signal-15", "signal-19", "power-off")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("condition", "orders", "faults"),
    [
        ("stopped", ["signal-15", "start"], ["stop"]),
        ("unpowered", ["power-off", "start"], ["power-loss"]),
        ("hung", ["signal-19", "kill", "start"], ["pause-process", "kill"]),
    ],
)
def test_a_restart_takes_the_node_down_as_the_condition_says(tmp_path, condition, orders, faults):
    played = Played(tmp_path, RESTART, condition)
    assert played.orders("n2", *PROCESS)[: len(orders)] == orders
    assert played.faults == [(name, "n2") for name in faults]
    assert played.conditions[condition].skipped is None


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("condition", "settings", "reason"),
    [("unpowered", {"able": ("processes", "network")}, "no power in a fake"), ("slow-disks", {}, "no fuse in a fake")],
)
def test_a_condition_that_the_backend_rules_out_is_skipped(tmp_path, condition, settings, reason):
    played = Played(tmp_path, RESTART, condition, **settings)
    assert played.faults == [("kill", "n2")]
    assert reason in played.conditions[condition].skipped


@pytest.mark.slow
@pytest.mark.realtime
def test_a_server_that_ignores_sigterm_is_killed_from_then_on(tmp_path, monkeypatch):
    monkeypatch.setattr(FakeNode, "signal", lambda node, number: None)
    monkeypatch.setattr(outages, "GRACE_S", 0.2)
    played = Played(tmp_path, RESTART + '    session.restart("n3")', "stopped")
    assert played.faults == [("stop", "n2"), ("kill", "n3")]
    assert "n2 did not exit by itself" in played.conditions["stopped"].skipped


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(("condition", "code"), [("stopped", 1), ("stopped", -6), ("past", 2)])
def test_an_error_during_a_clean_stop_is_no_crash(tmp_path, monkeypatch, condition, code):
    signal = FakeNode.signal

    def end_with_error(node, number):
        node.world.code = code
        signal(node, number)

    def download(node, source, target):
        target.mkdir(parents=True, exist_ok=True)
        (target / "node.log").write_text("panic: closed channel\n\ngoroutine 1 [running]:\nmain.stop()\n\tmain.go:9\n")

    monkeypatch.setattr(FakeNode, "signal", end_with_error)
    monkeypatch.setattr(FakeNode, "download", download)
    monkeypatch.setattr(outages, "LATE_S", 1.5)  # so that the poller sees the ended process
    played = Played(tmp_path, RESTART, f"{condition},late" if condition == "stopped" else condition)
    assert ("stop", "n2") in played.faults
    assert played.conditions[condition].skipped is None


@pytest.mark.slow
@pytest.mark.realtime
def test_a_node_whose_disk_has_a_fault_is_only_killed(tmp_path):
    body = """
        objects = session.objects(2).fill()
        with session.nemesis("slow-disk", on="n2"):
            session.restart("n2")
        objects.examine()
    """
    played = Played(tmp_path, body, "unpowered")
    assert played.faults == [("slow-disk", "n2"), ("kill", "n2")]
    assert played.conditions["unpowered"].skipped == NO_EFFECT


@pytest.mark.slow
@pytest.mark.realtime
def test_a_member_hangs_during_its_removal_and_is_not_killed(tmp_path):
    body = """
        objects = session.objects(2).fill()
        session.remove_member("n2")
        session.add_member("n2")
        objects.examine()
    """
    played = Played(tmp_path, body, "hung")
    orders = played.orders("n2", "start", "kill", "signal-19", "remove", "signal-18")
    assert orders[:3] == ["signal-19", "remove", "signal-18"]


@pytest.mark.slow
@pytest.mark.realtime
def test_messages_wait_until_a_node_that_returns_at_once_runs_again(tmp_path):
    played = Played(tmp_path, RESTART, "at-once")
    assert played.orders("n2", "start", "kill", "drop")[:4] == ["kill", "drop", "start", "drop"]
    assert played.conditions["at-once"].skipped is None


@pytest.mark.slow
@pytest.mark.realtime
def test_a_node_that_returns_late_is_down_for_that_long(tmp_path, monkeypatch):
    monkeypatch.setattr(outages, "LATE_S", 0.7)
    played = Played(tmp_path, RESTART, "stopped,late")
    (stop,) = (each for each in played.recorded if each.name == "stop")
    assert stop.time_ns("heal") - stop.time_ns("inject") >= 0.7e9


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(("condition", "node"), [("first", "n1"), ("last", "n3")])
def test_the_first_or_the_last_node_has_the_main_role(tmp_path, condition, node):
    body = f"""
        objects = session.objects(2).fill()
        session.expect(session.follower().name == "{node}" and session.leader().name == "n2", "another follower")
        session.expect(session.subject_leader().name == "{node}", "another leader")
        objects.examine()
    """
    assert Played(tmp_path, body, condition).conditions[condition].skipped is None


@pytest.mark.slow
@pytest.mark.realtime
def test_term_and_index_outgrow_the_snapshots_of_the_past_during_the_scenario(tmp_path, monkeypatch):
    monkeypatch.setattr("capsize.test.scenarios.conditions.past.PART_S", 100.0)
    body = """
        status = session.status(session.leader())
        session.expect(status.term == 10 and status.last_index < 256, f"{status}")
        objects = session.objects(4).fill()
        session.expect(session.status(session.leader()).last_index > 256, "the index has one byte")
        objects.examine()
    """
    played = Played(tmp_path, body, "past")
    for node in played.world.names:
        snapshots = [order.split()[2:] for order in played.world.orders if order.startswith(f"snapshot {node}")]
        (_, first_index), (term, index) = snapshots[:2]
        assert (len(first_index), len(index), term) == (2, 3, "9")
        assert played.orders(node, *PROCESS)[:2] == ["signal-15", "start"]
    assert "each node led, stopped cleanly and took a snapshot; term 10" in played.conditions["past"].says


@pytest.mark.slow
@pytest.mark.realtime
def test_slow_disks_are_no_fault_and_leave_the_disks_free_for_one(tmp_path, monkeypatch):
    delays = {}
    monkeypatch.setattr(FakeNode, "set_fsync_delay", lambda node, ms: delays.update({node.name: ms}), raising=False)
    played = Played(tmp_path, RESTART, "unpowered,slow-disks", able=(*ABLE, "fuse"))
    assert delays.keys() == {"n1", "n2", "n3"}
    assert all(0 < ms <= 1000 * Obedient.election_s / 100 for ms in delays.values())
    assert played.faults[-1] == ("power-loss", "n2")
    assert not any(name.startswith("slow-disk") for name, *_ in played.faults)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_scenario_plays_the_hard_end_of_a_range(tmp_path):
    body = """
        session.objects(2).fill().examine()
        session.reached(None, "drew", number=session.up_to(1, 1_000_000))
    """
    (scenario,) = Played(tmp_path, body, "").recorded
    assert scenario.detail("probe")["number"] == 1_000_000


@pytest.mark.slow
@pytest.mark.realtime
def test_the_fixture_has_the_conditions_too(tmp_path):
    world = World(3)
    config = RunConfig(seed=7, system=f"{__file__}:Obedient", nodes=3, faults=("none",), conditions="past,last,hung")
    with contextlib.closing(ClusterUnderTest(config, tmp_path, repeat="")) as capsize:
        capsize.open(lambda plan, label: CreatedCluster(cluster_of(world, plan.system), "fake"))
        assert "signal-15 n1" in world.orders
        capsize.restart(capsize.follower())
        assert [order for order in world.orders if order.startswith(("signal-19", "kill"))] == [
            "signal-19 n3",
            "kill n3",
        ]


@pytest.mark.parametrize(
    ("scenario", "conditions"),
    [
        ("restart", "stopped unpowered hung at-once late"),
        ("snapshot-crash", "at-once late"),
        ("restart:power", "late"),
        ("restart:vote", "at-once late"),
        ("members:leader-leaves", "hung"),
        ("members:overwritten", ""),
        ("follower/removed/commands/few/plain/leads", "hung"),
        ("follower/cut/commands/few/crash/leads", "at-once late"),
        ("lagging-follower", ""),
    ],
)
def test_only_a_scenario_that_takes_a_node_down_is_affected_by_how(scenario, conditions):
    of_outages = [each for each in CONDITIONS.values() if each.kind in ("down", "return")]
    assert [each.name for each in of_outages if can_affect(each, built_in_scenario(scenario))] == conditions.split()
