"""A few requests show which workloads cannot work with a system."""

from dataclasses import replace

import pytest
from fake_cluster import FakeClient, World, cluster_of

from capsize.config import RunConfig
from capsize.history.operation import Invocation, Value
from capsize.run import campaign
from capsize.run.workload_check import NEEDS_CREATE, find_unusable
from capsize.test.plan.planner import CreatedCluster

CONFIG = RunConfig(seed=1, system="fake_cluster:FakeSystem", nodes=3)
APPLY = FakeClient._apply


def unusable(*workloads: str) -> dict[str, str]:
    world = World(3)
    found = find_unusable(CONFIG, workloads, lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "a fake"))
    assert world.destroyed
    return found


def test_only_a_workload_with_an_unknown_operation_is_left_out() -> None:
    ((name, reason),) = unusable("register", "set", "append", "lock", "queue").items()
    assert name == "append"
    assert "no command is called append" in reason


def test_a_long_error_is_cut(monkeypatch: pytest.MonkeyPatch) -> None:
    def apply(client: FakeClient, op: Invocation) -> Value:
        return APPLY(client, replace(op, f="x" * 5000) if op.f == "append" else op)

    monkeypatch.setattr(FakeClient, "_apply", apply)
    assert "x" * 50 in unusable("append")["append"]
    assert len(unusable("append")["append"]) < 300


def test_workloads_on_a_cas_that_creates_no_key_are_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    def apply(client: FakeClient, op: Invocation) -> Value:
        return False if op.f == "cas" and op.key not in client.world.values else APPLY(client, op)

    monkeypatch.setattr(FakeClient, "_apply", apply)
    assert unusable("lock", "queue", "set") == dict.fromkeys(("lock", "queue", "set"), NEEDS_CREATE)


def test_a_workload_that_crashes_a_node_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    def apply(client: FakeClient, op: Invocation) -> Value:
        client.world.alive[client.name] = op.f != "append"
        return APPLY(client, op)

    monkeypatch.setattr(FakeClient, "_apply", apply)
    assert unusable("append") == {}


def test_a_campaign_keeps_the_faults_of_a_run_whose_workload_cannot_work(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(campaign, "find_unusable", lambda *_: {"lock": "why"})
    planned = campaign.matrix(CONFIG, systems=[CONFIG.system], workloads=["register"], faults=[CONFIG.faults], runs=3)
    lines: list[str] = []
    *_, third = campaign.replace_unusable_workloads(planned, CONFIG, lines.append)
    assert (planned[2].workload, third.workload, third.faults) == ("lock", "register", planned[2].faults)
    assert lines == ["left out  lock: why"]
