"""Explain a read with a wrong total: the parts of transfers that it saw, and whether the error lasts."""

from collections import Counter
from collections.abc import Iterator, Sequence
from fractions import Fraction

from capsize.checker.bank import Amount, amount_text, is_own
from capsize.diagnosis.bank.operations import (
    Read,
    balances_of,
    bank_operations,
    changes_of,
    ends_before,
)
from capsize.diagnosis.bank.search import Half, Leg, concurrent_transfers, fitting_half, fitting_legs
from capsize.diagnosis.kinds import PARTIAL_TRANSFERS, line
from capsize.diagnosis.recorded import row_of
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis
from capsize.text.formatting import visible
from capsize.text.joining import joined

REACH = 2_000
"""How many operations before and after the wrong read are searched."""


def explain_wrong_total(anomaly: Anomaly, history: History) -> Iterator[Diagnosis]:
    """Yield one line, if the history has the read. Its details name operations by their numbers:

    read, before, after   the wrong read, the last right one before it, and the next one
    lasts                 whether the next read has a wrong total, too
    half                  the transfer of which the read saw only the change on `account`, and those it saw `whole`
    legs                  without such a transfer: changes on single accounts that it saw, or that were `undone`
    concurrent            other transfers that ran during the read
    """
    expected = JsonObject(anomaly.details).text("total")
    op = min(anomaly.operations, key=lambda op: op.call_ns, default=None)
    row = None if op is None else row_of(op, history)
    if not expected or op is None or row is None:
        return
    total, wrong = Fraction(expected), Read(row, op, balances_of(op))
    reads, transfers = bank_operations(op, history, range(max(row - REACH, 0), min(row + REACH, len(history))))
    right = [read for read in reads if sum(read.held.values()) == total]
    before = max((read for read in right if ends_before(read.op, op)), key=lambda read: read.op.call, default=None)
    later = [read for read in reads if ends_before(op, read.op)]
    still_wrong = [sum(read.held.values()) != total for read in later]
    lasts = any(still_wrong[:1])
    half = fitting_half(wrong, total, before, transfers)
    legs = (fitting_legs(wrong, before, transfers) or []) if before and not half else []
    concurrent = [] if half else concurrent_transfers(wrong, before, transfers, legs)

    sentences: list[str] = []
    if half:
        sentences.append(_explained(half, wrong, before))
    elif legs:
        sentences.append(_explained_by_legs(wrong, legs, lasts=lasts))
    elif concurrent:
        names = joined([f"#{transfer.row}" for transfer in concurrent])
        sentences.append(f"{names} ran during #{row}; no halves of transfers were found that explain its balances.")
    if later:
        sentences.append(_afterwards(still_wrong))
    sentences.append(_why(wrong, total, right, history))
    whole = [transfer.row for transfer in half.whole or ()] if half else []
    details = {
        "read": row,
        "before": before.row if before else None,
        "after": later[0].row if later else None,
        "lasts": lasts,
        "half": {"transfer": half.transfer.row, "account": half.account, "whole": whole} if half else None,
        "legs": [{"transfer": leg.transfer.row, "account": leg.account, "undone": leg.undone} for leg in legs],
        "concurrent": [transfer.row for transfer in concurrent],
    }
    yield line(PARTIAL_TRANSFERS, " ".join(sentences), details)


def _afterwards(still_wrong: Sequence[bool]) -> str:
    """Return whether the error lasts, from whether each later read has a wrong total.

    >>> _afterwards([False, True, False])
    'The next read has the right total again. Of the next 3 reads, 1 has a wrong total.'
    """
    count, wrong = len(still_wrong), sum(still_wrong)
    if wrong in (0, count):
        reads = "read has" if count == 1 else f"{count:,} reads have"
        return f"The next {reads} {'a wrong total, too' if wrong else 'the right total again'}."
    have = "1 has" if wrong == 1 else f"{wrong:,} have"
    return f"{_afterwards(still_wrong[:1])} Of the next {count:,} reads, {have} a wrong total."


def _explained(half: Half, wrong: Read, before: Read | None) -> str:
    transfer = half.transfer
    giver, taker = (f"account {visible(name, 40)}" for name in (transfer.giver, transfer.taker))
    amount = amount_text(transfer.amount)
    if half.whole is None or before is None:
        return (
            f"Transfer #{transfer.row} moved {amount} from {giver} to {taker} at the same time, and the total is wrong "
            f"by just that amount: #{wrong.row} may have seen only one half of it."
        )
    seen = (
        f"left {giver}, but not reached {taker}"
        if half.account == transfer.giver
        else (f"reached {taker}, but not left {giver}")
    )
    return f"Every balance of #{wrong.row} fits if it saw half of transfer #{transfer.row}: the {amount} had {seen}."


def _why(wrong: Read, total: Amount, right: Sequence[Read], history: History) -> str:
    """Return why the total must be what it is."""
    rule = "A transfer takes from one account what it gives to another in one step, so the total must stay"
    if is_own(wrong.op):
        return f"{rule} 0: all accounts began with 0."
    reads, transfers = bank_operations(wrong.op, history, range(min(REACH, len(history))))
    for read in reads:
        if transfers and ends_before(read.op, transfers[0].op) and sum(read.held.values()) == total:
            return f"{rule} what it was at the start: #{read.row} read {amount_text(total)} before the first transfer."
    return f"{rule} the same" + (f": {amount_text(total)}, as in #{right[0].row}." if right else ".")


def _explained_by_legs(wrong: Read, legs: Sequence[Leg], *, lasts: bool) -> str:
    """Return the sentence for the result of `fitting_legs`. `lasts`: the next read has a wrong total, too."""
    used = Counter(leg.transfer.row for leg in legs)
    parts: list[str] = []
    for leg in legs:
        name, account = f"#{leg.transfer.row}", f"account {visible(leg.account, 40)}"
        change = changes_of(leg.transfer)[leg.account]
        half = f"the {'+' if change > 0 else ''}{amount_text(change)} of {name} on {account}"
        if used[leg.transfer.row] == 2:
            parts.append(f"it no longer saw {name}" if leg.undone else f"it saw all of {name}")
        else:
            parts.append(f"it no longer saw {half}" if leg.undone else f"it saw only {half}")
    lost = " A transfer that ran at the same time may have overwritten that: a lost update."
    text = f"From the read before, every balance of #{wrong.row} follows if {joined(list(dict.fromkeys(parts)))}."
    return text + lost if lasts and any(leg.undone for leg in legs) else text
