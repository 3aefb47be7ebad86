"""Liveness mode and the last requests, in whole runs on a cluster in this process."""

import dataclasses
import json
import os
import signal
import time

import pytest
from again import expect_same_verdict
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.checker.liveness import after_heal, limits
from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.errors import DefiniteError, NotLeader
from capsize.history import load_history
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.test.liveness import write_probes
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run

pytestmark = [pytest.mark.realtime, pytest.mark.slow]
KILL = {"at_s": 0.5, "duration_s": 0.8, "fault": {"fault": "kill", "target": ["n3"]}}


@pytest.fixture(autouse=True)
def short_limits(monkeypatch):
    monkeypatch.setattr(limits, "MIN_LIMIT_S", 1.2)
    monkeypatch.setattr(after_heal, "STILL_S", 1.0)
    monkeypatch.setattr(write_probes, "VITALS_PAUSE_S", 0.2)
    monkeypatch.setattr(FakeSystem, "election_s", 0.1, raising=False)
    monkeypatch.setattr(FakeSystem, "start_timeout_s", 1.0, raising=False)
    monkeypatch.setattr(write_probes, "DEFAULT_START_S", 1.0)


@pytest.fixture
def execute(tmp_path, monkeypatch):
    """Return a function that runs `KILL`; `refusal(world, node, op)` returns the error of a request, or None."""

    def execute(refusal, steps=(KILL,)):
        world, invoke = World(3), FakeClient.invoke

        def refusing(client, op):
            if error := refusal(world, client.name, op):
                raise error
            return invoke(client, op)

        monkeypatch.setattr(FakeClient, "invoke", refusing)
        (tmp_path / "schedule.json").write_text(json.dumps({"steps": list(steps)}))
        config = RunConfig(
            seed=7, system="fake_cluster:FakeSystem", nodes=3, schedule=str(tmp_path / "schedule.json"),
            time_limit_s=1.6, recovery_timeout_s=1.5, rate=200.0,
        )  # fmt: skip

        def place(plan, label):
            return CreatedCluster(cluster_of(world, plan.system, ("processes", "network")), "fake")

        finished = run(config, tmp_path / "store", open_backend=place)
        return finished, Timeline.of(load_history(finished.folder / "history.jsonl"))

    return execute


def was_killed(world):
    return "kill n3" in world.orders


def outcomes(timeline):
    return [line.value["outcome"] for line in timeline.lines("liveness-mode")]


def stalls(finished):
    return [(anomaly.name, anomaly.details["nodes"]) for anomaly in finished.verdict.anomalies]


def test_a_sound_run_never_enters_liveness_mode_and_serves_every_duty_in_the_end(execute):
    finished, timeline = execute(lambda world, node, op: None)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    (duties,) = timeline.lines("duties")
    assert (duties.value["left"], timeline.lines("unserved")) == (0, [])
    keys = set(load_history(finished.folder / "history.jsonl").keys()) - scripted_objects(timeline).keys()
    assert duties.value["owed"] > len(keys)
    assert timeline.lines("catch-up")[0].value["behind"] == {}


def test_a_short_fault_is_held_until_the_stall_is_proved_and_no_other_begins(execute):
    later = {**KILL, "at_s": 1.4, "fault": {"fault": "kill", "target": ["n1"]}}
    finished, timeline = execute(lambda world, *_: not world.alive["n3"] and DefiniteError("wait"), [KILL, later])
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert (stalls(finished), outcomes(timeline)) == ([("majority-stalled", ["n1", "n2"])], ["stalled"])
    (fault,) = timeline.landed()
    assert fault.end_ns > timeline.lines("liveness-mode")[0].time_ns
    expect_same_verdict(finished.folder)


def test_a_slow_majority_keeps_its_fault_until_it_serves_and_gets_a_note(execute, monkeypatch):
    monkeypatch.setattr(FakeSystem, "election_s", 0.5)
    monkeypatch.setattr(limits.Limits, "cluster_s", 600.0)
    probes = []

    def refusal(world, node, op):
        probes.extend([node] if op.key == "capsize-ready" and was_killed(world) else [])
        return was_killed(world) and len(probes) < 5 and DefiniteError("electing")

    finished, timeline = execute(refusal)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert outcomes(timeline)[0] == "served"
    assert timeline.landed()[0].end_ns > timeline.lines("liveness-mode")[0].time_ns
    assert finished.verdict.figures["progress"]["stalls"][0]["name"] == "majority-stalled"


@pytest.mark.parametrize(
    ("error", "expected"),
    [(DefiniteError("not the leader"), {"node-stalled"}), (NotLeader("no leader is known"), set())],
    ids=["wording", "field"],
)
def test_only_the_field_excuses_a_node_that_has_served_as_a_follower(execute, error, expected):
    finished, _ = execute(lambda world, node, op: was_killed(world) and node == "n2" and op.f != "read" and error)
    expect_verdict(finished.verdict.valid, not expected, finished.verdict.axes)
    assert {name for name, nodes in stalls(finished) if nodes == ["n2"]} == expected


def test_reads_that_stay_refused_beside_writes_are_a_stall(execute):
    finished, _ = execute(lambda world, node, op: not world.alive["n3"] and op.f == "read" and DefiniteError("no"))
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert stalls(finished) == [("reads-stalled", ["n1", "n2"])]


def test_a_key_that_stays_unwritable_is_a_stall(execute):
    finished, _ = execute(lambda world, _, op: was_killed(world) and op.key == 1 and op.f != "read" and DefiniteError())
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert [(each.name, each.details["stall"]["key"]) for each in finished.verdict.anomalies] == [("key-stalled", 1)]


@pytest.mark.parametrize(
    ("broken", "name"),
    [
        ({"f": "cas"}, "operation-stalled"),
        ({"f": "cas", "node": "n2"}, "node-stalled"),
        ({"f": "read", "node": "n2", "key": 1}, "reads-stalled"),
    ],
    ids=["kind", "kind on a node", "key on a node"],
)
def test_no_other_success_clears_a_duty(execute, monkeypatch, broken, name):
    monkeypatch.setattr("capsize.test.clients.final_reads.REFUSED_ENOUGH", 2)
    served = []

    def refusal(world, node, op):
        if not broken.items() <= {"f": op.f, "node": node, "key": op.key}.items():
            return None
        if served and was_killed(world):
            return DefiniteError("internal error")
        served.append(op)
        return None

    finished, _ = execute(refusal)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    (anomaly,) = finished.verdict.anomalies
    stall = anomaly.details["stall"]
    assert (anomaly.name, stall["operation"], stall.get("key")) == (name, broken["f"], broken.get("key"))
    expect_same_verdict(finished.folder)


def test_a_client_may_report_a_cas_that_does_not_match_as_failed(execute):
    finished, _ = execute(
        lambda world, _, op: op.f == "cas" and world.values.get(op.key) != op.value[0] and DefiniteError()
    )
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_answers_that_only_a_patient_probe_waits_for_are_no_stall(execute, monkeypatch):
    monkeypatch.setattr(limits.Limits, "cluster_s", 30.0)
    invoke = FakeClient.invoke

    def slow(client, op):
        if not client.world.alive["n3"] and op.f != "read":
            if client.timeout_s < 30:
                raise TimeoutError
            time.sleep(write_probes.PROBE_TIMEOUT_S + 0.2)
        return invoke(client, op)

    monkeypatch.setattr(FakeClient, "invoke", slow)
    finished, _ = execute(lambda *_: None, [{**KILL, "duration_s": 0.7}])
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert finished.verdict.figures["progress"]["slowest_probe_s"] > write_probes.PROBE_TIMEOUT_S


def test_a_cluster_that_stops_after_its_last_write_is_no_stall_of_a_key(execute):
    def refusal(world, node, op):
        is_over = any(key == "capsize-ready" for key in served)
        if was_killed(world) and op.f != "read":
            served.append(op.key)
        return is_over and op.f != "read" and DefiniteError("stuck")

    served = []
    finished, timeline = execute(refusal)
    assert timeline.lines("unserved")
    assert finished.verdict.valid is not True
    assert "key-stalled" not in [each.name for each in finished.verdict.anomalies]


@pytest.mark.parametrize("answers", [[], [10, 10, None]], ids=["no status", "misses polls"])
def test_a_follower_that_is_lost_for_good_is_named_although_only_leaders_serve(execute, monkeypatch, answers):
    status, polls = FakeSystem.status, []

    def stuck(system, node):
        answer, index = status(system, node), 900
        if node.name == "n3" and was_killed(system.world):
            polls.append(node)
            index = answers[len(polls) % len(answers)] if answers else None
        if index is None:
            raise DefiniteError("uninitialized")
        return dataclasses.replace(answer, applied_index=index)

    monkeypatch.setattr(FakeSystem, "status", stuck)
    finished, _ = execute(lambda world, node, op: node != "n1" and DefiniteError("error 7"))
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert stalls(finished) == [("replica-left-behind", ["n3"])]


def test_ctrl_c_ends_liveness_mode_and_heals(execute, monkeypatch):
    monkeypatch.setattr(limits.Limits, "cluster_s", 600.0)
    probes = []

    def refusal(world, node, op):
        if op.key == "capsize-ready" and node == "n1" and was_killed(world):
            probes.append(node)
            if len(probes) == 2:
                os.kill(os.getpid(), signal.SIGINT)
        return was_killed(world) and DefiniteError("wait")

    finished, timeline = execute(refusal)
    assert (finished.interrupted, finished.verdict.valid, outcomes(timeline)) == ("SIGINT", "unknown", ["undecided"])
    assert [fault.healed for fault in timeline.faults.values()] == [True]


def test_a_system_that_declares_nothing_gets_generous_limits_which_a_slow_start_lengthens(monkeypatch):
    methods = dict.fromkeys(("install", "command", "client"), lambda *_: None)
    plain, declaring = type("Plain", (System,), methods)(), type("Own", (System,), {**methods, "election_s": 3.0})()
    chosen = [write_probes.choose_limits(*given) for given in [(plain, 30, 1), (plain, 30, 60), (declaring, 30, 60)]]
    assert [(each.cluster_s, each.node_s) for each in chosen] == [(90, 30), (180, 30), (9, 9)]
