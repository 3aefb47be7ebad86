"""Settings that the user left open reach more states of the system; what was named stays as named."""

from dataclasses import replace

import pytest

from capsize.config import RunConfig
from capsize.test.plan.facts import supports_workload
from capsize.test.plan.planner import plan_test
from capsize.test.plan.settings import generate_settings

ETCD = RunConfig(seed=1, system="etcd")


@pytest.mark.parametrize(
    ("system", "expected"),
    [
        ("etcd", {"snapshot_count": "20", "election_ms": "500"}),
        ("raft", {"snapshot_every": "20", "append_max": "2"}),
        ("nats", {"snapshot_count": "300", "sync_interval": "10s"}),
        ("zookeeper", {"properties": "snapCount=100"}),
    ],
)
def test_a_default_run_takes_the_values_that_reach_most_states_with_every_seed(system: str, expected: dict) -> None:
    for seed in range(3):
        plan = plan_test(RunConfig(seed=seed, system=system))
        assert plan.config.options == plan.chosen_options == expected


def test_the_later_runs_of_a_campaign_vary_the_sizes_or_let_followers_repair_their_logs() -> None:
    def counts(faults: str) -> set[str | None]:
        plans = (plan_test(replace(ETCD, seed=seed, faults=(faults,))) for seed in range(8))
        return {plan.config.options.get("snapshot_count") for plan in plans}

    assert counts("default-2") == {"20", "40"}
    assert counts("default-3") == {None}


@pytest.mark.slow
def test_what_the_user_named_stays_as_named() -> None:
    named = replace(ETCD, options={"snapshot_count": "10000", "heartbeat_ms": "150"})
    assert plan_test(named).config.options == named.options, "an election of 500 ms does not fit this heartbeat"
    assert not plan_test(named).chosen_options
    assert not plan_test(replace(ETCD, faults=("kill",))).config.options
    later = [generate_settings(replace(named, seed=seed), supports_workload).options for seed in range(30)]
    assert {options["snapshot_count"] for options in later} == {"10000"}
    assert {options.get("refusals") for options in later} == {None, "on"}
