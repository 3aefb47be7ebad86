"""The steps after the checkers add reasons to a verdict, each only where it has its input."""

from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest

from capsize.analysis.conclusion import CheckResults, conclude
from capsize.checker.assumptions.fit import FIGURE
from capsize.checker.budget import Budget
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import Register
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import merge


def results_of(read: int) -> CheckResults:
    writes = [Operation(0, "write", 1, value, 2 * value, 2 * value + 1, "ok") for value in (1, 2)]
    history = History.of([*writes, Operation(1, "read", 1, None, 8, 9, "ok", read)])
    return CheckResults(
        [Linearizability(Register()).check(history, Budget())], partial(merge, "run"), history, Register()
    )


def test_a_valid_verdict_stays_as_it_is():
    assert conclude(results_of(2)) == results_of(2).merged()


def test_an_invalid_verdict_is_announced_before_it_is_explained():
    results, announced = results_of(1), []
    verdict = conclude(results, on_verdict=announced.append)
    assert announced == [results.merged()]
    assert verdict.anomalies[0].name != announced[0].anomalies[0].name
    assert FIGURE in verdict.figures
    assert verdict.diagnosis is not None


def test_without_a_model_nothing_is_explained_or_assumed(caplog):
    results = replace(results_of(1), model=None)
    verdict = conclude(results)
    assert (verdict.anomalies, verdict.figures) == (results.merged().anomalies, results.merged().figures)
    assert not caplog.records


def test_assumptions_are_only_for_linearizability(caplog):
    results = results_of(1)
    other = replace(results.of_operations[0], checker="mine")
    assert FIGURE not in conclude(replace(results, of_operations=[other])).figures
    assert not caplog.records


@pytest.mark.parametrize("step", ["explain.explained", "assumptions.table.try_assumptions"])
def test_the_verdict_stands_if_a_step_breaks(monkeypatch, caplog, step):
    monkeypatch.setattr(f"capsize.checker.{step}", Mock(side_effect=KeyError))
    assert conclude(results_of(1)).valid is False
    assert caplog.records
