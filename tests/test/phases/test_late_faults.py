"""A default run waits for the faults of a slow system, and so does its replay."""

from pathlib import Path
from unittest.mock import Mock

import pytest
from by_hand import without_last_elections
from fake_cluster import World, cluster_of

from capsize.config import LOAD_KEY, MAX_DEFAULT_LOAD_S, RunConfig
from capsize.errors import Refused
from capsize.finding.sources import config_of
from capsize.history import store
from capsize.test import runner
from capsize.test.phases import load_phase
from capsize.test.phases.load_phase import LATE_S
from capsize.test.phases.load_phase import _late_allowance_s as late_allowance_s
from capsize.test.plan.planner import CreatedCluster, plan_test


@pytest.fixture
def slow(tmp_path: Path) -> str:
    (tmp_path / "slow.toml").write_text(
        'name = "slow"\nelection_s = 10\nrejoin_s = 100\nnode.command = ["server"]\n'
        'client = {command = ["client"], workloads = ["unique-ids"]}'
    )
    return str(tmp_path / "slow.toml")


def test_without_a_time_limit_faults_wait_for_service_up_to_the_cap(slow: str) -> None:
    config = plan_test(RunConfig(seed=1, system=slow)).config
    assert config.pattern.mix == "brisk"
    assert config.time_limit_s + late_allowance_s(config) == MAX_DEFAULT_LOAD_S
    assert plan_test(config).config == config


@pytest.mark.parametrize("chosen", [{"given": ("time_limit_s",)}, {"time_limit_s": 90}, {"faults": ("kill",)}])
def test_a_run_with_a_limit_or_named_faults_does_not_go_on(slow: str, chosen: dict) -> None:
    assert late_allowance_s(plan_test(RunConfig(seed=1, system=slow, **chosen)).config) == LATE_S


def test_a_replay_has_the_time_that_the_run_took() -> None:
    run = {"config": RunConfig(seed=1).to_json()}
    assert config_of(run).time_limit_s == 30
    assert config_of(run | {LOAD_KEY: 141.0}).time_limit_s == 141


def test_the_time_to_rejoin_lengthens_only_the_default_recovery(slow: str) -> None:
    assert plan_test(RunConfig(seed=1, system=slow)).config.recovery_timeout_s == 130
    assert plan_test(RunConfig(seed=1, system=slow, recovery_timeout_s=5)).config.recovery_timeout_s == 5


def test_naming_a_workload_offers_its_operations(slow: str) -> None:
    assert plan_test(RunConfig(seed=1, system=slow, workload="unique-ids")).workload.name == "unique-ids"
    with pytest.raises(Refused, match=r"add 'kafka' to client\.workloads"):
        plan_test(RunConfig(seed=1, system=slow, workload="kafka"))


@pytest.mark.slow
@pytest.mark.realtime
def test_a_run_goes_on_for_its_faults_names_them_and_stores_its_length(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(RunConfig, "is_open_ended", True)  # so that a limit of 1 s stands for the usual 30 s
    monkeypatch.setattr(load_phase, "LATE_S", 0.0)
    config = RunConfig(
        seed=1,
        system="fake_cluster:FakeSystem",
        faults=("default-2",),
        time_limit_s=1.0,
    )
    listener = Mock()

    def create(plan, label) -> CreatedCluster:
        return CreatedCluster(cluster_of(World(), plan.system, ("processes", "network")), "fake")

    with without_last_elections():
        finished = runner.run(config, tmp_path, open_backend=create, listener=listener)
    assert "before its turn" not in (finished.folder / store.HISTORY).read_text()
    assert any("1 more fault: " in call.args[0].waits_for for call in listener.show.call_args_list)
    assert config_of(store.read_json(finished.folder / store.RUN)).time_limit_s > 2
