"""What a restore may lose of transactions, and what it may not."""

import pytest

from capsize.checker.transactions import check_transactions, parse_level
from capsize.checker.transactions.levels import STRICT

from .notation import history_of, timed

OLD = "x+1,y+1 [ x+2,y+2 x+3 y+3 ] x+4,y+4 restore"


@pytest.mark.parametrize(
    "words", [f"{OLD} x:1,y:1", f"{OLD} x+5 x:1235,y:12", "x+1 [ ] x+2? x:12 restore x:1 x+3 x:132"]
)
def test_a_prefix_of_the_transactions_is_valid(words: str) -> None:
    assert check_transactions(history_of(words), STRICT).valid is True


@pytest.mark.parametrize(
    ("new", "name"),
    [
        ("x:-,y:-", "recovery-lost-write"),
        ("x:1234,y:1234", "recovery-kept-late-write"),
        ("x:12 y:1", "recovery-split-transaction"),
        ("x:12 y:123", "recovery-mixed-moments"),
        ("x:19", "garbage-read"),
        ("x:12 x:1", "stale-read"),
    ],
)
def test_any_other_state_is_named(new: str, name: str) -> None:
    verdict = check_transactions(history_of(f"{OLD} {new}"), STRICT)
    assert (verdict.valid, verdict.anomalies[0].name) == (False, name)
    assert all(op.process >= 0 for op in verdict.anomalies[0].operations)


@pytest.mark.parametrize(("answer", "valid"), [("x:12", True), ("x:13", True), ("x:123", False), ("x:9", False)])
def test_an_answer_that_spans_a_restore_must_fit_one_of_the_clusters(answer: str, valid: bool) -> None:
    old = [(10, 11, "ok", "x+1"), (50, 51, "ok", "x+2")]
    history = timed("restore", 40, *old, (55, 90, "ok", answer), (80, 81, "ok", "x+3"), (95, 96, "ok", "x:13"))
    assert check_transactions(history, STRICT).valid is valid


@pytest.mark.parametrize(("call_ns", "outcome"), [(80, "ok"), (80, "info"), (35, "info")])
def test_an_append_without_an_answer_hides_no_backup_of_two_moments(call_ns: int, outcome: str) -> None:
    old = [(31, 39, "ok", "x:-,y+1"), (32, 38, "ok", "x+2"), (50, 51, "ok", "y:1")]
    history = timed("restore", 40, *old, (call_ns, 81, outcome, "y+3"), (90, 91, "ok", "x:2,y:3"))
    assert check_transactions(history, STRICT).valid is False


@pytest.mark.parametrize("outcome", ["ok", "fail"])
@pytest.mark.parametrize("kind", ["recover-quorum", "restore"])
def test_only_a_survivors_log_may_hold_a_transaction_beyond_its_moment(kind: str, outcome: str) -> None:
    old = [(10, 11, "ok", "x+1"), (45, 46, "ok", "x+2"), (47, 48, "ok", "y:-"), (40, 50, outcome, "y+1")]
    history = timed(kind, 60, *old, (80, 81, "ok", "x:1,y:1"))
    assert check_transactions(history, STRICT).valid is (kind == "recover-quorum")


def test_without_a_read_or_a_level_of_real_time_it_is_unknown() -> None:
    assert check_transactions(history_of(f"{OLD} x+5"), STRICT).valid == "unknown"
    assert check_transactions(history_of(f"{OLD} x:1"), parse_level("serializable")).valid == "unknown"
