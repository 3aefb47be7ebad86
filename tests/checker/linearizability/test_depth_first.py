"""The first try: what it calls legal is legal, in both forms of its loop; it is shown wrong when a rule is broken."""

import random
from collections.abc import Callable

import numpy as np
import pytest

from capsize.checker.budget import Budget
from capsize.checker.linearizability.automaton import Automaton, register_automaton, string_automaton
from capsize.checker.linearizability.depth_first import find_orders
from capsize.checker.linearizability.encoding import encode, slotted
from capsize.checker.linearizability.kernels import depth_first
from capsize.checker.linearizability.key_columns import CAS
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.linearizability.states import follow
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import CasRegister, KeyValue
from capsize.history.columns import History
from tests.checker.random_histories import draw, mutate
from tests.checker.scripts import history

ONE_KEY = np.ones(1, dtype=bool)


def states(drawn: History) -> Automaton | None:
    encoded = encode(drawn, None)
    if encoded is None or not len(encoded[0]):
        return None
    columns, appends = encoded
    if appends.any():
        return string_automaton(columns, None, drawn.table)
    return register_automaton(slotted(columns), drawn.table)


def found(text: str, *, compiled: bool = False) -> bool:
    """Whether an order is found for a history of one key."""
    automaton = states(history(text))
    assert automaton is not None
    assert not automaton.impossible
    return bool(find_orders(automaton, ONE_KEY, compiled=compiled).found[0])


@pytest.mark.slow
def test_it_finds_the_order_in_which_a_stale_write_is_covered() -> None:
    text = """
        w:1     |--------|
        w:2       |--|
        r->2             |--|
        w:1                  |--|
        r->1                      |--|
    """
    assert found(text)
    assert found(text, compiled=True)


@pytest.mark.slow
def test_it_finds_no_order_where_there_is_none() -> None:
    text = """
        w:1     |--|
        w:2         |--|
        w:2                       |--|
        r->1             |--|
    """
    assert not found(text)
    assert not found(text, compiled=True)


def test_an_operation_that_never_returned_is_used_when_nobody_can_do_without() -> None:
    text = """
        append:a    |--|
        append:a         |--|...
        append:b                 |--|
        get->aab                      |--|
    """
    assert found(text)
    assert not found(text.replace("aab", "aaab"))


def test_steps_that_run_out_leave_a_key_undecided() -> None:
    automaton = states(history("w:1 |--|\nw:1    |--|\nr->1       |--|\n"))
    assert automaton is not None
    assert not find_orders(automaton, ONE_KEY, steps=3, compiled=False).found[0]
    assert find_orders(automaton, ONE_KEY, steps=30, compiled=False).found[0]


def disagreements(count: int, *, compiled: bool = False) -> tuple[int, int]:
    """How many illegal random histories it calls legal; and how many legal ones it leaves undecided."""
    wrong, undecided = 0, 0
    for number in range(count):
        dice = random.Random(f"depth first/{number}")
        name = dice.choice(["cas-register", "kv"])
        count, pending = dice.randrange(2, 14), dice.choice([0, 0, 0.3])
        operations = draw(name, dice, count=count, clients=5, pending=pending, unique=False)
        for _ in range(number % 3):
            operations = mutate(operations, dice)
        drawn = History.of(operations)
        automaton = states(drawn)
        if automaton is None:
            continue
        legal = isinstance(decide_wgl(drawn, CasRegister() if name == "cas-register" else KeyValue(), Budget()), Legal)
        if automaton.impossible:
            wrong += legal
            continue
        said = bool(find_orders(automaton, ONE_KEY, compiled=compiled).found[0])
        wrong += said and not legal
        undecided += legal and not said
    return wrong, undecided


@pytest.mark.slow
def test_what_it_calls_legal_is_legal_and_little_is_left_undecided() -> None:
    wrong, undecided = disagreements(600)
    assert wrong == 0
    assert undecided < 10


@pytest.mark.slow
def test_the_compiled_form_agrees_with_the_oracle() -> None:
    wrong, undecided = disagreements(200, compiled=True)
    assert wrong == 0
    assert undecided < 5


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.parametrize(
    ("helper", "broken"),
    [
        ("follow", lambda state, kind, a, b, appends: follow(a if kind == CAS else state, kind, a, b, appends)),
        ("within_reach", lambda used, available: used <= available),
        ("may_be_covered", lambda kind: kind != 0),
    ],
    ids=["a cas that does not compare", "more than ever were called", "a cas that nobody sees"],
)
def test_it_is_shown_wrong_when_a_rule_is_broken(
    monkeypatch: pytest.MonkeyPatch, helper: str, broken: Callable[..., bool]
) -> None:
    monkeypatch.setattr(depth_first, helper, broken)
    assert disagreements(600)[0] > 0
