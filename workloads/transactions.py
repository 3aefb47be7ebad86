"""Transactions over several keys, built so that the checker can infer the order in which each key was written.

A read of a list shows all appends in order. A register is read before it is written, which links each version to the
one before it.
"""

from collections.abc import Iterable, Iterator
from typing import Any, ClassVar

from capsize.checker.checker import Checker
from capsize.cluster.system import System
from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.workload import Workload

LONGEST = 4
SPREADS_S = 10.0
"""How long a write may take to reach every node, if the isolation level allows stale reads."""
Micro = tuple[str, Value, Value]


class Transactions(Workload):
    """Base of transactional workloads. They are checked against the isolation level that the system claims."""

    needs = frozenset({"txn"})
    reads = ()  # a transaction that timed out may have written
    parts: ClassVar[int] = LONGEST

    def requests(self, thread: int) -> Iterator[Invocation]:
        samples = self.draws(thread)
        while True:
            rng, key, number = next(samples)
            micro = self.micro(rng, key, number)
            for _ in range(rng.randrange(self.parts)):
                micro += self.micro(*next(samples))
            yield Invocation("txn", None, tuple(micro))

    def micro(self, rng: Any, key: int, number: int) -> list[Micro]:
        """Return the operations on one key within a transaction."""
        raise NotImplementedError

    def fit(self, system: System) -> System:
        from capsize.checker.transactions import parse_level

        fitted = super().fit(system)
        if self.isolation and parse_level(self.isolation).order != "strong":
            self.settles_s = SPREADS_S
        return fitted

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("txn", key, (("r", key, None),)) for key in keys]

    def judges(self) -> list[Checker]:
        from capsize.checker.transactions import TransactionChecker, parse_level

        return [TransactionChecker(parse_level(self.isolation) if self.isolation else None)]


class ListTransactions(Transactions):
    """transactions that append to lists and read them; checks the isolation level that the system claims"""

    name = "txn-append"

    def micro(self, rng: Any, key: int, number: int) -> list[Micro]:
        return [("r", key, None)] if rng.random() < 0.5 else [("append", key, number)]


class RegisterTransactions(Transactions):
    """transactions that read registers and write some of them; checks the isolation level that the system claims"""

    name = "txn-register"

    def micro(self, rng: Any, key: int, number: int) -> list[Micro]:
        if rng.random() < 0.5:
            return [("r", key, None), ("w", key, number)]
        return [("r", key, None)]
