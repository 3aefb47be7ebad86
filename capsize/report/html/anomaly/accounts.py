"""A bank's accounts before, in and after a read with a wrong total, and the transfer of which it saw one half."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from typing import Any, NamedTuple

from capsize.checker.bank import Amount, amount_text, balances, is_own
from capsize.diagnosis.bank_transfers import (
    Balances,
    Leg,
    Read,
    Transfer,
    changes_of,
    ends_before,
    explained_by_legs,
    fitting_legs,
)
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.report.html.anomaly.difference import Cell, Difference
from capsize.report.html.anomaly.witness import ShownAnomaly, transaction_parts
from capsize.text.formatting import middle_out, visible, word_text

REACH = 2_000
"""Operations before and after the wrong read that are looked at."""
MAX_OPEN = 12
"""Transfers that are tried in every combination."""
MAX_ACCOUNTS, MAX_LISTED = 10, 4


class Half(NamedTuple):
    """A read saw only the half on `account` of `transfer`, and all of the transfers in `whole`."""

    transfer: Transfer
    account: str
    whole: tuple[Transfer, ...] | None
    """None if only the amount fits."""


def accounts(anomaly: ShownAnomaly, history: History) -> tuple[Difference, list[int]] | None:
    """Return the table of a wrong total, and the rows of the other operations in it; None for other anomalies."""
    should_be = anomaly.details.text("total")
    if anomaly.name != "wrong-total" or not should_be or not anomaly.bars or anomaly.bars[0].row is None:
        return None
    total, row, op = Fraction(should_be), anomaly.bars[0].row, anomaly.bars[0].op
    wrong = Read(row, op, _held(op))
    reads, transfers = _of_bank(op, history, range(max(row - REACH, 0), min(row + REACH, len(history))))
    right = [read for read in reads if sum(read.held.values()) == total]
    before = max((r for r in right if ends_before(r.op, op)), key=lambda read: read.op.call, default=None)
    later = [read for read in reads if ends_before(op, read.op)]
    after = next(iter(later), None)
    still_wrong = [sum(read.held.values()) != total for read in later]
    half = _half(wrong, total, before, transfers)
    legs = None if half or not before else fitting_legs(wrong, before, transfers)
    during = [] if half else _during(wrong, before, transfers, legs or [])
    names = _telling([read.held for read in (wrong, before, after) if read], half)
    in_part = {leg.transfer.row: leg.transfer for leg in legs or []}
    undone = {leg.transfer.row for leg in legs or [] if leg.undone}
    rows = [_in_part(transfer, names, legs or []) for transfer in in_part.values() if transfer.row in undone]
    rows += [_balances(f"before: {before.op.f} #{before.row}", before, names)] if before else []
    rows += [_moved(transfer, names) for transfer in (half.whole or () if half else ())]
    rows += [_moved(half.transfer, names, half.account)] if half else []
    rows += [_in_part(transfer, names, legs or []) for transfer in in_part.values() if transfer.row not in undone]
    rows += [(f"meanwhile: {label}", cells) for label, cells in (_moved(t, names) for t in during)]
    hidden = {half.transfer.giver, half.transfer.taker} - {half.account} if half else set[str]()
    rows.append(_balances(f"✗ {op.f} #{row}", wrong, names, marked={"", *hidden}))
    rows += [_balances(f"after: {after.op.f} #{after.row}", after, names, [""] * still_wrong[0])] if after else []
    sentences = [*([_explained(half, wrong, before)] if half else []), _why(wrong, total, right, history)]
    if legs:
        sentences.insert(0, explained_by_legs(wrong, legs, lasts=any(still_wrong[:1])))
    elif during:
        sentences.insert(0, f"These transfers ran during #{row}; no halves were found that explain its balances.")
    if later:
        sentences.insert(-1, _afterwards(still_wrong))
    caption = "The accounts" if len(names) == len(wrong.held) else f"{len(names)} of the {len(wrong.held)} accounts"
    heads = ["account", *(visible(middle_out(name, 16)) for name in names), "total of all"]
    others = [one.row for one in (before, half.transfer if half else None, after) if one]
    others += in_part
    return Difference(f"{caption} around the wrong read.", heads, rows, sentences), others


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


def banking_text(op: Operation) -> str:
    """Return a read of all accounts or a transfer as a short phrase; "" for any other operation."""
    if amounts := balances(op):
        overdrawn = f", lowest {amount_text(min(amounts))}" if min(amounts) < 0 and not is_own(op) else ""
        return f"read → total {amount_text(sum(amounts))}{overdrawn}"
    moves = (f"transfer {amount_text(t.amount)} from {t.giver} to {t.taker}" for t in _transfer(0, op))
    return visible(next(moves, ""), 80)


def bank_value_text(value: Any) -> str:
    """Return the map of a transfer or of balances, which a history holds as pairs; "" for other values.

    >>> bank_value_text((("amount", 1), ("from", 0), ("to", 2))), bank_value_text(((0, 95), (1, 5)))
    ('1 from 0 to 2', '{0: 95, 1: 5}')
    """
    items: tuple[Any, ...] = value if isinstance(value, tuple) else ()
    if not items or not all(isinstance(item, tuple) and len(item) == 2 for item in items):
        return ""
    texts = {word_text(key): word_text(inside) or "nil" for key, inside in items}
    if texts.keys() == {"amount", "from", "to"}:
        return visible("{amount} from {from} to {to}".format_map(texts))
    return visible(f"{{{', '.join(map(': '.join, texts.items()))}}}") if len(texts) == len(items) else ""


def _during(wrong: Read, before: Read | None, transfers: Sequence[Transfer], legs: Sequence[Leg]) -> list[Transfer]:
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


def _in_part(transfer: Transfer, names: Sequence[str], legs: Sequence[Leg]) -> tuple[str, list[Cell]]:
    """Return the row of a transfer of which the read saw, or has lost, these legs."""
    label, cells = _moved(transfer, names)
    its = {leg.account: leg for leg in legs if leg.transfer is transfer}
    earlier = any(leg.undone for leg in its.values())
    for at, name in enumerate(names):
        if cells[at].text:
            seen = (name in its) != earlier
            if not (earlier and seen):  # later transfers may have moved that money on
                word = "no longer seen" if earlier else "seen" if seen else "not seen"
                cells[at] = Cell(f"{cells[at].text} {word}", "right" if seen else "wrong")
    return "earlier: " * earlier + label, cells


def _bank(op: Operation) -> Value:
    account = transaction_parts(op.value)[0][1] if is_own(op) else None
    return account[0] if isinstance(account, tuple) else op.key


def _of_bank(read: Operation, history: History, rows: Iterable[int]) -> tuple[list[Read], list[Transfer]]:
    reads: list[Read] = []
    transfers: list[Transfer] = []
    for row in rows:
        op = history[row]
        if op.outcome != "fail" and _bank(op) == _bank(read):
            reads += [Read(row, op, held)] if (held := _held(op)) else []
            transfers += _transfer(row, op)
    return reads, transfers


def _held(op: Operation) -> Balances:
    """Return the balances that a read showed, by the account's name in the answer, or else by its place."""
    amounts = balances(op)
    items: Any = op.result if amounts else ()
    names = [part[1] for part in items] if op.f == "txn" else [_pair(item) for item in items]
    if len(set(names)) != len(amounts) or None in names:
        names = list(range(len(amounts)))
    return dict(zip(map(_name, names), amounts, strict=True))


def _pair(item: Any) -> Any:
    """Return the key of a map's entry, or the id of a table's row."""
    if not isinstance(item, tuple) or not item:
        return None
    fields: tuple[Any, ...] = item
    if isinstance(fields[0], tuple):
        return next((value for key, value in fields if key in ("id", "account")), None)
    return fields[0]


def _name(account: Any) -> str:
    return str(account[-1] if isinstance(account, tuple) else account)


def _transfer(row: int, op: Operation) -> Iterator[Transfer]:
    asked: Any = op.value
    if is_own(op) and len(asked) == 2 and asked[0][0] == "add":
        giver, taker, amount = asked[0][1], asked[1][1], asked[1][2]
    elif isinstance(asked, tuple) and all(isinstance(item, tuple) and len(item) == 2 for item in asked):
        giver, taker, amount = map(dict[Any, Any](asked).get, ("from", "to", "amount"))
    else:
        return
    if isinstance(amount, int | float) and giver != taker:
        yield Transfer(row, op, _name(giver), _name(taker), Fraction(repr(amount)))


def _half(wrong: Read, total: Amount, before: Read | None, transfers: Sequence[Transfer]) -> Half | None:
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


def _telling(reads: Sequence[Balances], half: Half | None) -> list[str]:
    """Return the accounts to show: those of the half transfer first, then those that change."""
    moved = changes_of(half.transfer) if half else {}
    ranked = sorted(reads[0], key=lambda name: (name not in moved, len({read.get(name) for read in reads}) == 1))
    return [name for name in reads[0] if name in ranked[:MAX_ACCOUNTS]]


def _balances(label: str, read: Read, names: Sequence[str], marked: Iterable[str] = ()) -> tuple[str, list[Cell]]:
    """Return the row of a read. The total is the account ""."""
    held = {**read.held, "": sum(read.held.values())}
    return label, [Cell(amount_text(held[n]) if n in held else "", "wrong" * (n in marked)) for n in (*names, "")]


def _moved(transfer: Transfer, names: Sequence[str], seen: str | None = None) -> tuple[str, list[Cell]]:
    legs = {name: f"{'+' * (amount > 0)}{amount_text(amount)}" for name, amount in changes_of(transfer).items()}
    cells = [Cell(legs.get(name, "")) for name in (*names, "")]
    for at, name in enumerate(names):
        if seen is not None and name in legs:
            cells[at] = Cell(f"{legs[name]} seen", "right") if name == seen else Cell(f"{legs[name]} not seen", "wrong")
    return f"transfer #{transfer.row}", cells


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
    reads, transfers = _of_bank(wrong.op, history, range(min(REACH, len(history))))
    for read in reads:
        if transfers and ends_before(read.op, transfers[0].op) and sum(read.held.values()) == total:
            return f"{rule} what it was at the start: #{read.row} read {amount_text(total)} before the first transfer."
    return f"{rule} the same" + (f": {amount_text(total)}, as in #{right[0].row}." if right else ".")
