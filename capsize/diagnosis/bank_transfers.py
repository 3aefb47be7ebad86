"""A bank's reads and transfers, and the few halves of transfers that explain a read if no single one does."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import combinations
from typing import NamedTuple

from capsize.checker.bank import Amount, amount_text
from capsize.history.operation import Operation
from capsize.text.formatting import visible
from capsize.text.joining import joined

MAX_TRIED, MAX_ON_ACCOUNT, MAX_HALVES, MAX_TRANSFERS = 16, 3, 3, 6
"""Legs tried on an account, and chosen on it; of the transfers of an explanation, the halves and all."""
Balances = dict[str, Amount]


class Read(NamedTuple):
    row: int
    op: Operation
    held: Balances


class Transfer(NamedTuple):
    row: int
    op: Operation
    giver: str
    taker: str
    amount: Amount


class Leg(NamedTuple):
    """What a transfer does to one account. `undone`: an earlier read had it, and the wrong one does not."""

    transfer: Transfer
    account: str
    undone: bool

    @property
    def change(self) -> Amount:
        return changes_of(self.transfer)[self.account] * (-1 if self.undone else 1)


def ends_before(one: Operation, other: Operation) -> bool:
    return one.ret is not None and one.ret < other.call


def changes_of(transfer: Transfer) -> Balances:
    return {transfer.giver: -transfer.amount, transfer.taker: transfer.amount}


def fitting_legs(wrong: Read, before: Read, transfers: Sequence[Transfer]) -> list[Leg] | None:
    """Return few legs that lead from the balances of `before` to those of `wrong`; None if there are none.

    A finished transfer can be undone on an account only if an unfinished one ran at the same time on that account.
    """
    known = [t for t in transfers if {t.giver, t.taker} <= wrong.held.keys() and not ends_before(wrong.op, t.op)]
    legs: list[Leg] = []
    for account, amount in wrong.held.items():
        its = [t for t in known if account in (t.giver, t.taker)]
        open_ = [t for t in its if not ends_before(t.op, before.op)][:MAX_TRIED]
        done = [t for t in its if ends_before(t.op, before.op) and any(not ends_before(t.op, o.op) for o in open_)]
        tried = [*(Leg(t, account, False) for t in open_), *(Leg(t, account, True) for t in reversed(done))]
        choices = (some for size in range(MAX_ON_ACCOUNT + 1) for some in combinations(tried[:MAX_TRIED], size))
        missing = amount - before.held.get(account, 0)
        fitting = next((some for some in choices if sum(leg.change for leg in some) == missing), None)
        if fitting is None:
            return None
        legs += fitting
    used = Counter(leg.transfer.row for leg in legs)
    is_small = len(used) <= MAX_TRANSFERS and list(used.values()).count(1) <= MAX_HALVES
    return sorted(legs, key=lambda leg: leg.transfer.row) if is_small else None


def explained_by_legs(wrong: Read, legs: Sequence[Leg], *, lasts: bool) -> str:
    """Return the sentence for the result of `fitting_legs`. `lasts`: the next read has a wrong total, too."""
    used = Counter(leg.transfer.row for leg in legs)
    parts: list[str] = []
    for leg in legs:
        name, account = f"#{leg.transfer.row}", f"account {visible(leg.account, 40)}"
        change = changes_of(leg.transfer)[leg.account]
        half = f"the {'+' * (change > 0)}{amount_text(change)} of {name} on {account}"
        if used[leg.transfer.row] == 2:
            parts.append(f"it no longer saw {name}" if leg.undone else f"it saw all of {name}")
        else:
            parts.append(f"it no longer saw {half}" if leg.undone else f"it saw only {half}")
    lost = " A transfer that ran at the same time may have overwritten that: a lost update."
    text = f"From the read before, every balance of #{wrong.row} follows if {joined(list(dict.fromkeys(parts)))}."
    return text + lost * (lasts and any(leg.undone for leg in legs))
