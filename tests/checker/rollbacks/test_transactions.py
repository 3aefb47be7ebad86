"""What a restore may lose of transactions, and what it may not."""

from __future__ import annotations

import pytest

from capsize.checker.transactions import check_transactions, parse_level
from capsize.checker.transactions.levels import STRICT

from .notation import history_of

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


def test_without_a_read_or_a_level_of_real_time_it_is_unknown() -> None:
    assert check_transactions(history_of(f"{OLD} x+5"), STRICT).valid == "unknown"
    assert check_transactions(history_of(f"{OLD} x:1"), parse_level("serializable")).valid == "unknown"
