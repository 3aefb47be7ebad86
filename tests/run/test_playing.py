import shutil
from pathlib import Path

import pytest
from again import expect_same_verdict
from fake_cluster import FakeClient, FakeSystem, World, cluster_of

from capsize.analysis.ignoring import Ignored
from capsize.checker.cluster.expectations import check_expectations
from capsize.cli import invoke
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.config import RunConfig
from capsize.errors import DefiniteError
from capsize.history import store
from capsize.history.cluster.timeline import Timeline
from capsize.run.listing import Listing
from capsize.run.playing import PlayTest, failure_of
from capsize.run.test import Test
from capsize.test.plan.planner import CreatedCluster
from capsize.test.plan.setup import Setup


@pytest.mark.parametrize("in_time", [False, True])
def test_only_an_expectation_that_has_waited_is_treated_like_a_stall(in_time):
    value = {"file": "mine.py", "line": 3, "message": "no leader", "in_time": in_time}
    line = {"process": "nemesis", "type": "info", "f": "expectation", "value": value, "time_ns": 1}
    (verdict,) = check_expectations(Timeline([line]))
    played = failure_of(verdict, Ignored.of(verdict, ()))
    assert (played.exit_code, played.is_stall) == (1, in_time)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(("bugs", "result"), [({"lossy"}, "failed"), (set(), "unknown")])
def test_the_history_of_a_lost_worker_is_checked(tmp_path, bugs, result):
    world = World()
    world.bugs = bugs
    task = PlayTest(tmp_path, open_backend=lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "a fake"))
    (test,) = Listing(RunConfig(seed=7, system="fake_cluster:FakeSystem", faults=(), time_limit_s=1.0)).tests()
    (task.execute(test).finished.folder / store.VERDICT).unlink()
    played = task.salvage(test, str(ProcessIdentity.this()), "it was lost")
    assert (played.result, played.is_lost) == (result, result == "unknown")
    assert task.salvage(test, "another worker", "it was lost").is_lost


class Quick(FakeSystem):
    election_s = 0.5


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(("error", "result"), [(DefiniteError, "skipped"), (TimeoutError, "failed")])
def test_a_test_is_skipped_if_large_values_use_up_a_quota(tmp_path, monkeypatch, error, result):
    world, apply, used = World(3), FakeClient._apply, []

    def apply_within_quota(client, op):
        if op.f != "read" and sum(used) > 8 << 20:
            raise error("out of space")
        used.append(len(str(op.value)))
        return apply(client, op)

    monkeypatch.setattr(FakeClient, "_apply", apply_within_quota)
    monkeypatch.setattr("capsize.checker.liveness.limits.BYTES_PER_S", 1 << 30)
    task = PlayTest(tmp_path, open_backend=lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "a fake"))
    config = RunConfig(
        seed=7,
        system=f"{__file__}:Quick",
        nodes=3,
        faults=("lagging-follower",),
        conditions="large",
        recovery_timeout_s=5.0,
    )
    played = task.execute(Test("large", config, Setup(is_chosen=True)))
    assert (played.result, played.exit_code) == (result, int(result == "failed")), played.reason
    if result == "skipped":
        assert "quota of the server: out of space" in played.skipped_conditions["large"]
        expect_same_verdict(played.finished.folder)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_test_is_skipped_if_the_server_does_not_take_its_workload(tmp_path, capsys):
    copy = shutil.copytree(Path(__file__).parents[2] / "examples" / "pebble", tmp_path / "pebble")
    pebble, client = copy / "pebble.toml", copy / "pebble_client.py"
    client.write_text(client.read_text().replace("not in WORDS:", "not in WORDS or len(json.dumps(asked)) > 400:"))
    invoke(["run", "--system", str(pebble), "--backend", "local", "-k", "large-snapshot", "--store", str(tmp_path)])
    assert "needs the workload large" in "".join(capsys.readouterr())


@pytest.mark.slow
@pytest.mark.realtime
def test_a_test_that_only_prefers_a_workload_is_played_with_the_usual_one(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("capsize.test.scenarios.builtin.restarts.ALONE_S", (5, 5))
    pebble = Path(__file__).parents[2] / "examples" / "pebble" / "pebble.toml"
    invoke(["run", "--system", str(pebble), "--backend", "local", "-k", "restart:alone", "--store", str(tmp_path)])
    assert "passed  restart:alone" in "".join(capsys.readouterr())
