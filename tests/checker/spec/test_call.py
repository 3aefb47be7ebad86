"""One call of a method: its arguments, its ids and its choices."""

import math
from dataclasses import dataclass

import pytest
from spec_steps import method_of

from capsize.checker.models.model import SpecError
from capsize.checker.spec import call
from capsize.checker.spec.call import Call, Choice, Request, likeness
from capsize.checker.spec.ids import IdTable
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.state import OrderMatters, Watched
from capsize.checker.spec.timers import RUN_TIMER


def new_call(request=None, ledger=None, script=(), known=()):
    request = request or Request(method_of(lambda self: 0)[1], {}, {})
    return Call(request, ledger or Ledger(IdTable(lambda _: False)), script, dict(known), is_guarded=True)


def run(function, arguments=(), id_kinds=(), ledger=None, **options):
    definition, method = method_of(function, **options)
    request = Request(method, dict(arguments), dict(id_kinds))
    return new_call(request, ledger).run(definition, definition.new_instance())


@pytest.mark.parametrize(
    ("taken", "sent", "got"),
    [
        ([("job", 7)], "7", 7),
        ([("user", 7)], "7", "7"),
        ([("job", 7), ("task", "7")], "7", "7"),
        ([("job", "True")], True, True),
    ],
)
def test_an_argument_gets_the_type_of_the_id_that_it_names(taken, sent, got):
    table = IdTable(bool)
    ledger = Ledger(table, sum(table.bit(*each) for each in taken))
    assert run(lambda self, a=0: a, {"a": sent}, {"a": ["job", "task"]}, ledger) == got


def test_ignored_fields_are_dropped():
    assert run(lambda self: {"a": 1, "b": 2}, ignore="a") == {"b": 2}


def test_an_error_names_the_request_or_the_constructor():
    with pytest.raises(SpecError, match=r"f\(a=0\) raised"):
        run(lambda self, a=1: 1 // a, {"a": 0})
    definition, _ = method_of(lambda self: 0)
    definition.cls.__init__ = lambda self: self.new_id() + 1
    with pytest.raises(SpecError, match=r"Example\(\) raised TypeError"):
        Call(None, Ledger(IdTable(lambda _: False)), (), {}, is_guarded=True).run(definition, definition.new_instance())


def test_a_timer_is_not_shown_as_a_call():
    assert str(Request(type("Step", (), {"name": RUN_TIMER}), {"position": 0}, {})) == RUN_TIMER


@pytest.mark.parametrize("then", [lambda: None, lambda: 1 // 0])
def test_a_class_cannot_hide_that_it_looked_at_an_order(then):
    def look(self):
        table = Watched()
        table.attribute = "jobs"
        with pytest.raises(OrderMatters):
            list(table)
        then()

    with pytest.raises(OrderMatters, match="jobs"):
        run(look)


def test_a_query_creates_no_id():
    with pytest.raises(SpecError, match="a query cannot create"):
        run(lambda self: self.new_id(), is_query=True)


def test_equal_requests_create_the_same_ids():
    ledger, (_, method) = Ledger(IdTable(bool)), method_of(lambda self: 0)
    calls = [new_call(Request(method, {"a": a}, {}), ledger) for a in (1, 1, 2)]
    first, same, other = ([each.new_id("job", increasing=False) for _ in "ab"] for each in calls)
    assert first == same
    assert len({*first, *other}) == 4


def test_a_new_id_has_its_value_if_that_is_known():
    first = new_call()
    first.new_id("job", increasing=False)
    again = new_call(first.request, Ledger(first.ledger.table), known={first.new_ids[0]: 5})
    assert again.new_id("job", increasing=False) == 5


def test_a_call_takes_the_first_option_and_notes_the_others():
    first = new_call()
    assert first.choose(["c", "a", "b"]) == "c"
    assert [new_call(script=script).choose(["c", "a", "b"]) for script in first.other_scripts] == ["a", "b"]
    assert new_call().choose({8, 1}) == 1


def test_a_choice_is_found_again_by_its_likeness_or_else_by_its_position():
    assert new_call(script=[Choice(5, "a")]).choose(["a", "b"]) == "a"
    assert new_call(script=[Choice(1, "z")]).choose(["a", "b", "c"]) == "b"
    assert new_call(script=[Choice(5, "z")]).choose(["a", "b", "c"]) == "c"


def test_one_option_too_many_is_noticed(monkeypatch):
    monkeypatch.setattr(call, "MAX_CHOICES", 3)
    (first := new_call()).choose(range(99))
    assert len(first.other_scripts) == 3


def compared(compare, script=()):
    each = new_call(script=script)
    token = each.new_id("token", increasing=True)
    return each.is_less(*compare(token)), each.ledger.ranges[0][1:], len(each.other_scripts)


@pytest.mark.parametrize(
    ("compare", "script", "outcome"),
    [
        (lambda token: (token, 5), [], (True, (0, 4), 1)),
        (lambda token: (token, 5), [Choice(1)], (False, (5, math.inf), 0)),
        (lambda token: (5, token), [], (True, (6, math.inf), 1)),
        (lambda token: (5, token), [Choice(1)], (False, (0, 5), 0)),
        (lambda token: (token, 0), [], (False, (0, math.inf), 0)),
        (lambda token: (token, token), [], (False, (0, math.inf), 0)),
        (lambda token: (token, math.inf), [], (True, (0, math.inf), 0)),
        (lambda token: (-math.inf, token), [], (True, (0, math.inf), 0)),
    ],
)
def test_a_comparison_narrows_an_unknown_id(compare, script, outcome):
    assert compared(compare, script) == outcome


@dataclass(eq=False)
class Node:
    value: object


def test_copies_are_alike_and_different_options_are_not():
    def options():
        ring = Node(None)
        ring.value = ring
        values = [None, "a", {1: 2}, {1: 3}, {1}, {2}, [1, 2], [2, 1], [Node(1)], [Node(2)], len, repr, Node, Choice]
        return [ring, object(), *map(Node, values)]

    first, second = options(), options()
    assert list(map(likeness, first)) == list(map(likeness, second))
    assert len(set(map(likeness, first))) == len(first)


def test_the_order_of_a_set_or_a_dict_does_not_change_its_likeness():
    assert likeness(Node([{0, 8}, {1: 0, 2: 0}])) == likeness(Node([set([8, 0]), {2: 0, 1: 0}]))  # noqa: C405


def test_an_option_that_no_set_can_hold_has_no_likeness():
    assert (likeness([1]), likeness(None), likeness("a")) == ("", "None", "a")


def test_objects_deep_within_an_option_do_not_count(monkeypatch):
    monkeypatch.setattr(call, "MAX_DEPTH", 3)
    assert likeness(Node(Node(1))) == likeness(Node(Node(2)))


def test_only_a_command_has_timers_and_events():
    run(lambda self: self.emit(1))
    with pytest.raises(SpecError, match="only a command"):
        run(lambda self: self.emit(1), is_query=True)
    with pytest.raises(TypeError, match="only a command"):
        Call(None, Ledger(IdTable(bool)), (), {}, is_guarded=True).require_command("emit")
