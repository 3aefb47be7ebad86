"""Search for the parts of transfers that explain a read with a wrong total: one half, or else a few."""

from collections import Counter
from collections.abc import Sequence
from itertools import combinations
from typing import NamedTuple

from capsize.checker.bank import Amount
from capsize.diagnosis.bank.operations import (
    Balances,
    Read,
    Transfer,
    changes_of,
    ends_before,
)

MAX_TRIED, MAX_ON_ACCOUNT, MAX_HALVES, MAX_TRANSFERS = 16, 3, 3, 6
"""Legs tried on an account, and chosen on it; of the transfers of an explanation, the halves and all."""
MAX_OPEN = 12
"""Transfers that are tried in every combination."""
MAX_LISTED = 4


class Half(NamedTuple):
    """A read saw only the half on `account` of `transfer`, and all of the transfers in `whole`."""

    transfer: Transfer
    account: str
    whole: tuple[Transfer, ...] | None
    """None if only the amount fits."""


class Leg(NamedTuple):
    """What a transfer does to one account. `undone`: an earlier read had it, and the wrong one does not."""

    transfer: Transfer
    account: str
    undone: bool

    @property
    def change(self) -> Amount:
        return changes_of(self.transfer)[self.account] * (-1 if self.undone else 1)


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


def fitting_half(wrong: Read, total: Amount, before: Read | None, transfers: Sequence[Transfer]) -> Half | None:
    """Return a half of a transfer that explains every balance of the wrong read, or at least its total."""
    excess = sum(wrong.held.values()) - total
    known = [t for t in transfers if {t.giver, t.taker} <= wrong.held.keys() and not ends_before(wrong.op, t.op)]
    open_ = [t for t in known if not (before and ends_before(t.op, before.op))][-MAX_OPEN:]
    fitting = [Half(t, name, None) for t in open_ for name, change in changes_of(t).items() if change == excess]
    fitting.sort(key=lambda half: ends_before(half.transfer.op, wrong.op))
    for half in fitting[:3] if before else ():
        reached = {_key(_plus(before.held if before else {}, {half.account: excess})): tuple[Transfer, ...]()}
        for transfer in (other for other in open_ if other is not half.transfer):
            for held, whole in list(reached.items()):
                reached.setdefault(_key(_plus(dict(held), changes_of(transfer))), (*whole, transfer))
        if (found := reached.get(_key(wrong.held))) is not None:
            return half._replace(whole=found)
    return next((half for half in fitting if not ends_before(half.transfer.op, wrong.op)), None)


def _key(held: Balances) -> frozenset[tuple[str, Amount]]:
    return frozenset(held.items())


def _plus(held: Balances, changes: Balances) -> Balances:
    return {name: amount + changes.get(name, 0) for name, amount in held.items()}


def concurrent_transfers(
    wrong: Read, before: Read | None, transfers: Sequence[Transfer], legs: Sequence[Leg]
) -> list[Transfer]:
    """Return the transfers, other than those of `legs`, that ran during the read and touch an account that changed."""
    changed = {name for name, amount in wrong.held.items() if not before or before.held.get(name) != amount}
    return [
        transfer
        for transfer in transfers
        if not ends_before(transfer.op, wrong.op)
        and not ends_before(wrong.op, transfer.op)
        and changed & {transfer.giver, transfer.taker}
        and all(leg.transfer is not transfer for leg in legs)
    ][:MAX_LISTED]
