"""Two answers differ in named fields, whatever the order of their lists."""

import random

import pytest

from capsize.checker.survival.differences import MISSING, canonical, differences


def unordered(left, right):
    return [(each.text, each.left, each.right) for each in differences(left, right) if not each.is_order]


@pytest.mark.parametrize(
    ("left", "right", "expected"),
    [
        ({"a": {"b": 1}}, {"a": {"b": 2}}, [("a.b", 1, 2)]),
        ({"a": [True], "b": 1.0}, {"a": [1], "b": 1}, [("a[0]", True, 1)]),
        ([1, 2, 2], [2, 1], [("[]", 2, MISSING)]),
        ([1], [3, 1], [("[]", MISSING, 3)]),
        ([5, 9], [0, 8], [("[0]", 5, 0), ("[1]", 9, 8)]),
        ([{"id": 1, "n": 0}, {"id": 2, "n": 0}], [{"id": 2, "n": 5}, {"id": 1, "n": 0}], [("[id=2].n", 0, 5)]),
        (
            [{"a": 1}],
            [{"a": 2}, {"a": 3}],
            [("[]", {"a": 1}, MISSING), ("[]", MISSING, {"a": 2}), ("[]", MISSING, {"a": 3})],
        ),
        ([[1, 2], [3]], [[3], [2, 1]], []),
        ({"jobs": None}, {"jobs": []}, [("jobs", None, [])]),
        ({"jobs": {}}, {"jobs": []}, [("jobs", {}, [])]),
        ({"jobs": []}, {"jobs": {}}, [("jobs", [], {})]),
        ({"count": 0}, {}, [("count", 0, MISSING)]),
        ([{"n": 1}, 2.5], [2.5, {"n": 1.0}], []),
    ],
)
def test_a_difference_has_its_place_and_both_values(left, right, expected):
    assert unordered(left, right) == expected


@pytest.mark.parametrize(
    ("left", "right", "fields"),
    [
        ({"p99_ms": 1, "crc32": 1}, {"p99_ms": 2, "crc32": 2}, [("crc32",), ("p99_ms",)]),
        ({"a": {"pair": [1, 2]}}, {"a": {"pair": [1, 3]}}, [("pair", 1)]),
        ({"a": {"jobs": [1, 2]}}, {"a": {"jobs": [1]}}, [("jobs", "*")]),
        ({"a": {"jobs": [1]}}, {"a": {"jobs": [2, 1]}}, [("jobs", "*")]),
        ({"a": {"jobs": [1, 2]}}, {"a": {"jobs": [2, 1]}}, [("jobs", "(order)")]),
        ({"jobs": []}, {"jobs": None}, [("jobs",)]),
        ({"jobs": None}, {"jobs": []}, [("jobs",)]),
        ([{"id": 1, "n": 1}, 7], [7, {"id": 1, "n": 2}], [("(order)",), ("n",)]),
    ],
)
def test_a_field_begins_at_the_last_key(left, right, fields):
    assert [each.field for each in differences(left, right)] == fields


@pytest.mark.parametrize("more", [{}, {"state": "waiting"}])
def test_a_countdown_does_not_decide_which_elements_belong_together(more):
    left = [{"ttl": 9 - number, "worker": number, **more} for number in range(12)]
    right = [{**lease, "ttl": lease["ttl"] - 1} for lease in reversed(left)]
    assert [text for text, _, _ in unordered(left, right)] == [f"[worker={number}].ttl" for number in range(12)]


def test_elements_that_are_equally_alike_keep_their_order():
    left, right = ([{"owner": "a", "ttl": ttl + 10 * number} for number in range(3)] for ttl in (1, 2))
    assert [(each.left_path, each.right_path) for each in differences(left, right)] == [
        ((n, "ttl"),) * 2 for n in range(3)
    ]


def test_answers_differ_exactly_if_they_differ_as_multisets():
    rng = random.Random(1)

    def value(depth):
        kind = rng.randrange(3) if depth else 0
        if kind == 1:
            return [value(depth - 1) for _ in range(rng.randint(1, 3))]
        return {name: value(depth - 1) for name in "ab"} if kind == 2 else rng.randrange(3)

    def varied(part):
        if isinstance(part, list):
            return [varied(item) for item in rng.sample(part, len(part))]
        if isinstance(part, dict):
            return {name: varied(item) for name, item in part.items()}
        return value(1) if rng.random() < 0.1 else part

    for _ in range(2000):
        left = value(3)
        right = varied(left)
        assert bool(unordered(left, right)) == (canonical(left) != canonical(right))
