"""The total of all accounts, whatever was moved."""

from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.bank import balanced_books, overdrafts_allowed
from capsize.checker.budget import Budget
from capsize.checker.checker import as_checker
from capsize.errors import HistoryError
from capsize.history import History
from capsize.history.operation import Operation, Value


def read(at: int, *amounts: int | None) -> Operation:
    result: Value = tuple(("r", (7, number), amount) for number, amount in enumerate(amounts))
    return Operation(at, "txn", None, tuple(("r", (7, n), None) for n in range(len(amounts))), at, at, "ok", result)


def jepsens(*answers: Any, moved: int = 1) -> History:
    """Return a history of reads one after the other, and a transfer of 3 behind the first `moved` ones."""
    operations = [Operation(1, "read", None, None, 4 * at, 4 * at + 1, "ok", answer, 4 * at, 4 * at + 1)
                  for at, answer in enumerate(answers)]  # fmt: skip
    span = (4 * moved - 2, 4 * moved - 1)
    operations.append(Operation(2, "transfer", None, (("from", 0), ("to", 1), ("amount", 3)), *span, "ok", None, *span))
    return History.of(operations)


def test_a_read_between_the_halves_of_a_transfer_shows_another_total() -> None:
    (anomaly,) = balanced_books(History.of([read(1, None, None, None), read(2, -5, None, None), read(3, -5, 5, None)]))
    assert anomaly.name == "wrong-total"
    (reason,) = anomaly.because
    assert mentions_only(reason, "-5", "should be", "0")
    assert anomaly.details["total"] == "0"
    assert [op.process for op in anomaly.operations] == [2]


def test_transfers_that_are_whole_change_no_total() -> None:
    assert list(balanced_books(History.of([read(1, None, 0, None), read(2, -5, 5, 0), read(3, 1, 1, -2)]))) == []


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ((7, 13), (7, 11)),
        (((0, 7), (1, 13)), ((0, 7), (1, 11))),
        ((("alice", 7), ("bob", 13)), (("alice", 7), ("bob", 11))),
        ((("balances", ((0, 7), (1, 13))),), (("balances", ((0, 7), (1, 11))),)),
        ((("balances", (7, 13)), ("node", "n1")), (("balances", (7, 11)), ("node", "n1"))),
        (((("id", 0), ("balance", 7)), (("id", 1), ("balance", 13))), ((("id", 0), ("balance", 7)),)),
        ((20, None), (18, None)),
        (((0, 20), (1, None)), ((0, None), (1, None))),
        ((0.1, 0.2), (0.1, 0.1)),
        ((20,), ()),
        ((20,), None),
    ],
    ids=repr,
)  # fmt: skip
def test_balances_are_summed_however_a_client_writes_them(right: Any, wrong: Any) -> None:
    assert list(balanced_books(jepsens(right, right))) == []
    (anomaly,) = balanced_books(jepsens(right, wrong, right))
    assert (anomaly.name, anomaly.operations[0].result) == ("wrong-total", wrong)


@pytest.mark.parametrize(
    "answer",
    ["20", ("7", "13"), (("alice", "7"),), (True, 19), 20, (("balances", "none"),), ((("id", 0),),), (7, (1, 13))],
    ids=repr,
)
def test_balances_that_are_no_numbers_are_refused_with_what_was_expected(answer: Any) -> None:
    history = jepsens((7, 13), answer)
    history.source = "bank.edn"
    with pytest.raises(HistoryError, match=r"^bank\.edn: process 1, .* expected a number for each account"):
        as_checker(balanced_books).check(history, Budget())


def test_transactions_of_other_banks_are_summed_too() -> None:
    def shown(at: int, *amounts: int) -> Operation:
        parts = tuple(("r", number, amount) for number, amount in enumerate(amounts))
        asked = tuple((f, number, None) for f, number, _ in parts)
        return Operation(1, "txn", None, asked, 4 * at, 4 * at + 1, "ok", parts, 4 * at, 4 * at + 1)

    moved = Operation(2, "txn", None, (("w", 0, 8), ("w", 1, 12)), 2, 3, "ok", None, 2, 3)
    assert list(balanced_books(History.of([shown(0, 10, 10), moved, shown(1, 8, 12)]))) == []
    (anomaly,) = balanced_books(History.of([shown(0, 10, 10), moved, shown(1, 8, 10)]))
    (reason,) = anomaly.because
    assert mentions_only(reason, "18", "should be", "20")
    assert (anomaly.name, anomaly.details["total"]) == ("wrong-total", "20")


def test_an_overdrawn_account_is_an_anomaly_unless_that_is_allowed() -> None:
    (anomaly,) = balanced_books(jepsens((7, 13), (-1, 21)))
    assert (anomaly.name, anomaly.operations[0].result) == ("negative-balance", (-1, 21))
    assert list(overdrafts_allowed(jepsens((7, 13), (-1, 21)))) == []
    assert [one.name for one in overdrafts_allowed(jepsens((7, 13), (-1, 20)))] == ["wrong-total"]


@pytest.mark.parametrize(
    ("totals", "moved", "wrong"),
    [
        ([20, 18, 18, 18], 1, [18, 18, 18]),  # lost for good: nothing was moved before the first read
        ([20, 22, 22, 22], 1, [22, 22, 22]),  # made for good
        ([20, 18, 18, 18], 0, [18, 18, 18]),  # all reads came after a transfer
        ([20, 20, 18, 18, 18], 0, [18, 18, 18]),
        ([18, 20, 20, 20], 0, [18]),  # the first one saw half a transfer
        ([20, 20, 18, 20], 0, [18]),
        ([20, 18, 20, 23, 20], 0, [18, 23]),
    ],
)
def test_the_reads_that_are_blamed_show_another_total_than_there_was(
    totals: list[int], moved: int, wrong: list[int]
) -> None:
    found = balanced_books(jepsens(*((total,) for total in totals), moved=moved))
    assert [one.operations[0].result for one in found] == [(total,) for total in wrong]
