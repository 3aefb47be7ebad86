"""What a method returns, as JSON."""

import enum
from collections import deque
from dataclasses import dataclass

import pytest

from capsize.checker.spec.answers import ANY, AnyOrder, Including, as_answer, leaves, without_ignored
from capsize.checker.spec.ids import for_class


class Colour(enum.Enum):
    RED = "red"


@dataclass
class Point:
    x: tuple


@pytest.mark.parametrize(
    ("value", "answer"),
    [
        (Colour.RED, "red"),
        (Point((1, 2)), {"x": [1, 2]}),
        (deque([range(2)]), [[0, 1]]),
        ({1: ANY, None: 2.5, Colour.RED: True}, {"1": ANY, "null": 2.5, "red": True}),
        (for_class(0, is_guarded=True), 0),
        ({3}, AnyOrder([3])),
        (Including(a=1), Including(a=1)),
    ],
)
def test_python_values_become_json_values(value, answer):
    assert as_answer(value) == answer
    assert type(as_answer(value)) is type(answer)


@pytest.mark.parametrize("value", [b"a", {(1,): 2}])
def test_other_values_are_refused(value):
    with pytest.raises(TypeError, match="its answer has"):
        as_answer(value)


@pytest.mark.parametrize(
    ("ignored", "answer", "kept"),
    [
        (["age"], {"age": 1, "job": {"age": 2, "id": 3}}, {"job": {"id": 3}}),
        ([".age"], {"age": 1, "job": {"age": 2}}, {"job": {"age": 2}}),
        (["jobs.age"], {"age": 1, "jobs": [[{"age": 2}]]}, {"age": 1, "jobs": [[{}]]}),
        (["jobs.age"], {"a": {"jobs": [{"age": 2}]}}, {"a": {"jobs": [{}]}}),
        (["jobs.age"], {"jobs": {"a": {"age": 2}}}, {"jobs": {"a": {"age": 2}}}),
        (["jobs.age"], {"other": [{"age": 2}]}, {"other": [{"age": 2}]}),
        (["jobs.*.age"], {"jobs": {"a": {"age": 2}}}, {"jobs": {"a": {}}}),
        (["ttls.*"], {"ttls": {"a": 5}}, {"ttls": {}}),
        ([".ttls.*"], {"ttls": {"a": 5}}, {"ttls": {"a": True}}),
        ([".ttls.*", "a"], {"ttls": {"a": 5, "b": 6}}, {"ttls": {"b": True}}),
    ],
)
def test_a_field_is_ignored_by_the_end_of_its_path(ignored, answer, kept):
    assert without_ignored(answer, ignored) == kept


def test_the_leaves_of_an_answer_include_its_keys():
    assert list(leaves({"a": [1, {"b": 2}]})) == ["a", 1, "b", 2]
