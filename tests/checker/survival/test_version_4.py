"""A run of release 0.7 stays valid without the evidence that it never collected. A later run needs that evidence."""

import pytest
from recorded_stages import NODES, at, history_of, lasting, step

from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.verdict import check_survival
from capsize.history.columns import History


def validities(*steps, rules=None, **settings):
    """Return the verdicts on these steps, as 0.7 and as this release would record them."""
    history = history_of(*steps, **settings)
    old = [{**line, "value": {**line["value"], "rules": None, "addresses": list(NODES)}} for line in history.faults]
    return tuple(check_survival(each, rules).valid for each in (History.from_events(old), history))


def changed(old, new, after="restart"):
    return [
        step(name, at(0, {key: {"count": key, **fields} for key in keys}, status={"term": term}))
        for name, fields, keys, term in (
            ("start", old, [0], 1),
            ("load", old, [0, 1, 2], 2),
            (after, new, [0, 1, 2], 3),
        )
    ]


@pytest.mark.parametrize(
    ("old", "new", "valid"),
    [
        ({"pid": 7}, {"pid": 8}, True),
        ({"epoch": 2}, {"epoch": 3}, True),
        ({"jobs": [{"on": "n1"}]}, {"jobs": [{"on": "n2:80"}]}, True),
        ({"started_at": 2e9}, {"started_at": 2e9 + 5}, True),
        ({"jobs": []}, {"jobs": None}, True),
        ({"jobs": [1, 2]}, {"jobs": [2, 1]}, True),
        ({"total": 7}, {"total": 0}, "unknown"),
        ({"jobs": [1]}, {"jobs": None}, "unknown"),
        ({"job1": {}}, {}, "unknown"),
        ({"jobs": [{"pid": 7}]}, {"jobs": [{"pid": 8}]}, "unknown"),
    ],
)
def test_only_its_own_runs_keep_the_fields_that_it_left_out(old, new, valid):
    assert validities(*changed(old, new)) == (valid, "unknown")


def test_a_declared_field_counts():
    assert validities(*changed({"pid": 7}, {"pid": 8}), rules={"get": QueryRule(compare=("pid",))})[0] == "unknown"


@pytest.mark.parametrize(("old", "new", "valid"), [({}, {"size": 1}, True), ({"size": 1}, {}, "unknown")])
def test_an_upgrade_may_add_a_field(old, new, valid):
    assert validities(*changed(old, new, "upgrade"), upgraded=[]) == (valid, "unknown")


def test_one_change_on_all_idle_nodes_showed_a_clock():
    assert validities(step("load", at(0, {0: 5}), at(1, {0: 6})), step("restart", at(0, {0: 8}))) == (True, "unknown")


def test_its_queries_need_not_show_any_state():
    assert validities(step("start", at(0, {0: []})), step("load", at(0, {0: []}))) == (True, "unknown")


@pytest.mark.parametrize(("uncertain", "again", "valid"), [([0], 6, True), ([0], 7, "unknown"), ([], 6, "unknown")])
def test_a_late_command_explains_a_single_change(uncertain, again, valid):
    values = ("load", 5), ("leader-change", 6), ("control", 6), ("leader-change", again)
    steps = [lasting(name, 5, {0: value}) for name, value in values]
    assert validities(*steps, uncertain=uncertain) == (valid, "unknown")
