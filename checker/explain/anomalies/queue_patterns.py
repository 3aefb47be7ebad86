"""Queues, checked on a few elements: a queue without the others is still a queue."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

from capsize.checker.explain.anomalies.case import Case, Match, by_call, ends_before, returned
from capsize.checker.explain.anomalies.containers import Container, contradicted
from capsize.checker.explain.anomalies.ledger import Entry, Ledger, Read
from capsize.checker.explain.anomalies.phrases import clients, listed, quoted, times
from capsize.checker.models import AtLeastOnceQueue, Model, Queue
from capsize.history.operation import Operation
from capsize.text.formatting import count


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the first pattern that the queue shows."""
    if type(model) not in (Queue, AtLeastOnceQueue):
        return None
    ledger = Ledger(by_call(case.everything))
    queue = Container(case, ledger, model, "enqueue")
    if type(model) is AtLeastOnceQueue:  # it promises no order, and may deliver an element again
        return queue.from_nowhere(ledger) or _lost(queue, ledger.reads)
    return (
        queue.from_nowhere(ledger)
        or queue.listed_too_often()
        or _taken_twice(queue)
        or _still_there(queue)
        or _skipped(queue)
        or _came_back(queue, ledger.reads)
        or _lost(queue, ledger.reads)
        or _overtaken(queue)
        or queue.out_of_order()
        or _disagreeing(queue)
        or _came_back(queue, ledger.empty)
        or _lost(queue, ledger.empty)
    )


def _takers(queue: Container, until: Operation) -> list[Operation]:
    """Return the dequeues without an answer that may have taken an element by then."""
    return [op for op in queue.ledger.pending if op.call < returned(until)]


def _without(read: Operation, elements: str) -> str:
    """Return what a client did whose read or dequeue lacked `elements`."""
    return f"did not find {elements}" if read.f == "read" else f"found the queue empty and did not get {elements}"


def _taken_twice(queue: Container) -> Match | None:
    for entry in queue.ledger:
        if len(entry.takes) > len(entry.puts):
            takes = entry.takes[: len(entry.puts) + 1]
            summary = (
                f"{clients(takes[:5])} {'both' if len(takes) == 2 else 'all'} dequeued {quoted(entry.value)}, but it "
                f"was enqueued only {times(len(entry.puts))}."
            )
            return queue.case.match("dequeued-twice", summary, queue.proof([*entry.puts, *takes]))
    return None


def _still_there(queue: Container) -> Match | None:
    """Match a read of an element that had been dequeued."""
    for entry in queue.unique:
        if pair := contradicted(entry.takes, entry.seen, ()):
            return queue.still_there(entry, *pair, entry.puts)
    return None


def _skipped(queue: Container) -> Match | None:
    """Match a read that shows an element and lacks one that was enqueued after it, though the first leaves first."""
    for read in queue.ledger.reads:
        held = [entry for entry in read.entries if entry.is_unique and entry.put.ret is not None]
        if not held:
            continue
        first = min(held, key=lambda entry: returned(entry.put))
        later = (entry for entry in queue.unique if ends_before(first.put, entry.put))
        skipped = [entry for entry in later if read.lacks(entry) and ends_before(entry.put, read.op)]
        if not skipped:
            continue
        entry, more = skipped[0], [other.value for other in skipped[1:]]
        opening = queue.case.opening(read.op, f"found {quoted(first.value)} without {quoted(entry.value)}")
        summary = f"{opening}, but {quoted(entry.value)} was enqueued later and cannot have left first."
        remarks = [f"{count(len(more), 'more later element')} missing: {listed(more)}."] if more else []
        remarks += queue.case.fate(entry.put, read.op.return_ns if entry.seen else None)
        proof = queue.proof([first.put, entry.put, *_takers(queue, read.op), read.op], first, entry)
        return queue.case.match("stale-read" if entry.seen else "lost-element", summary, proof, *remarks)
    return None


def _came_back(queue: Container, reads: Sequence[Read]) -> Match | None:
    """Match one of `reads` without an element that was in the queue before and afterwards."""
    for read in reads:
        for entry in queue.unique:
            later = entry.seen[-1] if entry.seen else None
            if later and ends_before(read.op, later) and ends_before(entry.put, read.op) and read.lacks(entry):
                opening = queue.case.opening(read.op, _without(read.op, quoted(entry.value)))
                # If a dequeue without an answer took it, the later read may be the wrong one.
                wrong = read.op if later.f == "dequeue" or not _takers(queue, later) else None
                proof = queue.proof([entry.put, read.op, later], entry)
                summary = f"{opening}, but it was there before and after."
                return queue.case.match("stale-read", summary, proof, wrong=wrong)
    return None


def _lost(queue: Container, reads: Sequence[Read]) -> Match | None:
    """Match one of `reads` that lacks more elements than can have been dequeued by then, with the fewest dequeues."""
    for read in sorted(reads, key=lambda read: len(_takers(queue, read.op))):
        missing = {
            entry: known
            for entry in queue.unique
            if read.lacks(entry)
            and not (entry.takes and entry.takes[0].call < returned(read.op))
            and (known := next((op for op in (entry.put, *entry.seen) if ends_before(op, read.op)), None))
        }
        if len(missing) > len(_takers(queue, read.op)):
            return _explain_lost(queue, read.op, missing)
    return None


def _explain_lost(queue: Container, read: Operation, known: dict[Entry, Operation]) -> Match:
    """Argue that `read` lacks the elements of `known`, which has for each an earlier operation that had it."""
    takers = _takers(queue, read)
    seen_later = {entry: entry.value for entry in known if entry.seen and entry.seen[-1].call > read.call}
    missing = sorted(known, key=lambda entry: entry in seen_later)  # what was never seen again is graver
    few, values = missing[: len(takers) + 1], [entry.value for entry in missing]
    lost = any(entry.put.outcome == "ok" and entry not in seen_later for entry in few)
    what, were = quoted(values[0]), "it was"
    if len(values) > 1:
        what, were = f"{len(values)} elements ({listed(values)})", "they were"
    remarks: list[str] = []
    if takers:
        remarks.append(f"{count(len(takers), 'dequeue')} without an answer can have taken at most {len(takers)}.")
    if seen_later:
        remarks.append(f"Later operations still saw {listed(list(seen_later.values()))}.")
    remarks += queue.case.fate(few[0].put, None if lost else read.return_ns)
    summary = f"{queue.case.opening(read, _without(read, what))}, but {were} enqueued before and not dequeued."
    proof = queue.proof([*(op for entry in few for op in (entry.put, known[entry])), *takers, read], *few)
    return queue.case.match("lost-element" if lost else "stale-read", summary, proof, *remarks)


def _overtaken(queue: Container) -> Match | None:
    """Match an element that was dequeued before one that had been enqueued earlier, or instead of it."""
    dequeued = [entry for entry in queue.unique if entry.takes]
    acknowledged = [entry for entry in queue.unique if entry.put.ret is not None]
    later: Entry | None = None  # of the elements that were enqueued after `entry`, the one that was dequeued first
    for entry in sorted(acknowledged, key=lambda entry: -returned(entry.put)):
        while dequeued and ends_before(entry.put, dequeued[-1].put):
            other = dequeued.pop()
            later = min(later or other, other, key=lambda one: returned(one.takes[0]))
        if later is None:
            continue
        value, first_out, found = quoted(entry.value), later.takes[0], entry.takes or entry.seen[-1:]
        if found and ends_before(first_out, found[0]):
            anomaly = "out-of-order"
            summary = f"{queue.case.opening(first_out)} before {value}, but {value} was enqueued first."
        elif not found and not _takers(queue, first_out):
            anomaly, opening = "lost-element", queue.case.opening(entry.put)
            summary = f"{opening}, but it was never dequeued, while {quoted(later.value)}, enqueued later, was."
        else:
            continue
        return queue.case.match(anomaly, summary, queue.proof([entry.put, later.put, first_out, *found], entry, later))
    return None


def _disagreeing(queue: Container) -> Match | None:
    """Match two reads that show the same two elements in different orders."""
    for read, next_read in pairwise(queue.ledger.reads):
        positions = {entry: position for position, entry in enumerate(next_read.entries)}
        for first, second in pairwise(entry for entry in read.entries if entry in positions and entry.is_unique):
            if positions[first] > positions[second]:
                one, other, reads = quoted(first.value), quoted(second.value), [read.op, next_read.op]
                return queue.diverged(
                    reads,
                    f"queues: one has {one} ahead of {other}, the other {other} ahead of {one}",
                    queue.proof([first.put, second.put, *queue.ledger.pending, *reads], first, second),
                    "Elements of a queue never change places.",
                )
    return None
