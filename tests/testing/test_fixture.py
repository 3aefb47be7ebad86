"""The cluster of a test, inside this process: what it leaves when it is killed, and what becomes of a broken load."""

import json
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from again import expect_same_verdict
from fake_cluster import FakeNode, World, cluster_of

from capsize.analysis.analyze import check_stored_run
from capsize.cluster.agent.polling import attempts
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.history.operation import Invocation
from capsize.history.verdict import Axis
from capsize.nemesis.schedule import parse
from capsize.test.plan.planner import CreatedCluster, TestPlan, plan_test
from capsize.testing import ClusterUnderTest, NotLanded

pytestmark = pytest.mark.realtime


@pytest.fixture
def world() -> World:
    return World(3)


@pytest.fixture
def cluster(world: World, tmp_path: Path) -> Iterator[ClusterUnderTest]:
    config = RunConfig(
        seed=7, system="fake_cluster:FakeSystem", nodes=3, faults=(), timeout_s=0.2, recovery_timeout_s=2.0
    )
    under_test = ClusterUnderTest(config, tmp_path, repeat="pytest test_it.py")

    def place(made: TestPlan, label: str) -> CreatedCluster:
        return CreatedCluster(cluster_of(world, made.system), "fake: this is a test")

    under_test.open(place)
    yield under_test
    under_test.close()


def test_a_test_that_was_killed_says_what_is_missing_and_which_faults_there_were(cluster: ClusterUnderTest) -> None:
    cluster.client("n1").write("x", 1, within_s=60)
    cluster.nemesis.strike("kill", on="n2")
    verdict = check_stored_run(cluster.folder)  # as `capsize check` would: nothing after this line was ever done
    assert verdict.valid == "unknown"
    assert verdict.figures["health"]["faults"]["kill"]["landed"] == 1
    assert "not collected, because capsize ended before" in " ".join(verdict.axes[Axis.HARNESS].because)
    (step,) = parse((cluster.folder / "schedule.json").read_text(), where="test").steps
    assert (step.kind, step.fault.target) == ("kill", "n2")
    run = json.loads((cluster.folder / "run.json").read_text())
    assert (run["kinds"], run["repeat"]) == (["kill"], "pytest test_it.py")


def test_checking_the_run_of_a_test_again_gives_its_verdict(cluster: ClusterUnderTest) -> None:
    cluster.client("n1").write("x", 1, within_s=60)
    cluster.nemesis.strike("kill", on="n2")
    verdict = cluster.finish()
    assert expect_same_verdict(cluster.folder)["valid"] == verdict.valid


@pytest.mark.slow
def test_follow_injects_the_faults_of_a_run_with_the_same_seed(cluster: ClusterUnderTest) -> None:
    config = replace(cluster.session.config, faults=("kill:long",), time_limit_s=6.0)
    (planned,) = plan_test(config).schedule.steps
    cluster.nemesis.follow(6, "kill:long")
    (step,) = parse((cluster.folder / "schedule.json").read_text(), where="test").steps
    assert (step.fault, step.quorum) == (planned.fault, "keep")


def test_follow_refuses_a_scenario(cluster: ClusterUnderTest) -> None:
    with pytest.raises(CapsizeError, match="restart is a scenario"):
        cluster.nemesis.follow(1, "kill,restart")


def test_a_workload_that_breaks_fails_the_test(cluster: ClusterUnderTest) -> None:
    def broken() -> Iterator[Invocation]:
        yield Invocation("write", 1, 1)
        raise KeyError("nothing comes to mind")

    cluster.session.clients.streams.threads[0] = broken()
    with pytest.raises(CapsizeError, match=r"the workload register broke: KeyError"), cluster.load() as load:
        assert any(load.failure is not None for _ in attempts(240))
    with pytest.raises(CapsizeError, match=r"the workload register broke.*capsize check .* checks what was recorded"):
        cluster.finish()


def test_clients_that_hang_in_a_load_are_replaced(cluster: ClusterUnderTest, world: World) -> None:
    with cluster.load(rate=500):
        world.hang.clear()
        deadline = time.monotonic() + 60
        while not any(op.error and "did not come back" in op.error for op in cluster.history):
            assert time.monotonic() < deadline, "no client was given up"
            time.sleep(0.1)
        world.hang.set()
        begun = len(cluster.history)
        while len(cluster.history) < begun + 20:
            assert time.monotonic() < deadline, "nobody went on"
            time.sleep(0.1)


def test_a_result_equals_what_was_written_and_its_frozen_form(cluster: ClusterUnderTest) -> None:
    client = cluster.client("n1")
    client.write("x", [1, {"a": [2]}], within_s=60)
    result = client.read("x", within_s=60)
    assert result == [1, {"a": [2]}]
    assert result in {(1, (("a", (2,)),))}
    assert result != [1, {"a": [3]}]
    assert isinstance(result[1], dict)


def test_the_end_of_a_test_raises_only_those_errors_of_beside_that_it_has_not_seen(cluster: ClusterUnderTest) -> None:
    seen, unseen = cluster.beside(lambda: 1 / 0), cluster.beside(lambda: pytest.fail("unseen"))
    cluster.until(lambda: seen.done() and unseen.done(), 60)
    with pytest.raises(ZeroDivisionError):
        seen.result()
    with pytest.raises(pytest.fail.Exception, match="unseen"):
        cluster.raise_unnoticed()
    cluster.raise_unnoticed()


def test_the_end_of_a_test_waits_for_a_late_error_of_beside(cluster: ClusterUnderTest) -> None:
    def fail_after_the_heal() -> None:
        cluster.until(lambda: not cluster.nemesis.active, 60)
        cluster.sleep(0.1)
        pytest.fail("late")

    cluster.nemesis.strike("kill", on="n2")
    cluster.beside(fail_after_the_heal)
    with pytest.raises(pytest.fail.Exception, match="late"):
        cluster.await_calls_beside()


def test_the_end_of_a_run_fails_neither_a_request_nor_an_expectation(cluster: ClusterUnderTest) -> None:
    client = cluster.client("n2")
    cluster.nemesis.strike("kill", on="n2")
    cluster.waiter.cancel()
    with pytest.raises(NotLanded, match="ended"):
        client.read("x", within_s=60)
    with pytest.raises(NotLanded, match="ended"):
        cluster.expect(False, "x was not back")
    assert "x was not back" not in cluster.history.path.read_text()


def test_an_index_gives_one_object(cluster: ClusterUnderTest) -> None:
    objects = cluster.objects(3)
    assert (objects[0].keys, objects[-1].keys) == (objects.keys[:1], objects.keys[2:])


def test_a_disk_fault_does_not_land_on_a_node_that_never_wrote(cluster: ClusterUnderTest, monkeypatch) -> None:
    monkeypatch.setattr(FakeNode, "was_written", lambda node, within_s: node.name == "n1")
    with cluster.nemesis("power-loss", on="n1"):
        pass
    with pytest.raises(NotLanded, match="n2 wrote nothing to its data disk"):
        cluster.nemesis.strike("power-loss", on="n2")
