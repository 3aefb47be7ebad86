"""Which actual answers fit an expected one, and what they show of its ids."""

import pytest

from capsize.checker.models.model import TooManyStates
from capsize.checker.spec import matching
from capsize.checker.spec.answers import ANY, AnyOrder, Including
from capsize.checker.spec.ids import IdTable, TextWithIds
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.matching import Matcher

TABLE = IdTable(lambda _: False)
A, B, USER = (TABLE.unknown(kind, origin, 0, is_increasing=False) for origin, kind in enumerate(["job", "job", "user"]))
LEDGER = Ledger(TABLE, taken=TABLE.bit("job", 7))


def ways(expected, actual):
    return Matcher(LEDGER).match(expected, actual, {})


@pytest.mark.parametrize(
    ("expected", "right", "wrong"),
    [
        (1, [1.0], [True, "1", 2]),
        (True, [True], [1]),
        (7, ["7"], ["8", 8]),
        ("7", [7], [7.5]),
        ([], [[]], [{}, "", [1]]),
        ({}, [{}], [[], {"a": 1}]),
        ([1, 2], [[1, 2]], [[2, 1]]),
        ({"a": ANY}, [{"a": None}], [{"b": 1}]),
        (Including(a=1), [{"a": 1, "b": 2}], [{"b": 2}, {"a": 2}]),
        (AnyOrder([1, 1, 2]), [[2, 1, 1]], [[1, 2, 2]]),
        (AnyOrder([ANY, "a"]), [["a", "b"]], [["b", "c"]]),
        (AnyOrder([ANY, ANY, "b", "c"]), [["b", "c", "d", "e"]], [["b", "b", "d", "e"]]),
        (
            AnyOrder([[ANY, 1], [ANY, 1], ["a", ANY]]),
            [[["a", 1], ["b", 1], ["c", 1]]],
            [[["a", 1], ["b", 1], ["c", 2]]],
        ),
        (AnyOrder([[ANY, 1], ["a", ANY], ["a", ANY]]), [], [[["a", 1], ["c", 2], ["c", 2]]]),
    ],
)
def test_an_answer_without_unknown_ids_fits_or_not(expected, right, wrong):
    assert [ways(expected, each) for each in right] == [[{}]] * len(right)
    assert [ways(expected, each) for each in wrong] == [[]] * len(wrong)


@pytest.mark.parametrize(
    ("expected", "actual", "bindings"),
    [
        (A, 1.0, [{A: 1}]),
        (A, None, []),
        ([A, A], [1, "1"], [{A: 1}]),
        ([A, A], [1, 2], []),
        ([A, B], [1, 2], [{A: 1, B: 2}]),
        ([A, B], [1, "1"], []),
        ([A, USER], [1, 1], [{A: 1, USER: 1}]),
        (AnyOrder([A, B]), [1, 2], [{A: 1, B: 2}, {A: 2, B: 1}]),
        (AnyOrder([A, 2]), [1, 2], [{A: 1}]),
        ({A: 1, "b": 2}, {"x": 1, "b": 2}, [{A: "x"}]),
        ({A: 1, "b": 1}, {"x": 1, "b": 1}, [{A: "x"}]),
        ({A: 1, "b": 2}, {"x": 2, "b": 2}, []),
        (Including({A: 1}), {"x": 2, "y": 1}, [{A: "y"}]),
        (TextWithIds(("j-", A)), "j-12", [{A: 12}]),
        (TextWithIds(("j-", A)), "j-", []),
        (TextWithIds(("j-", A)), "k-1", []),
        (TextWithIds((A,)), 12, []),
        (TextWithIds((A, "!")), "1!?", []),
        (TextWithIds((A, B)), "123", [{A: 1, B: 23}, {A: 12, B: 3}]),
    ],
)
def test_an_answer_shows_the_values_of_unknown_ids(expected, actual, bindings):
    assert ways(expected, actual) == bindings


def test_a_value_that_was_used_before_gets_an_objection():
    matcher = Matcher(LEDGER)
    assert matcher.match(A, 7, {}) == []
    assert list(matcher.objections) == [7]


def test_a_refusal_is_no_id():
    matcher = Matcher(LEDGER, {(A, "full")})
    assert (matcher.match(A, "full", {}), matcher.match(B, "full", {})) == ([], [{B: "full"}])


@pytest.mark.parametrize(("expected", "actual"), [(AnyOrder([A, B]), [1, 2]), ([TextWithIds((A, B))], ["123"])])
def test_an_answer_with_too_many_readings_is_not_decided(expected, actual, monkeypatch):
    monkeypatch.setattr(matching, "MAX_WAYS", 2)
    assert len(ways(expected, actual)) == 2
    monkeypatch.setattr(matching, "MAX_WAYS", 1)
    with pytest.raises(TooManyStates):
        ways(expected, actual)


def comparisons(expected, actual):
    matcher = Matcher(LEDGER)
    assert matcher.match(expected, actual, {})
    return matcher.comparisons


def test_a_long_unordered_answer_takes_linear_work():
    expected = AnyOrder({"b": AnyOrder([n, -n]), "a": 0} for n in range(30))
    actual = [{"a": 0, "b": [-n, n]} for n in reversed(range(30))]
    assert 30 * 14 <= comparisons(expected, actual) <= 30 * 15


def test_the_search_for_an_id_in_a_text_counts_as_work():
    assert comparisons([TextWithIds((A,))], ["abcdef"]) > 6
