"""Which scenarios a run plays, in which order, and how much time the random faults get after them."""

import json
import shlex
from dataclasses import replace
from itertools import combinations
from pathlib import Path

import pytest
from fake_cluster import World, cluster_of

from capsize.api.run_config import run_config
from capsize.cli import options
from capsize.cli.commands.run import run
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import load
from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.config import DEFAULT_RUNS, FaultProfile
from capsize.errors import Refused, UsageError
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import MAX_PLAY_S, QUEUE, SCENARIOS, Scenario, built_in_scenario
from capsize.nemesis.schedule import parse
from capsize.run.phases.load_time import quiet_start_s
from capsize.run.plan.planner import (
    RunPlan,
    explain_unavailable,
    plan_for_backend,
    plan_for_ready_cluster,
    plan_for_running_servers,
    plan_run,
)

POWER_LOSSES = ("power-loss:renames", "power-loss:all")
EVERYTHING = tuple(CAPABILITIES)


def planned(words: str = "", able: tuple[str, ...] = EVERYTHING) -> RunPlan:
    with run.make_context("run", shlex.split(f"--seed 1 {words}")) as context:
        plan = plan_run(run_config(**options.only_given(context.params)))
    return plan_for_ready_cluster(plan_for_backend(plan, cluster_of(World(), plan.system, able).backend))


def played(plan: RunPlan) -> list[str]:
    return [step.kind for step in plan.schedule.steps if isinstance(step.fault, Scenario)]


def faults(plan: RunPlan) -> set[str]:
    return {step.kind for step in plan.schedule.steps if not isinstance(step.fault, Scenario)}


@pytest.mark.parametrize("seed", range(3))
def test_a_default_run_plays_every_scenario_and_then_its_faults(seed: int) -> None:
    plan = planned(f"--seed {seed}")
    first = plan.schedule.steps[: len(SCENARIOS)]
    assert [step.kind for step in first] == played(plan) == list(SCENARIOS)
    assert {(step.optional, step.queue, step.duration_s) for step in first} == {(True, QUEUE, MAX_PLAY_S)}
    assert faults(plan) == {
        "partition", "kill-leader", "pause-disk", "slow-disk:followers", "transfer-leader:failing", "crash-point",
        "transfer-leader:late", "partition:long", "snapshot", "transfer-leader",
    }  # fmt: skip
    assert (plan.unplayable, plan.left_out) == ({}, {})
    assert parse(plan.schedule.to_text(), where="schedule.json") == plan.schedule


@pytest.mark.parametrize(
    ("words", "share_s", "outage_s"),
    [
        ("", 10, 6),
        ("--time-limit 20", 8, 6),
        ("--time-limit 300", 240, 80),
        ("--system zookeeper", 30, 10),
        ("--system zookeeper --time-limit 30", 18, 6),
    ],
)
def test_the_random_faults_get_a_share_of_the_time(words: str, share_s: float, outage_s: float) -> None:
    plan = planned(words)
    assert plan.random_share_s == share_s
    assert share_s / 3 < max(step.at_s for step in plan.schedule.steps) < share_s
    assert [step.duration_s for step in plan.schedule.steps if step.fault.is_outage] == [outage_s]


def test_a_given_time_limit_waits_only_for_the_faults_that_fit_into_their_share() -> None:
    def required(words: str) -> set[str]:
        return {step.kind for step in planned(words).schedule.steps if step.queue == "faults" and not step.optional}

    first = {"partition", "kill-leader", "pause-disk", "slow-disk:followers", "partition:long"}
    assert required("--time-limit 20") == first
    assert required("--time-limit 60") == required("") > first


def test_kill_again_stays_where_the_scenarios_that_cover_it_are_impossible() -> None:
    assert "kill-again" in faults(planned(able=tuple(each for each in EVERYTHING if each != "fuse")))


def test_kill_again_stays_if_the_adapter_names_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "default_faults", FaultProfile([("kill-again",)]))
    assert "kill-again" in faults(planned())


def test_an_adapter_keeps_its_own_faults_after_the_scenarios() -> None:
    plan = planned("--system nats")
    assert "installed-snapshot" in played(plan)
    assert set(plan.fault_names) == {"hand-over:lost", "lead-after-restart", "kill-all", "late-return"}


@pytest.mark.parametrize(
    ("words", "name", "reason"),
    [
        ("--nodes 1", "new-leader", "needs 3 nodes or more; --nodes is 1"),
        ("--system zookeeper", "join", "needs members, add_member, remove_member, which the adapter of zookeeper"),
        ("--skip-faults lost-tail", "lost-tail", "--skip-faults names it"),
        ("--skip-faults kill", "restart", "--skip-faults names kill"),
        ("--skip-faults partition", "forwarding-follower", "--skip-faults names partition"),
        ("--skip-faults snapshot", "installed-snapshot", "--skip-faults names snapshot"),
        ("--skip-faults power-loss", "restart:power", "--skip-faults names power-loss"),
        ("--skip-faults power-loss:all", "restart:power", "--skip-faults names power-loss:all"),
        ("--skip-faults one-way", "old-leader:deaf", "--skip-faults names one-way"),
        ("--skip-faults kill-all", "restart:slow-disk", "--skip-faults names kill-all"),
        ("--quorum keep", "failing-disk", "it takes the quorum"),
        ("--workload bank", "resent-commands", "needs objects"),
    ],
)
def test_a_scenario_that_is_not_played_has_a_reason_but_no_line(words: str, name: str, reason: str) -> None:
    plan = planned(words)
    assert plan.unplayable[name].startswith(reason)
    assert played(plan) == [each for each in SCENARIOS if each not in plan.unplayable]
    assert name not in plan.left_out


def test_commands_are_sent_again_only_to_a_server_that_recognises_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "deduplicates_requests", False)
    assert "deduplicates_requests" in planned().unplayable["resent-commands"]
    with pytest.raises(Refused, match="deduplicates_requests"):
        planned("--faults resent-commands")


def test_a_quiet_start_comes_before_the_scenarios_and_out_of_the_time_limit() -> None:
    plan = planned("--time-limit 30 --quiet-start 10")
    assert (quiet_start_s(plan.config), plan.random_share_s) == (10, 8)
    assert min(step.at_s for step in plan.schedule.steps if not isinstance(step.fault, Scenario)) < 1
    assert quiet_start_s(planned().config) == 0


def test_the_backend_rules_out_scenarios() -> None:
    plan = planned(able=("processes", "network"))
    assert set(plan.unplayable) == {name for name, kind in SCENARIOS.items() if kind.needs - {"processes", "network"}}
    assert plan.unplayable["restart:power"].startswith("needs disks")


def test_scenarios_that_need_a_disk_have_one_reason_if_there_is_none() -> None:
    plan = plan_for_backend(plan_run(run_config(seed=1)), LocalBackend("test-no-disks", disk="plain"))
    reasons = {plan.unplayable[name] for name in ("restart:power", "snapshot-crash", "failing-disk")}
    assert reasons == {"needs disks, which local cannot do here: disks were switched off"}


def test_what_is_unfair_to_a_system_is_not_done_by_a_scenario_either(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "unfair", {"restarts": "it keeps its state in memory"})
    monkeypatch.setattr(load("raft"), "default_faults", FaultProfile(without=["pause-process", "second-term"]))
    plan = planned()
    assert not [name for name in played(plan) if SCENARIOS[name].needs & {"processes", "power"}]
    assert plan.unplayable["restart:power"] == plan.unplayable["join"] == "it keeps its state in memory"
    assert plan.unplayable["old-leader:paused"] == "default_faults.without names pause-process"
    assert plan.unplayable["second-term"] == "default_faults.without names it"


def test_a_plain_list_of_default_faults_allows_only_the_scenarios_that_rest_on_them(monkeypatch) -> None:
    monkeypatch.setattr(load("raft"), "default_faults", [("pause-process",)])
    assert played(planned()) == ["no-fault", "second-term"]
    monkeypatch.setattr(load("raft"), "default_faults", [("partition:long",), ("kill-leader",)])
    plan = planned()
    assert {fault for name in played(plan) for fault in SCENARIOS[name].faults} == {
        "kill", "crash-point", "partition", "one-way", "lose-replies",
    }  # fmt: skip
    assert plan.unplayable["restart:power"] == "default_faults has no fault like power-loss"
    monkeypatch.setattr(load("raft"), "default_faults", [("partition",), ("kill",), ("remove-member",)])
    assert planned().unplayable["join"] == "default_faults has no fault like wipe-rejoin"
    assert played(planned("--faults restart:power")) == ["restart:power"]


@pytest.mark.parametrize("skipped", ["shape", "delay"])
def test_no_scenario_delays_messages_if_that_is_skipped(skipped: str) -> None:
    plan = planned(f"--skip-faults {skipped}")
    assert "lost-tail:figure-8" not in played(plan)
    assert explain_unavailable("shape", plan, cluster_of(World(), plan.system, EVERYTHING).backend)


@pytest.mark.parametrize(
    ("scenario", "target"), [("restart:snapshot", "leader"), ("restart", ["n1", "n2"]), ("restart:power", "n1")]
)
def test_a_target_that_a_scenario_would_ignore_is_refused(tmp_path: Path, scenario, target) -> None:
    (tmp_path / "s.json").write_text(json.dumps({"steps": [{"fault": {"fault": scenario, "target": target}}]}))
    with pytest.raises(UsageError, match="would ignore the target"):
        planned(f"--schedule {tmp_path}/s.json")


@pytest.mark.parametrize(
    ("scenario", "target"),
    [("restart", "follower"), ("lost-tail", "leader"), ("restart:power", "all"), ("join", ["n2"])],
)
def test_a_target_that_describes_the_scenarios_node_is_accepted(tmp_path: Path, scenario, target) -> None:
    (tmp_path / "s.json").write_text(json.dumps({"steps": [{"fault": {"fault": scenario, "target": target}}]}))
    assert played(planned(f"--schedule {tmp_path}/s.json")) == [scenario]


def test_a_workload_without_objects_gets_the_scenarios_and_keeps_all_its_faults() -> None:
    plan = planned("--workload bank")
    assert played(plan) == [name for name in SCENARIOS if name != "resent-commands"]
    assert set(plan.fault_names) >= set(planned().fault_names)
    assert plan.random_share_s == 30


def test_a_system_without_status_gets_more_time_for_its_faults(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "capabilities", lambda self: frozenset())
    plan = planned()
    assert played(plan) == ["no-fault", "restart:power"]
    assert {"kill-all", "partition", "pause-process", "partition:long"} <= faults(plan)
    assert plan.random_share_s > 20


@pytest.mark.parametrize("has_hook", [False, True])
def test_a_cluster_that_shows_several_groups_keeps_all_its_faults(monkeypatch, has_hook: bool) -> None:
    hooks = load("raft")().capabilities() | ({"group_of"} if has_hook else set())
    monkeypatch.setattr(load("raft"), "capabilities", lambda self: hooks)
    plan = planned()
    cluster = cluster_of(World(), plan.system, EVERYTHING)
    assert plan_for_running_servers(plan, cluster) == plan
    cluster.groups.hear("n1", NodeStatus("n1", groups={name: GroupStatus("n1") for name in ("a", "b")}))
    plan = plan_for_ready_cluster(plan_for_running_servers(plan, cluster))
    assert played(plan) == (list(SCENARIOS) if has_hook else [])
    assert all("the hook group_of" in reason for reason in plan.unplayable.values())
    assert set(plan.fault_names) == {*planned("--workload bank").fault_names, *(() if has_hook else POWER_LOSSES)}


@pytest.mark.slow
def test_the_later_runs_of_a_campaign_share_the_scenarios_and_keep_the_time_for_their_faults() -> None:
    plans = {name: planned(f"--faults {name}") for name in list(DEFAULT_RUNS)[1:]}
    assert all(0 < len(SCENARIOS.keys() & played(plan)) < len(SCENARIOS) / 2 for plan in plans.values())
    assert all(plan.random_share_s == 30 for plan in plans.values())
    assert {name for plan in plans.values() for name in (*played(plan), *plan.unplayable)} >= set(SCENARIOS)
    for name, plan in plans.items():
        assert DEFAULT_RUNS[name].usual_sizes not in [built_in_scenario(each).snapshots for each in played(plan)]


@pytest.mark.slow
def test_the_later_runs_of_a_campaign_continue_each_others_generated_scenarios() -> None:
    plans = [planned(f"--faults default-{number} --seed {number} --skip-faults shape") for number in (2, 3, 4)]
    runs = [[Combination.parse(name) for name in played(plan) if name not in SCENARIOS] for plan in plans]
    assert all(played(plan)[0] == own[0].name and len(own) > 3 for plan, own in zip(plans, runs, strict=True))
    seen = set()
    for parts in (parts for each in runs for parts in each):
        assert parts.away != "late"
        assert set(combinations(parts, 2)) - seen
        seen.update(combinations(parts, 2))


@pytest.mark.parametrize(("limit_s", "share_s"), [(20, 20), (40, 30)])
def test_a_later_run_gives_scenarios_only_the_time_that_its_faults_do_not_need(limit_s, share_s) -> None:
    plan = planned(f"--faults default-6 --time-limit {limit_s}")
    assert plan.random_share_s == share_s


def test_named_scenarios_are_played_once_in_their_order_before_the_faults() -> None:
    plan = planned("--faults second-term,kill,lost-tail --time-limit 100")
    assert [(step.kind, step.optional) for step in plan.schedule.steps[:3]] == [
        ("second-term", False), ("lost-tail", False), ("kill", False),
    ]  # fmt: skip
    assert max(step.at_s + step.duration_s for step in plan.schedule.steps[2:]) <= plan.random_share_s == 40


def test_scenarios_alone_are_repeated_only_until_a_given_time_limit() -> None:
    assert played(planned("--faults restart,join")) == ["restart", "join"]
    plan = planned("--faults restart,join --time-limit 6")
    assert played(plan) == ["restart", "join"] * 3
    assert [step.optional for step in plan.schedule.steps] == [False] * 2 + [True] * 4
    assert plan.random_share_s == 0


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--faults new-leader --nodes 2", "new-leader needs 3 nodes"),
        ("--faults join --system zookeeper", "join needs members"),
        ("--faults restart:power", "restart:power needs disks"),
        ("--faults follower/cut/rare/few/plain/leads", "needs a Spec class"),
        ("--faults follower/cut/commands/large/plain/leads", "needs the workload large"),
    ],
)
def test_a_named_scenario_that_is_impossible_is_refused(words: str, reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        planned(words, able=("processes", "network"))


def test_a_users_function_is_a_scenario_with_any_workload(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("def tour(session): ...\n")
    name = f"{tmp_path}/mine.py:tour"
    plan = planned(f"--faults {name},kill --workload bank")
    assert played(plan) == [name]
    again = parse(plan.schedule.to_text(), where="schedule.json")
    assert type(again.steps[0].fault).function.__name__ == "tour"


def test_a_file_keeps_the_order_of_its_scenarios_and_needs_only_their_names(tmp_path: Path) -> None:
    steps = [
        {"at_s": 0, "duration_s": 1, "fault": {"fault": "kill"}},
        {"at_s": 5, "fault": {"fault": "second-term"}},
        {"fault": {"fault": "restart", "target": "recovered"}},
    ]
    (tmp_path / "s.json").write_text(json.dumps({"steps": steps}))
    plan = planned(f"--schedule {tmp_path}/s.json")
    assert [(step.kind, step.queue) for step in plan.schedule.steps] == [
        ("second-term", QUEUE), ("restart", QUEUE), ("kill", ""),
    ]  # fmt: skip
    assert plan.random_share_s == 18
    assert replace(plan, schedule=plan.schedule.only(plan.schedule.steps[:2])).random_share_s == 0


def test_a_scenario_takes_no_trigger() -> None:
    text = json.dumps({"steps": [{"when": {"term": 2}, "fault": {"fault": "restart"}}]})
    with pytest.raises(UsageError, match="step 1: restart is a scenario"):
        parse(text, where="s.json")
