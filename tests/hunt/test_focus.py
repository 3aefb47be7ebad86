"""A short hunt meets every family of faults, gives few kinds many chances, and leaves out what cannot work."""

import json
import pickle
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from variants import long_except

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import installed_systems
from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.history import store
from capsize.hunt.fault_runs import list_outages
from capsize.hunt.focus import RETRY_EVERY, Focus
from capsize.hunt.scenario_runs import ScenarioRuns
from capsize.hunt.search import GENERATION_SIZE, as_stored
from capsize.hunt.tried import MAX_MISSES, Tried
from capsize.nemesis.families import family_of
from capsize.nemesis.scenario import SCENARIOS, Scenario
from capsize.run.interrupts import EndedEarly
from capsize.run.plan.planner import plan_for_backend, plan_run
from capsize.run.plan.requirements import explain_unfair
from capsize.suite.testbeds.real_nodes import real_nodes
from capsize.suite.trial import Trial


def focus_of(system: str = "raft", **given: object) -> Focus:
    options = {"bin": "echo"} if system == "maelstrom" else {}
    nodes, _ = real_nodes(RunConfig(seed=1, system=system, backend="local", options=options, **given), given, Path())
    backend = LocalBackend("test-focus")
    return (
        Focus(ScenarioRuns(nodes))
        if "faults" in given
        else Focus(ScenarioRuns.by_default(nodes, backend), list_outages(nodes, backend))
    )


def trials(focus: Focus, number: int, tried: Tried | None = None, generation: int = 0) -> list[Trial]:
    return [as_stored(focus.choose(n, generation * GENERATION_SIZE + n, 7, tried or Tried())) for n in range(number)]


def without_scenarios(focus: Focus) -> Focus:
    return replace(focus, scenarios=ScenarioRuns(focus.scenarios.nodes))


def kinds_of(*trials: Trial) -> Counter[str]:
    return Counter(step.kind for trial in trials for step in trial.schedule.steps)


def scenarios_of(trial: Trial) -> list[tuple[str, str]]:
    return [(step.kind, step.fault.target) for step in trial.schedule.steps if isinstance(step.fault, Scenario)]


@pytest.mark.slow
def test_five_of_eight_runs_play_generated_scenarios_and_one_those_of_a_default_run() -> None:
    first, written, *others = trials(focus_of(workload="bank,kv"), 8)
    assert [bool(scenarios_of(trial)) for trial in others] == [True, False, True, True, False, True]
    assert all(step.optional and step.fault.parts for step in first.schedule.steps)
    assert all(step.optional and step.kind in SCENARIOS for step in written.schedule.steps)
    assert [target for _, target in scenarios_of(written)] == ["one", "recovered"] * 5
    assert len(kinds_of(written)) == 10
    assert first.options["workload"] == written.options["workload"] == "kv"
    assert all(map(scenarios_of, trials(focus_of(workload="bank"), 2)))


@pytest.mark.slow
def test_a_hunt_plays_only_the_scenarios_that_are_named_and_work() -> None:
    focus = focus_of(faults=("restart", "second-term"))
    assert (
        {"register", "kv"}
        <= set(focus.scenarios.nodes.choices["workload"]) - {"bank"}
        == set(focus.scenarios.nodes.choices["workload"])
    )
    assert set(kinds_of(*trials(focus, 2))) == {"restart", "second-term"}
    (trial,) = trials(focus, 1, Tried(left_out_faults={"restart": "why"}))
    assert trial.schedule.steps[0].optional is False
    assert set(kinds_of(trial)) == {"second-term"}
    mixed = trials(focus_of(faults=("restart", "kill"), workload="register"), 2)
    assert [set(kinds_of(trial)) for trial in mixed] == [{"kill"}, {"restart"}]
    focus = focus_of(faults=("leader/cut/members/large/plain/leads",))
    assert (focus.scenarios.nodes.choices["workload"], min(focus.scenarios.nodes.choices["nodes"])) == (("large",), 4)
    with pytest.raises(Refused, match="needs the workload large"):
        focus_of(faults=("leader/cut/commands/large/plain/leads",), workload="register,large")


def test_a_worker_loads_a_users_scenario_by_its_name(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("def tour(session): ...\n")
    (trial,) = trials(focus_of(faults=(f"{tmp_path}/mine.py:tour",), workload="bank"), 1)
    steps = pickle.loads(pickle.dumps(trial)).schedule.steps
    assert {type(step.fault).function.__name__ for step in steps} == {"tour"}
    assert pickle.loads(pickle.dumps(built_in := SCENARIOS["restart:power"]("n2"))) == built_in


@pytest.mark.slow
def test_nine_runs_with_faults_meet_every_family_with_few_kinds_each() -> None:
    focus = without_scenarios(focus_of())
    first = trials(focus, 9)
    assert set(map(family_of, kinds_of(*first))) == {"long outages", *map(family_of, focus.scenarios.nodes.faults)}
    for kinds in map(kinds_of, first):
        assert len(kinds) <= 6
        assert kinds.total() >= 2 * len(kinds)
    assert all(len({trial.options[name] for trial in first}) > 1 for name in ("workload", "nodes", "rate"))


def test_what_does_not_work_is_left_out_and_tried_again_much_later() -> None:
    focus = focus_of(faults=("halves", "snapshot"), workload="register,lock", nodes=3)
    tried = Tried(left_out_faults={"snapshot": "why"}, left_out_workloads={"lock": "why"})
    for generation in (0, 1):
        early = trials(focus, 4, tried, generation)
        assert set(kinds_of(*early)) == {"halves"}
        assert {(trial.options["workload"], trial.options.get("nodes")) for trial in early} == {("register", None)}
    assert "snapshot" in kinds_of(*trials(focus, 4, tried, RETRY_EVERY - 1))


@pytest.mark.slow
@pytest.mark.parametrize("system", long_except(sorted(installed_systems()), ("raft", "nats")))
def test_a_run_refuses_none_of_these_trials(system: str, tmp_path: Path) -> None:
    focus, backend, path = focus_of(system), LocalBackend("test-focus"), tmp_path / "schedule.json"
    for trial in (*trials(focus, 3), *trials(without_scenarios(focus), 9)):
        path.write_text(trial.schedule.to_text())
        plan = plan_for_backend(plan_run(focus.scenarios.nodes.config(trial, path)), backend)
        assert plan.schedule.steps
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
        ("load", "150 operations; runs: register 3"),
        ("faults", "1 landed, of 1 kind: snapshots 1"),
    ]


def test_a_workload_is_left_out_only_if_it_never_worked(tmp_path: Path) -> None:
    tried = Tried()
    tried.add(stored_run(tmp_path, [], {"add": {"ok": 1, "fail": 49}}), "set")
    for workload in ("set", "queue", "set", "queue"):
        tried.add(stored_run(tmp_path, [], {"add": {"fail": 50}}), workload)
    assert list(tried.left_out_workloads) == ["queue"]


@pytest.mark.slow
def test_each_trial_passes_the_plan_of_its_run_and_stops_early_if_its_workload_can(tmp_path, monkeypatch):
    plans = []

    def plan_only(config, *args, **kwargs):
        plans.append(plan_run(config))
        raise EndedEarly("planned")

    monkeypatch.setattr("capsize.suite.testbeds.real_nodes.run", plan_only)
    nodes, _ = real_nodes(RunConfig(seed=1, backend="local"), {}, tmp_path)
    for position in range(3 * len(nodes.choices["workload"])):
        with pytest.raises(EndedEarly):
            nodes.execute(Focus(ScenarioRuns(nodes)).choose(position, position, 1, Tried()))
    stops = {plan.config.workload: plan.config.stop_at_anomaly for plan in plans}
    assert set(stops) == set(nodes.choices["workload"])
    assert (stops["register"], stops["bank"], stops["txn-append"]) == (True, False, False)


@pytest.mark.fuse
def test_a_continued_hunt_hands_on_its_crash_points_and_repeats_the_fault_that_led_to_one() -> None:
    focus, tried = focus_of(faults=("crash-point", "kill", "halves", "stop"), workload="register", nodes=3), Tried()
    assert set(kinds_of(*trials(focus, 1, tried))) == {"crash-point", "kill"}
    tried.crash_points.seen["write log"] = 100
    tried.crash_points.add_operation("rename snapshot.tmp", "halves")
    (trial,) = trials(focus, 1, Tried.from_json(json.loads(json.dumps(tried.to_json()))))
    assert set(kinds_of(trial)) == {"crash-point", "kill", "halves"}
    assert trial.schedule.crash_points == tried.crash_points


@pytest.mark.fuse
def test_other_faults_wait_at_the_start_until_the_frequent_crash_points_are_tried() -> None:
    focus, tried = focus_of(faults=("crash-point", "kill"), workload="register", nodes=3), Tried()

    def first_s(kind: str) -> float:
        (trial,) = trials(focus, 1, tried)
        return min(step.at_s for step in trial.schedule.steps if step.kind == kind)

    tried.crash_points.seen["write log"] = 100
    assert first_s("crash-point") < 1 < 10 < first_s("kill")
    for side in ("before", "after"):
        tried.crash_points.add_crash(f"{side} write log", "leader", power=False)
    assert first_s("kill") < 1
