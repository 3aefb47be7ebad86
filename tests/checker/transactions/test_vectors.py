"""Small histories from the literature and from the tests of other tools, each with the levels that it refutes."""

import pytest
from mentions import mentions_only

from capsize.checker.transactions import check_transactions
from capsize.checker.transactions.decide import Isolation
from capsize.checker.transactions.levels import LEVELS, parse_level
from capsize.checker.transactions.table import transactions_of
from capsize.errors import HistoryError
from capsize.history import History
from capsize.history.verdict import Axis
from tests.checker.transactions.notation import history, replaced, transaction

VECTORS = [
    ("x+2 ; x+1 ; x?12", ""),
    ("z+1 x+1 y+1 ; x?1 y+2 ; y?12 z+3 ; z?13", ""),
    ("~x+2 y? ; x+1 y+1 ; x?12 y?1", ""),
    ("x? ; x+1", ""),
    ("x? ; x+1 ; x+2", ""),
    ("x+1 y+1 ; x+2 y+2 ; x?12 y?21", "read-uncommitted"),
    ("✗x+1 ; x?1", "read-committed"),
    ("x?1 x+2 ; x?12 y?3 ; ✗x+1 ; y+3", "read-committed"),
    ("x+1 x+2 ; x?1", "read-committed"),
    ("x+1 x?1 x+2", ""),
    ("x+1 y?1 ; x+2 y+1 ; x?12 y?1", "read-committed"),
    ("x+1 y+1 ; x+2 y? ; x?12", "consistent-view repeatable-read"),
    ("x+1 y? ; y+1 x?", "repeatable-read"),
    ("x? y+1 ; y? x+1", "repeatable-read"),
    ("x+1 y+1 ; x?1 y?", "monotonic-read-committed repeatable-read"),
    ("x+1 t+1 ; x?1 y? ; y+1 z+2 ; z?2 t?", "prefix repeatable-read"),
    ("x+1 ; x?1 y? ; y+1 ; y?1 x?", "prefix repeatable-read"),
    ("x?5 y+1 ; y? z+2 ; z? t+3 ; t?3 u+4 ; u? x+5", ""),
    ("a?1 b? ; b+1 c? ; c+1 d+1 ; d?1 e? ; e+1 a+1", "repeatable-read"),
    ("x+2 ; y+1 x? ; z? y? x+5 ; z+2 x?2", "repeatable-read"),
    ("x+1 ; x?1 x+2 ; x?1 x+3", "consistent-view repeatable-read"),
    ("x? x+1 x+2 ; x?12", ""),
    ("x+1 y+1 ; x+2 y+2 ; x+3 y+3 ; x?12 ; y?2", "read-uncommitted"),
    ("✗x+1 ; x+2 ; x?12", "read-committed"),
    ("✗x+1 ; ~x+2 ; x+3 ; x?123", "read-committed"),
    ("x+1 y?1 ; x+2 ; x+3 y+1 ; x?13 ; x?123", "read-uncommitted"),
    ("x+1 y?1 ; x+2 y+1 ; x?121", "read-uncommitted"),
    (
        "P0: x+1 → P1: x+2 → P2: x?1 → P3: x?12",
        "no-stale-reads strong-read-atomic strong-repeatable-read",
    ),
    (
        "P0: x+1 → P1: x+2 → P1: x?1 → P2: x?12",
        "no-stale-reads read-atomic strong-session-repeatable-read",
    ),
    ("P1: x?1 y+1 → P2: y?1 → P2: x+1", "no-stale-reads strong-session-read-committed"),
    ("x?1 x+1", "read-committed"),
    ("d+2 e+5 ; b? c? d+0 ; c+1 b+4 d? ; b+8 ; c+7 d+3", "repeatable-read"),
    # seen half done, unanswered, or in no order
    ("x? y+1 ; y? y+2 x+1", "consistent-view repeatable-read"),
    ("P0: x?1 → P0: ~x+1", "strong-session-read-committed no-stale-reads"),
    ("x+1 y+2 ; ✗x+2 ; x+3 y+1 ; x?123 ; y?12", "read-uncommitted"),
    ("x+1 x?21 ; ~x+2 x+3", "read-committed"),
    ("x+1 y+4 ; x+2 y+3 ; x?1 ; x?2 ; y?34", "read-uncommitted"),
    ("x?56 x+3 x?563 x+4 x?5634 ; x+5 ; x+6", ""),
    ("x? x?2 ; x+2", "read-atomic-without-sessions repeatable-read"),
    ("x?12 x+3 x?12 ; x+1 ; x+2", "read-atomic-without-sessions"),
    ("x+3 x?", "read-atomic-without-sessions"),
    ("P0: x+1 → P0: x?", "no-stale-reads read-atomic strong-session-repeatable-read"),
    ("P0: x?2 x+1 → P0: x?34 x+2 → P0: ~x+3 x+4", "read-committed strong-session-read-uncommitted"),
    (
        "P0: x? z?1 → P1: x+1 → P1: z? → P2: z+1",
        "no-stale-reads strong-read-committed strong-session-prefix strong-session-repeatable-read",
    ),
    ("x?12 x+3 x?023 ; x+0 ; x+1 ; x+2", "read-uncommitted"),
    ("x?12 x+3 x?1234 ; x+1 ; x+2 ; x+4", "read-atomic-without-sessions"),
    ("x?12 x+3 x?1 ; x+1 ; x+2", "read-atomic-without-sessions"),
    ("x+3 x?1234 ; x+1 ; x+2 ; x+4", "read-atomic-without-sessions"),
    ("x+6 x?", "read-atomic-without-sessions"),
    ("x+3 ; x+1 x+2 x?23", "read-uncommitted"),
    ("x?012 x+1 ; x+0 ; x+2", "read-committed"),
    ("x+1 x?01 x+0 x+3", "read-committed"),
    # registers
    ("x:=1 ; x:=2 ; x?1 x?2", "read-atomic-without-sessions repeatable-read"),
    ("x?2 y:=1 ; y?- y?1 x:=2", "read-committed"),
    ("x?1 x:=1", "read-committed"),
    ("x?7 ; x:=1 ; x?-", "read-uncommitted"),
    ("P0: x?1 → P0: ~x:=1", "strong-session-read-committed no-stale-reads"),
    ("x:=1 → x?2", "read-uncommitted"),
    ("x?1 x:=2 x?1 ; x:=1", "read-atomic-without-sessions"),
    ("x?2 ; ✗x:=2", "read-committed"),
    ("x?2 ; x:=2 x:=1", "read-committed"),
    ("x?0 x:=1 ; x?1 x:=0", "read-committed"),
    ("x?0 y:=1 ; y?1 x:=0", "read-committed"),
    ("x?0 y?0 x:=1 ; x?0 y?0 y:=1", "repeatable-read"),
    ("x:=1 y?1 ; y:=1 x?1", "read-committed"),
    ("x?- y?1 ; y:=1 x:=2", "read-atomic-without-sessions repeatable-read"),
    ("y?1 x:=1 y:=2 ; x?1 y?1", "monotonic-read-committed repeatable-read"),
    ("x?1 y?1 → (x?1 y:=2 ; y?1 x:=2)", "repeatable-read"),
    ("x?1 x?2 ; x?-", "read-uncommitted"),
    ("P0: x?0 x:=1 → P1: x?0 x:=2", "consistent-view repeatable-read strong-read-atomic"),
    ("P0: x?- → P1: x:=4 ; P0: x?4", ""),
    ("x?- x?2 ; x:=2", "read-atomic-without-sessions repeatable-read"),
    ("x:=1 x:=2 ; x?1", "read-committed"),
    ("x:=1 → x?2 → x?1", "read-uncommitted"),
    (
        "P0: x:=1 y:=2 → P1: x:=2 y:=1 → P0: x?2 → P1: y?2",
        "no-stale-reads read-atomic strong-session-repeatable-read",
    ),
    ("P0: x:=1 → P0: x:=2 → P0: x?1", "no-stale-reads read-atomic strong-session-repeatable-read"),
    ("P0: x?1 → P0: x?- → P0: x?4 x:=3 → P0: x:=4", "read-uncommitted"),
    (
        "P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1",
        "no-stale-reads strong-session-monotonic-read-committed strong-session-repeatable-read",
    ),
    (
        "P0: x:=1 → P0: x:=2 → P0: y:=3 → P1: y?3 → P1: x?1",
        "causal no-stale-reads strong-read-atomic strong-session-repeatable-read",
    ),
    ("P0: x+1 → P0: y+2 → P1: y?2 → P1: x?", "causal no-stale-reads strong-read-atomic strong-session-repeatable-read"),
    ("P0: x+1 → P0: x?1 → P0: x?", "read-atomic no-stale-reads strong-session-repeatable-read"),
]


@pytest.mark.parametrize(("drawn", "refuted"), VECTORS)
def test_the_weakest_levels_that_a_history_refutes(drawn: str, refuted: str) -> None:
    assert weakest_refuted(drawn) == sorted(refuted.split())


def test_what_a_reordered_delivery_breaks_is_stale_reads_of_a_key_and_of_unrelated_keys_only_strictness() -> None:
    """After YDB's tests of Jepsen's checker: one transaction goes on while several others come and go."""

    def levels(*drawn: tuple[str, int, int]) -> list[bool | None]:
        operations = [
            replaced(transaction(text, set(), call, ret), process=number, call_ns=call, return_ns=ret)
            for number, (text, call, ret) in enumerate(drawn)
        ]
        holds = Isolation(transactions_of(History.of(operations))).holds
        return [holds[parse_level(word)] for word in ("serializable", "no-stale-reads", "strict-serializable")]

    around = ("x+1 z+1", 0, 100), ("y? z+2", 10, 20)
    after = ("y? z+3", 50, 60), ("z?123", 110, 120)
    assert levels(*around, ("x? y?", 30, 40), *after) == [True, False, False]
    assert levels(*around, ("x?1 y?", 30, 40), *after) == [True, True, True]
    assert levels(("x? y?1", 0, 100), ("x+1", 10, 20), ("y+1", 30, 40)) == [True, True, False]


def test_revisions_that_the_system_gave_its_commits_are_the_order_of_versions() -> None:
    """After tests of Elle in which an order is given; an unanswered write between two others hides nothing."""
    for drawn, revisions, weakest in (
        ("x?- y:=2 ; x:=3 y:=4", (2, 1), "consistent-view"),
        ("x:=1 y:=2 z:=3 ; x?1 y:=5 ; z?3 x:=4 ; z:=7 y:=8", (1, 4, 2, 3), "repeatable-read"),
        ("x:=1 z?3 ; ~x:=2 ; x:=3 z:=3", (1, None, 2), "read-committed"),
    ):
        alone = history(drawn)
        meta = [{"revision": at} if at else {} for at in revisions]
        given = History.of([replaced(op, meta=one) for op, one in zip(alone, meta, strict=True)])
        level = parse_level(weakest)
        assert check_transactions(alone, level).valid is True
        finding = check_transactions(given, level).axes[Axis.SAFETY]
        assert finding.valid is False
        assert "revisions" in finding.because[-1]


def test_what_tells_nothing_is_unknown_and_what_cannot_be_told_apart_is_refused() -> None:
    assert check_transactions(history("x:=1 y:=2 ; x:=2 y:=1"), parse_level("serializable")).valid == "unknown"
    with pytest.raises(HistoryError, match="1 was written to x twice"):
        check_transactions(history("x+1 y? ; y+2 x+1"))


def test_a_transaction_that_is_answered_as_another_one_is_the_systems_fault() -> None:
    """And no reason to refuse the history, in which one value then seems to have been written twice."""
    first, second, read = history("x+1 → y+2 ; x?1 y?2")
    mixed_up = replaced(second, result=first.result)
    verdict = check_transactions(History.of([first, mixed_up, read]), parse_level("serializable"))
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert (anomaly.name, anomaly.operations) == ("wrong-echo", (mixed_up,))


def test_a_value_that_was_read_as_another_type_is_told_as_that() -> None:
    written, read = history("x:=1 → x?1")
    as_text = replaced(read, result=(("r", "x", "1"),))
    (anomaly,) = check_transactions(History.of([written, as_text])).anomalies
    assert anomaly.name == "garbage-read"
    assert mentions_only(anomaly.because[-1], "1", "written", "number", "read", "text")


def test_an_answer_without_a_result_tells_nothing_of_what_was_read() -> None:
    written, read = history("x:=1 → x?1")
    verdict = check_transactions(History.of([written, replaced(read, result=None)]), parse_level("strict-serializable"))
    assert (verdict.valid, verdict.anomalies) == ("unknown", ())


def weakest_refuted(drawn: str) -> list[str]:
    """Return the refuted levels that imply no other refuted one."""
    holds = Isolation(transactions_of(history(drawn))).holds
    assert None not in holds.values(), {str(level) for level, held in holds.items() if held is None}
    return sorted(str(level) for level in LEVELS if not holds[level] and all(holds[below] for below in level.weaker()))


@pytest.mark.parametrize(
    ("drawn", "level", "holds"),
    [
        ("P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1", "causal", False),
        ("P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1", "read-atomic", False),
        ("P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1", "causal-without-sessions", True),
        ("P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1", "snapshot-isolation", True),
        ("P0: x:=1 → P0: x:=2 y:=3 → P1: y?3 x?1", "strong-session-snapshot-isolation", False),
        ("P0: x:=1 → P0: x:=2 → P0: y:=3 → P1: y?3 → P1: x?1", "causal", False),
        ("P0: x:=1 → P0: x:=2 → P0: y:=3 → P1: y?3 → P1: x?1", "read-atomic", True),
        ("P0: x:=1 → P0: x:=2 → P0: y:=3 → P1: y?3 → P2: x?1", "causal", True),
        ("P0: x+1 → P0: x?", "read-atomic", False),
        ("P0: x+1 → P1: x?", "causal", True),
    ],
)  # fmt: skip
def test_causal_and_read_atomic_include_what_a_client_did_before(drawn: str, level: str, holds: bool) -> None:
    assert check_transactions(history(drawn), parse_level(level)).valid is holds


def test_every_level_has_one_word() -> None:
    assert [parse_level(str(level)) for level in LEVELS] == list(LEVELS)
