"""Each model step by step, how it is found by name or by a history's words, and how it speaks."""

from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models import MODELS, CasRegister, Inconsistent, Model, infer_model, model_named
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from tests.checker.scripts import history


def op(f: str, value: Value = None, result: Value = None, *, process: int = 0, pending: bool = False) -> Operation:
    return Operation(process, f, None, value, 0, None if pending else 1, "info" if pending else "ok", result)


class Refusal:
    """An expected `Inconsistent`, with the facts of its reason."""

    def __init__(self, *facts: str) -> None:
        self.facts = facts


STEPS: list[tuple[str, Any, Operation, Any]] = [
    ("register", None, op("read"), None),
    ("register", 3, op("write", 4), 4),
    ("register", 3, op("read", result=4), Refusal("read 4", "3")),
    ("register", 1, op("read", result=True), Refusal("read true", "1")),
    ("register", 3, op("read", pending=True), 3),
    ("register", 3, op("cas", (3, 4), True), Refusal("register", "no operation", "'cas'")),
    ("cas-register", 3, op("cas", (3, 4), True), 4),
    ("cas-register", 3, op("cas", (2, 4), True), Refusal("cas", "expected 2", "3")),
    ("cas-register", 3, op("cas", (2, 4), False), 3),
    ("cas-register", 2, op("cas", (2, 4), False), Refusal("cas [2 4]", "false", "2")),
    ("cas-register", 2, op("cas", (2, 4), pending=True), 4),
    ("cas-register", 2, op("cas", 7, True), Refusal("cas", "(old, new)", "7")),
    ("kv", None, op("get"), None),
    ("kv", "a", op("append", "b"), "ab"),
    ("kv", None, op("append", "b"), "b"),
    ("kv", (1,), op("append", 2), (1, 2)),
    ("kv", None, op("append", 2), 2),
    ("kv", 4, op("append", "b"), Refusal("b", "appended", "4")),
    ("kv", None, op("incr", 2, 2), 2),
    ("kv", 2, op("incr", None, 4), Refusal("incr", "4", "2 + 1", "3")),
    ("kv", True, op("incr", 1, 2), Refusal("true", "incremented", "1")),
    ("kv", 2, op("delete"), None),
    ("multi-register", (), op("txn", (("write", "x", 1), ("read", "x", None)), (("write", "x", 1), ("read", "x", 1))),
     (("x", 1),)),
    ("multi-register", (("x", 1),), op("txn", (("read", "x", None),), (("read", "x", 2),)),
     Refusal("read 2", "x", "1")),
    ("multi-register", ((1, 5),), op("txn", (("read", True, None),), (("read", True, None),)), ((1, 5),)),
    ("set", frozenset({1}), op("add", 2), frozenset({1, 2})),
    ("set", frozenset({1}), op("add", 1, True), Refusal("add 1", "true", "1", "was in")),
    ("set", frozenset({1, 2}), op("read", None, (2, 1)), frozenset({1, 2})),
    ("set", frozenset({1, 2}), op("read", None, (2, 3)), Refusal("lacks {1}", "unexpected {3}")),
    ("set", frozenset({1}), op("contains", 1, False), Refusal("contains 1", "false", "1", "was in")),
    ("counter", 3, op("decr", 2), 1),
    ("counter", 3, op("add", 2, 6), Refusal("add 2", "6", "5")),
    ("counter", 3, op("read", None, 2), Refusal("read 2", "3")),
    ("queue", (1, 2), op("dequeue", None, 1), (2,)),
    ("queue", (), op("dequeue"), ()),
    ("queue", (1, 2), op("dequeue", None, 2), Refusal("dequeued 2", "head", "1")),
    ("queue", (1, 2), op("dequeue", pending=True), (2,)),
    ("mutex", False, op("acquire"), True),
    ("mutex", True, op("acquire"), Refusal("acquired", "held")),
    ("mutex", False, op("release"), Refusal("released", "free")),
    ("queue", (1, 2), op("read", None, (1, 2)), (1, 2)),
    ("queue", (1, 2), op("read", None, (1,)), Refusal("read [1]", "[1 2]")),
    ("fenced-lock", (None, 4, True), op("acquire", None, 9, process=2), (2, 9, True)),
    ("fenced-lock", (None, None, True), op("acquire", None, 0, process=2), (2, 0, True)),
    ("fenced-lock", (None, 4, True), op("acquire", process=2), (2, 4, False)),
    ("fenced-lock", (1, 4, True), op("acquire", pending=True, process=2), (1, 5, False)),
    ("fenced-lock", (1, 4, True), op("read", None, 5), Refusal("token 5", "process 1", "token 4")),
    ("fenced-lock", (1, 5, False), op("read", None, 7), (1, 7, True)),
    ("fenced-lock", (None, 4, True), op("acquire", None, 4),
     Refusal("token 4", "not larger", "4")),
    ("fenced-lock", (2, 4, True), op("release", process=3),
     Refusal("process 3", "released", "process 2", "token 4")),
    ("list", (1,), op("append", 2), (1, 2)),
    ("list", (1, 2), op("read", None, (2,)), Refusal("read [2]", "[1 2]")),
]  # fmt: skip


@pytest.mark.parametrize(("name", "state", "operation", "following"), STEPS)
def test_a_step_is_the_next_state_or_the_reason(name: str, state: Any, operation: Operation, following: Any) -> None:
    stepped = MODELS[name]().step(state, operation)
    if isinstance(following, Refusal):
        assert isinstance(stepped, Inconsistent)
        assert mentions_only(stepped.reason, *following.facts)
    else:
        assert stepped == following


@pytest.mark.parametrize("name", MODELS)
def test_every_model_refuses_an_operation_it_does_not_know(name: str) -> None:
    model = MODELS[name]()
    assert isinstance(model.step(model.init(), op("jump", 1)), Inconsistent)


@pytest.mark.parametrize("name", MODELS)
def test_every_model_describes_its_first_state(name: str) -> None:
    model = MODELS[name]()
    assert model.describe_state(model.init())


def test_operations_are_described_in_the_words_of_the_field() -> None:
    model = CasRegister()
    operations = (op("write", 3), op("read"), op("cas", (1, 2), False), op("write", 1, pending=True))
    assert [model.describe(one) for one in operations] == [
        "write 3",
        "read -> nil",
        "cas [1 2] -> false",
        "write 1 -> ?",
    ]


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("w:1 |--|\nr->1 |--|", "register"),
        ("c:1,2 |--|", "cas-register"),
        ("append:x |--|\nget->x |--|", "kv"),
        ("append:x |--|\nread->[x] |--|", "list"),
        ("append:x |--|\nget->[x] |--|", "list"),
        ("append:x |--|\nread->x |--|", "kv"),
        ("append:[1] |--|\nget->[1] |--|", "kv"),
        ("append:1 |--|", "list"),
        ("append:1 |--|\nget->1 |--|", "kv"),
        ("add:1 |--|\nread->[1] |--|", "set"),
        ("add:1 |--|\nread->1 |--|", "counter"),
        ("acquire |--|", "mutex"),
        ("acquire->3 |--|", "fenced-lock"),
        ("acquire |--|\nread |--|", "fenced-lock"),
        ("enqueue:1 |--|", "queue"),
        ("jump:1 |--|", None),
    ],
)
def test_the_model_is_guessed_from_words_and_answers(text: str, name: str | None) -> None:
    assert infer_model(history(text)) == name


def test_an_unknown_name_offers_the_nearest() -> None:
    with pytest.raises(UsageError, match="unknown model 'registre'; did you mean 'register'"):
        model_named("registre")


def test_a_register_and_several_may_begin_with_a_value() -> None:
    read = Operation(1, "txn", None, (("read", "x", None),), 0, 1, "ok", (("read", "x", 0),))
    assert check_linearizable(History.of([read]), model_named("multi-register=0")).valid is True
    assert check_linearizable(History.of([read]), model_named("multi-register")).valid is False
    assert model_named('kv="a"').init() == "a"
    with pytest.raises(UsageError, match="'zero' is not a JSON value"):
        model_named("register=zero")
    with pytest.raises(UsageError, match="a set has no initial value"):
        model_named("set=0")


@pytest.mark.parametrize(
    ("model", "f", "value", "says"),
    [
        ("register", "put", 1, "register .*no operation put.* read, write"),
        ("register", "cas", (1, 2), "has no operation cas"),
        ("set", "enqueue", 1, "the model set has no operation enqueue"),
        (
            "multi-register",
            "txn",
            (("append", 5, 1),),
            "append .*isolation level.* --level",
        ),
        (
            "multi-register",
            "txn",
            (("write", 5, 1), ("r", 5, None)),
            r"\br\b.*isolation level",
        ),
        ("multi-register", "txn", (("move", 5, 1),), "has no operation move"),
        ("multi-register", "txn", ((),), r"txn \[\[\]\]; expected an array of \[f, key, value\]"),
        ("multi-register", "txn", 5, "txn 5; expected an array"),
    ],
)
def test_what_a_model_does_not_know_is_refused_and_never_invalid(model: str, f: str, value: Value, says: str) -> None:
    asked = History.of([op(f, value, value)])
    with pytest.raises(UsageError, match=says):
        check_linearizable(asked, model_named(model))


def test_a_map_understands_read_and_write_and_is_not_recognised_by_them() -> None:
    asked = history("w:1 |--|\nr->1     |--|")
    assert infer_model(asked) == "register"
    assert check_linearizable(asked, model_named("kv")).valid is True


def test_keys_are_judged_apart_but_not_those_of_a_multi_register() -> None:
    one, two = (Operation(n, "write", key, n, 2 * n, 2 * n + 1, "ok") for n, key in enumerate("xy"))
    both = History.of([one, two])
    assert [key for key, _ in model_named("register").partition(both)] == ["x", "y"]
    assert [key for key, _ in model_named("multi-register").partition(both)] == [None]


class Account(Model[int]):
    """The example of docs/reference/models.md."""

    name = "account"
    words = frozenset({"deposit", "withdraw", "balance"})
    anonymous = True

    def init(self) -> int:
        return 0

    def step(self, state: int, op: Operation) -> int | Inconsistent:
        if op.f == "balance":
            if op.outcome == "ok" and op.result != state:
                return Inconsistent(f"told {op.result} but it was {state}")
            return state
        amount = op.value if isinstance(op.value, int) else 0
        if op.f == "deposit":
            return state + amount
        return state - amount if state >= amount else Inconsistent(f"withdrew {amount} of {state}")

    def observes(self, op: Operation) -> bool:
        return op.f == "balance"


def test_a_model_of_ones_own_is_judged_like_any_other() -> None:
    text = """
    deposit:5      |--|
    withdraw:5         |--------|
    withdraw:{}        |--------|
    balance->0                     |--|
    """
    assert check_linearizable(history(text.format(0)), Account()).valid is True
    verdict = check_linearizable(history(text.format(3)), Account())
    assert verdict.valid is False
    assert isinstance(decide_general(history(text.format(0)), Account(), Budget()), Legal)
