"""A run of release 0.7 stays valid without the evidence that it never collected. A later run needs that evidence."""

import pytest
from recorded_stages import NODES, at, comparison_of, history_of, lasting, step

from capsize.checker.survival.rules import QueryRule, Why
from capsize.checker.survival.verdict import check_survival
from capsize.checker.survival.version_4 import Version4Rules
from capsize.history.columns import History
from capsize.history.json_object import JsonObject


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


def reasons(*steps, names=(), **settings):
    """Return why 0.7 left out the differences of object 0 in the last stage; None stands for one that counted."""
    comparison = comparison_of(*steps, **settings)
    rules = Version4Rules(comparison.seen, JsonObject.of({"names": list(names), "addresses": list(NODES)}))
    mismatches = comparison.mismatches(comparison.seen.stages[-1], lambda _: True)
    return {rules.why(each) for each in mismatches if each.query.key == 0}


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ({"mode": "Leader"}, {"mode": "follower"}, Why.SERVER),
        ({"jobs": [{"state": "new"}]}, {"jobs": [{"state": "done"}]}, None),
        ({"epoch": 2}, {"epoch": 77}, None),
        ({"jobs": []}, {}, Why.BLANK),
        ({"red": []}, {}, None),
        ({"boot": "a"}, {"boot": "b"}, Why.SERVER),
        ({"boot": "a"}, {"boot": ""}, None),
        ({"boot": "a"}, {"boot": ["b"]}, None),
    ],
)
def test_it_went_by_values_and_by_the_names_in_commands(old, new, reason):
    assert reasons(*changed(old, new), names=["red"]) == {reason}


@pytest.mark.parametrize(
    ("at_start", "afterwards", "reason"),
    [({"boot": "a"}, "bbb", Why.SERVER), ({}, "bbb", None), ({"boot": "a"}, "bb", None), ({"boot": "a"}, "bbc", None)],
)
def test_a_text_of_the_server_is_there_from_the_start_and_equal_in_three_objects(at_start, afterwards, reason):
    def stage(name, texts):
        return step(name, at(0, {key: {"count": key, "boot": text} for key, text in enumerate(texts)}))

    start = step("start", at(0, {0: at_start}))
    assert reasons(start, stage("load", "a" * len(afterwards)), stage("restart", afterwards)) == {reason}


@pytest.mark.parametrize(
    ("old", "new", "upgraded", "reason"),
    [
        ({"version": "a"}, {"version": "b"}, [], Why.RELEASE),
        ({"version": "a"}, {"version": "b"}, None, None),
        ({"version": 5}, {"version": 6}, ["n1"], None),
        ({"owner": "a"}, {"owner": "b"}, ["n1"], None),
        ({"size": 5}, {}, ["n1"], Why.RELEASE),
        ({"size": 5}, {}, [], None),
        ({"job1": 5}, {}, ["n1"], None),
    ],
)
def test_releases_may_differ_in_their_name_and_their_fields(old, new, upgraded, reason):
    assert reasons(*changed(old, new)[1:], upgraded=upgraded) == {reason}


@pytest.mark.parametrize(
    ("by_object", "reason"),
    [
        (["abc", "abc", "abc"], Why.PER_NODE),
        (["abc", "abc"], None),
        (["aab", "aab", "aab"], None),
        (["abc", "abc", "cab"], None),
        ([("a", ["b"], "c")] * 3, None),
    ],
)
def test_a_value_is_a_nodes_own_if_three_objects_show_it_and_no_other_node_does(by_object, reason):
    answers = {key: tuple({"count": key, "host": each} for each in hosts) for key, hosts in enumerate(by_object)}
    assert reasons(step("load", at(0, answers))) == {reason}


@pytest.mark.parametrize(("changes", "reason"), [(3, Why.BY_ITSELF), (2, None)])
def test_three_changes_on_one_idle_node_showed_a_clock(changes, reason):
    rounds = [at(seconds, {0: (50, 50, 50 + seconds)}) for seconds in range(changes + 1)]
    assert reasons(step("load", *rounds)) == {reason}


@pytest.mark.parametrize(
    ("name", "answer", "reason"), [("restart", {}, Why.BY_ITSELF), ("commands", ({"age": 6}, {"age": 6}, {}), None)]
)
def test_a_clock_may_vanish_but_not_on_one_node_alone(name, answer, reason):
    ticking = step("load", at(0, {0: {"age": 5}}), at(1, {0: {"age": 6}}))
    assert reasons(ticking, step(name, at(0, {0: answer}))) == {reason}
