"""A valid run says what it did not test: what is possible there, fair, and did not happen."""

import json
import re
from pathlib import Path

import pytest
from fake_cluster import World, cluster_of
from mentions import mentions
from retry import expect_verdict

from capsize.analysis.coverage_gaps import (
    find_common_gaps,
    find_untested,
    has_unverified_snapshots,
    power_loss_hit_majority,
)
from capsize.cluster.system import RareState
from capsize.config import DEFAULT, RunConfig
from capsize.errors import Refused
from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.nemesis.trigger import BecomesLeader
from capsize.report import text
from capsize.report.github_summary import markdown
from capsize.report.html.page import render
from capsize.report.text import untested_lines
from capsize.run.campaign import matrix
from capsize.test.plan.planner import (
    CreatedCluster,
    TestPlan,
    check_backend,
    plan_for_backend,
    plan_test,
)
from capsize.test.plan.rare_states import find_unreached
from capsize.test.runner import Finished, run

SYSTEM = "fake_cluster:FakeSystem"


def execute(tmp_path: Path, world: World, *faults: str, able: tuple[str, ...]) -> Finished:
    def place(plan: TestPlan, label: str) -> CreatedCluster:
        cluster = cluster_of(world, plan.system, able)
        check_backend(plan, cluster.backend)
        return CreatedCluster(cluster, "fake: this is a test")

    config = RunConfig(seed=7, system=SYSTEM, time_limit_s=2.0, faults=faults, timeout_s=0.5)
    return run(config, tmp_path / "store", open_backend=place)


@pytest.mark.realtime
def test_a_valid_run_says_everywhere_what_it_did_not_test(tmp_path: Path) -> None:
    finished = execute(tmp_path, World(), "kill", able=("processes", "network", "power"))
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    command = f"capsize run --system {SYSTEM} --faults partition,power-loss,pause-process"
    more = "--time-limit 18 --timeout 0.5 --mix turns"
    note = finished.verdict.figures["untested"]["note"]
    assert mentions(note.split(";")[0], "not tested", "cut links", "power loss", "most nodes", "paused processes")
    assert len(note.split(";")[0].split(",")) == 3
    assert "3 faults (the adapter lacks the hooks members, add_member and remove_member)" in note
    assert note.endswith(f" · {command} {more}")
    assert finished.verdict.figures["untested"]["brief"].endswith("faults that need more hooks")
    assert "not tested: cut links" in text.render(
        finished.verdict, workload="", seed=7, report=finished.report, repeat=""
    )
    screen = render(finished.folder).partition("</header>")[0]
    assert "<dt>Not tested</dt><dd>cut links" in screen
    assert f">{command} {more}</code>" in screen
    assert note in json.dumps(finished.verdict.to_json(), ensure_ascii=False)
    assert mentions(markdown([], title="", note=note), "not tested", "cut links", "power loss")


@pytest.mark.realtime
def test_only_valid_runs_have_the_note(tmp_path: Path) -> None:
    world = World()
    world.bugs.add("blind")
    verdict = execute(tmp_path, world, able=("processes",)).verdict
    assert verdict.valid is not True
    assert verdict.figures["untested"]["faults"] == ["kill", "pause-process"]
    assert untested_lines(verdict) == []


@pytest.mark.slow
@pytest.mark.realtime
def test_several_runs_did_not_test_what_none_of_them_tested(tmp_path: Path) -> None:
    able = ("processes", "network")
    runs = [execute(tmp_path, World(), fault, able=able) for fault in ("kill", "partition")]
    verdicts = [finished.verdict for finished in runs]
    for verdict in verdicts:
        expect_verdict(verdict.valid, True, verdict.axes)
    assert "not tested: paused processes; 3 faults (the adapter" in str(find_common_gaps(verdicts, runs[0].config))


def test_the_runs_of_a_campaign_take_turns_with_the_default_faults() -> None:
    base = RunConfig(seed=1, system=SYSTEM)
    configs = matrix(base, systems=[SYSTEM], workloads=["register"], faults=[(DEFAULT,)], runs=8)

    def struck(config: RunConfig, *able: str) -> tuple[str, ...]:
        plan = plan_test(config)
        return plan_for_backend(plan, cluster_of(World(), plan.system, able).backend).fault_names

    everything = ("processes", "network", "disks", "power", "clock", "shape")
    chosen = [struck(config, *everything) for config in configs]
    first = ("partition", "kill-leader", "pause-disk", "kill-again", "pause-process", "partition:long")
    assert chosen[0] == chosen[7] == first
    assert "power-loss" in chosen[1]
    assert len(set(chosen[:7])) == 7
    assert struck(configs[1], "processes")[0] == "kill-all", "the next one of a group if the first is impossible"
    assert struck(configs[3], "network") == ("partition", "partition:long"), "the first set replaces an impossible one"
    with pytest.raises(Refused, match="no default fault is possible"):
        struck(configs[3])


def test_named_faults_strike_in_every_run_of_a_campaign() -> None:
    configs = matrix(
        RunConfig(seed=1, system=SYSTEM), systems=[SYSTEM], workloads=["register"], faults=[("kill",)], runs=3
    )
    assert {config.faults for config in configs} == {("kill",)}


def test_a_valid_run_says_that_no_client_read_from_a_replaced_leader() -> None:
    run = {"config": RunConfig(seed=7).to_json(), "possible": ["partition", "isolate-leader"]}
    figures = find_untested(run, ["partition"], replaced=False).figures
    command = "capsize run --system raft --faults isolate-leader"
    assert figures["note"].endswith(f" · {command}")
    assert mentions(figures["note"].split(" · ")[0], "not tested", "reads", "leader", "replaced")
    assert not find_untested(run, ["partition"], replaced=True).figures
    assert find_untested(run, ["kill"], replaced=False).figures["faults"] == ["partition"], "any cut link comes first"


def test_every_leader_that_is_cut_off_stays_so_until_another_one_leads() -> None:
    plan = plan_test(RunConfig(seed=7, system=SYSTEM, faults=("partition", "isolate-leader", "halves")))
    alone = [step for step in plan.schedule.steps if step.fault.target in ("leader", "leader-minority")]
    assert {step.fault.target for step in alone if step.kind == "partition"} == {"leader", "leader-minority"}
    assert "isolate-leader" in {step.kind for step in alone}
    assert all(isinstance(step.until, BecomesLeader) and step.duration_s > 3 for step in alone)
    assert not any(step.until for step in plan.schedule.steps if step not in alone)


def test_a_power_loss_that_spared_a_majority_proves_nothing_about_syncing() -> None:
    losses = [
        ActiveFault("power-loss", nodes, 0, 1, facts=fault_facts("power-loss"))
        for nodes in (("n1", "n2"), ("n1", "n2", "n3"))
    ]
    assert not power_loss_hit_majority(losses[:1], 5)
    assert power_loss_hit_majority(losses, 5)
    facts = {"possible": ["power-loss"], "config": {"seed": 7}}
    assert find_untested(facts, ["power-loss"], majority_lost_power=False).figures["faults"] == ["power-loss"]
    assert find_untested(facts, ["power-loss"], majority_lost_power=True).figures == {}


STATES = {
    "no follower installed a snapshot": RareState(r"installed \d+", {"snapshots": "20"}, ("kill",)),
    "no log was compacted": RareState("compacted", {"snapshots": "20"}),
    "no lease expired": RareState('"expired": true', faults=("pause-process",), workload="lock"),
}


def wrote(folder: Path, name: str, text: str) -> None:
    path = folder / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_the_files_of_a_run_show_which_rare_states_it_reached(tmp_path: Path) -> None:
    wrote(tmp_path, "nodes/n1/node.log", "")
    wrote(tmp_path, "nodes/n2/node.log", "elected\ninstalled a snapshot\n")
    wrote(tmp_path, "history.jsonl", "{}")
    assert list(find_unreached(STATES, tmp_path)) == list(STATES)
    wrote(tmp_path, "nodes/n1/node.log", "elected\ninstalled 17\n")
    wrote(tmp_path, "history.jsonl", '{"meta": {"expired": true}}')
    left = find_unreached(STATES, tmp_path)
    assert left == {"no log was compacted": {"options": {"snapshots": "20"}, "faults": (), "workload": ""}}


def test_a_valid_run_names_states_first_and_three_things_at_most(tmp_path: Path) -> None:
    wrote(tmp_path, "history.jsonl", "{}")
    possible = ["kill", "power-loss", "loss"]
    run = {"config": RunConfig(seed=7).to_json(), "possible": possible, "unreached": find_unreached(STATES, tmp_path)}
    command = "capsize run --system raft --faults kill --opt snapshots=20"
    missing, suggested = find_untested(run, []).figures["note"].split(" · ")
    assert mentions(missing, "not tested", "snapshot", "compacted", "killed nodes")
    assert (len(re.split("[;,]", missing)), suggested) == (3, command)
    del run["unreached"]["no log was compacted"]
    missing, _ = find_untested(run, []).figures["note"].split(" · ")
    assert mentions(missing, "snapshot", "killed nodes", "power loss", "most nodes")
    assert "lease" not in missing, "an expired lease needs another workload, so another command"
    assert len(re.split("[;,]", missing)) == 3
    del run["unreached"]["no follower installed a snapshot"]
    missing, suggested = find_untested(run, ["kill", "power-loss", "loss"]).figures["note"].split(" · ")
    assert mentions(missing, "not tested", "no lease expired")
    assert len(re.split("[;,]", missing)) == 1
    assert suggested == "capsize run --system raft --workload lock --faults pause-process"


def test_a_campaign_names_only_states_that_none_of_its_runs_reached(tmp_path: Path) -> None:
    wrote(tmp_path, "history.jsonl", "{}")
    all_left = find_unreached(STATES, tmp_path)

    def verdict(*left: str, valid: bool = True) -> Verdict:
        figures = find_untested(
            {"config": {"seed": 7}, "unreached": {name: all_left[name] for name in left}}, []
        ).figures
        return Verdict("run", {Axis.SAFETY: Finding(valid)}, figures={"untested": figures} if figures else {})

    both = [verdict(*list(STATES)[:2]), verdict(*list(STATES)[1:])]
    assert str(find_common_gaps(both, RunConfig(seed=7))).startswith("not tested: no log was compacted · ")
    assert find_common_gaps([*both, verdict()], RunConfig(seed=7)) is None
    assert find_common_gaps([*both, verdict(*STATES, valid=False)], RunConfig(seed=7)) is None


def test_hooks_that_a_users_adapter_could_add_are_named_with_their_faults() -> None:
    hooks = [{"hooks": ["snapshot"], "faults": ["snapshot", "kill-after-snapshot"]}]
    verdict = find_untested({"config": RunConfig(seed=7).to_json(), "missing_hooks": hooks}, [])
    assert verdict.figures["note"] == "not tested: 2 faults (the adapter lacks the hook snapshot)"


@pytest.mark.parametrize(("bases", "unverified"), [([None, None], True), ([None, 40], False), ([], False)])
def test_a_snapshot_without_a_base_index_is_not_verified(bases: list[int | None], unverified: bool) -> None:
    probe = {"phase": "probe", "landed": True, "targets": ["n1"], "kind": "snapshot"}
    timeline = Timeline(
        {"process": "nemesis", "f": "snapshot", "time_ns": 1, "value": {**probe, "id": number, "detail": detail}}
        for number, detail in enumerate({"base_after": {"n1": base}} for base in bases)
    )
    assert has_unverified_snapshots(timeline.faults.values()) is unverified
    figures = find_untested(
        {"config": RunConfig(seed=7).to_json(), "missing_hooks": []}, [], unverified=unverified
    ).figures
    assert ("whether a snapshot was taken (add base_index" in figures.get("note", "")) is unverified


def test_the_commands_of_a_note_are_fields_of_their_own() -> None:
    run = {"config": RunConfig(seed=7).to_json(), "possible": ["kill"], "library": "capsize simulate"}
    figures = find_untested(run, []).figures
    commands = [each["command"] for each in figures["commands"]]
    assert commands == ["capsize run --system raft --faults kill", "capsize simulate"]
    assert "killed nodes" in figures["summary"]
    assert "capsize" not in figures["summary"]
