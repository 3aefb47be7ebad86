"""`--then` in the plans of runs, campaigns and hunts."""

from pathlib import Path
from typing import Any

import pytest
from fake_cluster import FakeBackend, World
from fake_releases import ADAPTER
from generated_tests import swarm

from capsize.cli.invocation import invoke
from capsize.config import DEFAULT, RunConfig
from capsize.errors import Refused, UsageError
from capsize.nemesis.schedule import Schedule, parse
from capsize.run.campaign import matrix
from capsize.run.generator.space import Space
from capsize.test.plan.planner import list_default_faults, plan_for_backend, plan_test, prepare_systems

BACKEND: Any = FakeBackend(World(3))


def config(**settings: Any) -> RunConfig:
    usual: dict[str, Any] = {"seed": 1, "system": ADAPTER, "nodes": 3, "then": {"version": "1.0.1"}}
    return RunConfig(**usual | settings)


def rollout(schedule: Schedule) -> list[str]:
    return [step.kind for step in schedule.steps if step.queue == "upgrade" and not step.optional]


def test_the_stored_config_and_the_command_repeat_it() -> None:
    assert RunConfig.from_json(config().to_json()) == config()
    assert "--then version=1.0.1" in config().command()
    assert RunConfig.from_json({"seed": 1}).then == {}


def test_a_default_run_upgrades_every_node_and_keeps_its_other_faults() -> None:
    upgraded, plain = (plan_for_backend(plan_test(each), BACKEND).schedule for each in (config(), config(then={})))
    assert (rollout(upgraded), rollout(plain)) == (["upgrade"] * 3, [])
    assert {step.kind for step in upgraded.steps} ^ {step.kind for step in plain.steps} == {"upgrade", "partition:long"}
    assert max(step.at_s for step in upgraded.steps if step.kind == "upgrade") > 15, "the mixed cluster gets its time"
    assert parse(upgraded.to_text(), where="schedule") == upgraded


def test_a_downgrade_takes_back_as_many_nodes_as_were_upgraded() -> None:
    for seed in range(6):
        order = rollout(plan_test(config(seed=seed, faults=("upgrade", "downgrade"), time_limit_s=120)).schedule)
        count = order.count("downgrade")
        assert count
        assert order == ["upgrade"] * count + ["downgrade"] * count + ["upgrade"] * 3


@pytest.mark.parametrize(
    ("settings", "error", "message"),
    [
        ({"then": {"verison": "2"}}, UsageError, "^--then: .*'version'"),
        ({"then": {"version": "1.0.0"}}, UsageError, "changes nothing"),
        ({"options": {"sync": "off"}, "then": {"sync": "off"}}, UsageError, "changes nothing"),
        ({"then": {}, "faults": ("upgrade",)}, Refused, "add --then version="),
        ({"then": {"version": "2.0.0"}, "faults": ("downgrade",)}, Refused, "not from 2.0.0 to 1.0.0"),
        ({"system": "etcd", "then": {"version": "3.5.21"}}, Refused, "^--then version=3.5.21: .*downgrade from 3.7.5"),
        ({"system": "openbao", "then": {"version": "2.7.1"}}, Refused, "^--then version=2.7.1: .*downgrade"),
        ({"system": "nats", "then": {"version": "2.15"}}, UsageError, "^--then version=2.15: .*series"),
        ({"system": "raft", "then": {"pre_vote": "maybe"}}, UsageError, "^--then pre_vote"),
    ],
)
def test_what_cannot_work_is_refused(settings: dict[str, Any], error: type[Exception], message: str) -> None:
    with pytest.raises(error, match=message):
        plan_test(config(**settings))


@pytest.mark.parametrize(("first", "then"), [("3.6.17", "3.7.5"), ("3.7.5", "3.7.1"), ("3.7.5", "./etcd")])
def test_a_newer_release_a_binary_and_an_allowed_downgrade_are_planned(first: str, then: str) -> None:
    plan = plan_test(config(system="etcd", options={"version": first}, then={"version": then}, faults=("upgrade",)))
    assert rollout(plan.schedule) == ["upgrade"] * 3


def test_an_adapter_that_says_nothing_about_downgrades_may_get_an_older_release(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(type(plan_test(config()).system), "downgrades", "")
    plan = plan_test(config(options={"version": "2.0.0"}, faults=("upgrade",)))
    assert rollout(plan.schedule) == ["upgrade"] * 3


def test_an_upgrade_declares_no_election_time_that_the_adapter_left_open() -> None:
    assert "election_s" not in vars(plan_test(config(system="nats", then={"history": "2"})).system)
    assert plan_test(config(system="etcd", then={"election_ms": "2000"})).system.election_s == 6


def test_a_release_that_cannot_be_had_is_refused_as_that_of_then() -> None:
    backend: Any = FakeBackend(World(3))
    backend.platform = None
    with pytest.raises(UsageError, match=r"^--then version=9\.9\.9"):
        prepare_systems(plan_test(config(then={"version": "9.9.9"})), backend)


@pytest.mark.parametrize("command", ["run", "campaign", "hunt"])
def test_named_faults_must_use_it(command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--then", "pre_vote=off", "--faults", "kill", "--backend", "local", "--store", str(tmp_path)]
    assert invoke([command, *arguments]) == UsageError.exit_code
    assert "--faults upgrade,kill" in capsys.readouterr().err


def test_a_mixed_cluster_promises_only_what_both_parts_do() -> None:
    assert plan_test(config()).system.durable
    assert not plan_test(config(then={"sync": "off"})).system.durable


def test_a_campaign_gives_each_system_its_own_upgrade() -> None:
    base = config(then={"raft.pre_vote": "off"})
    configs = matrix(base, systems=["raft", ADAPTER], workloads=["register"], faults=[(DEFAULT,)], runs=1)
    assert [dict(each.then) for each in configs] == [{"pre_vote": "off"}, {}]


@pytest.mark.slow
def test_hunts_put_other_faults_before_and_after_the_upgrade() -> None:
    faults, _ = list_default_faults(plan_test(config()).on(BACKEND))
    assert {"upgrade", "downgrade"} <= {*faults}
    assert "upgrade" not in "".join(map(str, list_default_faults(plan_test(config(then={})).on(BACKEND))))
    seen: set[str] = set()
    for test in hunted(config(faults=("kill", "upgrade", "downgrade")), 30):
        order = rollout(test.schedule)
        assert "downgrade" in order or len(order) == test.config.nodes
        times = [step.at_s for step in test.schedule.steps if step.queue]
        kills = [step.at_s for step in test.schedule.steps if step.kind == "kill"]
        seen |= {"before" if at < min(times) else "after" if at > max(times) else "mixed" for at in kills} | {*order}
    assert seen == {"before", "mixed", "after", "upgrade", "downgrade"}


def hunted(base: RunConfig, number: int) -> list[Any]:
    return swarm(Space(base, base.faults, (base.workload,), (3, 5)), number)


def staged_hunt(**settings: Any) -> list[Any]:
    """Return those of 24 tests whose upgrade has changes of the cluster in its queue."""
    faults = ("kill", "upgrade", "recover-quorum", "wipe-rejoin", "snapshot")
    base = config(system="raft", then={"disk_format": "2"}, faults=faults, **settings)
    return [test for test in hunted(base, 24) if {*rollout(test.schedule)} != {"upgrade"}]


@pytest.mark.slow
def test_most_tests_of_a_hunt_change_the_cluster_before_the_upgrade_and_after_it() -> None:
    tests = staged_hunt()
    assert 12 < len(tests) < 24
    before, after, beside = set(), set(), set()
    for test in tests:
        order, nodes = rollout(test.schedule), test.config.nodes
        first = order.index("upgrade")
        assert (order[first : first + nodes], order.count("upgrade")) == (["upgrade"] * nodes, nodes)
        assert 0 < first < len(order) - nodes
        assert all(step.at_s < test.config.time_limit_s for step in test.schedule.steps)
        assert parse(test.schedule.to_text(), where="schedule") == test.schedule
        before.update(order[:first])
        after.update(order[first + nodes :])
        beside.update(step.kind for step in test.schedule.steps if not step.queue)
    assert before == after == {"recover-quorum", "wipe-rejoin", "snapshot"}
    assert beside == {"kill", "snapshot"}  # a change of members beside the queue would hold it up


@pytest.mark.slow
def test_stages_keep_the_users_time_limit() -> None:
    assert staged_hunt(time_limit_s=8.0) == []
    tests = staged_hunt(time_limit_s=60.0)
    assert tests
    assert {test.config.time_limit_s for test in tests} == {60.0}
