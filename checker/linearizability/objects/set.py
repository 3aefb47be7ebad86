"""Sets that only grow: the answers of the reads fix the order of all operations.

Every element is added once and none is removed, so each answer must contain all smaller ones. That gives the order: the
elements of the smallest answer, the reads with that answer, the additional elements of the next one, and so on.
Acknowledged elements that no read shows come last; adds without an answer that no read shows need not have happened.
"""

from collections.abc import Hashable, Iterable, Iterator
from itertools import pairwise

from capsize.checker.linearizability.objects.order import Answer, Contradiction, out_of_order
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models.model import typed
from capsize.history.operation import Operation

Reading = tuple[frozenset[Hashable], Operation]
"""The elements that a read returned, and the read."""


def decide_set(operations: Iterable[Operation]) -> Answer:
    """Decide one set; None if an element is removed, or added more than once.

    Cost: linear in the elements of all answers together.
    """
    adds: dict[Hashable, Operation] = {}
    readings: list[Reading] = []
    for op in operations:
        if op.outcome == "fail":
            continue
        if op.f == "read":
            if op.outcome == "ok":
                listed = op.result if isinstance(op.result, tuple) else ()
                held = frozenset(map(typed, listed))
                if len(held) < len(listed):
                    return Contradiction("more-than-once", (op,))
                readings.append((held, op))
        elif op.f == "add" and typed(op.value) not in adds and not isinstance(op.result, bool):
            adds[typed(op.value)] = op
        else:
            return None

    readings.sort(key=lambda reading: len(reading[0]))
    for held, read in readings:
        if not held <= adds.keys():
            return Contradiction("never-written", (read,))
    for (smaller, one), (larger, other) in pairwise(readings):
        if not smaller <= larger:
            return Contradiction("two-answers", (one, other))
    pair = out_of_order(_groups(adds, readings))
    if pair is None:
        return Legal()
    early, late = pair
    between = [
        read
        for held, read in readings
        if early.f == late.f == "add" and typed(late.value) in held and typed(early.value) not in held
    ]
    return Contradiction("order", (early, late, *between[:1]))


def _groups(adds: dict[Hashable, Operation], readings: list[Reading]) -> Iterator[list[Operation]]:
    seen: frozenset[Hashable] = frozenset()
    for held, read in readings:
        yield [adds[element] for element in held - seen]
        yield [read]
        seen = held
    yield [op for element, op in adds.items() if element not in seen and op.outcome == "ok"]
