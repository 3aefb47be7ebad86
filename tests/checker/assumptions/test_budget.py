"""The search for an explanation does no quadratic work beside the steps that it counts."""

from collections import Counter

import pytest

from capsize.checker.assumptions import operations
from capsize.checker.assumptions.recheck import Key, OutOfSteps, Recheck
from capsize.checker.explain.minimize.ddmin import SearchBudget, smallest
from capsize.checker.models import MODELS
from capsize.history.columns import History
from capsize.history.edits import backdated
from capsize.history.operation import Operation


def history_of(requests):
    return History.of(
        Operation(0, f, 0, value, 2 * at, 2 * at + 1, "ok", result) for at, (f, value, result) in enumerate(requests)
    )


def test_writes_are_not_compared_in_pairs(monkeypatch):
    counts = Counter()

    class Counted(tuple):
        __hash__ = tuple.__hash__

        def __eq__(self, other):
            counts["comparisons"] += 1
            return super().__eq__(other)

    monkeypatch.setattr(operations, "typed", Counted)
    history, model = history_of([("write", "a", None), ("read", None, "a")] * 200), MODELS["register"]()
    with pytest.raises(OutOfSteps):
        operations.never_applied(Recheck(history, model, [Key(history, model, 0)], 0))
    assert 0 < counts["comparisons"] < 10 * len(history)


def test_an_edit_that_lets_thousands_of_reads_overlap_is_not_checked():
    history = history_of([("read", None, 0)] * 5_000)
    recheck = Recheck(history, MODELS["counter"](), [], 100_000)
    assert recheck.holds(history)
    with pytest.raises(OutOfSteps):
        recheck.holds(backdated(history))


def test_a_reduction_ends_with_its_budget():
    budget, items = SearchBudget(3), list(range(100))
    assert smallest(items, lambda _: budget.spend(1), gives_up=budget.is_empty) == items
    assert budget.left == 0
