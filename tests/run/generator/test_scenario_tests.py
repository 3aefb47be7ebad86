"""A hunt works through the generated scenarios: it repeats what was missed, shares the work, and continues later."""

import json
from dataclasses import replace
from functools import cache

import pytest
from generated_tests import generator_of

from capsize.analysis.scenario_results import Outcome, ScenarioResult, Unplayed
from capsize.cluster.backends.local import LocalBackend
from capsize.nemesis.part_coverage import MAX_TRIES
from capsize.nemesis.parts import Combination
from capsize.nemesis.scenario import Scenario, built_in_scenario
from capsize.run.generator.deck import Slot
from capsize.run.generator.generated_plays import MAX_FUTILE_PLAYS
from capsize.run.generator.scenario_tests import ScenarioTests
from capsize.run.generator.tried import Tried
from capsize.run.generator.turns import TestGenerator
from capsize.run.test import Test
from capsize.test.plan.planner import plan_test
from capsize.test.plan.why_not import why_not

pytestmark = pytest.mark.slow
NAME = "follower/killed/commands/few/plain/leads"


@cache
def generator(workload: str = "kv", **given: object) -> TestGenerator:
    return generator_of(workload=workload, **given)


def scenarios_of(workload: str = "kv", **given: object) -> ScenarioTests:
    return generator(workload, **given).scenarios


def names_of(test: Test) -> list[str]:
    return [step.kind for step in test.schedule.steps]


def after(*results: ScenarioResult) -> Tried:
    """Return what a hunt knows after one run for each result, and an interruption."""
    tried = Tried()
    for result in results:
        tried.generated.add_test([result])
    tried = Tried.from_json(json.loads(json.dumps(tried.to_json())))
    tried.generated.limit_to(scenarios_of().possible(tried))
    return tried


def test_the_possible_scenarios_are_those_that_the_planner_allows_one_by_one() -> None:
    runs = scenarios_of(nodes=3, skip_faults="pause-process,lagging-follower")
    plan, backend = plan_test(replace(runs.space.base, faults=("default",))), LocalBackend("test-scenario-runs")
    skipped = built_in_scenario("lagging-follower").parts
    for parts in sorted(scenarios_of().generated["kv"] - {skipped})[::47]:
        assert (parts in runs.generated["kv"]) == (not why_not(parts.name, plan.on(backend))), parts
    assert skipped in scenarios_of().generated["kv"] - runs.generated["kv"]
    assert not {"paused", "members", "large", "rare"} & {value for parts in runs.generated["kv"] for value in parts}


def test_runs_side_by_side_play_different_scenarios_that_suit_their_clusters() -> None:
    runs, tried, running = scenarios_of("kv,large"), Tried(), []
    for number in range(6):
        running.append(runs.generated_test(Slot("generated", number, 7), tried, running))
    names = [name for test in running for name in names_of(test)]
    assert len(set(names)) == len(names)
    assert {"large", "members"} <= {value for name in names for value in Combination.parse(name)}
    for test in running:
        for parts in map(Combination.parse, names_of(test)):
            assert parts.suits(test.config.nodes)
            assert parts.size != "large" or test.config.workload == "large"
    assert not set(names_of(running[0])) & set(
        names_of(runs.generated_test(Slot("generated", 0, 7), tried, running[:1]))
    )


@pytest.mark.parametrize(("hint", "snapshot_every"), [("is_hidden", "10000"), ("wants_snapshots", "10")])
def test_a_missed_scenario_comes_again_on_a_new_cluster_with_other_options(hint: str, snapshot_every: str) -> None:
    missed = ScenarioResult(NAME, Outcome.MISSED, **{hint: True})
    for number in (1, 3, 5):
        test = scenarios_of().generated_test(Slot("generated", number, 7), after(missed), ())
        assert names_of(test)[0] == NAME
        assert test.config.options.get("snapshot_every", "10000") == snapshot_every
    assert not after(*[missed] * MAX_TRIES).generated.repeats(())


def test_a_scenario_that_missed_for_another_reason_comes_again_once_all_its_values_were_reached() -> None:
    missed = ScenarioResult(NAME, Outcome.MISSED)
    others = ("follower/cut/commands/few/plain/leads", "leader/killed/commands/few/plain/leads")
    reached = [ScenarioResult(name, Outcome.PASSED, is_reached=True) for name in others]
    assert not after(missed, reached[0]).generated.repeats(())
    assert NAME in names_of(scenarios_of().generated_test(Slot("generated", 0, 7), after(missed, *reached), ()))


@pytest.mark.parametrize(
    ("result", "pairs", "plays"),
    [
        (ScenarioResult(NAME, Outcome.PASSED, is_reached=True), 21, ["new reached"]),
        (ScenarioResult(NAME, Outcome.FAILED), 0, ["new cut-short"]),
        (ScenarioResult(NAME, Outcome.WITHOUT_EVIDENCE, lacks=("disk",)), 0, ["new without-evidence"]),
        (ScenarioResult(NAME, Outcome.MISSED, unplayed=Unplayed.ENDED), 0, None),
    ],
)
def test_only_a_reached_scenario_covers_and_one_that_was_not_played_stays_open(result, pairs, plays) -> None:
    generated = after(result).generated
    assert (generated.to_json()["pairs"]["covered"], generated.to_json()["plays"].get(NAME)) == (pairs, plays)
    assert not generated.repeats(())


def test_a_hunt_turns_to_faults_if_all_generated_scenarios_are_missed() -> None:
    focus, missed = generator(), [ScenarioResult(NAME, Outcome.MISSED)] * MAX_FUTILE_PLAYS
    for results, plays_scenarios in ((missed[1:], True), (missed, False)):
        steps = focus.test(7, 0, after(*results)).schedule.steps
        assert any(isinstance(step.fault, Scenario) for step in steps) == plays_scenarios
    assert "never reached: follower, killed" in after(*missed).generated.summary()
