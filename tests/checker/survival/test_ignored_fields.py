"""Each reason to ignore a field, beside the nearest case in which the field counts."""

import pytest

from capsize.checker.survival.ignored_fields import IgnoredFields, Why
from capsize.checker.survival.surveys import Round, Settings, Step, Survey
from capsize.history.operation import Invocation

QUERY = Invocation("get", 0)
EMPTY = Round(0, {})


def answers(*of_objects, f="get"):
    """Return a round. Each argument is one object, with an answer for each node."""
    return Round(
        0,
        {
            Invocation(f, key): {f"n{number}": answer for number, answer in enumerate(of_nodes, 1)}
            for key, of_nodes in enumerate(of_objects)
        },
    )


def survey(step, *rounds):
    return Survey(step, 0, rounds=list(rounds))


def why_ignored(left, right, *surveys, step=Step.RESTART, before=EMPTY, after=None, **settings):
    """Return why the one difference between two answers is ignored; None if it counts."""
    ignored = IgnoredFields(Settings(5.0, 30.0, **settings), surveys)
    (difference,) = ignored.differences(QUERY, left, right)
    if not ignored.excuses(QUERY, difference, before, after or Round(1, {}), step):
        assert None not in ignored.reasons.values()
        return None
    return ignored.reasons[QUERY.f, difference.field]


@pytest.mark.parametrize(
    ("left", "right", "step", "upgraded", "is_ignored"),
    [
        ({"version": "1"}, {"version": "2"}, Step.UPGRADE, [], True),
        ({"version": 1}, {"version": 2}, Step.UPGRADE, [], False),
        ({"owner": "a"}, {"owner": "b"}, Step.UPGRADE, ["n1"], False),
        ("a", "b", Step.UPGRADE, ["n1"], False),
        ({}, {"paused": True}, Step.UPGRADE, [], True),
        ({"paused": True}, {}, Step.UPGRADE, ["n1"], False),
        ({}, {"job7": True}, Step.UPGRADE, ["n1"], False),
        ({"paused": True}, {}, Step.RESTART, ["n1"], True),
        ({}, {"paused": True}, Step.RESTART, [], False),
        ({"job7": True}, {}, Step.RESTART, ["n1"], False),
        ({"paused": True}, {"paused": False}, Step.RESTART, ["n1"], False),
    ],
)
def test_releases_may_differ_only_in_their_version_and_in_new_fields(left, right, step, upgraded, is_ignored):
    assert why_ignored(left, right, step=step, upgraded=upgraded) == (Why.RELEASE if is_ignored else None)


@pytest.mark.parametrize(("left", "right", "why"), [("n1", "n2", Why.SERVER), ("", "n2", None), ("n1", "n22", None)])
def test_both_values_must_name_a_node(left, right, why):
    assert why_ignored({"by": left}, {"by": right}, addresses=["n1", "n2"]) == why


@pytest.mark.parametrize(("right", "why"), [(3, Why.SERVER), (9, None), (4, None)])
def test_both_values_must_follow_the_same_field_of_the_status(right, why):
    before, after = (Round(0, {}, {"n1": {"term": term, "last_index": 9}}) for term in (2, 3))
    assert why_ignored({"x": 2}, {"x": right}, before=before, after=after) == why


def objects_with(values):
    heard = answers(*([{"id": key, "x": value}] for key, value in enumerate(values)))
    return Round(0, {**heard.answers, Invocation("other", 0): {"n1": {"x": "unrelated"}}})


@pytest.mark.parametrize(
    ("unused", "old", "new", "why"),
    [
        ("a", "aaa", "bbb", Why.SERVER),
        ([10**9], [10**9] * 3, [10**9 + 1] * 3, Why.SERVER),
        ([7], [7] * 3, [8] * 3, None),
        ([], "aaa", "bbb", None),
        ([""], "aaa", "bbb", None),
        ([["a"]], "aaa", "bbb", None),
        ("a", "aa", "bb", None),
        ("a", "aac", "bbb", None),
        ("a", "aaa", "bbc", None),
    ],
)
def test_a_text_or_time_describes_the_server_if_all_objects_share_it(unused, old, new, why):
    start = survey(Step.START, objects_with(unused))
    assert why_ignored({"x": old[0]}, {"x": new[0]}, start, before=objects_with(old), after=objects_with(new)) == why


def test_a_shared_text_does_not_excuse_a_difference_between_nodes():
    start, now = survey(Step.START, objects_with("a")), objects_with("aaa")
    assert why_ignored({"x": "a"}, {"x": "b"}, start, before=now, after=now) is None


@pytest.mark.parametrize(
    ("step", "first", "second", "why"),
    [
        (Step.LOAD, "abbb", "aabb", Why.BY_ITSELF),
        (Step.CONTROL, "abbb", "aabb", Why.BY_ITSELF),
        (Step.RESTART, "abbb", "aabb", None),
        (Step.LOAD, "abcd", "dddd", Why.BY_ITSELF),
        (Step.LOAD, "abdd", "dddd", None),
    ],
)
def test_a_field_changes_by_itself_on_all_idle_nodes_or_often_on_one(step, first, second, why):
    idle = survey(step, *(answers([{"x": one}, {"x": other}]) for one, other in zip(first, second, strict=True)))
    assert why_ignored({"x": 1}, {"x": 2}, idle) == why
    assert why_ignored({"x": 1}, {"x": 2}, idle, after=EMPTY) == why
    assert why_ignored({"x": 1}, {}, idle) == why
    assert why_ignored({"x": 1}, {}, idle, after=EMPTY) is None, "what expires must do so on every node"


@pytest.mark.parametrize(
    ("left", "right", "why"),
    [({"x": 1}, {"x": 2}, Why.PER_NODE), ({"x": 1}, {}, Why.PER_NODE), (1, 2, None), ({"job7": 1}, {}, None)],
)
def test_only_a_named_field_that_differed_before_the_load_belongs_to_the_node(left, right, why):
    assert why_ignored(left, right, survey(Step.START, answers([left, right])), after=EMPTY) == why
    assert why_ignored(left, right, survey(Step.RESTART, answers([left, right])), after=EMPTY) is None


@pytest.mark.parametrize(
    ("step", "values", "why"),
    [
        (Step.LOAD, ["abc"] * 3, Why.PER_NODE),
        (Step.RESTART, ["abc"] * 3, None),
        (Step.LOAD, ["abc"] * 2, None),
        (Step.LOAD, ["ab"] * 3, None),
        (Step.LOAD, ["abcc"] * 3, None),
        (Step.LOAD, ["abc", "abc", "cba"], None),
        (Step.LOAD, [["a", ["b"], "c"]] * 3, None),
    ],
)
def test_a_value_belongs_to_the_node_if_each_node_has_its_own_for_all_objects(step, values, why):
    heard = answers(*([{"id": key, "x": value} for value in of_nodes] for key, of_nodes in enumerate(values)))
    assert why_ignored({"x": "a"}, {"x": "b"}, survey(step, heard)) == why
