"""Runs that play scenarios, on a cluster in this process: what they record, and what the verdict makes of it."""

import json
import textwrap
import threading
from dataclasses import replace

import pytest
from again import expect_same_verdict
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.analysis.scenario_results import describe_lack, results_of
from capsize.checker.liveness.limits import Limits
from capsize.config import RunConfig, SchedulePattern
from capsize.errors import DefiniteError, UsageError
from capsize.history import load_history
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis
from capsize.nemesis.faults import find
from capsize.report.stored_run import StoredRun
from capsize.report.summary import summarize
from capsize.test.clients.answer import Answer
from capsize.test.experiments.every_node import each_voter_leads
from capsize.test.plan.planner import CreatedCluster
from capsize.test.plan.setup import Setup
from capsize.test.runner import run
from capsize.test.scenarios import player
from capsize.test.scenarios.builtin import FUNCTIONS
from capsize.test.scenarios.session import Session

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


def play(tmp_path, world, body, **settings):
    file = tmp_path / "mine.py"
    file.write_text("def scenario(session):\n" + textwrap.indent(textwrap.dedent(body).strip(), "    ") + "\n")
    config = RunConfig(seed=7, system="fake_cluster:FakeSystem", nodes=3, faults=(f"{file}:scenario",), **settings)

    def place(plan, label):
        return CreatedCluster(cluster_of(world, plan.system), "fake")

    finished = run(config, tmp_path / "store", open_backend=place)
    return finished, list(Timeline.of(load_history(finished.folder / "history.jsonl")).faults.values())


def test_a_users_scenario_is_recorded_with_its_faults(tmp_path):
    body = """
        objects = session.objects(4).fill()
        session.restart("n2")
        session.reached(session.node("n2"), "restarted")
        objects.examine()
    """
    finished, (scenario, kill) = play(tmp_path, World(3), body)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert (scenario.step, scenario.landed, scenario.targets) == ("scenario", True, ("n2",))
    assert (kill.name, kill.within, kill.landed, kill.healed) == ("kill", "1", True, True)
    assert finished.verdict.figures["scenarios"]["reached"] == [scenario.name]
    assert len(json.loads((finished.folder / "schedule.json").read_text())["steps"]) == 1
    expect_same_verdict(finished.folder)


def test_a_scenario_waits_for_the_quiet_start(tmp_path):
    _, (scenario,) = play(tmp_path, World(3), "pass", pattern=SchedulePattern(quiet_start=1.6))
    assert scenario.start_ns >= 1.6e9


def test_the_checkers_judge_the_requests_of_a_scenario(tmp_path):
    world = World(3)
    world.bugs.add("lossy")
    body = """
        objects = session.objects(8)
        for _ in range(20):
            objects.change()
            objects.query()
    """
    expect_verdict(play(tmp_path, world, body)[0].verdict.valid, False)


def test_an_exception_names_its_line_heals_everything_and_keeps_the_history(tmp_path):
    body = """
        session.objects(2).fill()
        session.nemesis.strike("kill", on="n3")
        1 / 0
    """
    finished, (_, kill) = play(tmp_path, World(3), body)
    assert finished.verdict.valid == "unknown"
    (reason,) = finished.verdict.axes[Axis.HARNESS].because
    assert "ZeroDivisionError" in reason
    assert "(mine.py:4)" in reason
    assert kill.healed
    assert finished.verdict.figures["health"]["final_reads"]["answered"]


def test_a_second_try_with_a_weaker_fault_does_not_pass(tmp_path):
    body = """
        session.objects(4).fill().examine()
        session.require(session.eased(40.0) == 20.0, "no leader came")
    """
    (result,) = results_of(play(tmp_path, World(3), body)[0].verdict)
    assert result.outcome == "without-evidence"
    assert "a weaker fault" in describe_lack(result.lacks)


def test_a_named_scenario_that_is_not_reached_in_two_tries_leaves_no_verdict(tmp_path):
    body = """
        session.restart("n2")
        session.require(False, "no snapshot came")
    """
    finished, (scenario, *kills) = play(tmp_path, World(3), body)
    assert finished.verdict.valid == "unknown"
    assert not finished.verdict.anomalies
    assert len(kills) == 2
    assert finished.verdict.figures["scenarios"]["not_reached"] == {scenario.name: "no snapshot came"}


def test_a_system_that_prefers_another_leader_is_no_anomaly(tmp_path):
    finished, faults = play(tmp_path, World(3), 'session.lead("n3", election=True)')  # the first node always leads
    assert not finished.verdict.anomalies
    assert all("the system preferred n1" in fault.skipped for fault in faults if fault.name == "lead")
    assert finished.verdict.figures["scenarios"]["not_reached"]


def test_a_scenario_that_does_not_end_is_given_up(tmp_path):
    file, schedule = tmp_path / "endless.py", tmp_path / "schedule.json"
    file.write_text("def scenario(session):\n    session.sleep(600)\n")
    step = {"queue": "scenarios", "duration_s": 0.5, "fault": {"fault": f"{file}:scenario"}}
    schedule.write_text(json.dumps({"steps": [step]}))
    _, (scenario,) = play(tmp_path, World(3), "pass", schedule=str(schedule))
    assert "duration_s" in scenario.skipped


def test_a_fault_of_a_scenario_that_did_not_land_costs_only_that_scenario(tmp_path):
    world = World(3)
    world.bugs.add("leaky")
    body = """
        import contextlib
        session.objects(2).fill().examine()
        with contextlib.suppress(Exception), session.cut("n3"):
            pass
    """
    finished, (_, cut) = play(tmp_path, world, body)
    assert cut.landed is False
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_a_scenario_that_ignores_its_limit_is_left_behind_and_healed(tmp_path, monkeypatch):
    monkeypatch.setattr(player, "END_S", 0.2)
    world = World(3)
    world.released = threading.Event()
    file, schedule = tmp_path / "stuck.py", tmp_path / "schedule.json"
    body = 'session.nemesis.strike("kill", on="n3")\n    session.nodes[0].world.released.wait(20)'
    file.write_text(f"def scenario(session):\n    {body}\n")
    step = {"queue": "scenarios", "duration_s": 2, "fault": {"fault": f"{file}:scenario"}}
    schedule.write_text(json.dumps({"steps": [step]}))
    try:
        finished, (scenario, kill) = play(tmp_path, world, "pass", schedule=str(schedule))
    finally:
        world.released.set()
    assert finished.verdict.valid == "unknown"
    assert "did not end" in finished.verdict.figures["scenarios"]["not_reached"][scenario.name]
    assert kill.healed


def test_an_exception_beside_a_scenario_is_not_lost(tmp_path):
    body = """
        failed = session.beside(lambda: 1 / 0)
        session.until(failed.done, 20)
    """
    finished, _ = play(tmp_path, World(3), body)
    assert finished.verdict.valid == "unknown"
    assert "ZeroDivisionError" in finished.verdict.axes[Axis.HARNESS].because[0]


@pytest.mark.parametrize(
    "source",
    [
        "def scenario(session): yield",
        "async def scenario(session): pass",
        "async def scenario(session): yield",
        "import contextlib\n@contextlib.contextmanager\ndef scenario(session): yield",
    ],
)
def test_a_function_whose_body_a_call_does_not_run_is_no_scenario(tmp_path, source):
    (tmp_path / "lazy.py").write_text(source)
    with pytest.raises(UsageError, match="plain function"):
        find(f"{tmp_path / 'lazy.py'}:scenario")


@pytest.mark.parametrize("goes_on", [True, False])
def test_the_cluster_must_still_serve_after_the_last_elections(tmp_path, monkeypatch, goes_on):
    def lead(session, node):
        if node is not session.leader():
            if not goes_on:
                monkeypatch.setattr(session, "send", lambda op, via=None: Answer("fail"))
            session.require(False, "the system preferred n1")

    monkeypatch.setattr(Session, "lead", lead)
    monkeypatch.setattr("capsize.test.phases.ending.list_experiments", lambda _: [("elections", each_voter_leads)])
    verdict = play(tmp_path, World(3), "session.objects(40).fill()")[0].verdict
    assert verdict.figures["scenarios"]["every_node"].get("asked") == ["n1"], verdict.figures["scenarios"]
    expect_verdict(verdict.valid, goes_on or "unknown", verdict.axes)
    assert any("did not serve" in reason for reason in verdict.axes[Axis.COVERAGE].because) != goes_on


def test_the_time_limit_skips_no_scenario_of_a_schedule_that_leads_to_a_required_one(tmp_path):
    file, schedule = tmp_path / "slow.py", tmp_path / "schedule.json"
    file.write_text("def scenario(session):\n    session.objects(2).fill()\n    session.sleep(1.1)\n")
    step = {"queue": "scenarios", "nth": 0, "fault": {"fault": f"{file}:scenario"}}
    schedule.write_text(json.dumps({"steps": [{**step, "optional": each} for each in (True, True, False, True)]}))
    _, played = play(tmp_path, World(3), "pass", schedule=str(schedule), time_limit_s=1.0)
    assert [each.lines[0].fault_id for each in played if each.landed] == ["1", "2", "3"]


def test_a_missed_scenario_looks_for_a_bypass_of_the_proxy(tmp_path, monkeypatch):
    checks = []
    monkeypatch.setattr(player.RunningTest, "warn_if_bypassed", lambda session, check: checks.append(check))
    play(tmp_path, World(3), 'session.require(False, "no new leader was elected")')
    assert checks[-1] is player.connections_warning


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ('session.cut("n1")\nsession.sleep(0)', "mine.py:2: session.cut(…) does nothing without `with`"),
        ('session.nemesis.healing(session.nemesis.strike("kill"))', "mine.py:2: session.nemesis.healing(…) does"),
        ('kept = session.nemesis("kill")', "mine.py:2: session.nemesis(…) does nothing without `with`"),
        ('session.load()\nsession.require(False, "no load")', "mine.py:2: session.load(…)"),
        ('session.lead(["n1", "n2"])', "expected one node, but got n1 and n2 (mine.py:2)"),
        ("session.restart(3)", "3 is not a node"),
        ('session.nemesis.strike("kill", colour=1)', "unknown field of the fault kill 'colour'"),
        ('session.expect(lambda: False, "never")', "expect got a function"),
        ('session.require(lambda: False, "never")', "require got a function"),
        ("session.snapshot([])", "snapshot got no node (mine.py:2)"),
        ('import pytest\npytest.fail("no")', "raised Failed: no (mine.py:3)"),
    ],
)
def test_misuse_is_refused_with_its_line(tmp_path, body, message):
    verdict = play(tmp_path, World(3), body)[0].verdict
    assert verdict.valid == "unknown"
    assert message in verdict.axes[Axis.HARNESS].because[0]


def test_a_clock_fault_needs_nodes_that_were_started_for_it(tmp_path, monkeypatch):
    monkeypatch.setattr("fake_cluster.FakeBackend.capabilities", lambda self: frozenset({"processes", "clock"}))
    body = 'assert not session.can("clock-jump")\nsession.nemesis.strike("clock-jump")'
    finished, faults = play(tmp_path, World(3), body)
    assert "add clock-jump to --faults (mine.py:3)" in finished.verdict.axes[Axis.HARNESS].because[0]
    assert len(faults) == 1


def test_nodes_names_and_lists_of_both_are_accepted_and_so_are_a_faults_fields(tmp_path):
    body = """
        client = session.client(["n1"])
        client.write("sizes", [1, {"a": [2]}], within_s=5)
        result = client.read("sizes", within_s=5)
        assert result == [1, {"a": [2]}] and type(result) is list and type(result[1]) is dict
        assert session.others("n3", [session.node("n1")]) == [session.node("n2")]
        with session.nemesis("partition", on=session.others("n1", "n2"), shape="isolate", others=[session.node("n2")]):
            session.reached("n3", "was cut off")
        session.caught_up("n3", session.others("n3"))
    """
    finished, (_, cut) = play(tmp_path, World(3), body)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert (cut.targets, list(cut.plan["others"])) == (("n3",), ["n2"])


def test_a_failed_expectation_is_an_anomaly_with_its_line(tmp_path):
    body = """
        session.objects(2).fill()
        session.expect(True, "this one holds")
        session.expect(session.leader().name == "n2", "n2 does not lead")
        session.restart("n2")
    """
    finished, faults = play(tmp_path, World(3), body)
    (anomaly,) = finished.verdict.anomalies
    assert (finished.verdict.valid, anomaly.name) == (False, "expectation-failed")
    assert {"file": "mine.py", "line": 4, "message": "n2 does not lead"}.items() <= anomaly.details.items()
    assert len(faults) == 1
    assert json.loads((finished.folder / "history.jsonl").read_text().partition("\n")[0])["version"] == 9
    expect_same_verdict(finished.folder)


def test_the_screen_of_a_failed_expectation_has_the_faults_and_the_states_before_the_heal(tmp_path):
    body = """
        session.objects(2).fill()
        session.nemesis.strike("kill", on="n3")
        session.expect(False, "n2 does not lead", on="n2")
    """
    finished, _ = play(tmp_path, World(3), body)
    summary = summarize(StoredRun.read(finished.folder), folder=finished.folder)
    rows = [(row.kind, row.nodes, row.is_wrong) for row in summary.rows]
    assert rows.index(("fault", ("n3",), False)) < rows.index(("event", ("n2",), True))
    assert summary.states[0].startswith("n2 follower: term 1")
    assert summary.states[1].startswith("n1 leader: term 1")
    assert "n3: no status" in summary.states


def test_a_skipped_fault_is_injected_by_no_scenario(tmp_path):
    finished, (scenario,) = play(tmp_path, World(3), 'session.restart("n2")', skip_faults="kill")
    assert (finished.verdict.valid, scenario.skipped) == ("unknown", "--skip-faults names kill")


def test_no_scenario_arms_a_crash_point_if_that_is_skipped(tmp_path):
    body = 'with session.arm("n2", "after rename *"): pass'
    _, (scenario,) = play(tmp_path, World(3), body, skip_faults="crash-point")
    assert scenario.skipped == "--skip-faults names crash-point"


def test_a_built_in_scenario_may_inject_only_what_its_row_declares_or_the_adapter_allows(tmp_path, monkeypatch):
    def second_term(session):
        session.nemesis.heal(session.nemesis.strike("pause-process", on="n3"))
        session.restart("n3")

    monkeypatch.setitem(FUNCTIONS, "second-term", second_term)
    monkeypatch.setattr(FakeSystem, "default_faults", [("pause-process",)])
    config = RunConfig(seed=7, system="fake_cluster:FakeSystem", nodes=3, faults=("second-term",))
    world = World(3)
    finished = run(
        config,
        tmp_path,
        Setup(is_chosen=True),
        open_backend=lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "fake"),
    )
    faults = Timeline.of(load_history(finished.folder / "history.jsonl")).faults.values()
    assert {each.name for each in faults if each.step is None} == {"pause-process"}
    assert next(iter(faults)).skipped == "kill: default_faults has no fault like kill"


def test_a_target_that_a_users_scenario_ignores_is_refused(tmp_path):
    (tmp_path / "aimed.py").write_text("def scenario(session):\n    session.objects(2).fill()\n")
    step = {"fault": {"fault": f"{tmp_path / 'aimed.py'}:scenario", "target": "n2"}}
    (tmp_path / "schedule.json").write_text(json.dumps({"steps": [step]}))
    finished, _ = play(tmp_path, World(3), "pass", schedule=str(tmp_path / "schedule.json"))
    assert "its step has a target" in finished.verdict.axes[Axis.HARNESS].because[0]


@pytest.mark.parametrize(("between", "valid"), [("pass", "unknown"), ("objects.change()", True)])
def test_a_leader_must_not_keep_refusing_a_query_unless_its_object_may_have_changed(
    tmp_path, monkeypatch, between, valid
):
    world, apply = World(3), FakeClient._apply

    def refusing(client, op):
        if op.f == "read" and op.key == getattr(world, "unreadable", None):
            raise DefiniteError("cannot decode the value")
        return apply(client, op)

    monkeypatch.setattr(FakeClient, "_apply", refusing)
    monkeypatch.setattr(Limits, "node_s", 0.5)
    body = f"""
        objects = session.objects(2).fill()
        objects.query()
        {between}
        session.nodes[0].world.unreadable = objects.keys[0]
        session.examine("n1", objects)
    """
    verdict = play(tmp_path, world, body)[0].verdict
    expect_verdict(verdict.valid, valid, verdict.axes)
    assert any("refused read of 2000000" in each for each in verdict.axes[Axis.COVERAGE].because) == (valid is not True)


def test_a_node_that_stays_behind_is_judged_at_once_and_then_made_to_vote(tmp_path, monkeypatch):
    world, status = World(3), FakeSystem.status

    def with_index(system, node):
        is_stuck = node.name == "n3" and "partition" in world.bugs
        world.stuck_at = world.stuck_at if is_stuck else world.writes if node.name == "n3" else world.stuck_at
        if world.drops["n2"]:  # the vote repairs it, so the end of the run sees nothing
            world.bugs.discard("partition")
        return replace(status(system, node), applied_index=1 + (world.stuck_at if is_stuck else world.writes))

    world.stuck_at = 0
    monkeypatch.setattr(FakeSystem, "status", with_index)
    body = """
        session.nodes[0].world.bugs.add("partition")
        session.objects(2).fill()
        session.caught_up("n3")
    """
    finished, (scenario, cut) = play(tmp_path, world, body, recovery_timeout_s=1.0)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert [(each.name, each.facts.nodes) for each in finished.verdict.anomalies] == [("replica-left-behind", ("n3",))]
    assert (scenario.skipped, cut.targets) == ("n3 did not catch up", ("n1",))
