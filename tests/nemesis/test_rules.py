"""The table of rules is complete, and its page is current. tests/selftest/test_rule_tests.py plays its rows."""

import runpy
from pathlib import Path

import pytest

from capsize.nemesis.condition_tests import DEFAULT_TESTS, conditions_met_by
from capsize.nemesis.conditions import CONDITIONS, can_affect, name_with, split_name
from capsize.nemesis.rules import RULES, Caught, rules_of
from capsize.nemesis.scenario import SCENARIOS
from capsize.raft.mutants import catalogue

ROOT = Path(__file__).resolve().parents[2]
ENTRIES = [entry for rule in RULES for entry in rule.mutants]


def test_every_harmful_mutant_is_in_exactly_one_row():
    assert sorted(entry.mutant for entry in ENTRIES) == [each.name for each in catalogue() if not each.control]


def test_every_rule_has_its_own_id_and_a_mutant():
    assert len({rule.id for rule in RULES if rule.mutants}) == len(RULES)


def test_the_table_names_only_tests_of_a_default_run():
    named = {name for rule in RULES for name in rule.tests}
    assert named <= SCENARIOS.keys()
    played = [split_name(name) for name in (*SCENARIOS, *DEFAULT_TESTS)]
    for scenario, needed in (split_name(entry.test) for entry in ENTRIES if isinstance(entry, Caught)):
        assert any(name == scenario and set(needed) <= set(conditions) for name, conditions in played), scenario


@pytest.mark.parametrize("condition", CONDITIONS.values(), ids=CONDITIONS)
def test_each_condition_meets_each_group_of_rules_that_it_can_affect(condition):
    assert set(condition.areas) <= {rule.area for rule in RULES if condition.name in conditions_met_by(rule)}


@pytest.mark.parametrize("name", DEFAULT_TESTS)
def test_a_default_test_has_only_conditions_that_can_affect_it(name):
    scenario, conditions = split_name(name)
    assert name_with(scenario, conditions) == name
    assert all(can_affect(CONDITIONS[each], SCENARIOS[scenario]) for each in conditions)


def test_every_test_of_a_default_run_has_a_rule():
    assert [name for name in SCENARIOS if not rules_of(name)] == []
    assert rules_of("mine:play") == ()


def test_the_page_is_the_one_that_the_table_gives():
    page = runpy.run_path(str(ROOT / "tools" / "rules_page.py"))["page"]()
    assert (ROOT / "docs" / "reference" / "rules.md").read_text(encoding="utf-8") == page, "run make pages"
