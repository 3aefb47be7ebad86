"""Which tests a run has, what each of them gets, and why the others do not apply."""

import json
import shlex
from contextlib import nullcontext
from dataclasses import replace
from itertools import combinations, islice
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
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.conditions import split_name
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import QUEUE, SCENARIOS, Scenario
from capsize.nemesis.schedule import parse
from capsize.run.listing import Listing
from capsize.run.selection import Selection
from capsize.test.plan.planner import (
    TestPlan,
    plan_for_backend,
    plan_for_running_servers,
    plan_test,
)
from capsize.test.plan.setup import LastCheck, Setup, Traits
from capsize.test.plan.why_not import why_not

POWER_LOSSES = ("power-loss:renames", "power-loss:all")
EVERYTHING = tuple(CAPABILITIES)


def config_of(words):
    with run.make_context("run", shlex.split(f"--seed 1 {words}")) as context:
        return run_config(**options.only_given(context.params))


def planned(words="", able=EVERYTHING, setup=None) -> TestPlan:
    """Return the plan of one cluster: for the default faults, or for all that is named."""
    plan = plan_test(config_of(words), setup)
    return plan_for_backend(plan, cluster_of(World(), plan.system, able).backend)


def listing(words="", able=EVERYTHING):
    config = config_of(words)
    return Listing(config, cluster_of(World(), plan_test(config).system, able).backend)


def listed(words="", able=EVERYTHING):
    return {test.name: test for test in listing(words, able).tests()}


def obstacles(words="", able=EVERYTHING):
    return {name: test.obstacle for name, test in listed(words, able).items() if test.obstacle}


def scenarios(words=""):
    return list(dict.fromkeys(test.scenario for test in listed(words).values() if test.scenario and not test.obstacle))


def played(plan: TestPlan) -> list[str]:
    return [step.kind for step in plan.schedule.steps if isinstance(step.fault, Scenario)]


def faults(plan: TestPlan) -> set[str]:
    return {step.kind for step in plan.schedule.steps if not isinstance(step.fault, Scenario)}


def test_a_default_run_has_a_test_for_every_scenario_and_one_for_its_faults() -> None:
    tests, plan = listed(), planned()
    assert scenarios() == list(SCENARIOS)
    assert [name for name, test in tests.items() if test.scenario is None][:2] == ["random", "aged"]
    assert len({test.config.seed for test in tests.values()}) == len(tests)
    assert faults(plan) == {
        "partition", "kill-leader", "pause-disk", "slow-disk:followers", "transfer-leader:failing", "crash-point",
        "transfer-leader:late", "partition:long", "snapshot", "transfer-leader",
    }  # fmt: skip
    assert (played(plan), plan.left_out, plan.schedule.every_node) == ([], {}, True)
    assert parse(plan.schedule.to_text(), where="schedule.json") == plan.schedule


def test_each_test_gets_the_nodes_the_options_and_the_workload_that_it_needs() -> None:
    tests = listed()
    for test in (test for test in tests.values() if test.scenario):
        kind = SCENARIOS[test.scenario]
        assert (test.config.nodes, test.config.workload) == (max(3, kind.nodes), kind.workload or "register")
    every = {name: tests[name].config.options.get("snapshot_every") for name in ("restart", "installed-snapshot")}
    assert every == {"restart": "10000", "installed-snapshot": "10"}
    assert listed("--faults restart")["restart"].config.options == tests["restart"].config.options


def test_what_the_user_names_is_obeyed() -> None:
    configs = [test.config for test in listed("--nodes 5 --opt snapshot_every=77 --workload kv").values()]
    assert {(each.nodes, each.options["snapshot_every"], each.workload) for each in configs} == {(5, "77", "kv")}


def test_a_default_run_also_tests_the_default_settings_and_changes_no_switch(monkeypatch) -> None:
    monkeypatch.setattr(load("raft"), "drawn", {"append_max": ("128", "2"), "disk_format": ("v2", "v1")})
    tests = listed()
    assert (tests["no-fault"].config.options, tests["aged"].config.options) == ({}, {})
    assert tests["new-leader"].config.options == {"append_max": "2"}


def test_crash_points_are_spread_over_several_tests() -> None:
    shares = [test.setup.share for test in listed().values() if test.scenario == "snapshot-crash"]
    assert shares == [(0, 2), (1, 2)]


def test_the_one_test_that_a_time_limit_never_cuts_off_makes_all_last_checks() -> None:
    assert listed("--time-limit 10")["random"].setup.last_checks == set(LastCheck)


def test_a_class_gets_one_test_of_its_state_and_one_of_its_deadlines() -> None:
    system = Path(__file__).parents[2] / "bench/planted/leased/capsize-tests/system.toml"
    tests = listed(f"--system {system} --quiet-start 5")
    assert plan_test(tests["deadlines"].config).fault_names == ("skip-time",)
    owners = {check: [name for name, test in tests.items() if check in test.setup.last_checks] for check in LastCheck}
    assert (owners[LastCheck.STATE], owners[LastCheck.DEADLINES]) == (["state"], ["deadlines"])


@pytest.mark.parametrize(
    ("words", "share_s", "outage_s"),
    [
        ("", 10, 6),
        ("--time-limit 20", 8, 6),
        ("--time-limit 300", 240, 80),
        ("--system zookeeper", 30, 10),
        ("--system zookeeper --time-limit 30", 30, 10),
    ],
)
def test_the_random_faults_get_a_share_of_the_time(words: str, share_s: float, outage_s: float) -> None:
    plan = planned(words)
    assert plan.recipe.span_s == share_s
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
    assert "installed-snapshot" in scenarios("--system nats")
    assert set(plan.fault_names) == {"hand-over:lost", "lead-after-restart", "kill-all", "late-return"}


@pytest.mark.parametrize(
    ("words", "name", "reason"),
    [
        ("--nodes 1", "new-leader", "needs 3 nodes or more; --nodes is 1"),
        ("--system zookeeper", "join", "needs the hooks `members`, `add_member`, `remove_member`"),
        ("--skip-faults lost-tail", "lost-tail", "--skip-faults names it"),
        ("--skip-faults kill", "restart", "--skip-faults names kill"),
        ("--skip-faults partition", "forwarding-follower", "--skip-faults names partition"),
        ("--skip-faults snapshot", "installed-snapshot", "--skip-faults names snapshot"),
        ("--skip-faults power-loss", "restart:power", "--skip-faults names power-loss"),
        ("--skip-faults power-loss:all", "restart:power", "--skip-faults names power-loss:all"),
        ("--skip-faults one-way", "old-leader:deaf", "--skip-faults names one-way"),
        ("--skip-faults kill-all", "restart:slow-disk", "--skip-faults names kill-all"),
        ("--quorum keep", "failing-disk", "it always takes the quorum"),
        ("--workload bank", "resent-commands", "needs objects"),
    ],
)
def test_a_scenario_that_does_not_apply_has_a_reason(words: str, name: str, reason: str) -> None:
    assert obstacles(words)[name].startswith(reason)


def test_commands_are_sent_again_only_to_a_server_that_recognises_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "deduplicates_requests", False)
    assert "deduplicates_requests" in obstacles()["resent-commands"]
    with pytest.raises(Refused, match="deduplicates_requests"):
        planned("--faults resent-commands")


def test_the_backend_rules_out_scenarios() -> None:
    skipped = obstacles(able=("processes", "network"))
    plain = {name for name in skipped if "+" not in name}
    assert plain == {name for name, kind in SCENARIOS.items() if kind.needs - {"processes", "network"}}
    assert skipped["restart:power"].startswith("needs disks")


def test_a_default_run_adds_the_same_tests_under_conditions_for_every_seed() -> None:
    for words in ("", "--seed 2"):
        tests = listed(words)
        assert [name for name, test in tests.items() if test.config.conditions] == list(DEFAULT_TESTS)
        for name in DEFAULT_TESTS:
            assert split_name(name) == (tests[name].scenario, list(tests[name].config.condition_names))
            assert tests[name].obstacle is None


def test_named_conditions_go_to_each_scenario_that_they_can_affect() -> None:
    tests = listed("--conditions stopped,large")
    assert {"restart+large+stopped", "new-leader+large", "snapshot-crash+large#2"} <= tests.keys()
    assert [name for name in tests if name.startswith("restart+")] == ["restart+large+stopped"]


@pytest.mark.parametrize(
    ("words", "pattern", "names"),
    [
        ("", "restart", ["restart"]),
        ("", "Restart+stopped+LARGE", ["restart+large+stopped"]),
        ("", "restart+large", ["restart+large"]),
        ("", "restart+*", [name for name in DEFAULT_TESTS if name.startswith("restart+")]),
        ("--conditions large", "restart", ["restart+large"]),
    ],
)
def test_a_pattern_selects_any_scenario_under_any_conditions(words, pattern, names) -> None:
    assert [test.name for test in Selection((pattern,)).select(listing(words))] == names


def test_a_test_that_can_have_none_of_its_conditions_starts_no_cluster() -> None:
    tests = listing(able=("processes", "network"))
    assert tests.extra_test("restart+unpowered").obstacle.startswith("needs disks")
    assert tests.extra_test("restart+large+unpowered").obstacle is None


@pytest.mark.parametrize(("names", "says"), [("larg", "did you mean 'large'"), ("first,last", "exclude each other")])
def test_wrong_conditions_are_refused(names, says) -> None:
    with pytest.raises(UsageError, match=says):
        Listing(config_of(f"--conditions {names}"))


def test_scenarios_that_need_a_disk_have_one_reason_if_there_is_none() -> None:
    tests = Listing(run_config(seed=1), LocalBackend("test-no-disks", disk="plain")).tests()
    reasons = {test.obstacle for test in tests if test.name in ("restart:power", "snapshot-crash", "failing-disk")}
    assert reasons == {"needs disks, which local cannot do here: disks were switched off"}


def test_what_is_unfair_to_a_system_is_not_done_by_a_scenario_either(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "unfair", {"restarts": "it keeps its state in memory"})
    monkeypatch.setattr(load("raft"), "default_faults", FaultProfile(without=["pause-process", "second-term"]))
    skipped, names = obstacles(), [*scenarios(), *listed()["aged"].config.faults]
    assert not [name for name in names if SCENARIOS[name].needs & {"processes", "power"}]
    assert skipped["restart:power"] == skipped["join"] == "it keeps its state in memory"
    assert skipped["old-leader:paused"] == "default_faults.without names pause-process"
    assert skipped["second-term"] == "default_faults.without names it"


def test_a_plain_list_of_default_faults_allows_only_the_scenarios_that_rest_on_them(monkeypatch) -> None:
    monkeypatch.setattr(load("raft"), "default_faults", [("pause-process",)])
    assert {fault for name in scenarios() for fault in SCENARIOS[name].faults} <= {"pause-process"}
    monkeypatch.setattr(load("raft"), "default_faults", [("partition:long",), ("kill-leader",)])
    assert "old-leader:deaf" in scenarios()
    assert obstacles()["restart:power"] == "default_faults has no fault like power-loss"
    monkeypatch.setattr(load("raft"), "default_faults", [("partition",), ("kill",), ("remove-member",)])
    assert obstacles()["join"] == "default_faults has no fault like wipe-rejoin"
    assert played(planned("--faults restart:power")) == ["restart:power"]


@pytest.mark.parametrize("skipped", ["shape", "delay"])
def test_no_scenario_delays_messages_if_that_is_skipped(skipped: str) -> None:
    plan = planned(f"--skip-faults {skipped}")
    assert "lost-tail:figure-8" in obstacles(f"--skip-faults {skipped}")
    assert why_not("shape", plan)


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
    assert {"restart", "join"} <= set(scenarios("--workload bank"))
    assert set(plan.fault_names) >= set(planned().fault_names)
    assert plan.recipe.span_s == 30


def test_a_system_without_status_gets_more_time_for_its_faults(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load("raft"), "capabilities", lambda self: frozenset())
    plan = planned()
    assert scenarios() == [name for name, kind in SCENARIOS.items() if not kind.hooks]
    assert {"kill-all", "partition", "pause-process", "partition:long"} <= faults(plan)
    assert plan.recipe.span_s > 20


@pytest.mark.parametrize("has_hook", [False, True])
def test_a_cluster_that_shows_several_groups_keeps_all_its_faults(monkeypatch, has_hook: bool) -> None:
    hooks = load("raft")().capabilities() | ({"group_of"} if has_hook else set())
    monkeypatch.setattr(load("raft"), "capabilities", lambda self: hooks)
    plan = planned()
    cluster = cluster_of(World(), plan.system, EVERYTHING)
    assert plan_for_running_servers(plan, cluster).schedule is plan.schedule
    cluster.groups.hear("n1", NodeStatus("n1", groups={name: GroupStatus("n1") for name in ("a", "b")}))
    plan = plan_for_running_servers(plan, cluster)
    informed = planned(setup=Setup(traits=Traits(has_groups=True)))
    assert plan_for_running_servers(informed, cluster).schedule is informed.schedule
    assert (informed.fault_names, informed.left_out) == (plan.fault_names, plan.left_out)
    with nullcontext() if has_hook else pytest.raises(Refused, match="the hook group_of"):
        plan_for_running_servers(planned("--faults restart", setup=Setup(is_chosen=True)), cluster)
    assert set(plan.fault_names) == {*planned("--workload bank").fault_names, *(() if has_hook else POWER_LOSSES)}


@pytest.mark.slow
def test_the_later_runs_of_a_campaign_share_the_scenarios_and_continue_the_generated_ones() -> None:
    later = list(enumerate(DEFAULT_RUNS))[1:]
    runs = [scenarios(f"--faults {name} --seed {number + 1} --skip-faults shape") for number, name in later]
    assert sorted(name for names in runs for name in names if name in SCENARIOS) == sorted(
        scenarios("--skip-faults shape")
    )
    seen = set()
    for parts in (Combination.parse(name) for names in runs[:3] for name in names if name not in SCENARIOS):
        assert parts.away != "late"
        assert set(combinations(parts, 2)) - seen
        seen.update(combinations(parts, 2))
    assert seen


@pytest.mark.slow
def test_further_tests_are_those_of_a_hunt_and_can_be_selected() -> None:
    extra = list(islice(listing().extra_tests(), 20))
    assert len({test.name for test in extra} - listed().keys()) == 20
    assert {test.name.partition("#")[0] for test in extra[::3]} == {"generated", "aged", "random"}
    assert [replace(listing().extra_test(test.name), is_extra=True) for test in extra[16:]] == extra[16:]


@pytest.mark.parametrize(("limit_s", "share_s"), [(20, 20), (40, 30)])
def test_a_later_run_keeps_the_time_for_its_faults(limit_s, share_s) -> None:
    plan = planned(f"--faults default-6 --time-limit {limit_s}")
    assert plan.recipe.span_s == share_s


def test_each_named_scenario_is_a_test_and_the_named_faults_share_one() -> None:
    tests = listed("--faults second-term,kill,lost-tail,partition --time-limit 100")
    assert {name: played(plan_test(test.config)) for name, test in tests.items()} == {
        "second-term": ["second-term"], "lost-tail": ["lost-tail"], "random": [],
    }  # fmt: skip
    assert (tests["random"].config.faults, tests["random"].config.time_limit_s) == (("kill", "partition"), 100)
    assert [test.config.time_limit_s for test in listed("--faults restart,join --time-limit 6").values()] == [3, 3]


def test_scenarios_alone_are_repeated_only_until_a_given_time_limit() -> None:
    assert played(planned("--faults restart,join")) == ["restart", "join"]
    plan = planned("--faults restart,join --time-limit 6")
    assert played(plan) == ["restart", "join"] * 3
    assert [step.optional for step in plan.schedule.steps] == [False] * 2 + [True] * 4
    assert plan.has_only_scenarios


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--faults new-leader --nodes 2", "new-leader needs 3 nodes"),
        ("--faults join --system zookeeper", "join needs the hooks `members`"),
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


def test_a_scenario_takes_no_trigger() -> None:
    text = json.dumps({"steps": [{"when": {"term": 2}, "fault": {"fault": "restart"}}]})
    with pytest.raises(UsageError, match="step 1: restart is a scenario"):
        parse(text, where="s.json")


def test_an_unknown_fault_cannot_be_skipped():
    with pytest.raises(UsageError, match=r"--skip-faults: .*snapshots"):
        planned("--skip-faults kill,snapshots")
