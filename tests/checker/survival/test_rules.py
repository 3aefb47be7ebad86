"""What a rule says about a query and its places."""

import pytest

from capsize.checker.survival.rules import QueryRule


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
