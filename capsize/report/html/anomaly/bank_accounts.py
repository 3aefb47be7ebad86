"""A bank's accounts before, in and after a read with a wrong total, and the transfer of which it saw one half."""

from collections.abc import Iterable, Sequence
from typing import Any

from capsize.checker.bank import amount_text
from capsize.diagnosis.bank.operations import (
    Balances,
    Read,
    Transfer,
    balances_of,
    changes_of,
    transfers_of,
)
from capsize.diagnosis.bank.search import Half, Leg
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Diagnosis
from capsize.report.html.anomaly.difference import Cell, Difference
from capsize.text.formatting import middle_out, name_text, visible

MAX_ACCOUNTS = 10
TOTAL = ""
"""The name of the column with the sum of all accounts."""


def accounts(explanation: Diagnosis, history: History) -> tuple[Difference, list[int]]:
    """Return the table for a line of `explain_wrong_total`, and the numbers of the other operations in it."""
    details = JsonObject(explanation.details)

    def read(row: int) -> Read:
        return Read(row, history[row], balances_of(history[row]))

    def transfer(row: int) -> Transfer:
        return next(transfers_of(row, history[row]))

    wrong = read(details["read"])
    before, after = (None if (row := details.whole(name)) is None else read(row) for name in ("before", "after"))
    half = None
    if stored := details.child("half"):
        half = Half(transfer(stored["transfer"]), stored.text("account"), tuple(map(transfer, stored.array("whole"))))
    legs = [Leg(transfer(leg["transfer"]), leg.text("account"), leg["undone"]) for leg in details.children("legs")]
    names = _shown_accounts([each.held for each in (wrong, before, after) if each], half)
    in_part = {leg.transfer.row: leg.transfer for leg in legs}
    undone = {leg.transfer.row for leg in legs if leg.undone}

    rows = [_in_part(each, names, legs) for each in in_part.values() if each.row in undone]
    if before:
        rows.append(_balances(f"before: {before.op.f} #{before.row}", before, names))
    hidden: set[str] = set()
    if half:
        rows += [_moved(each, names) for each in half.whole or ()]
        rows.append(_moved(half.transfer, names, half.account))
        hidden = {half.transfer.giver, half.transfer.taker} - {half.account}
    rows += [_in_part(each, names, legs) for each in in_part.values() if each.row not in undone]
    for label, cells in (_moved(transfer(row), names) for row in details.array("concurrent")):
        rows.append((f"meanwhile: {label}", cells))
    rows.append(_balances(f"✗ {wrong.op.f} #{wrong.row}", wrong, names, marked={TOTAL, *hidden}))
    if after:
        rows.append(_balances(f"after: {after.op.f} #{after.row}", after, names, [TOTAL] if details["lasts"] else []))
    caption = "The accounts" if len(names) == len(wrong.held) else f"{len(names)} of the {len(wrong.held)} accounts"
    heads = ["account", *(visible(middle_out(name, 16)) for name in names), "total of all"]
    others = [each.row for each in (before, half.transfer if half else None, after) if each]
    return Difference(f"{caption} around the wrong read.", heads, rows, [explanation.text]), [*others, *in_part]


def bank_value_text(value: Any) -> str:
    """Return the map of a transfer or of balances, which a history holds as pairs; "" for other values.

    >>> bank_value_text((("amount", 1), ("from", 0), ("to", 2))), bank_value_text(((0, 95), (1, 5)))
    ('1 from 0 to 2', '{0: 95, 1: 5}')
    """
    items: tuple[Any, ...] = value if isinstance(value, tuple) else ()
    if not items or not all(isinstance(item, tuple) and len(item) == 2 for item in items):
        return ""
    texts = {name_text(key): name_text(inside) or "nil" for key, inside in items}
    if texts.keys() == {"amount", "from", "to"}:
        return visible("{amount} from {from} to {to}".format_map(texts))
    return visible(f"{{{', '.join(map(': '.join, texts.items()))}}}") if len(texts) == len(items) else ""


def _in_part(transfer: Transfer, names: Sequence[str], legs: Sequence[Leg]) -> tuple[str, list[Cell]]:
    """Return the row of a transfer of which the read saw, or has lost, these legs."""
    label, cells = _moved(transfer, names)
    its = {leg.account: leg for leg in legs if leg.transfer.row == transfer.row}
    earlier = any(leg.undone for leg in its.values())
    for at, name in enumerate(names):
        if cells[at].text:
            seen = (name in its) != earlier
            if not (earlier and seen):  # later transfers may have moved that money on
                word = "no longer seen" if earlier else "seen" if seen else "not seen"
                cells[at] = Cell(f"{cells[at].text} {word}", "right" if seen else "wrong")
    return f"earlier: {label}" if earlier else label, cells


def _shown_accounts(reads: Sequence[Balances], half: Half | None) -> list[str]:
    """Return the accounts to show: those of the half transfer first, then those that change."""
    moved = changes_of(half.transfer) if half else {}
    ranked = sorted(reads[0], key=lambda name: (name not in moved, len({read.get(name) for read in reads}) == 1))
    return [name for name in reads[0] if name in ranked[:MAX_ACCOUNTS]]


def _balances(label: str, read: Read, names: Sequence[str], marked: Iterable[str] = ()) -> tuple[str, list[Cell]]:
    """Return the row of a read."""
    held = {**read.held, TOTAL: sum(read.held.values())}
    return label, [
        Cell(amount_text(held[n]) if n in held else "", "wrong" if n in marked else "") for n in (*names, TOTAL)
    ]


def _moved(transfer: Transfer, names: Sequence[str], seen: str | None = None) -> tuple[str, list[Cell]]:
    legs = {name: f"{'+' if amount > 0 else ''}{amount_text(amount)}" for name, amount in changes_of(transfer).items()}
    cells = [Cell(legs.get(name, "")) for name in (*names, TOTAL)]
    for at, name in enumerate(names):
        if seen is not None and name in legs:
            cells[at] = Cell(f"{legs[name]} seen", "right") if name == seen else Cell(f"{legs[name]} not seen", "wrong")
    return f"transfer #{transfer.row}", cells
