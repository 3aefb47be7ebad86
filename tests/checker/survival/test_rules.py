"""What a rule says about a query and its places."""

import pytest

from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import Settings
from capsize.history.json_object import JsonObject


@pytest.mark.parametrize(
    ("path", "is_named"),
    [
        (("jobs", 3, "owner"), True),
        (("a", "jobs", "owner", "id"), True),
        (("jobs", 3, "id"), False),
        (("owner",), False),
    ],
)
def test_compare_names_fields_as_ignore_does(path, is_named):
    assert QueryRule(compare=("jobs.owner",)).compares(path) is is_named


@pytest.mark.parametrize(
    ("has_body", "local", "is_checked"), [(True, False, True), (True, True, False), (False, False, False)]
)
def test_only_a_linearizable_query_with_a_body_is_checked_under_load(has_body, local, is_checked):
    assert QueryRule(local, has_body).is_checked_under_load is is_checked


def test_a_query_of_version_4_that_is_not_ordered_has_declared_nothing():
    stored = JsonObject({"settle_s": 5, "catch_up_s": 30, "local": ["own"], "ordered": ["get"], "upgraded": None})
    rules = {"own": QueryRule(local=True), "get": QueryRule(ordered=True)}
    assert Settings.from_json(stored) == Settings(5, 30, rules, uncertain=[], version_4=stored)
