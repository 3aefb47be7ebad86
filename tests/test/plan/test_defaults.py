"""A run without --faults fills in only what the user left open, and its command repeats it."""

import shlex
import tomllib
from dataclasses import replace

import pytest
from fake_cluster import World, cluster_of
from variants import long_except

from capsize.api.run_config import run_config
from capsize.cli import options
from capsize.cli.commands.run import run
from capsize.cluster.loading.declarations import ATTRIBUTES
from capsize.cluster.loading.find import load
from capsize.cluster.loading.typed_values import convert
from capsize.config import (
    DEFAULT,
    DEFAULT_RUNS,
    INFREQUENT_FAULTS,
    SLOW_FAULTS,
    RunConfig,
    SchedulePattern,
)
from capsize.errors import UsageError
from capsize.nemesis.schedule import parse as parse_schedule
from capsize.nemesis.trigger import After
from capsize.run.campaign import matrix
from capsize.test.plan.planner import TestPlan, plan_for_backend, plan_test

ETCD = RunConfig(seed=1, system="etcd")
VARIED = ("workload", "concurrency", "rate")


def parse(words: str) -> RunConfig:
    with run.make_context("run", shlex.split(words)) as context:
        return run_config(**options.only_given(context.params))


def planned(words: str) -> TestPlan:
    """Return the plan of a run whose workload gets no scenarios."""
    plan = plan_test(parse(f"--system etcd --workload lock --seed 1 {words}"))
    able = ("processes", "network")
    return plan_for_backend(plan, cluster_of(World(), plan.system, able).backend)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("", {"mix": "brisk", "quiet_start": 0.5}),
        ("--quiet-start 1.5", {"mix": "brisk"}),
        ("--quiet-start 1", {"mix": "brisk", "quiet_start": 1}),
        ("--mix brisk", {"mix": "brisk", "quiet_start": 0.5}),
        ("--mix overlap", {}),
        ("--quiet-period 5", {"quiet_period": 5}),
        ("--time-limit 10", {"mix": "turns", "fault_interval": 3.5}),
        ("--time-limit 10 --fault-interval 0", {"mix": "turns"}),
        ("--time-limit 10 --mix storm", {"mix": "storm"}),
    ],
)
def test_an_option_changes_only_its_own_field_and_is_repeated(words: str, expected: dict) -> None:
    config = planned(words).config
    assert replace(config.pattern, given=()) == SchedulePattern(**expected)
    assert RunConfig.from_json(config.to_json()) == config
    again = plan_test(parse(config.command().removeprefix("capsize run"))).config
    assert again.command() == config.command()
    assert replace(again.pattern, given=()) == SchedulePattern(**expected)


def test_given_times_that_equal_the_defaults_are_not_shortened_in_a_short_run() -> None:
    def steps(words: str) -> list[tuple[float, float]]:
        plan = planned(f"--faults kill --time-limit 8 {words}")
        return [(step.at_s, step.duration_s) for step in plan.schedule.steps]

    assert steps("--quiet-start 1.5 --fault-duration 2-4") == steps("--quiet-start 1.5000001 --fault-duration 2.0-4")
    assert steps("--quiet-start 1.5 --fault-duration 2-4") != steps("")
    with pytest.raises(UsageError, match="--quiet-start"):
        planned("--faults kill --time-limit 1 --quiet-start 1.5")


def test_default_faults_that_take_the_quorum_are_skipped_if_it_shall_stay() -> None:
    assert "kill-all" in planned("--faults default-2").fault_names
    assert "kill-all" not in planned("--faults default-2 --quorum keep").fault_names


def test_the_runs_of_a_default_campaign_differ_in_workload_and_load() -> None:
    free = matrix(ETCD, systems=["etcd"], workloads=["register"], faults=[(DEFAULT,)], runs=5)
    assert {"register", "lock", "append", "watch"} == {config.workload for config in free}
    assert len({(config.concurrency, config.rate) for config in free}) > 2
    chosen = matrix(replace(ETCD, given=VARIED), systems=["etcd"], workloads=["kv"], faults=[(DEFAULT,)], runs=3)
    load = {(config.workload, config.concurrency, config.rate) for config in chosen}
    assert load == {("kv", ETCD.concurrency, ETCD.rate)}
    own_faults = matrix(ETCD, systems=["etcd"], workloads=["register"], faults=[("kill",)], runs=3)
    assert {config.workload for config in own_faults} == {"register"}


def test_default_faults_bring_their_own_pattern() -> None:
    def pattern(system: str, **options: str) -> SchedulePattern:
        return plan_test(RunConfig(seed=1, system=system, options=options)).config.pattern

    assert pattern("etcd").mix == "brisk"
    assert pattern("dqlite") == INFREQUENT_FAULTS.pattern
    assert pattern("nats") == SLOW_FAULTS.pattern
    assert pattern("maelstrom", bin="cat") == SchedulePattern(), "plain groups of faults have no pattern"


@pytest.mark.slow
@pytest.mark.parametrize("name", DEFAULT_RUNS)
def test_every_default_run_has_one_node_away_for_a_third_of_it(name: str) -> None:
    schedule = planned(f"--faults {name} --seed 2").schedule
    outages = [step for step in schedule.steps if step.fault.is_outage]
    assert len(outages) == 1
    assert {(outage.duration_s, outage.until, outage.optional) for outage in outages} == {(10, None, False)}
    assert parse_schedule(schedule.to_text(), where="schedule.json") == schedule


@pytest.mark.parametrize("words", ["--time-limit 10", "--nodes 2", "--quiet-period 5", "--quorum lose"])
def test_a_run_without_a_long_outage_names_the_option_that_prevents_it(words: str) -> None:
    plan = planned(words)
    assert not any(step.fault.is_outage for step in plan.schedule.steps)
    assert words.split()[0] in plan.left_out["partition:long"]


def test_the_founder_returns_empty_while_nodes_take_snapshots_and_another_restarts() -> None:
    steps = planned("--seed 2 --faults default-4").schedule.steps
    wipe = next(step for step in steps if step.kind == "wipe-rejoin")
    assert wipe.fault.target == "first"
    beside = [step for step in steps if isinstance(step.when, After) and step.when.step == wipe.name]
    assert {(step.kind, step.fault.target, step.when.word) for step in beside} == {
        ("snapshot", "all", "injected"),
        ("kill", "follower", "healing"),
    }
    named = planned("--faults wipe-rejoin,snapshot,kill --mix brisk").schedule.steps
    assert not any(isinstance(step.when, After) for step in named)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_slow_cluster_still_gets_the_kill_of_its_leader_and_a_partition(seed: int) -> None:
    plan = planned(f"--seed {seed}")
    required = [step for step in plan.schedule.steps if not step.optional]
    assert sorted(step.kind for step in required) == sorted(set(plan.fault_names))
    first_round = [step for step in plan.schedule.steps if step.queue == "faults" and step.nth == 0]
    queue = [step.kind for step in first_round if not step.fault.is_outage]
    assert {"kill-leader", "partition"} <= set(queue[: (len(queue) + 1) // 2])


@pytest.mark.slow
@pytest.mark.parametrize("name", long_except(DEFAULT_RUNS, (DEFAULT, "default-2")))
def test_no_seed_decides_which_faults_a_default_run_has(name: str) -> None:
    assert len({planned(f"--faults {name} --seed {seed}").fault_names for seed in range(3)}) == 1


def declare(monkeypatch: pytest.MonkeyPatch, toml: str) -> None:
    profile = convert(tomllib.loads(toml), ATTRIBUTES["default_faults"], "default_faults")
    monkeypatch.setattr(load("etcd"), "default_faults", profile)


def test_a_description_changes_single_defaults_and_keeps_the_rest(monkeypatch: pytest.MonkeyPatch) -> None:
    usual = planned("").fault_names
    declare(
        monkeypatch,
        """without = ["partition"]
        every_s = {snapshot = 10}
        outage_s = 14
        pattern = {mix = "brisk", fault_interval = 2, quiet_start = 1}""",
    )
    plan = planned("")
    steps = plan.schedule.steps
    assert set(usual) ^ set(plan.fault_names) == {"partition"}
    assert [step.at_s for step in steps if step.queue == "snapshot"] == [1, 11, 21]
    assert [step.duration_s for step in steps if step.fault.is_outage] == [14]
    assert sorted({step.at_s for step in steps if step.queue == "faults"})[:3] == [1, 3, 5]


@pytest.mark.parametrize("toml", ["outage_s = 0", 'groups = [["kill"]]\npattern = {}'])
def test_a_description_can_do_without_the_long_outage(monkeypatch: pytest.MonkeyPatch, toml: str) -> None:
    declare(monkeypatch, toml)
    assert not any(step.fault.is_outage for step in planned("").schedule.steps)


@pytest.mark.parametrize(
    "toml", ['without = ["snapshto"]', "every_s = {kill = 3}", "every_s = {snapshot = 0}", "outage_s = -1"]
)
def test_a_default_that_cannot_work_is_refused_by_its_key(monkeypatch: pytest.MonkeyPatch, toml: str) -> None:
    declare(monkeypatch, toml)
    with pytest.raises(UsageError, match=f"default_faults.{toml.split()[0]}"):
        planned("")
