"""Hunts play each pair of scenario and condition that default runs lack, in turns with their generated tests."""

from collections import Counter
from dataclasses import replace

import pytest
from scripted_tests import verdict_of
from table import Table, hunt, showing

from capsize.cluster.backends.local import LocalBackend
from capsize.config import RunConfig
from capsize.history.suite_record import Result
from capsize.hunt.supply import Limits, run_hunt
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.conditions import CONDITIONS, can_affect
from capsize.nemesis.scenario import SCENARIOS
from capsize.nemesis.schedule import Schedule
from capsize.run.generator.condition_pairs import remaining_names, turn_of
from capsize.run.listing import Listing
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.test.plan.setup import Setup


def pairs_of(names):
    return Counter((word, each) for word, *conditions in (name.split("+") for name in names) for each in conditions)


@pytest.mark.parametrize("seed", range(5))
def test_each_pair_is_in_a_default_run_or_in_one_remaining_test(seed):
    names = remaining_names(seed)
    possible = {
        (word, name) for word, kind in SCENARIOS.items() for name, each in CONDITIONS.items() if can_affect(each, kind)
    }
    assert pairs_of(names) == Counter(possible - set(pairs_of(DEFAULT_TESTS)))
    words = [name.partition("+")[0] for name in names]
    assert set(words[: len(set(words))]) == set(words)
    assert max(name.count("+") for name in names) == 3


@pytest.mark.parametrize("remaining", ["", "a", "ab", "abcde"])
def test_turns_skip_no_test(remaining):
    turns = [turn_of(number, remaining) for number in range(20)]
    assert [turn for turn in turns if isinstance(turn, str)] == list(remaining)
    assert [turn for turn in turns if isinstance(turn, int)] == list(range(20 - len(remaining)))
    assert all(any(isinstance(turn, int) for turn in turns[start : start + 3]) for start in range(18))


@pytest.mark.parametrize("given", [{"conditions": "large"}, {"faults": ("restart",)}, {"then": {"fsync": "on"}}])
def test_the_user_s_own_choice_gets_no_further_conditions(given):
    assert not Listing(RunConfig(seed=1, backend="local", **given), LocalBackend("pairs")).remaining_tests()


class Scenarios(Table):
    """Passes every generated test, and ends those under conditions with `ending`."""

    def __init__(self, ending):
        super().__init__()
        self.ending, self.names = ending, []

    def execute(self, test):
        self.names.append(test.name)
        result = showing(super().execute(replace(test, schedule=Schedule((), 1))))
        return self.ending(result) if test.scenario else result


def remaining(seed):
    return [Test(name, RunConfig(seed=seed), Setup(), name.partition("+")[0]) for name in remaining_names(seed)[:7]]


def test_a_continued_hunt_goes_on_with_the_next_pair(tmp_path):
    table = Scenarios(lambda result: result)
    for runs in (2, 6, 13):
        run_hunt(hunt(tmp_path, table, remaining=remaining), Limits(3600, runs=runs))
    assert [name for name in table.names if "+" in name] == remaining_names(7)[:7]
    assert [name for name in table.names if "+" not in name] == [f"random#{number}" for number in range(6)]


@pytest.mark.parametrize(("result", "code"), [(Result.MISSED, 0), (Result.SKIPPED, 0), (Result.UNKNOWN, 2)])
def test_a_missed_scenario_does_not_count_against_the_hunt(tmp_path, result, code):
    def ending(played):
        verdict = verdict_of("unknown", "")
        return replace(played, result=result, finished=replace(played.finished, verdict=verdict))

    made = hunt(tmp_path, Scenarios(ending), remaining=remaining)
    run_hunt(made, Limits(3600, runs=9))
    assert made.exit_code == code


def test_a_scenario_that_the_running_servers_rule_out_is_no_error(tmp_path):
    made = hunt(tmp_path, Scenarios(lambda _: TestResult(Result.SKIPPED, "needs status")), remaining=remaining)
    run_hunt(made, Limits(3600, runs=6))
    assert (made.runs, made.state.failed, made.exit_code) == (6, 0, 0)
