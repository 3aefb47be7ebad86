"""Which of two writes came later, as far as the history proves it.

Two reads contradict each other if one shows that 18 was there, and a later one shows 17. If 18 was written last, the
second read is wrong; if 17 was, the first. So the reads alone prove nothing. The proof rests on two assumptions: a
change did what its answer says, and a read may show an old value, but none that was not there yet.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.checker.explain.anomalies.case import Case, ends_before
from capsize.checker.explain.anomalies.phrases import name, short
from capsize.checker.explain.effects import observed, written
from capsize.checker.models.model import same
from capsize.history.operation import Operation, Value
from capsize.trace.clocks.origin import log_position


@dataclass(frozen=True, slots=True)
class WriteOrder:
    """`first` took effect before `second`; `why` is the proof in one sentence, and `by` the operations that it needs.

    `evident`: the times of the two writes, or the places in the log that their answers name, show it.
    """

    first: Operation
    second: Operation
    why: str
    by: tuple[Operation, ...] = ()
    evident: bool = False


@dataclass(frozen=True, slots=True)
class Evidence:
    """What the answers on a key prove; the `disputed` ones prove nothing. `initial` is the key's first value."""

    case: Case
    initial: Value
    disputed: Sequence[Operation]

    def source(self, value: Value) -> Operation | None:
        """Return the write that `value` must have come from; None if there are several, or it is the first value."""
        entry = self.case.register[value]
        return entry.put if entry.is_unique and not same(value, self.initial) else None

    def showing(self, write: Operation) -> list[Operation]:
        """Return the other operations that certainly found what `write` wrote."""
        value = written(write)[0]
        seen = self.case.register[value].seen if self.source(value) is write else []
        return [op for op in seen if op is not write and op not in self.disputed]


def order_of(evidence: Evidence, one: Operation, other: Operation) -> WriteOrder | None:
    """Return the order of two writes of different values; None if both are possible.

    Cost: at most a few passes over the operations on the key.
    """
    pairs = ((one, other), (other, one))
    for first, second in pairs:
        if in_log_order(first, second):
            indices = first.meta["log_index"], second.meta["log_index"]
            why = f"In the log, {_value(first)} is at index {indices[0]} and {_value(second)} at index {indices[1]}."
            return WriteOrder(first, second, why, evident=True)
    for first, second in pairs:
        if ends_before(first, second):
            return WriteOrder(first, second, evidence.case.before(first, second), evident=True)
    one_way, other_way = (
        _by_compare_and_set(evidence, *pair)
        or _by_origin(evidence, *pair)
        or _by_read(evidence, *pair)
        or _by_later_change(evidence, *pair)
        for pair in pairs
    )
    return None if one_way and other_way else one_way or other_way


def in_log_order(first: Operation, second: Operation) -> bool:
    """Return whether the answers place `first` before `second` in the log.

    A request that was sent again may have taken effect at an earlier entry than the one that its answer names.
    """
    earlier, later = log_position(first), None if second.meta.get("sent_again") else log_position(second)
    return earlier is not None and later is not None and earlier[0] < later[0] and earlier[1] <= later[1]


def _by_compare_and_set(evidence: Evidence, first: Operation, second: Operation) -> WriteOrder | None:
    """Return the order if `second` found the value of `first`, or of a chain of changes that began with it."""
    chain: list[Operation] = []
    last = second
    while observed(last) and (last is second or _succeeded(last)):
        source = evidence.source(observed(last)[0])
        if source is first:
            found = evidence.case.number(chain[-1] if chain else second)
            why = f"{found} replaced {_value(first)}, so {_value(second)} came later."
            return WriteOrder(first, second, why, tuple(chain))
        if source is None or source in (*chain, second, *evidence.disputed):
            return None
        chain.append(last := source)
    return None


def _by_origin(evidence: Evidence, first: Operation, second: Operation) -> WriteOrder | None:
    """Return the order if `first` is a compare-and-set of a value that `second` would have replaced before."""
    if not _succeeded(first) or same(written(second)[0], observed(first)[0]):
        return None
    origin = evidence.case.register[observed(first)[0]].puts
    if len(origin) > 1 or first in origin or not all(ends_before(op, second) for op in origin):
        return None
    why = (
        f"{_value(second)} came later than {_value(first)}, because {evidence.case.number(first)} still found "
        f"{short(observed(first)[0])}, which {_value(second)} would have replaced: {evidence.case.describe(first)}."
    )
    return WriteOrder(first, second, why, (first, *origin))


def _by_read(evidence: Evidence, first: Operation, second: Operation) -> WriteOrder | None:
    """Return the order if a client saw the value of `first` before `second` was called."""
    seen = next((op for op in evidence.showing(first) if ends_before(op, second)), None)
    if seen is None:
        return None
    why = (
        f"{name(seen)} had found {_value(first)} before {_value(second)} was requested, so {_value(second)} came "
        f"later: {evidence.case.describe(seen)}."
    )
    return WriteOrder(first, second, why, (seen,))


def _by_later_change(evidence: Evidence, first: Operation, second: Operation) -> WriteOrder | None:
    """Return the order if a compare-and-set still found the value of `second` after `first` had taken effect."""
    shown = [first, *evidence.showing(first)]
    for change in evidence.showing(second):
        if not _succeeded(change) or change in (first, second):
            continue
        proof = next((op for op in shown if ends_before(op, change)), None)
        if proof is not None:
            why = (
                f"{_value(second)} came later, because it was still there after {_value(first)} had been written: "
                f"{evidence.case.describe(change)}."
            )
            return WriteOrder(first, second, why, (change, *(() if proof is first else (proof,))))
    return None


def _succeeded(op: Operation) -> bool:
    """Return whether `op` is a compare-and-set that certainly took effect."""
    return op.outcome == "ok" and bool(written(op)) and bool(observed(op))


def _value(write: Operation) -> str:
    return short(written(write)[0])
