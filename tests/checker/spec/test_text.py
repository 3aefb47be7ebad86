"""How requests and answers are shown."""

import pytest

from capsize.checker.spec.answers import ANY, AnyOrder, Including
from capsize.checker.spec.ids import IdTable, UnknownId
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.matching import Matcher
from capsize.checker.spec.text import LONGEST, brief, call_text, expectation, json_text
from capsize.history.operation import Invocation, freeze

LONG = "x" * LONGEST
JOB = UnknownId("job", 0, is_increasing=False, is_text=True)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (freeze({"b": [None], "a": "é"}), '{"a": "é", "b": [null]}'),
        (Including(a=ANY), '{"a": ANY, …}'),
        ([2, 1], "[2, 1]"),
        (AnyOrder([2, 1]), "[1, 2]"),
    ],
)
def test_a_value_is_shown_as_json(value, text):
    assert json_text(value) == text


@pytest.mark.parametrize(("value", "text"), [(None, "f()"), ((), "f()"), (5, "f(5)"), ({"a": "b"}, 'f(a="b")')])
def test_a_request_is_shown_as_a_call(value, text):
    assert call_text(Invocation("f", 0, value)) == text


def words(expected, actual):
    return expectation(expected, actual, Matcher(Ledger(IdTable(bool))))


@pytest.mark.parametrize(
    ("expected", "actual"),
    [
        ({"a": 1}, {"a": 2}),
        ([1], [2]),
        (["x" * (LONGEST - 4)], [2]),
        ({"a": LONG}, [1]),
        ([LONG], {"a": 1}),
        ({JOB: LONG}, {"a": 1, "b": 2}),
        ({"a": LONG, "b": JOB, "c": JOB}, {"a": LONG, "b": 1, "c": 2}),
        ([LONG, JOB, JOB], [LONG, 1, 2]),
    ],
)
def test_an_answer_is_shown_whole_if_it_is_short_or_no_single_part_differs(expected, actual):
    assert words(expected, actual) == brief(expected)


@pytest.mark.parametrize(
    ("expected", "actual", "text"),
    [
        ({"a": LONG, "b": 1}, {"a": LONG}, 'the field "b"'),
        ({"a": LONG}, {"a": LONG, "b": 1}, 'no field "b"'),
        ({"a": LONG, "b": 1}, {"a": LONG, "b": 2}, "1 in b, not 2"),
        ({"a": [LONG, 1]}, {"a": [LONG, 2]}, "1 in a[1], not 2"),
        (AnyOrder([1, LONG]), [LONG, 2], "the item 1"),
        ([LONG, 1, 1], [LONG, 1], "the item 1"),
        ([LONG], [2, LONG], "no further item 2"),
        (
            {"a": LONG, "b": [{"c": "x" * 40, "d": 1}]},
            {"a": LONG, "b": [{"c": "x" * 40, "d": 2}]},
            "1 in b[0].d, not 2",
        ),
        ("x" * 50 + "a" + "y" * 50, "x" * 50 + "b", f'"…{"x" * 10}a{"y" * 19}…", not "…{"x" * 10}b"'),
    ],
)
def test_of_a_long_answer_only_the_difference_is_shown(expected, actual, text):
    assert words(expected, actual) == text
