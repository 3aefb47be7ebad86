"""Queues whose elements are enqueued once, and read only after the last answer of any other operation.

Without reads, and with an answer for every dequeue, a queue has an order if and only if no dequeued element is unknown,
no element is dequeued twice or before one that was enqueued earlier, and no dequeue finds the queue empty while an
element was in it all the time (Henzinger, Sezgin & Vafeiadis, "Aspect-oriented linearizability proofs", CONCUR 2013).

A read shows the exact content at one moment. The elements of the first read are checked as if they had been dequeued
afterwards, in that order. Between two reads, elements can leave only at the front and arrive only at the back, by
operations that never returned.

A dequeue that never returned can have taken one element, at any time after its call. Such dequeues must have taken the
missing elements, and the element that was enqueued first goes to the dequeue that was called first. (If two of them
took theirs the other way round, exchanging the elements does no harm.) So it is known which dequeue took which element,
and since when; they excuse only what they can have taken.

A queue that delivers at least once is checked by the second half alone.
"""

import sys
from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from capsize.checker.linearizability.objects.order import Answer, Contradiction
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models.model import typed
from capsize.history.operation import Operation

LATER = sys.maxsize // 2
"""The position of the first read; its elements count as dequeued after it."""
MAX_ORDERS = 500
"""Orders of overlapping reads that are tried."""


@dataclass(frozen=True, slots=True)
class ReadUntil:
    """The content that a read returned; it took effect before position `until`."""

    content: tuple[Hashable, ...]
    read: Operation
    until: int


@dataclass(slots=True)
class Contents:
    """The operations on one queue by element, without failed ones."""

    put: dict[Hashable, Operation] = field(default_factory=dict[Hashable, Operation])
    taken: dict[Hashable, list[Operation]] = field(default_factory=dict[Hashable, list[Operation]])
    empty: list[Operation] = field(default_factory=list[Operation])
    unknown: list[Operation] = field(default_factory=list[Operation])
    """Dequeues that never returned, in the order of their calls."""
    reads: list[Operation] = field(default_factory=list[Operation])
    answered: int = -1
    """The position of the last answer to an operation other than a read."""

    @classmethod
    def of(cls, operations: Iterable[Operation]) -> Contents | None:
        """Sort the operations of one key; None if an element is enqueued twice, or is null, which means "empty"."""
        queue = cls()
        for op in operations:
            if op.outcome == "fail":
                continue
            if op.f == "read":
                if op.outcome == "ok":
                    queue.reads.append(op)
                continue
            queue.answered = max(queue.answered, -1 if op.ret is None else op.ret)
            if op.f == "enqueue" and op.value is not None and typed(op.value) not in queue.put:
                queue.put[typed(op.value)] = op
            elif op.f != "dequeue":
                return None
            elif op.outcome == "info":
                queue.unknown.append(op)
            elif op.result is None:
                queue.empty.append(op)
            else:
                queue.taken.setdefault(typed(op.result), []).append(op)
        return queue

    def from_nowhere(self) -> Contradiction | None:
        """Return a dequeue or read of an element that had not been enqueued."""
        seen = [(element, op) for element, takers in self.taken.items() for op in takers]
        seen += [(element, op) for op in self.reads for element in shown(op)]
        for element, op in seen:
            put = self.put.get(element)
            if put is None or (op.ret is not None and op.ret < put.call):
                return Contradiction("never-written", (op,) if put is None else (op, put))
        return None

    def decided(self, check: Callable[[Contents, list[ReadUntil]], Contradiction | None]) -> Answer:
        """Return the answer of `check` for the best order of the reads that their times allow."""
        if any(read.call < self.answered for read in self.reads):
            return None
        first: Contradiction | None = None
        for number, order in enumerate(_orders(self.reads)):
            if number >= MAX_ORDERS:
                return None
            moments: list[ReadUntil] = []
            until = LATER
            for read in reversed(order):
                until = min(until, read.ret or 0)
                moments.append(ReadUntil(shown(read), read, until))
            wrong = self._too_early(moments) or check(self, moments[::-1])
            if wrong is None:
                return Legal()
            first = first or wrong
        return first

    def found_empty(self) -> None:
        """Count reads of an empty queue as dequeues that found it empty, if `decided` could not check them.

        Only reads of an empty queue may stay: then there is no content that could contradict another read.
        """
        if any(read.call < self.answered for read in self.reads) and not any(map(shown, self.reads)):
            self.empty += self.reads
            self.reads = []

    def _too_early(self, moments: list[ReadUntil]) -> Contradiction | None:
        for moment in moments:
            for element in moment.content:
                if self.put[element].call > moment.until:
                    return Contradiction("never-written", (moment.read, self.put[element]))
        return None


def _orders(reads: list[Operation]) -> Iterator[list[Operation]]:
    """Yield every order of `reads` that their times allow.

    Of reads with the same answer, the first to return goes first: that excludes no other order.
    """
    if not reads:
        yield []
    end = min((read.ret or 0 for read in reads), default=0)
    tried: set[tuple[Hashable, ...]] = set()
    for read in sorted(reads, key=lambda read: read.ret or 0):
        if read.call < end and shown(read) not in tried:
            tried.add(shown(read))
            for rest in _orders([other for other in reads if other is not read]):
                yield [read, *rest]


def shown(read: Operation) -> tuple[Hashable, ...]:
    """Return the elements that a read showed."""
    return tuple(map(typed, read.result if isinstance(read.result, tuple) else ()))


def decide_queue(operations: Iterable[Operation]) -> Answer:
    """Decide one queue; None if it does not meet the conditions above.

    Cost: a sort, and the elements of all answers, for each order of the reads that overlap and differ.
    """
    queue = Contents.of(operations)
    if queue is None:
        return None
    queue.found_empty()
    return queue.from_nowhere() or _more_than_once(queue) or queue.decided(_find_contradiction)


def decide_at_least_once(operations: Iterable[Operation]) -> Answer:
    """Decide a queue that promises neither order nor single delivery; as `decide_queue`."""
    queue = Contents.of(operations)
    if queue is None:
        return None
    queue.empty = []  # a dequeue that finds nothing proves nothing here, but a read does
    queue.found_empty()
    if queue.empty:
        return queue.from_nowhere() or _emptied(queue)
    return queue.from_nowhere() or queue.decided(_missing)


def _emptied(queue: Contents) -> Answer:
    """Check reads of an empty queue; None if dequeues that never returned may excuse them."""
    elements: list[Element] = []
    for element, put in queue.put.items():
        first = min(queue.taken.get(element, ()), key=lambda op: op.call, default=None)
        elements.append(Element(put, LATER if first is None else first.call, LATER + 1, first))
    for read in queue.empty:
        end = read.ret or 0
        there = [element.put for element in elements if element.there < read.call and element.start > end]
        excused = sum(op.call < end for op in queue.unknown)
        if len(there) > excused:
            return Contradiction("lost", (*there[: excused + 1], read))
    wrong = _falsely_empty(elements, queue.empty)
    if wrong is None:
        return Legal()
    return None if queue.unknown else wrong


def _missing(queue: Contents, moments: list[ReadUntil]) -> Contradiction | None:
    missing: list[tuple[Operation, ReadUntil]] = []
    for element, put in queue.put.items():
        there = put.ret is not None
        for moment in moments if element not in queue.taken else ():
            if there and element not in moment.content:
                missing.append((put, moment))
                break
            there = there or element in moment.content
    return _lost(sorted(missing, key=lambda pair: pair[1].until), queue.unknown)


def _more_than_once(queue: Contents) -> Contradiction | None:
    for element, takers in queue.taken.items():
        if len(takers) > 1:
            return Contradiction("more-than-once", (queue.put[element], *takers[:2]))
    for read in queue.reads:
        if len(set(shown(read))) < len(shown(read)):
            return Contradiction("more-than-once", (read,))
    return None


def _find_contradiction(queue: Contents, moments: list[ReadUntil]) -> Contradiction | None:
    first = moments[0].content if moments else ()
    for element in first:
        if element in queue.taken:
            return Contradiction("order", (*queue.taken[element], moments[0].read))
    unseen = [
        op
        for element, op in queue.put.items()
        if op.ret is not None and element not in queue.taken and element not in first
    ]
    unseen.sort(key=lambda op: op.ret or 0)
    if moments:
        gone = _gone_between(queue, moments)
        if isinstance(gone, Contradiction):
            return gone
        wrong = _lost([(op, moments[0]) for op in unseen] + gone, queue.unknown)
        if wrong is not None:
            return wrong
    elements = [
        Element(queue.put[element], ops[0].call, ops[0].ret or 0, ops[0]) for element, ops in queue.taken.items()
    ]
    elements += [Element(op, taker.call, LATER - 1) for op, taker in zip(unseen, queue.unknown, strict=False)]
    elements += [Element(op, LATER, LATER + 1) for op in unseen[len(queue.unknown) :]]
    elements += [
        Element(queue.put[element], LATER + 2 * index, LATER + 2 * index + 1, moments[0].read)
        for index, element in enumerate(first)
    ]
    return _overtaken(elements) or _falsely_empty(elements, queue.empty)


def _gone_between(queue: Contents, moments: list[ReadUntil]) -> list[tuple[Operation, ReadUntil]] | Contradiction:
    """Return the elements that left the queue between reads, each with the later read; or two contradicting reads."""
    gone: list[tuple[Operation, ReadUntil]] = []
    known = set(moments[0].content) | queue.taken.keys()
    for before, after in pairwise(moments):
        left = after.content[:1]
        start = before.content.index(left[0]) if left and left[0] in before.content else len(before.content)
        stayed = before.content[start:]
        came = after.content[len(stayed) :]
        if after.content[: len(stayed)] != stayed or any(
            element in known or queue.put[element].ret is not None for element in came
        ):
            return Contradiction("two-answers", (before.read, after.read))
        known.update(came)
        gone += [(queue.put[element], after) for element in before.content[:start]]
    return gone


def _lost(missing: Sequence[tuple[Operation, ReadUntil]], unknown: Sequence[Operation]) -> Contradiction | None:
    """Return the missing elements that no dequeue can have taken; `missing` is in the order in which they left."""
    for number, (_, moment) in enumerate(missing):
        if number >= len(unknown) or unknown[number].call > moment.until:
            return Contradiction("lost", (*(op for op, _ in missing[: number + 1]), moment.read))
    return None


@dataclass(frozen=True, slots=True)
class Element:
    """One element: its enqueue, the positions between which it was taken, and the operation that shows that."""

    put: Operation
    start: int
    end: int
    taker: Operation | None = None

    @property
    def there(self) -> int:
        """Return the position from which it was certainly in the queue."""
        return LATER - 1 if self.put.ret is None else self.put.ret

    @property
    def operations(self) -> tuple[Operation, ...]:
        """Return its enqueue, and the operation that took or read it."""
        return (self.put,) if self.taker is None else (self.put, self.taker)


def _overtaken(elements: Sequence[Element]) -> Contradiction | None:
    """Return an element that was taken although an earlier one was taken only later, or never."""
    by_end = sorted(elements, key=lambda element: element.there)
    slowest: Element | None = None
    number = 0
    for element in sorted(elements, key=lambda element: element.put.call):
        while number < len(by_end) and by_end[number].there < element.put.call:
            if slowest is None or by_end[number].start > slowest.start:
                slowest = by_end[number]
            number += 1
        if slowest is not None and element.end < slowest.start:
            return Contradiction("overtaken", (*slowest.operations, *element.operations))
    return None


def _falsely_empty(elements: Sequence[Element], empty: Sequence[Operation]) -> Contradiction | None:
    """Return a dequeue that found the queue empty although some element was certainly in it at every moment."""
    stretches: list[tuple[int, int, list[Element]]] = []
    for element in sorted(elements, key=lambda element: element.there):
        if element.there >= element.start:
            continue
        if stretches and element.there < stretches[-1][1]:
            start, end, members = stretches[-1]
            members.append(element)
            stretches[-1] = (start, max(end, element.start), members)
        else:
            stretches.append((element.there, element.start, [element]))
    starts = [start for start, _, _ in stretches]
    for op in empty:
        at = bisect_right(starts, op.call) - 1
        if op.ret is not None and at >= 0 and stretches[at][1] > op.ret:
            there = [element for element in stretches[at][2] if element.there < op.ret and element.start > op.call]
            return Contradiction("falsely-empty", (op, *(other for element in there for other in element.operations)))
    return None
