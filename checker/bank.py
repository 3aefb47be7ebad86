"""Transfers between accounts: no transfer may change the total of all accounts."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from fractions import Fraction
from math import floor, log10
from typing import Any

from capsize.checker.checker import holds_across_rollbacks, unreadable
from capsize.checker.models.model import plain
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly

Amount = int | Fraction
FLOAT_DIGITS = 13
"""A float has 15 exact digits, and loses some when many are added."""
Reads = Sequence[tuple[Amount, Operation]]
"""Reads of all accounts of one bank, each with its total, in the order of their calls."""
READS = (("r",), ("read",))
"""The beginnings of a transaction's parts that read."""
BALANCES = ("balances", "accounts")
"""Keys of a map that may hold all balances."""


@holds_across_rollbacks
def balanced_books(history: History) -> Iterator[Anomaly]:
    """Money was made or lost, or an account was overdrawn."""
    yield from overdrafts_allowed(history)
    for op in history:
        if not is_own(op) and (negative := [amount for amount in balances(op) if amount < 0]):
            yield Anomaly(
                "negative-balance",
                (
                    f"An account holds {amount_text(min(negative))}, but no account may be overdrawn.",
                    "If accounts may be overdrawn, use --checker capsize.checker.bank:overdrafts_allowed",
                ),
                (op,),
            )


@holds_across_rollbacks
def overdrafts_allowed(history: History) -> Iterator[Anomaly]:
    """Money was made or lost: one read of all accounts shows another total than the others."""
    reads: dict[Value, list[tuple[Amount, Operation]]] = defaultdict(list)
    first_transfer: dict[Value, int] = {}
    for op in history:
        asked: Any = op.value
        if _reads_all(op):
            reads[asked[0][1][0] if is_own(op) else op.key].append((sum(balances(op)), op))
        elif op.f != "read" and op.outcome != "fail":
            first_transfer.setdefault(op.key, op.call)
    for bank, bank_reads in reads.items():
        # Accounts of capsize's own workload begin with 0; the reads show what others began with.
        right = 0 if is_own(bank_reads[0][1]) else _total(bank_reads, first_transfer.get(bank))
        for total, op in bank_reads:
            if total != right:
                found, wanted = amount_text(total), amount_text(right)
                because = f"The accounts add up to {found}, but the total should be {wanted}."
                yield Anomaly("wrong-total", (because,), (op,), details={"total": wanted})


def _total(reads: Reads, first_transfer: int | None) -> Amount:
    """Return the total that all reads should show.

    Reads that returned before the first transfer show it. Without such reads it is the most frequent total, unless the
    first reads agree on another one that never comes back: then money was lost, or created, for good. A single first
    read with a smaller total may just have seen half a transfer.
    """
    if first_transfer is not None:
        untouched = [total for total, op in reads if op.ret is not None and op.ret < first_transfer]
        if untouched:
            return Counter(untouched).most_common(1)[0][0]
    totals = [total for total, _ in reads]
    first, usual = totals[0], Counter(totals).most_common(1)[0][0]
    leading = next((at for at, total in enumerate(totals) if total != first), len(totals))
    if first not in totals[leading:] and (leading > 1 or first > usual):
        return first
    return usual


def _reads_all(op: Operation) -> bool:
    """Return whether this is an answered read of all accounts: a `read`, or a `txn` that only reads."""
    parts: Any = op.value
    if op.outcome != "ok" or op.f not in ("read", "txn"):
        return False
    return op.f == "read" or (isinstance(parts, tuple) and bool(parts) and all(part[:1] in READS for part in parts))


def is_own(op: Operation) -> bool:
    """Return whether this is a transaction of the workload `bank`, whose accounts have names (bank, number)."""
    first: Any = op.value[:1] if op.f == "txn" and isinstance(op.value, tuple) else ()
    return any(isinstance(part, tuple) and len(part) == 3 and isinstance(part[1], tuple) for part in first)


def balances(op: Operation) -> list[Amount]:
    """Return the balances that a read of all accounts showed, 0 for nil; [] for any other operation.

    Raises HistoryError for an answer without a number for each account.
    """
    if not _reads_all(op):
        return []
    answer: Any = op.result
    if op.f == "txn" and isinstance(answer, tuple):
        answer = tuple(part[2] for part in answer)
    amounts = _amounts(() if answer is None else answer)
    if amounts is None:
        expected = "a number for each account, as in {0 10, 1 10} or [10 10]"
        raise unreadable(op, f"a read of all accounts shows {plain(answer)[:80]}; expected {expected}")
    return _without_rounding_errors(amounts)


def _without_rounding_errors(amounts: list[Amount]) -> list[Amount]:
    """Return balances without the errors of a system that adds floats; whole numbers stay exact.

    >>> [float(amount) for amount in _without_rounding_errors([Fraction("0.30000000000000004"), Fraction("-1.3e-17")])]
    [0.3, 0.0]
    """
    total = float(sum(max(amount, -amount) for amount in amounts))
    if not total or all(isinstance(amount, int) for amount in amounts):
        return amounts
    decimals = max(0, FLOAT_DIGITS - floor(log10(total)))
    return [round(Fraction(amount), decimals) for amount in amounts]


def _amounts(answer: Any) -> list[Amount] | None:
    """Return the balances in a vector, a map (as pairs), a map with a key for them, or rows; else None."""
    if not isinstance(answer, tuple):
        return None
    items: tuple[Any, ...] = answer
    pairs: tuple[Any, ...] = items if _is_map(items) else ()
    numbers = [_amount(item) for item in [value for _, value in pairs] or items]
    if None not in numbers:
        return [number for number in numbers if number is not None]
    named = [value for key, value in pairs if key in BALANCES]
    if named:
        return _amounts(named[0]) if len(named) == 1 else None
    rows = [dict(row).get("balance", ...) if _is_map(row) else ... for row in items]
    return None if ... in rows else _amounts(tuple(rows))


def _is_map(row: Any) -> bool:
    return isinstance(row, tuple) and all(isinstance(item, tuple) and len(item) == 2 for item in row)


def _amount(value: Any) -> Amount | None:
    """Return a balance, exact even with a fraction; None if `value` is not a number."""
    if value is None:
        return 0
    if isinstance(value, float):
        return Fraction(repr(value))  # the number as it was written: 0.1 and 0.2 add up to 0.3
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def amount_text(amount: Amount) -> str:
    """Return an amount of money: "7", "0.3"."""
    return str(int(amount) if amount == int(amount) else float(amount))
