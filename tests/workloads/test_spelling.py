"""Long and unusual texts in place of short values, and the classes whose arguments allow them."""

import pytest

from capsize.checker.spec.definition import Definition
from capsize.history.operation import Invocation, freeze
from capsize.spec import Spec, command, query, unique
from capsize.workloads.framework.spec_texts import free_text_argument
from capsize.workloads.framework.spelling import EMPTY, Form, Spelling

LARGE = Form("large", 100_000)


def always_large():
    spelling = Spelling(("get",))
    spelling.value_choosers.append(lambda new: LARGE if new.may_be_bulky else None)
    return spelling


def sent(spelling, f, key, value=None):
    return spelling.spell(Invocation(f, key, value))[0].value


def test_a_value_keeps_its_form_and_no_request_has_two_large_ones():
    spelling = always_large()
    spelling.unique_keys.add(1)
    first = sent(spelling, "put", 1, 7)
    assert len(first) == LARGE.size
    assert sent(spelling, "cas", 1, (7, 8)) == (first, 8)
    assert sent(spelling, "put", 1, 8) == 8
    assert sent(spelling, "put", 1, 9) not in (9, first)


def test_a_key_whose_values_may_come_again_or_add_up_gets_one_large_value():
    spelling = always_large()
    spelling.unique_keys.add(2)
    assert [len(str(sent(spelling, "put", 1, value))) for value in (1, 2, 1)] == [LARGE.size, 1, LARGE.size]
    assert [len(sent(spelling, "append", 2, item)) for item in ("1;", "2;")] == [LARGE.size, 2]


def test_an_append_that_is_repeated_after_its_success_is_short():
    spelling, op = always_large(), Invocation("append", 1, "5;")
    lengths = []
    for has_succeeded in (False, True, True):
        request, forms = spelling.spell(op)
        spelling.note(op, forms, has_succeeded=has_succeeded)
        lengths.append(len(request.value))
    assert lengths == [LARGE.size, LARGE.size, 2]


def test_answers_get_the_short_values_back():
    spelling, get = always_large(), Invocation("get", 1)
    item, value = sent(spelling, "append", 1, "5;"), sent(spelling, "put", 2, 7)
    assert spelling.shorten(get, f"4;{item}6;{item}") == "4;5;6;5;"
    assert spelling.shorten(get, {"previous": value, "all": [item]}) == freeze({"previous": 7, "all": ["5;"]})


@pytest.mark.parametrize(
    "damage",
    [lambda text: text[:-1], lambda text: text[1:], lambda text: f"{text[:500]}0{text[501:]}", lambda text: text[:3]],
)
def test_a_damaged_value_stays_wrong_and_is_short(damage):
    spelling = always_large()
    answer = spelling.shorten(Invocation("get", 1), damage(sent(spelling, "append", 1, "5;")))
    assert "5;" not in answer
    assert len(answer) < 100


def test_the_empty_text_stands_for_a_value_only_in_its_key():
    spelling = Spelling(("get",))
    spelling.assign(1, 7, EMPTY)
    assert sent(spelling, "put", 1, 7) == ""
    assert [spelling.shorten(Invocation("get", key), "") for key in (1, 2)] == [7, ""]
    assert spelling.shorten(Invocation("get", 1), None) is None


class Notes(Spec):
    def __init__(self):
        self.notes = []

    @command(text=unique("note {}"))
    def add(self, text):
        self.notes = [*self.notes[-5:], text]

    @query
    def read(self):
        return self.notes


class Sorted(Notes):
    @query
    def read(self):
        return sorted(self.notes)


class Limited(Notes):
    @command(text=unique("note {}"))
    def add(self, text):
        if len(text) > 500_000:
            return "too long"
        return super().add(text)


class Parsed(Notes):
    @query
    def total(self):
        return sum(int(text.split()[1]) for text in self.notes)


class Counted(Notes):
    @query
    def read(self):
        return len(self.notes)


@pytest.mark.slow
def test_an_argument_may_carry_any_text_if_the_class_only_stores_and_returns_it():
    assert free_text_argument(Definition.of(Notes)) == ("add", "text")


@pytest.mark.slow
@pytest.mark.parametrize("cls", [Sorted, Limited, Parsed, Counted])
def test_an_argument_keeps_its_text_if_answers_depend_on_it_or_never_show_it(cls):
    assert free_text_argument(Definition.of(cls)) is None
