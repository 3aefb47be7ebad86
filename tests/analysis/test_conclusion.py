"""The steps after the checkers add reasons to a verdict, each only where it has its input."""

from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from capsize.analysis.conclusion import CheckResults, conclude
from capsize.checker.assumptions.fit import FIGURE
from capsize.checker.budget import Budget
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import Register
from capsize.cluster.known_bugs import KnownBug
from capsize.diagnosis.diagnose import with_diagnosis
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, merge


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


def test_the_evidence_of_a_run_reaches_each_step(tmp_path, monkeypatch):
    explain, diagnose = Mock(wraps=explained), Mock(wraps=with_diagnosis)
    monkeypatch.setattr("capsize.checker.explain.explanation.explained", explain)
    monkeypatch.setattr("capsize.diagnosis.diagnose.with_diagnosis", diagnose)
    system = SimpleNamespace(
        known_bugs=[KnownBug("old", "it reads old values", "", ("stale-read", "lost-write"))], libraries={}
    )
    evidence = SimpleNamespace(
        system=system,
        run={},
        timeline=Timeline(),
        logs=list,
        log_files=list,
        traces_on_one_clock=tuple,
        origin_ns=7,
        folder=tmp_path,
    )
    assert conclude(replace(results_of(1), evidence=evidence)).anomalies[0].known_bug.name == "old"
    assert explain.call_args.kwargs == {"traces": (), "origin": 7}
    assert tmp_path in diagnose.call_args.args
    conclude(results_of(2))
    assert explain.call_count == diagnose.call_count == 1, "a valid verdict needs neither"


@pytest.mark.parametrize(
    ("valid", "anomalies", "has_cause"),
    [(False, (), True), ("unknown", (), False), ("unknown", (Anomaly("crashed", ("It ended.",)),), True)],
)
def test_a_cause_is_sought_only_for_a_failure_or_an_anomaly(monkeypatch, valid, anomalies, has_cause):
    monkeypatch.setattr("capsize.diagnosis.root_cause.in_order", partial(replace, cause="sought"))
    verdict = Verdict("run", {Axis.LIVENESS: Finding(valid, ("no node answered",))}, anomalies)
    assert bool(conclude(replace(results_of(2), merge_with=lambda _: verdict)).cause) is has_cause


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


@pytest.mark.parametrize("step", ["explain.explanation.explained", "assumptions.table.try_assumptions"])
def test_the_verdict_stands_if_a_step_breaks(monkeypatch, caplog, step):
    monkeypatch.setattr(f"capsize.checker.{step}", Mock(side_effect=KeyError))
    assert conclude(results_of(1)).valid is False
    assert caplog.records
