"""A short hunt meets every family of faults, gives few kinds many chances, and leaves out what cannot work."""

import copy
import json
import pickle
from collections import Counter
from pathlib import Path

import pytest
from generated_tests import generator_of, plan_of, swarm
from scripted_tests import ScriptedTests
from variants import long_except

from capsize.cluster.loading.find import installed_systems
from capsize.errors import Refused
from capsize.history import store
from capsize.nemesis.families import family_of
from capsize.nemesis.scenario import SCENARIOS, Scenario
from capsize.run.generator.scenario_tests import ScenarioTests
from capsize.run.generator.tried import MAX_MISSES, Tried
from capsize.run.generator.turns import RETRY_EVERY, ROUND, TestGenerator
from capsize.run.playing import PlayTest
from capsize.run.test import Test
from capsize.test.plan.fairness import explain_unfair
from capsize.test.plan.planner import plan_test


def generate(generator: TestGenerator, number: int, tried: Tried | None = None, round_: int = 0) -> list[Test]:
    return [generator.test(7, round_ * ROUND + n, tried or Tried()) for n in range(number)]


def without_scenarios(generator: TestGenerator) -> TestGenerator:
    other = copy.copy(generator)
    other.scenarios = ScenarioTests(generator.space, {}, {})
    return other


def kinds_of(*tests: Test) -> Counter[str]:
    return Counter(step.kind for test in tests for step in test.schedule.steps)


def scenarios_of(test: Test) -> list[tuple[str, str]]:
    return [(step.kind, step.fault.target) for step in test.schedule.steps if isinstance(step.fault, Scenario)]


@pytest.mark.slow
def test_five_of_eight_tests_play_generated_scenarios_and_one_those_of_a_default_run() -> None:
    first, written, *others = generate(generator_of(workload="bank,kv"), 8)
    assert [bool(scenarios_of(test)) for test in others] == [True, False, True, True, False, True]
    assert all(step.optional and step.fault.parts for step in first.schedule.steps)
    assert all(step.optional and step.kind in SCENARIOS for step in written.schedule.steps)
    assert [target for _, target in scenarios_of(written)] == ["one", "recovered"] * 5
    assert len(kinds_of(written)) == 10
    assert first.config.workload == written.config.workload == "kv"
    assert all(map(scenarios_of, generate(generator_of(workload="bank"), 2)))


@pytest.mark.slow
def test_a_hunt_plays_only_the_scenarios_that_are_named_and_work() -> None:
    generator = generator_of(faults=("restart", "second-term"))
    assert {"register", "kv"} <= set(generator.space.workloads) - {"bank"} == set(generator.space.workloads)
    assert set(kinds_of(*generate(generator, 2))) == {"restart", "second-term"}
    (test,) = generate(generator, 1, Tried(left_out_faults={"restart": "why"}))
    assert test.schedule.steps[0].optional is False
    assert set(kinds_of(test)) == {"second-term"}
    mixed = generate(generator_of(faults=("restart", "kill"), workload="register"), 2)
    assert [set(kinds_of(test)) for test in mixed] == [{"kill"}, {"restart"}]
    generator = generator_of(faults=("leader/cut/members/large/plain/leads",))
    assert (generator.space.workloads, min(generator.space.sizes)) == (("large",), 4)
    with pytest.raises(Refused, match="needs the workload large"):
        generator_of(faults=("leader/cut/commands/large/plain/leads",), workload="register,large")


def test_a_worker_loads_a_users_scenario_by_its_name(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("def tour(session): ...\n")
    (test,) = generate(generator_of(faults=(f"{tmp_path}/mine.py:tour",), workload="bank"), 1)
    steps = pickle.loads(pickle.dumps(test)).schedule.steps
    assert {type(step.fault).function.__name__ for step in steps} == {"tour"}
    assert pickle.loads(pickle.dumps(built_in := SCENARIOS["restart:power"]("n2"))) == built_in


@pytest.mark.slow
def test_nine_tests_with_faults_meet_every_family_with_few_kinds_each() -> None:
    generator = without_scenarios(generator_of())
    first = generate(generator, 9)
    assert set(map(family_of, kinds_of(*first))) == {"long outages", *map(family_of, generator.space.faults)}
    for kinds in map(kinds_of, first):
        assert len(kinds) <= 6
        assert kinds.total() >= 2 * len(kinds)
    assert all(len({getattr(test.config, name) for test in first}) > 1 for name in ("workload", "nodes", "rate"))


def test_what_does_not_work_is_left_out_and_tried_again_much_later() -> None:
    generator = generator_of(faults=("halves", "snapshot"), workload="register,lock", nodes=3)
    tried = Tried(left_out_faults={"snapshot": "why"}, left_out_workloads={"lock": "why"})
    for round_ in (0, 1):
        early = generate(generator, 4, tried, round_)
        assert set(kinds_of(*early)) == {"halves"}
        assert {(test.config.workload, test.config.nodes) for test in early} == {("register", 3)}
    assert "snapshot" in kinds_of(*generate(generator, 4, tried, RETRY_EVERY - 1))


@pytest.mark.slow
@pytest.mark.parametrize("system", long_except(sorted(installed_systems()), ("raft", "nats")))
def test_a_run_refuses_none_of_these_generate(system: str, tmp_path: Path) -> None:
    generator = generator_of(system)
    for test in (*generate(generator, 3), *generate(without_scenarios(generator), 9), *swarm(generator.space, 6)):
        plan = plan_of(test, tmp_path)
        assert not [step for step in plan.schedule.steps if explain_unfair(step.fault, plan.system)]


def stored_run(folder: Path, landed: list[bool], outcomes: dict[str, dict[str, int]]) -> Path:
    values = [
        {"id": number, "kind": "snapshot", "targets": ["n1"], "phase": phase, "landed": has_landed}
        for number, has_landed in enumerate(landed, start=1)
        for phase in ("intend", "probe")
    ]
    events = [{"time_ns": 1, "process": "nemesis", "type": "info", "f": "snapshot", "value": each} for each in values]
    (folder / store.HISTORY).write_text("".join(json.dumps(event) + "\n" for event in events))
    store.write_json(folder / store.VERDICT, {"figures": {"health": {"operations": 50, "outcomes": outcomes}}})
    return folder


def test_a_fault_that_never_lands_is_named_once_and_one_that_did_stays(tmp_path: Path) -> None:
    tried, misses = Tried(), [False] * MAX_MISSES
    (sentence,) = tried.add(stored_run(tmp_path, misses, {}), "register")
    assert sentence.startswith("snapshot: ")
    assert not tried.add(tmp_path, "register")
    assert not tried.add(stored_run(tmp_path, [True, *misses], {}), "register")
    assert not tried.left_out_faults
    assert tried.summary() == [
        ("load", "150 operations; tests: register 3"),
        ("faults", "1 landed, of 1 kind: snapshots 1"),
    ]


def test_a_workload_is_left_out_only_if_it_never_worked(tmp_path: Path) -> None:
    tried = Tried()
    tried.add(stored_run(tmp_path, [], {"add": {"ok": 1, "fail": 49}}), "set")
    for workload in ("set", "queue", "set", "queue"):
        tried.add(stored_run(tmp_path, [], {"add": {"fail": 50}}), workload)
    assert list(tried.left_out_workloads) == ["queue"]


@pytest.mark.parametrize(("workload", "stops"), [("register", True), ("bank", False)])
def test_a_generated_test_follows_its_schedule_and_stops_early_if_its_workload_can(
    tmp_path, monkeypatch, workload, stops
):
    scripted = ScriptedTests(monkeypatch)
    (test,) = generate(generator_of(faults=("kill",), workload=workload), 1)
    assert PlayTest(tmp_path).execute(test).valid is True
    plan = plan_test(scripted.tries["kill"][0]["config"])
    assert (plan.schedule.to_text(), plan.config.stop_at_anomaly) == (test.schedule.to_text(), stops)


@pytest.mark.fuse
def test_a_continued_hunt_hands_on_its_crash_points_and_repeats_the_fault_that_led_to_one() -> None:
    generator, tried = (
        generator_of(faults=("crash-point", "kill", "halves", "stop"), workload="register", nodes=3),
        Tried(),
    )
    assert set(kinds_of(*generate(generator, 1, tried))) == {"crash-point", "kill"}
    tried.crash_points.seen["write log"] = 100
    tried.crash_points.add_operation("rename snapshot.tmp", "halves")
    (test,) = generate(generator, 1, Tried.from_json(json.loads(json.dumps(tried.to_json()))))
    assert set(kinds_of(test)) == {"crash-point", "kill", "halves"}
    assert test.schedule.crash_points == tried.crash_points


@pytest.mark.fuse
def test_other_faults_wait_at_the_start_until_the_frequent_crash_points_are_tried() -> None:
    generator, tried = generator_of(faults=("crash-point", "kill"), workload="register", nodes=3), Tried()

    def first_s(kind: str) -> float:
        (test,) = generate(generator, 1, tried)
        return min(step.at_s for step in test.schedule.steps if step.kind == kind)

    tried.crash_points.seen["write log"] = 100
    assert first_s("crash-point") < 1 < 10 < first_s("kill")
    for side in ("before", "after"):
        tried.crash_points.add_crash(f"{side} write log", "leader", power=False)
    assert first_s("kill") < 1
