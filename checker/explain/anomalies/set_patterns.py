"""Sets, checked element by element: an element is a register that is true or false, independent of the others."""

from itertools import pairwise
from math import inf
from typing import Any

from capsize.checker.explain.anomalies.case import Case, Match, by_call, ends_before, returned
from capsize.checker.explain.anomalies.containers import MAX_COMPARED, Container, contradicted
from capsize.checker.explain.anomalies.ledger import Entry, Ledger
from capsize.checker.explain.anomalies.phrases import listed, quoted
from capsize.checker.models import Model, Set
from capsize.history.operation import Operation
from capsize.text.formatting import count


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the first pattern of a single element, the oldest first; else one that two reads show together."""
    if type(model) is not Set:
        return None
    ledger = Ledger(by_call(case.everything))
    elements = Container(case, ledger, model, "add")
    match = elements.listed_too_often()
    if len(ledger) * len(ledger.reads) <= MAX_COMPARED:
        for entry in sorted(ledger, key=lambda entry: min((op.call for op in entry.puts + entry.takes), default=inf)):
            match = match or elements.from_nowhere([entry]) or _missing(elements, entry) or _back(elements, entry)
    return match or _disagreeing(elements)


def _missing(elements: Container, entry: Entry) -> Match | None:
    """Match an element that was in the set, that no operation can have removed since, and that a read lacks."""
    ledger, missed = elements.ledger, list(elements.ledger.missed(entry))
    pair = contradicted(entry.puts, missed, entry.takes) or contradicted(entry.seen, missed, entry.takes)
    if pair is None:
        return None
    known, read = pair
    since = _lost_since(ledger, entry) if known.f == "add" else None
    if since is None:
        value = quoted(entry.value)
        removals = [f"No removal of {value} can have taken effect between the two."] if entry.takes else []
        return elements.missing(entry, known, read, *removals, lost=False)
    lost = [other.value for other in ledger if other is not entry and _lost_since(ledger, other)]
    more = [f"{count(len(lost), 'more acknowledged element')} lost: {listed(lost)}."] if lost else []
    return elements.missing(entry, known, since, *more, lost=True)


def _lost_since(ledger: Ledger, entry: Entry) -> Operation | None:
    """Return the read since which an acknowledged element was never seen again; None if it may still be somewhere.

    An element that had been seen counts as lost only if two nodes lack it: a single node may just be behind.
    """
    added = min((op.ret for op in entry.puts if op.ret is not None), default=None)
    if added is None or entry.takes:
        return None
    seen = max((returned(op) for op in entry.seen if added < op.call), default=added)
    missed = list(ledger.missed(entry, seen))
    return missed[0] if missed and (seen == added or len({op.node for op in missed}) > 1) else None


def _back(elements: Container, entry: Entry) -> Match | None:
    """Match an element that was not in the set, that no operation can have added since, and that a read shows."""
    missed = elements.ledger.missed(entry)
    pair = contradicted(entry.takes, entry.seen, entry.puts) or contradicted(missed, entry.seen, entry.puts)
    if pair is None:
        return None
    absence, read = pair
    return elements.still_there(entry, absence, read, [op for op in entry.puts if ends_before(op, absence)][-1:])


def _disagreeing(elements: Container) -> Match | None:
    """Match two reads of a set that only grows, each with an element that the other one lacks."""
    if any(entry.takes for entry in elements.ledger):
        return None
    whole = [read for read in elements.ledger.reads if read.about is None]
    for smaller, larger in pairwise(sorted(whole, key=lambda read: len(read.entries))):
        if not smaller.shown <= larger.shown:
            mine, theirs = next(filter(larger.lacks, smaller.entries)), next(filter(smaller.lacks, larger.entries))
            one, other, reads = quoted(mine.value), quoted(theirs.value), [smaller.op, larger.op]
            return elements.diverged(
                reads,
                f"sets: one has {one} without {other}, the other {other} without {one}",
                elements.proof([*mine.puts, *theirs.puts, *reads], mine, theirs),
                "No element was ever removed, so one of two reads must contain the other.",
            )
    return None
