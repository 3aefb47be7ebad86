"""A witness for any model: impossible by itself, smaller, and proof of the whole."""

import random
from collections.abc import Sequence
from typing import Any

import pytest

from capsize.checker.budget import Budget
from capsize.checker.explain.minimize.ddmin import SearchBudget
from capsize.checker.explain.minimize.generic import narrowed
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Illegal, Legal
from capsize.checker.models import MODELS, Model, Mutex, Register
from capsize.history.columns import History
from capsize.history.operation import Operation
from tests.checker.permutations import linearizable_by_permutation
from tests.checker.random_histories import DRAW, draw, mutate
from tests.checker.scripts import history

BUDGET = Budget(steps=100_000)


def smallest(operations: Sequence[Operation], model: Model[Any], steps: int = 50_000) -> list[Operation]:
    return [item.checked for item in narrowed(operations, model, None, SearchBudget(steps)) or ()]


def witness(text: str, model: Model[Any]) -> list[str]:
    return [model.describe(op) for op in smallest(list(history(text)), model)]


def test_a_legal_history_has_no_witness() -> None:
    assert witness("r->nil |--|", Register()) == []


def test_a_model_other_than_a_register_keeps_everything_that_changes_the_state() -> None:
    text = """
    acquire   |--|
    release        |--|
    acquire             |--|
    acquire                  |--|
    release                       |--|
    """
    assert witness(text, Mutex()) == ["acquire", "release", "acquire", "acquire"]


def test_observers_go_and_what_was_open_at_the_end_may_have_happened() -> None:
    text = """
    w:1     |----------------------------|
    w:2        |--|
    r->2             |--|
    r->1                  |--|
    r->2                       |--|
    """
    assert witness(text, Register()) == ["write 1 -> ?", "write 2", "read -> 1", "read -> 2"]


def test_what_is_left_to_spend_bounds_the_search_and_what_was_reached_stands() -> None:
    operations = [Operation(n % 2, "read", None, None, 3 * n, 3 * n + 2, "ok") for n in range(200)]
    operations.append(Operation(9, "read", None, None, 610, 611, "ok", 2))
    drawn = list(History.of(operations))
    found = [smallest(drawn, Register(), steps) for steps in (1_000, 50_000)]
    assert [len(some) for some in found] == [201, 1]
    assert all(isinstance(decide_general(History.of(some), Register(), BUDGET), Illegal) for some in found)


@pytest.mark.slow
@pytest.mark.parametrize("name", DRAW)
def test_the_witness_of_any_illegal_history_is_illegal_and_part_of_it(name: str) -> None:
    model, found = MODELS[name](), 0
    for number in range(250):
        dice = random.Random(f"witness/{name}/{number}")
        operations = mutate(draw(name, dice, count=dice.randrange(2, 14), clients=3, pending=0.15), dice)
        drawn = History.of(operations)
        small = smallest(list(drawn), model)
        legal = isinstance(decide_general(drawn, model, BUDGET), Legal)
        assert legal is (not small)
        if small:
            found += 1
            whole = {(op.process, op.call): op for op in drawn}
            assert all((op.process, op.call) in whole for op in small)
            if len(small) <= 8:
                assert not linearizable_by_permutation(History.of(small), model)
    assert found > (0 if name == "mutex" else 10)
