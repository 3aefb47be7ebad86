"""Settings that the user left open reach more states of the system; what was named stays as named."""

from dataclasses import replace

import pytest

from capsize.config import RunConfig
from capsize.run.plan.planner import plan_run, supports_workload
from capsize.run.plan.settings import generate_settings

ETCD = RunConfig(seed=1, system="etcd")


@pytest.mark.slow
def test_a_default_run_takes_snapshots_often_enough_to_reach_one() -> None:
    for seed in range(9):
        options = plan_run(replace(ETCD, seed=seed)).config.options
        if seed % 3 == 0:  # followers repair their logs instead
            assert list(options) == ["election_ms"]
            continue
        assert list(options) == ["snapshot_count", "election_ms"]
        assert int(options["snapshot_count"]) <= 200
        assert options == plan_run(replace(ETCD, seed=seed)).config.options


@pytest.mark.slow
def test_what_the_user_named_stays_as_named() -> None:
    named = replace(ETCD, options={"snapshot_count": "10000", "heartbeat_ms": "150"})
    assert plan_run(named).config.options == named.options, "an election of 500 ms does not fit this heartbeat"
    assert not plan_run(replace(ETCD, faults=("kill",))).config.options
    later = [generate_settings(replace(named, seed=seed), supports_workload).options for seed in range(30)]
    assert {options["snapshot_count"] for options in later} == {"10000"}
    assert {options.get("refusals") for options in later} == {None, "on"}
