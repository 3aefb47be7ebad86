"""Writes that took effect twice, as the revisions in the answers show.

This evidence names the anomaly `request-applied-twice`, and gives the assumption `applied-twice` its writes.
"""

from collections.abc import Iterator
from typing import NamedTuple

from capsize.checker.explain.anomalies.ledger import Ledger
from capsize.checker.explain.effects import READS
from capsize.history.operation import Operation


class Repeat(NamedTuple):
    """`write` alone wrote its value, at revision `first`; `read` found it at the later revision `again`."""

    write: Operation
    read: Operation
    first: int
    again: int


def repeats_in(register: Ledger) -> Iterator[Repeat]:
    """Yield the repeats on one key. Reads of other values must mostly name the revision of the write that they saw.

    Otherwise the reads of this system name the store's newest revision, which shows nothing.
    """
    reads = [
        (entry, first, [(op, op.meta.get("revision")) for op in entry.seen if op.f in READS])
        for entry in register
        if entry.is_unique and isinstance(first := entry.put.meta.get("revision"), int)
    ]
    votes = {entry: sum(1 if revision == first else -1 for _, revision in seen) for entry, first, seen in reads}
    total = sum(votes.values())
    for entry, first, seen in reads:
        for op, again in seen:
            if total > votes[entry] and isinstance(again, int) and again > first:
                yield Repeat(entry.put, op, first, again)
