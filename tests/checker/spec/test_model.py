"""What a class may say, and how its errors and a server's failures read."""

import itertools
import json
from abc import ABC, abstractmethod
from dataclasses import replace
from pathlib import Path
from typing import Generic, TypeVar

import pytest
from spec_steps import LOST, sequence

from capsize.checker.budget import Budget
from capsize.checker.checker import checked
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import Linearizability, check_linearizable
from capsize.checker.models import Inconsistent, Model
from capsize.checker.models.model import SpecError, TooManyStates, Whole
from capsize.checker.spec import model as spec_model
from capsize.checker.spec.model import model_of
from capsize.checker.spec.state import restore
from capsize.cli import invoke
from capsize.history import History
from capsize.history.operation import freeze
from capsize.history.verdict import Axis
from capsize.spec import ANY, Spec, any_order, command, including, query, seen


class Shop(Spec):
    def __init__(self):
        self.orders, self.money = [], 0

    @command
    def order(self):
        self.orders.append(self.new_id("order"))
        return {"id": self.orders[-1]}

    @command(order=seen("order"))
    def cancel(self, order):
        if order not in self.orders:
            return "unknown"
        self.orders.remove(order)
        return "cancelled"

    @command(amount=range(1, 9))
    def pay(self, amount):
        self.money += amount

    @query
    def total(self):
        return {"money": self.money}

    @query
    def listing(self):
        return set(self.orders)

    @query(local=True)
    def copy(self):
        return self.money

    @query
    def about(self): ...


def check(operations, cls=Shop, **options):
    history, model = History.of(operations), model_of(cls)()
    return explained(check_linearizable(history, model, **options), history, model)


def answering(expected, **options):
    return type("Fixed", (Spec,), {"change": command(lambda _: 1), "about": query(**options)(lambda _: expected)})


@pytest.mark.parametrize(
    ("expected", "right", "wrong"),
    [
        (1, 1.0, True),
        ({"a": ANY}, {"a": [1]}, {"b": 1}),
        ({"a": 1}, {"a": 1}, {"a": 1, "b": 2}),
        ({1: {}}, {"1": {}}, {"1": None}),
        ({}, {}, []),
        ({"a": []}, {"a": []}, {"a": {}}),
        ({"a": 1}, {"a": 1.0}, [["a", 1]]),
        ([["a", 1]], [["a", 1]], {"a": 1}),
        (including({"a": 1}), {"a": 1, "b": 2}, {"a": 2, "b": 2}),
        ([1, 2], [1, 2], [2, 1]),
        ({1, 2}, [2, 1], [1, 2, 2]),
        (any_order([1, 1, 2]), [1, 2, 1], [1, 2, 2]),
        (any_order([ANY, "a"]), ["a", "b"], ["b", "c"]),
    ],
)
def test_answers_are_compared_as_json(expected, right, wrong):
    assert check(sequence(("about", right)), answering(expected)).valid is True
    assert check(sequence(("about", wrong)), answering(expected)).valid is False


def test_ignored_fields_are_dropped_from_both_answers():
    cls = answering({"jobs": [{"n": 1, "age": 0}]}, ignore=["jobs.age", "term"])
    assert check(sequence(("about", {"jobs": [{"n": 1, "age": 7}], "term": 2})), cls).valid is True
    assert check(sequence(("about", {"jobs": [{"n": 1}], "age": 7})), cls).valid is False


def test_local_and_bodiless_queries_may_answer_anything():
    assert check(sequence(("copy", 7), ("about", 7))).valid is True


def test_a_body_that_only_returns_none_expects_null():
    class Quiet(Shop):
        @command
        def compact(self):
            return None

        @command
        def flush(self):
            """Has no body."""

    assert check(sequence(("compact", None), ("flush", "done")), Quiet).valid is True
    assert check(sequence(("compact", {"error": "corrupt"})), Quiet).valid is False


def test_a_class_may_have_other_base_classes():
    class Mixed(ABC, Shop, Generic[TypeVar("T")]):
        pass

    assert check(sequence(("total", {"money": 0})), Mixed).valid is True


def test_an_id_must_be_new_even_if_the_class_has_forgotten_the_old_one():
    steps = ("order", {"id": 1}), ("cancel", "cancelled", {"order": 1})
    assert check(sequence(*steps, ("order", {"id": 2}))).valid is True
    (anomaly,) = check(sequence(*steps, ("order", {"id": 1}))).anomalies
    assert 'expected {"id": <a new order id>}' in anomaly.because[0]
    assert len(anomaly.operations) == 3


def test_a_lost_id_keeps_the_value_that_a_query_showed():
    assert check(sequence(("order", LOST), ("listing", [7]), ("cancel", "cancelled", {"order": 7}))).valid is True
    assert check(sequence(("order", LOST), ("listing", [7]), ("listing", [8]))).valid is False
    assert check(sequence(("order", LOST), ("order", LOST), ("listing", [7, 7]))).valid is False


def test_objects_are_independent_unless_the_class_has_one_state():
    paid, read = sequence(("pay", None, {"amount": 1}), ("total", {"money": 0}))
    assert check([paid, replace(read, key=1)]).valid is True
    assert check([paid, replace(read, key=1)], type("One", (Shop,), {}, one_state=True)).valid is False


def test_a_process_keeps_its_order_if_the_clock_stands_still():
    paid, read = sequence(("pay", None, {"amount": 1}), ("total", {"money": 0}))
    read = replace(read, call_ns=paid.return_ns)
    assert check([paid, read]).valid is True
    assert check([paid, replace(read, process=paid.process)]).valid is False


def test_an_unknown_command_may_take_effect_much_later_but_only_once():
    steps = ("pay", LOST, {"amount": 8}), *[("pay", None, {"amount": 1})] * 100, ("total", {"money": 100})
    assert check(sequence(*steps, ("total", {"money": 108}))).valid is True
    assert check(sequence(*steps, ("total", {"money": 116}))).valid is False


def test_an_undecided_check_shows_its_suspect_answer():
    lost = [("pay", LOST, {"amount": 2**power}) for power in range(30)]
    verdict = check(sequence(*lost, ("total", {"money": -1})), budget=Budget(steps=3000))
    assert verdict.valid == "unknown"
    assert verdict.figures["unknown"][0]["suspect"]["row"] == 30
    assert 'total() -> {"money": -1}' in verdict.axes[Axis.SAFETY].because[0]
    assert 'expected {"money": 0}' in verdict.axes[Axis.SAFETY].because[0]


def test_too_many_lost_ids_in_one_answer_are_undecided():
    assert check(sequence(*[("order", LOST)] * 12, ("listing", list(range(12))))).valid == "unknown"


def test_the_wrong_command_is_marked_and_not_the_query_that_saw_its_effect():
    paid, read = sequence(("pay", "refused", {"amount": 1}), ("total", {"money": 1}))
    (anomaly,) = check([replace(paid, return_ns=99), read]).anomalies
    assert anomaly.details["wrong"]["f"] == "pay"


@pytest.mark.parametrize("one_state", [False, True])
def test_a_failure_keeps_only_the_operations_that_matter(one_state):
    cls = type("Shop", (Shop,), {}, one_state=one_state)
    noise = [step for number in range(40) for step in (("order", {"id": number}), ("pay", None, {"amount": 3}))]
    (anomaly,) = check(sequence(*noise, ("cancel", "unknown", {"order": 17}), *noise), cls).anomalies
    assert [op.result for op in anomaly.operations] == [freeze({"id": 17}), "unknown"]
    assert 'cancel(order=17) and got "unknown"' in anomaly.because[0]


@pytest.mark.parametrize(
    ("actual", "words"),
    [
        ({"a": [*range(20), *range(21, 50)]}, "expected the item 20 in a"),
        ({"a": [*range(51)]}, "expected no further item 50 in a"),
        ({"a": [*range(49), 7]}, "expected 49 in a[49], not 7"),
        ({"a": [*range(50)], "b": 1}, 'expected no field "b"'),
        ({}, 'expected the field "a"'),
    ],
)
def test_a_long_answer_shows_the_part_that_differs(actual, words):
    assert words in check(sequence(("about", actual)), answering({"a": range(50)})).anomalies[0].because[0]


@pytest.mark.parametrize("length", [5, 300])
def test_the_failure_of_a_hand_written_model_reads_the_same(length):
    class Till(Model):
        def init(self):
            return 0

        def step(self, state, op):
            if op.f == "total" and op.outcome == "ok" and op.result != freeze({"money": state}):
                return Inconsistent(f"expected {state}")
            return state + (op.f == "pay")

    history = History.of(sequence(("pay", None), *[("about", None)] * length, ("total", {"money": 0})))
    (anomaly,) = explained(check_linearizable(history, Till()), history, Till()).anomalies
    assert [op.f for op in anomaly.operations] == ["pay", "total"]
    assert anomaly.details["wrong"]["f"] == "total"
    assert '{"money": 0}' in anomaly.because[0]
    assert "expected 1" in anomaly.because[0]
    assert anomaly.details["assertion"] == {
        "call": "total()",
        "answer": '{"money": 0}',
        "why": "expected 1",
        "state": "1",
    }


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ({"x": command(lambda self, n: n)}, "n has no values"),
        ({"x": command(m=[1])(lambda self, n: n)}, "m is neither"),
        ({"x": command(n=5)(lambda self, n: n)}, "expected a list of values"),
        ({"x": command(n=seen("odrer"))(lambda self, n: n)}, "expected one of order"),
        ({"x": query(lambda self: sorted(self.orders))}, "ids have no order"),
        ({"x": query(lambda self: self.new_id("x"))}, "a query cannot create an id"),
        ({"x": query(lambda self: object())}, "expected JSON"),
        ({"x": query(lambda self: self.orders[99])}, r"test_model.py:\d+: x\(\) raised IndexError"),
        ({"x": query(lambda self: next(self.clock)), "clock": itertools.count()}, "two answers"),
        ({"x": command(lambda self: self.log.append(1)), "log": []}, "changes the class attribute log"),
        ({"x": command(lambda self: setattr(type(self), "n", self.n + 1)), "n": 0}, "changes the class attribute n"),
        ({"one_state": True}, "one_state=True"),
        ({"__slots__": ("x",)}, "has __slots__"),
        ({"x": abstractmethod(lambda self: 1)}, "abstract"),
    ],
)
def test_errors_of_the_class_are_found_without_a_server(members, words):
    with pytest.raises(SpecError, match=words):
        model_of(type(ABC)("Broken", (Shop,), members))()


def check_file(tmp_path, *steps, cls="Shop"):
    lines = [{"capsize": "history", "version": 1}]
    for f, result, value in steps:
        for kind in ("invoke", "ok"):
            lines.append({"time_ns": len(lines), "process": 0, "type": kind, "f": f, "value": value, "result": result})
    (tmp_path / "h.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    return invoke(["check", str(tmp_path / "h.jsonl"), "--model", f"{__file__}:{cls}"])


def test_the_terminal_marks_the_wrong_answer_and_prints_objects(tmp_path, capsys):
    assert check_file(tmp_path, ("pay", None, {"amount": 2}), ("total", {"money": 1}, {})) == 1
    output = capsys.readouterr().out
    assert 'total() answered {"money": 1}; expected {"money": 2}' in "".join(output.splitlines()[:2])
    assert "State before that answer: money=2, orders=[]" in output
    assert 'total() → {"money": 1}' in next(line for line in output.splitlines() if "✗" in line)


def test_the_evidence_keeps_the_operations_with_the_item_that_is_too_many(tmp_path, capsys):
    orders = [("order", {"id": name}, {}) for name in "abcd"]
    steps = [*orders, ("cancel", "cancelled", {"order": "a"}), ("listing", list("abcd"), {})]
    assert check_file(tmp_path, *steps) == 1
    assert 'cancel(order="a")' in capsys.readouterr().out


def test_arguments_reach_the_method_as_they_are_in_the_file(tmp_path):
    values = [{}, [], 1, 1.0, {"a": {}}, {"a": []}, [["a", []]], {"a": 1.0}, {"a": 1}]
    for each in (values, values[::-1]):
        steps = [("echo", repr(value), {"value": value}) for value in each]
        assert check_file(tmp_path, *steps, ("pay", None, {"amount": 2}), ("total", {"money": 2}, {}), cls="Echo") == 0


class Echo(Shop):
    @command(value=[1])
    def echo(self, value):
        return repr(value)


def test_an_exception_during_the_check_is_never_an_anomaly(tmp_path, capsys):
    assert check_file(tmp_path, ("pay", None, {"amount": "two"})) not in (0, 1)
    line = Shop.pay.__code__.co_firstlineno + 2
    assert f'test_model.py:{line}: pay(amount="two") raised TypeError' in "".join(capsys.readouterr())


def test_the_class_of_the_reference_page_works():
    page, names = (Path(__file__).parents[3] / "docs/reference/spec.md").read_text(), {}
    exec(page.split("```python")[1].split("```")[0], names)
    steps = ("buy", LOST, {"seats": 4}), ("sold", {"17": 4})
    assert check(sequence(*steps, ("cancel", 4, {"ticket": 17})), names["Tickets"]).valid is True
    assert check(sequence(*steps, ("cancel", 0, {"ticket": 17})), names["Tickets"]).valid is False


class Trusting(Shop):
    def cancel(self, order):
        return self.orders.index(order)


@pytest.mark.parametrize("position", [0, 1])
def test_a_class_may_rely_on_its_ids(position, tmp_path, capsys):
    steps = ("order", {"id": 7}, {}), ("cancel", 0, {"order": 7}), ("total", {"money": position}, {})
    assert check_file(tmp_path, *steps, cls="Trusting") == position
    assert "ValueError" not in capsys.readouterr().out


def test_an_exception_makes_a_run_unknown():
    history = History.of(sequence(("pay", None, {"amount": "two"})))
    verdict = checked(Linearizability(model_of(Shop)()), history, Budget())
    assert verdict.valid == "unknown"
    assert verdict.axes[Axis.SAFETY].because[0].startswith("your class has an error: test_model.py:")


def stepped(model, *steps):
    state = model.init()
    for op in sequence(*steps):
        state = model.step(state, op)
    return state


@pytest.mark.parametrize(
    ("step", "settled", "facts"),
    [
        (("pay", None), False, (True, False, False, True)),
        (("pay", LOST), False, (True, False, False, True)),
        (("total", 0), False, (True, True, True, True)),
        (("total", LOST), False, (False, True, True, True)),
        (("copy", 0), False, (False, True, True, False)),
        (("copy", 0), True, (True, True, True, False)),
        (("about", 0), True, (False, True, True, False)),
        (("flush", 0), False, (False, True, False, False)),
        (("watch", []), False, (False, True, True, False)),
    ],
)
def test_the_model_says_what_an_operation_can_show(step, settled, facts):
    model = model_of(type("Flushed", (Shop,), {"flush": command(lambda self: None)}))()
    op = replace(sequence(step)[0], meta={"settled": settled})
    assert (model.checks(op), model.observes(op), model.is_query(op), model.needs_leader(op)) == facts


def test_other_engines_can_take_one_step_at_a_time(monkeypatch):
    model = model_of(Shop)()
    assert stepped(model, ("copy", 7), ("total", {"money": 0})) == model.init()
    assert isinstance(stepped(model, ("total", {"money": 1})), Inconsistent)
    steps = ("order", LOST), ("order", LOST), ("listing", [1, 2])
    monkeypatch.setattr(spec_model, "MAX_STATES", 2)
    assert len(stepped(model, *steps)) == 2
    monkeypatch.setattr(spec_model, "MAX_STATES", 1)
    with pytest.raises(TooManyStates):
        stepped(model, *steps)


def test_other_engines_cannot_run_timers():
    def pay(self, amount):
        self.odd, self.text = object(), "a"
        self.after(1, self.cancel, 5)

    model, step = model_of(type("Timed", (Shop,), {"pay": pay}))(), ("pay", None, {"amount": 1})
    assert model.describe_state(stepped(model, step)) == 'money=0, odd=<object>, orders=[], text="a", timer cancel(5)'
    with pytest.raises(TooManyStates):
        stepped(model, step, step)


@pytest.mark.parametrize(
    ("f", "value", "arguments"),
    [
        ("order", None, {}),
        ("pay", {"amount": 1}, {"amount": 1}),
        ("pay", [["amount", 1]], {"amount": 1}),
        *(("pay", value, {"amount": value}) for value in (1, ["ab"], [["a", 1, 2]], [[1, 2]], [["a", 1], 2])),
    ],
)
def test_arguments_are_an_object_or_its_pairs_or_a_single_value(f, value, arguments):
    model, (op,) = model_of(Shop)(), sequence((f, None))
    assert model.request(replace(op, value=freeze(value))).arguments == arguments
    with pytest.raises(SpecError, match="expected an object"):
        model.request(replace(op, f="order", value=1))


def test_an_operation_that_the_class_lacks_is_refused():
    model = model_of(Shop)()
    model.refuse_unknown(History.of(sequence(("order", 1), ("watch", []))))
    with pytest.raises(Exception, match="steal"):
        model.refuse_unknown(History.of(sequence(("steal", 1))))


@pytest.mark.parametrize(
    ("steps", "is_text"),
    [
        ([], True),
        ([("order", {"id": 1.5}), ("order", {"id": "a"})], True),
        ([("order", {"id": 1}), ("order", {"id": "a"})], False),
        ([("cancel", "unknown", {"order": None}), ("cancel", "unknown", {"order": 1})], False),
        ([("pay", None, {"amount": 1})], True),
    ],
)
def test_the_first_id_in_the_history_gives_the_type_of_its_kind(steps, is_text):
    model = model_of(Shop)()
    model.note_id_types(sequence(*steps))
    assert model.new_table().unknown("order", 0, 0, is_increasing=False).is_text is is_text


@pytest.mark.parametrize(("count", "text"), [(3, "0 or 1 or 2"), (5, "0 or 1 or 2 or 2 more")])
def test_only_a_few_expected_answers_are_listed(count, text):
    model = model_of(type("Free", (Shop,), {"total": lambda self: self.choose(range(count))}))()
    assert stepped(model, ("total", 9)).reason == f"expected {text}"


@pytest.mark.parametrize(
    ("takes_shortcuts", "options", "ignores_order", "skips"),
    [
        (True, {}, False, True),
        (True, {"ignores_order": True, "any_argument_may_be_id": True}, True, False),
        (False, {"ignores_order": True}, False, False),
    ],
)
def test_a_machine_takes_only_the_shortcuts_that_the_model_allows(takes_shortcuts, options, ignores_order, skips):
    model = model_of(type("Table", (Shop,), {"__init__": lambda self: vars(self).update(orders=[], money=0, t={})}))()
    model.takes_shortcuts = takes_shortcuts
    model.machine = model.new_machine(**options)
    state, *_ = stepped(model, ("order", LOST), ("pay", None, {"amount": 1}))
    assert (type(restore(Shop, state.snapshot).t) is not dict) is ignores_order
    assert model.machine.has_skipped_an_argument is skips


def test_the_clock_is_that_of_the_whole_run():
    model = model_of(Shop)()
    part, run = (History.of(sequence(*[("total", 0)] * count)) for count in (1, 2))
    assert len(model.clock(part).answered) == 1
    model.note_run(run)
    clock = model.clock(part)
    model.note_run(run)
    assert (model.clock(part), len(clock.answered)) == (clock, 2)
    assert (model.is_timed, model.needs_confirmation, model.unconfirmed().needs_confirmation) == (False, True, False)


def test_only_the_model_of_a_class_with_one_state_ignores_keys():
    whole = type("Single", (Shop,), {}, one_state=True)
    assert [issubclass(model_of(cls), Whole) for cls in (Shop, whole)] == [False, True]
