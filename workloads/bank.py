"""Transfers between the accounts of a bank: the quickest way to detect a transaction that was applied in part."""

from collections.abc import Iterable, Iterator

from capsize.checker.bank import balanced_books
from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.workload import Workload

ACCOUNTS = 5
READS = 0.5


class Banks(Workload):
    """transfer money between accounts, read all accounts; the total must not change"""

    name = "bank"
    needs = frozenset({"txn", "incr"})  # a transfer increments balances, and does not read them
    reads = ()  # a transaction that timed out may have moved money
    checkers = (balanced_books,)

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, bank, number in self.draws(thread):
            giver, taker = rng.sample(range(ACCOUNTS), 2)
            amount = number % 90 + 1
            moved = (("add", (bank, giver), -amount), ("add", (bank, taker), amount))
            yield Invocation("txn", None, moved) if rng.random() >= READS else self.whole(bank)

    def whole(self, bank: Value, key: Value = None) -> Invocation:
        """Return a read of all accounts of a bank."""
        return Invocation("txn", key, tuple(("r", (bank, account), None) for account in range(ACCOUNTS)))

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [self.whole(bank, bank) for bank in dict.fromkeys(key[0] for key in keys if isinstance(key, tuple))]
