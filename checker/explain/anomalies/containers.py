"""The rules and sentences that sets, lists and queues share.

A proof keeps a few elements: it leaves out the operations on others, and checks reads as if they had shown only those
few. A set, list or queue without some of its elements is still one, so what is impossible then was impossible before.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from capsize.checker.explain.anomalies.case import Before, Case, Match, Proof, by_call, ends_before, may_lie_between
from capsize.checker.explain.anomalies.ledger import PUTS, Entry, Ledger, Read
from capsize.checker.explain.anomalies.phrases import VERBS, clients, name, quoted, times
from capsize.checker.explain.anomalies.sources import from_nowhere
from capsize.checker.explain.effects import READS
from capsize.checker.explain.minimize.ddmin import Item
from capsize.checker.models.model import Model
from capsize.history.operation import Operation

MAX_COMPARED = 20_000_000
"""Reads times elements up to which every element is followed through every read."""


def contradicted(
    proofs: Iterable[Operation], answers: Iterable[Operation], changes: Sequence[Operation]
) -> tuple[Operation, Operation] | None:
    """Return one of `proofs`, and the first of `answers` that came after it with none of `changes` in between."""
    latest = Before(proofs)
    for answer in answers:
        proof = latest.of(answer)
        if proof is not None and not any(may_lie_between(op, proof, answer) for op in changes):
            return proof, answer
    return None


@dataclass(frozen=True)
class Container:
    """A set, list or queue that is not linearizable; `verb` is the operation that adds to it."""

    case: Case
    ledger: Ledger
    model: Model[Any]
    verb: str

    @property
    def added(self) -> str:
        """Return the past tense of `verb`."""
        return VERBS[self.verb][1]

    @cached_property
    def reads(self) -> dict[tuple[int, int], Read]:
        """Return the reads by the identity of their operations."""
        return {read.op.identity: read for read in self.ledger.reads}

    @cached_property
    def unique(self) -> list[Entry]:
        """Return the elements that were added once, by the call of that operation."""
        return sorted((entry for entry in self.ledger if entry.is_unique), key=lambda entry: entry.put.call)

    def proof(self, operations: Iterable[Operation], *entries: Entry, model: Model[Any] | None = None) -> Proof:
        """Return the operations, checked as if the container had held only `entries`."""
        items: list[Item] = []
        for op in by_call({op.identity: op for op in operations}.values()):
            checked = replace(op, f=self.verb) if op.f in PUTS else op
            if op.f in READS:
                shown = tuple(entry.value for entry in self.reads[op.identity].entries if entry in entries)
                checked = replace(op, f="read", result=shown)
            items.append(Item(op, checked))
        return tuple(items), model or self.model

    # --- rules ---

    def from_nowhere(self, entries: Iterable[Entry]) -> Match | None:
        """Match an answer with an element that no client had added."""
        return from_nowhere(self.case, entries, self.verb, self.proof)

    def listed_too_often(self) -> Match | None:
        """Match a read that lists an element more often than it was added; for a set, more than once."""
        is_set = self.verb == "add"
        for read in self.ledger.reads:
            for entry, number in Counter(read.entries).items() if len(read.shown) < len(read.entries) else ():
                if number > (1 if is_set else len(entry.puts)):
                    again = f"it was {self.added} only {times(len(entry.puts))}: one {self.verb} was applied again"
                    opening = self.case.opening(read.op, f"read {quoted(entry.value)} {times(number)}")
                    summary = f"{opening}, but {'a set never holds an element more than once' if is_set else again}."
                    proof = self.proof([*entry.puts, read.op], entry)
                    return self.case.match("duplicate-element", summary, proof, wrong=read.op)
        return None

    def out_of_order(self) -> Match | None:
        """Match a read that shows an element ahead of one that was added before it."""
        for read in self.ledger.reads:
            last: Entry | None = None  # of the elements so far, the one whose operation was called last
            for entry in (entry for entry in read.entries if entry.is_unique):
                if last is not None and ends_before(entry.put, last.put):
                    return self.overtaken("out-of-order", read, last, "before", entry)
                if last is None or entry.put.call > last.put.call:
                    last = entry
        return None

    # --- the arguments for what the rules of one kind found ---

    def overtaken(self, anomaly: str, read: Read, second: Entry, how: str, first: Entry) -> Match:
        """Argue that `read` shows `second` "before" or "without" `first`, which was added earlier."""
        opening = self.case.opening(read.op, f"found {quoted(second.value)} {how} {quoted(first.value)}")
        summary = f"{opening}, but {quoted(first.value)} was {self.added} first."
        proof = self.proof([first.put, second.put, read.op], first, second)
        return self.case.match(anomaly, summary, proof, wrong=read.op)

    def missing(self, entry: Entry, known: Operation, read: Operation, *remarks: str, lost: bool) -> Match:
        """Argue that `read` lacks an element that `known` had added or seen: the read is stale, or the element lost."""
        case, value, is_put = self.case, quoted(entry.value), known.f in PUTS
        later = [op for op in entry.seen if ends_before(known, op)]
        # A read that showed it may itself be older than a removal.
        is_open = not is_put and any(not ends_before(take, put) for take in entry.takes for put in entry.puts)
        sentences = [f"{value} is missing in the answer to {case.number(read)}.", *remarks]
        if lost:
            misses = sum(1 for _ in self.ledger.missed(entry, read.call - 1))
            summary = f"{case.opening(known)}, but {_missed_by(misses, visible_before=bool(later))}."
            sentences += [f"Before that, {value} was visible: {case.describe(op)}." for op in entry.seen[-1:]]
        else:
            earlier = f"{name(known)} had {self.added if is_put else 'already seen'} it"
            summary = f"{case.opening(read, f'did not find {value}')}, but {earlier}."
            again = [op for op in later if not ends_before(op, read)][:1]
            sentences += [f"{value} was not lost: {case.describe(op)}." for op in again]
        if is_put:
            sentences += case.fate(known, None if lost else read.return_ns)
        proof = self.proof([known, read, *(() if is_put else entry.puts)], entry)
        anomaly, wrong = ("lost-element", known) if lost else ("stale-read", None if is_open else read)
        return case.match(anomaly, summary, proof, *sentences, wrong=wrong, either_read=is_open and not lost)

    def still_there(self, entry: Entry, absence: Operation, read: Operation, puts: Sequence[Operation]) -> Match:
        """Argue that `read` shows an element that `absence` had taken out or found missing; `puts` had added it."""
        value, is_taken = quoted(entry.value), absence in entry.takes
        # A read that lacks it may itself be older than the add.
        earlier = f"{VERBS[absence.f][1]} it" if is_taken else "already found it missing"
        return self.case.match(
            "stale-read",
            f"{self.case.opening(read, f'found {value}')}, but {name(absence)} had {earlier}.",
            self.proof([*puts, absence, read], entry),
            f"No client can have {self.added} {value} between the two.",
            wrong=read if is_taken else None,
            either_read=not is_taken,
        )

    def diverged(
        self, reads: Sequence[Operation], how: str, proof: Proof, rule: str, beside: Sequence[Operation] = ()
    ) -> Match:
        """Argue that two reads contradict each other, whichever came first."""
        summary = f"{clients(reads)} read contradicting {how}."
        return self.case.match("diverged-reads", summary, proof, rule, beside=beside)


def _missed_by(reads: int, *, visible_before: bool) -> str:
    """Return that no later read showed "it", an element that is lost; `visible_before`: earlier reads did."""
    if visible_before:
        return "the last read did not show it" if reads == 1 else f"the last {reads:,} reads did not show it"
    return "the only later read did not show it" if reads == 1 else f"none of the {reads:,} later reads showed it"
