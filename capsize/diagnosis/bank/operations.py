"""The reads and transfers of a bank, in capsize's own format and in Jepsen's."""

from collections.abc import Iterable, Iterator
from fractions import Fraction
from typing import Any, NamedTuple

from capsize.checker.bank import Amount, balances, is_own
from capsize.history.columns import History
from capsize.history.operation import Operation, Value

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


def ends_before(one: Operation, other: Operation) -> bool:
    return one.ret is not None and one.ret < other.call


def changes_of(transfer: Transfer) -> Balances:
    return {transfer.giver: -transfer.amount, transfer.taker: transfer.amount}


def _bank(op: Operation) -> Value:
    parts: Any = op.value
    account = parts[0][1] if is_own(op) else None
    return account[0] if isinstance(account, tuple) else op.key


def bank_operations(read: Operation, history: History, rows: Iterable[int]) -> tuple[list[Read], list[Transfer]]:
    reads: list[Read] = []
    transfers: list[Transfer] = []
    for row in rows:
        op = history[row]
        if op.outcome != "fail" and _bank(op) == _bank(read):
            reads += [Read(row, op, held)] if (held := balances_of(op)) else []
            transfers += transfers_of(row, op)
    return reads, transfers


def balances_of(op: Operation) -> Balances:
    """Return the balances that a read showed, by the account's name in the answer, or else by its position."""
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


def transfers_of(row: int, op: Operation) -> Iterator[Transfer]:
    asked: Any = op.value
    if is_own(op) and len(asked) == 2 and asked[0][0] == "add":
        giver, taker, amount = asked[0][1], asked[1][1], asked[1][2]
    elif isinstance(asked, tuple) and all(isinstance(item, tuple) and len(item) == 2 for item in asked):
        giver, taker, amount = map(dict[Any, Any](asked).get, ("from", "to", "amount"))
    else:
        return
    if isinstance(amount, int | float) and giver != taker:
        yield Transfer(row, op, _name(giver), _name(taker), Fraction(repr(amount)))
