"""Two answers differ in named fields, whatever the order of their lists."""

import random

import pytest

from capsize.checker.survival.differences import MISSING, Differ, canonical


def differences(left, right, **options):
    return [(each.path, each.left, each.right) for each in Differ(**options).compare(left, right) if not each.is_order]


@pytest.mark.parametrize(
    ("left", "right", "expected"),
    [
        ({"a": {"b": 1}}, {"a": {"b": 2}}, [("a.b", 1, 2)]),
        ([1, 2, 2], [2, 1], [("[copy 2]", 2, MISSING)]),
        ([{"id": 1, "n": 0}, {"id": 2, "n": 0}], [{"id": 2, "n": 5}, {"id": 1, "n": 0}], [("[id=2].n", 0, 5)]),
        ([[1, 2], [3]], [[3], [2, 1]], []),
        ({"jobs": None, "tags": []}, {"jobs": []}, []),
        ({"queue-1": []}, {}, [("queue-1", [], MISSING)]),
        ({"count": 0}, {}, [("count", 0, MISSING)]),
        ({"n": 1}, {"n": 1.0}, []),
    ],
)
def test_a_difference_has_its_path_and_both_values(left, right, expected):
    assert differences(left, right) == expected


def test_ids_and_names_are_not_part_of_a_field():
    left, right = ({"j7": {"ttl": ttl}, "alice": {"ttl": ttl}, "total": ttl} for ttl in (1, 2))
    assert {each.field for each in Differ(names={"alice"}).compare(left, right)} == {("*", "ttl"), ("total",)}


def test_a_countdown_does_not_decide_which_elements_belong_together():
    left = [{"owner": "a", "ttl": 9}, {"owner": "a", "ttl": 8}, {"owner": "b", "ttl": 7}]
    right = [{**lease, "ttl": lease["ttl"] - 1} for lease in left]
    assert {path for path, _, _ in differences(left, right, volatile={("*", "ttl")})} == {"[].ttl", "[copy 2].ttl"}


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
        assert bool(differences(left, right)) == (canonical(left) != canonical(right))
