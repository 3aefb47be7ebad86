"""Runs that play scenarios, on a cluster in this process: what they record, and what the verdict makes of it."""

from __future__ import annotations

import json
import textwrap
import threading

import pytest
from again import expect_same_verdict
from fake_cluster import World, cluster_of
from retry import expect_verdict

from capsize.config import RunConfig, SchedulePattern
from capsize.errors import UsageError
from capsize.history import load_history
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis
from capsize.nemesis.faults import find
from capsize.run.clients.lanes import Answer
from capsize.run.phases.ending import Ending
from capsize.run.plan.planner import CreatedCluster
from capsize.run.runner import run
from capsize.run.scenarios import player
from capsize.run.scenarios.session import Session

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


def test_aim_lets_requests_collide_and_says_what_it_cannot_play(tmp_path):
    finished, faults = play(tmp_path, World(3), "pass", aim="collision:cas,upgrade", time_limit_s=1)
    assert [fault.lines[0].fault_id for fault in faults] == ["1"]
    timeline = Timeline.of(load_history(finished.folder / "history.jsonl"))
    assert set(scripted_objects(timeline).values()) == {"collision:cas"}
    (note,) = json.loads((finished.folder / "run.json").read_text())["notes"]
    assert note.startswith("--aim upgrade was not played")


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

    def look_at_every_node(ending):
        ending._session.clients.resume_probes()
        ending._scenarios.look_at_every_node()

    monkeypatch.setattr(Session, "lead", lead)
    monkeypatch.setattr(Ending, "_look_at_every_node", look_at_every_node)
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
    monkeypatch.setattr(player.ClusterRun, "warn_if_bypassed", lambda session, check: checks.append(check))
    play(tmp_path, World(3), 'session.require(False, "no new leader was elected")')
    assert checks[-1] is player.connections_warning
