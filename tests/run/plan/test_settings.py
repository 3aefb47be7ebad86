"""Settings that the user left open reach more states of the system; what was named stays as named."""

from dataclasses import replace

from capsize.campaign.matrix import matrix
from capsize.config import DEFAULT, INFREQUENT_FAULTS, SLOW_FAULTS, RunConfig, SchedulePattern
from capsize.run.plan.planner import plan_run, supports_workload
from capsize.run.plan.settings import generate_settings

ETCD = RunConfig(seed=1, system="etcd")
VARIED = ("workload", "concurrency", "rate")


def test_a_default_run_takes_snapshots_often_enough_to_reach_one() -> None:
    for seed in range(9):
        options = plan_run(replace(ETCD, seed=seed)).config.options
        if seed % 3 == 0:  # followers repair their logs instead
            assert list(options) == ["election_ms"]
            continue
        assert list(options) == ["snapshot_count", "election_ms"]
        assert int(options["snapshot_count"]) <= 200
        assert options == plan_run(replace(ETCD, seed=seed)).config.options


def test_what_the_user_named_stays_as_named() -> None:
    named = replace(ETCD, options={"snapshot_count": "10000", "heartbeat_ms": "150"})
    assert plan_run(named).config.options == named.options, "an election of 500 ms does not fit this heartbeat"
    assert not plan_run(replace(ETCD, faults=("kill",))).config.options
    later = [generate_settings(replace(named, seed=seed), supports_workload).options for seed in range(30)]
    assert {options["snapshot_count"] for options in later} == {"10000"}
    assert {options.get("refusals") for options in later} == {None, "on"}


def test_the_runs_of_a_default_campaign_differ_in_workload_and_load() -> None:
    free = matrix(ETCD, systems=["etcd"], workloads=["register"], faults=[(DEFAULT,)], runs=5, free=VARIED)
    assert {"register", "lock", "append", "watch"} == {config.workload for config in free}
    assert len({(config.concurrency, config.rate) for config in free}) > 2
    chosen = matrix(ETCD, systems=["etcd"], workloads=["kv"], faults=[(DEFAULT,)], runs=3)
    load = {(config.workload, config.concurrency, config.rate) for config in chosen}
    assert load == {("kv", ETCD.concurrency, ETCD.rate)}
    own_faults = matrix(ETCD, systems=["etcd"], workloads=["register"], faults=[("kill",)], runs=3, free=VARIED)
    assert {config.workload for config in own_faults} == {"register"}


def test_default_faults_bring_their_own_pattern() -> None:
    def pattern(system: str, **options: str) -> SchedulePattern:
        return plan_run(RunConfig(seed=1, system=system, options=options)).config.pattern

    assert pattern("etcd").mix == "brisk"
    assert pattern("dqlite") == INFREQUENT_FAULTS.pattern
    assert pattern("nats") == SLOW_FAULTS.pattern
    assert pattern("maelstrom", bin="cat") == SchedulePattern(), "plain groups of faults have no pattern"
