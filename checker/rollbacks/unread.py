"""Make a key cheaper to search without changing its verdict: values that no answer shows need not be told apart.

Without this, a few requests with an unknown outcome multiply the states, and each backup multiplies them again.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from capsize.checker.explain.effects import READS
from capsize.checker.models import CasRegister, KeyValue, Queue, Register, Set
from capsize.checker.models.model import Inconsistent, Model, typed
from capsize.checker.rollbacks.eras import floats, may_be_in_log
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_in

UNREAD = "capsize:unread"
"""Stands for every value that no answer shows."""
WRITES = frozenset({"write", "put"})


class _Texts(KeyValue):
    """Appends and reads. All texts that are not the beginning of an answer are one state."""

    def __init__(self, initial: Value, answers: Collection[str]) -> None:
        super().__init__(initial)
        self.answers = sorted(answers)

    def step(self, state: Value, op: Operation) -> Value | Inconsistent:
        following = super().step(state, op)
        if not isinstance(following, str):
            return following
        at = bisect_left(self.answers, following)
        return following if at < len(self.answers) and self.answers[at].startswith(following) else UNREAD


class _GrowingSet(Set):
    """Adds and reads. All sets that are not a part of an answer are one state."""

    def __init__(self, answers: Iterable[Value]) -> None:
        sets = {frozenset(map(typed, answer)) for answer in answers if isinstance(answer, tuple)}
        self.largest = [each for each in sets if not any(each < other for other in sets)]

    def step(self, state: frozenset[Hashable], op: Operation) -> frozenset[Hashable] | Inconsistent:
        following = super().step(state, op)
        if op.f != "add" or isinstance(following, Inconsistent) or any(following <= each for each in self.largest):
            return following
        return frozenset({UNREAD})


class _OrderedQueue(Queue):
    """Refuses to enqueue an element behind one that the answers show after it. The engine would notice much later."""

    def __init__(self, operations: Sequence[Operation], rollbacks: Sequence[Rollback]) -> None:
        enqueued = Counter(typed(op.value) for op in operations if op.f == "enqueue")
        settled = [op for op in operations if not floats(rollbacks, op)]
        single = [op for op in settled if not any(may_be_in_log(rollbacks, at, op) for at in range(len(rollbacks)))]
        once = {typed(op.value) for op in single if op.f == "enqueue" and enqueued[typed(op.value)] == 1} - {None}
        self.later: dict[Hashable, set[Hashable]] = {element: set() for element in once}
        """For each element that was enqueued exactly once, such elements that came after it."""
        shown = [(op, _shown(op, once)) for op in settled if op.f != "enqueue"]
        eras = [era_at(rollbacks, op.call_ns) for op, _ in shown]
        for (op, elements), era in zip(shown, eras, strict=True):
            for at, element in enumerate(elements):
                self.later[element].update(elements[at + 1 :])
            if op.f == "dequeue" and elements:
                for (other, theirs), its_era in zip(shown, eras, strict=True):
                    if its_era == era and other.call_ns > (op.return_ns or 0):
                        self.later[elements[0]].update(theirs)

    def step(self, state: tuple[Value, ...], op: Operation) -> tuple[Value, ...] | Inconsistent:
        if op.f == "enqueue" and not self.later.get(typed(op.value), set()).isdisjoint(map(typed, state)):
            return Inconsistent("the answers show it before an element that is already in the queue")
        return super().step(state, op)


def _shown(op: Operation, among: Collection[Hashable]) -> list[Hashable]:
    """Return the elements in the answer of a read or a dequeue, the oldest first."""
    elements = op.result if op.f == "read" and isinstance(op.result, tuple) else (op.result,)
    return [element for element in map(typed, elements) if element in among]


def without_unread(
    operations: Sequence[Operation], model: Model[Any], rollbacks: Sequence[Rollback]
) -> tuple[list[Operation], Model[Any]]:
    """Return operations and a model with the same verdict. A subclass of a built-in model may behave differently."""
    kind, asked = type(model), {op.f for op in operations}
    answers = [op.result for op in operations if op.outcome == "ok"]
    answers += [previous.value for previous in map(previous_in, operations) if previous is not None]
    if kind is KeyValue and asked <= {"append", *READS} and not any(map(previous_in, operations)):
        texts = {answer for answer in answers if isinstance(answer, str)}
        if all(isinstance(op.value, str) for op in operations if op.f == "append"):
            kept = [op for op in operations if op.outcome == "ok" or any(str(op.value) in text for text in texts)]
            return kept, _Texts(model.init(), texts)
    if kind in (Register, CasRegister, KeyValue) and asked <= {"cas", "delete", *READS, *WRITES}:
        compared = (op.value[0] for op in operations if op.f == "cas" and isinstance(op.value, tuple) and op.value)
        shown = set(map(typed, (*answers, *compared)))
        return [_renamed(op, shown) for op in operations], model
    shown = {typed(item) for answer in answers for item in (answer, *(answer if isinstance(answer, tuple) else ()))}
    if kind is Set and asked <= {"add", "read"} and not any(isinstance(answer, bool) for answer in answers):
        return [op for op in operations if op.outcome == "ok" or typed(op.value) in shown], _GrowingSet(answers)
    if kind is Queue:
        return [_renamed(op, shown) for op in operations], _OrderedQueue(operations, rollbacks)
    return list(operations), model


def _renamed(op: Operation, shown: Collection[Hashable]) -> Operation:
    if op.f in ("enqueue", *WRITES) and typed(op.value) not in shown:
        return replace(op, value=UNREAD)
    if op.f == "cas" and isinstance(op.value, tuple) and len(op.value) == 2 and typed(op.value[1]) not in shown:
        return replace(op, value=(op.value[0], UNREAD))
    return op
