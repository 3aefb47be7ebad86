"""What a restore may lose of registers, and what it may not."""

from collections import Counter
from dataclasses import replace

import pytest

from capsize.analysis.analyze import analyze_history
from capsize.analysis.consistency_model import ConsistencyModel
from capsize.checker.bank import balanced_books
from capsize.checker.budget import Budget
from capsize.checker.checker import as_checker, checked
from capsize.checker.linearizability import Linearizability, check_linearizable
from capsize.checker.models import CasRegister
from capsize.checker.workloads.watch import every_change_once
from capsize.history.columns import History
from capsize.history.verdict import Verdict
from tests.checker.eager_prefixes import EagerPrefixes
from tests.checker.fuzz import ROLLED_BACK, compare

from .notation import events_of, history_of, timed

OLD = "x=1 y=1 [ x=2 y=2 ] x=3 y=3 restore"


def check(words: str, budget: Budget | None = None) -> Verdict:
    return check_linearizable(history_of(words), CasRegister(), budget=budget)


@pytest.mark.parametrize(
    "words",
    [
        f"{OLD} x:1 y:1",
        f"{OLD} x:2 y:1",
        f"{OLD} x:2 y:2 x=4 x:4",
        "[ ] z=1 z:1 restore z:- z=2 z:2",
        "x=1 [ ] x=2? x:2 restore x:1 x:2",  # the request may arrive again
        f"{OLD} x:1 [ x=4 ] x=5 restore x:4 y:1",
        "x=1 [ ] x=2 [ ] x=3 restore-first x:1 x=4 restore x:2",  # a backup from before another restore
    ],
)
def test_the_state_of_one_moment_in_the_window_is_valid(words: str) -> None:
    assert check(words).valid is True


@pytest.mark.parametrize(
    ("words", "name", "witness"),
    [
        (f"{OLD} x:-", "recovery-lost-write", [("write", 1), ("read", None)]),
        (f"{OLD} x:3", "recovery-kept-late-write", [("write", 3), ("read", 3)]),
        (f"{OLD} x:9", "recovery-unknown-state", [("read", 9)]),
        (f"{OLD} x:1 y:2", "recovery-mixed-moments", [("write", 2), ("write", 2), ("read", 1), ("read", 2)]),
        (f"{OLD} x:1 [ x=4 ] x=5 restore x:5", "recovery-kept-late-write", [("write", 5), ("read", 5)]),
    ],
)
def test_any_other_state_is_named_with_its_witness(words: str, name: str, witness: list[tuple[str, int]]) -> None:
    verdict = check(words)
    (anomaly,) = verdict.anomalies
    assert (verdict.valid, anomaly.name) == (False, name)
    assert [(op.f, op.result if op.f == "read" else op.value) for op in anomaly.operations] == witness
    assert anomaly.facts is not None
    assert (anomaly.facts.after, anomaly.facts.nodes) == ("restore", ("n1",))


def analyze(words: str) -> Verdict:
    model = CasRegister()
    return analyze_history(history_of(words), [ConsistencyModel("linearizability", (Linearizability(model),), model)])


@pytest.mark.parametrize(
    ("words", "name", "is_after"),
    [
        (f"{OLD} x:3", "recovery-kept-late-write", True),
        (f"{OLD} x:1 x=4 x:1 x:4", "stale-read", True),
        (f"{OLD} x:2 x:1", "stale-read", True),
        ("x=1 x=2 x:1 x:2 [ ] x=3 restore x:2", "stale-read", False),
    ],
)
def test_the_diagnosis_names_the_restore_only_if_it_came_before(words: str, name: str, is_after: bool) -> None:
    verdict = analyze(words)
    assert [anomaly.name for anomaly in verdict.anomalies] == [name]
    assert ("recovery" in [line.kind for line in verdict.diagnosis or ()]) is is_after


@pytest.mark.parametrize(
    ("kind", "failed_ns", "valid"),
    [("recover-quorum", 50, True), ("recover-quorum", 25, False), ("restore", 50, False)],
)
def test_only_a_survivors_log_may_hold_a_write_that_failed(kind: str, failed_ns: int, valid: bool) -> None:
    history = timed(kind, 60, (10, 11, "ok", "x=1"), (20, failed_ns, "fail", "x=2"), (80, 81, "ok", "x:2"))
    assert check_linearizable(history, CasRegister()).valid is valid


@pytest.mark.parametrize(
    ("kind", "call_ns", "valid"), [("recover-quorum", 40, True), ("recover-quorum", 49, False), ("restore", 40, False)]
)
def test_only_a_survivors_log_may_hold_a_write_that_was_open_at_its_moment(
    kind: str, call_ns: int, valid: bool
) -> None:
    old = [(10, 11, "ok", "x=1"), (45, 46, "ok", "x=2"), (47, 48, "ok", "y:-"), (call_ns, 50, "ok", "y=1")]
    history = timed(kind, 60, *old, (80, 81, "ok", "x:1"), (82, 83, "ok", "y:1"))
    assert check_linearizable(history, CasRegister()).valid is valid


def test_a_small_budget_gives_unknown() -> None:
    assert check(f"{OLD} x:2 y:1", Budget(steps=2)).valid == "unknown"


def test_a_checker_that_does_not_know_rollbacks_gives_unknown() -> None:
    history = replace(History.of([]), faults=history_of(OLD).faults)
    assert checked(as_checker(every_change_once), history, Budget()).valid == "unknown"
    assert checked(as_checker(balanced_books), history, Budget()).valid is True


@pytest.mark.parametrize(("words", "stops"), [(f"{OLD} x:1 y:1", False), (f"{OLD} x:1 z=1 z:-", True)])
def test_during_a_run_only_keys_of_the_new_era_are_checked(words: str, stops: bool) -> None:
    prefixes = EagerPrefixes(CasRegister(), every=1)
    for event in events_of(words):
        prefixes.event(event)
    assert (prefixes.check_now() is not None, prefixes.undecided) == (stops, 0)


@pytest.mark.slow
@pytest.mark.long
def test_the_fuzzer_reaches_every_anomaly_of_a_rollback() -> None:
    seen = Counter(
        word for name in ROLLED_BACK for seed in range(80) for word in compare(f"{name}, rollbacks", str(seed))
    )
    assert len([word for word in seen if word.startswith("recovery-")]) == 5, seen
