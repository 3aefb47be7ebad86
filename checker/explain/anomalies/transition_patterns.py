"""Patterns of all models that translate into registers, even if values repeat.

An old value came back, two values were there at the same time, or a read saw half of a transaction.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Any

from capsize.checker.explain.anomalies.case import (
    Case,
    Match,
    as_they_are,
    by_call,
    ends_before,
    may_lie_between,
    returned,
)
from capsize.checker.explain.anomalies.phrases import bare, clients, name, short, times
from capsize.checker.explain.transitions import Transition, as_transitions, proof_by_transitions, reading
from capsize.checker.models import Model, MultiRegister
from capsize.checker.models.model import same, typed
from capsize.history.operation import Operation, Value
from capsize.history.previous import CHANGES


@dataclass(frozen=True, slots=True)
class Translated:
    """A key with its operations as transitions of registers."""

    case: Case
    model: Model[Any]
    transitions: Mapping[tuple[int, int], Transition]
    initial: Value

    def of(self, op: Operation) -> Transition:
        """Return what `op` needs and writes."""
        return self.transitions[op.identity]

    def left(self, op: Operation, register: Value) -> tuple[Value] | None:
        """Return the value that `op` certainly left in the register, in a tuple; None if there is none."""
        for changed, how, value in self.of(op).writes:
            if how == "to" and typed(changed) == typed(register):
                return (value,)
        return None

    def writers(self, register: Value, value: Value, *, but: Sequence[Operation]) -> list[Operation]:
        """Return the operations that may have given the register that value."""
        skipped = {op.identity for op in but}
        return [
            op
            for op in self.case.happened
            if op.identity not in skipped
            and self.of(op).changes
            and any(
                typed(changed) == typed(register) and (how != "to" or same(to, value))
                for changed, how, to in self.of(op).writes
            )
        ]


def find(case: Case, model: Model[Any], among: Sequence[Operation]) -> Match | None:
    """Return the first pattern that the operations `among` show."""
    translated = as_transitions(model, case.happened)
    if translated is None:
        return None
    transitions = dict(zip((op.identity for op in case.happened), translated.each, strict=True))
    key = Translated(case, model, transitions, translated.initial)
    ops = [op for op in by_call(among) if op.outcome == "ok" and op.ret is not None and op.identity in transitions]
    return _came_back(key, ops) or _two_at_once(key, ops) or _half_seen(key, ops)


# --- a value that was seen again after another one, although no operation can have written it again ---


def _came_back(key: Translated, ops: Sequence[Operation]) -> Match | None:
    """Return two operations that show it, the later one as early as possible."""
    for read in ops:
        for register, word, value in key.of(read).preconditions:
            for proof in reversed(ops) if word == "is" else ():
                left = key.left(proof, register) if ends_before(proof, read) else None
                if left is None or same(left[0], value):
                    continue
                writers = key.writers(register, value, but=(proof, read))
                if not any(may_lie_between(op, proof, read) for op in writers):
                    return _explain_came_back(key, proof, read, register, left[0], value, writers)
    return None


def _explain_came_back(
    key: Translated,
    proof: Operation,
    read: Operation,
    register: Value,
    left: Value,
    value: Value,
    writers: Sequence[Operation],
) -> Match:
    case, new, old = key.case, short(left), short(value)
    of = f" in {bare(register)}" if isinstance(key.model, MultiRegister) else ""
    changed = key.of(proof).changes
    did = "deleted it" if proof.f == "delete" else f"replaced it with {new}" if changed else f"already found {new}"
    verb = "read" if read.f in ("read", "get", "txn") else "found"
    if read.f in CHANGES:
        verb = f"called {read.f} and found"
    earlier = [op for op in writers if ends_before(op, proof)]
    newer = [op for op in key.writers(register, left, but=(read,)) if op.call < returned(proof)]
    # A read proves the order only if what it found was certainly written after the old value.
    certain = changed or (bool(newer) and all(ends_before(op, other) for op in earlier for other in newer))
    summary = f"{case.opening(read, f'{verb} {old}{of}')}, but {name(proof)} had {did}."
    last = [max(earlier, key=returned)] if earlier else []
    remarks = [f"No other operation can have written {old} again between the two."]
    if earlier:
        number = f"{times(len(earlier))}, the last time" if len(earlier) > 1 else "only"
        remarks.insert(0, f"{old} had been written {number} by {case.number(last[0])}.")
    elif same(key.initial, value):
        remarks.insert(0, f"{old} was there only at the start.")
    shown = [Transition(writes=((register, "to", left),)), Transition(((register, "is", value),))]
    anomaly, wrong = "stale-read", read if certain else None
    if changed:
        remarks += case.fate(proof, read.return_ns)
        if case.is_gone(proof, read):
            anomaly, wrong = "lost-write", proof
            summary = f"{case.opening(proof)}, but no node kept that: {name(read)} {verb} {old}{of} afterwards."
    return case.match(
        anomaly,
        summary,
        proof_by_transitions([proof, read], shown, known=False),
        *remarks,
        beside=last if changed else [*last, *newer[-1:]],
        wrong=wrong,
        either_read=not certain,
    )


def _two_at_once(key: Translated, ops: Sequence[Operation]) -> Match | None:
    """Return two overlapping reads of different values, neither of which can have been written meanwhile."""
    for read, other in combinations([op for op in ops if op.f == "cas" or not key.of(op).changes], 2):
        if ends_before(read, other) or ends_before(other, read):
            continue
        end = max(returned(read), returned(other))  # `read` was called first
        found = {typed(register): value for register, word, value in key.of(other).preconditions if word == "is"}
        for register, word, value in key.of(read).preconditions:
            its_value = found.get(typed(register), value)
            if word != "is" or same(value, its_value):
                continue
            writers = [key.writers(register, seen, but=()) for seen in (value, its_value)]
            if any(op.call < end and not ends_before(op, read) for ops in writers for op in ops):
                continue
            earlier = [[op for op in ops if ends_before(op, read)] for ops in writers]
            first, second = short(value), short(its_value)
            at_start = [op for op, before in zip((read, other), earlier, strict=True) if not before]
            wrong = at_start[0] if len(at_start) == 1 else None
            summary = (
                f"{clients([read, other])} read different values, {first} and {second}, at the same time, but neither "
                "can have been written meanwhile."
            )
            last_written = (
                f"Whichever of {first} and {second} was written last had replaced the other value for good."
                if wrong is None
                else f"{first if wrong is read else second} was there only at the start."
            )
            shown = [reading((register, value)), reading((register, its_value))]
            proof = proof_by_transitions([read, other], shown, known=False)
            last = [max(before, key=returned) for before in earlier if before]
            return key.case.match("stale-read", summary, proof, last_written, beside=last, wrong=wrong)
    return None


# --- a transaction that saw only a part of another one ---


def _half_seen(key: Translated, ops: Sequence[Operation]) -> Match | None:
    """Return a read of one register's new value and another's old value, although one transaction wrote both."""
    for reader in ops if isinstance(key.model, MultiRegister) else ():
        preconditions = key.of(reader).preconditions
        for register, _, value in preconditions:
            writers = key.writers(register, value, but=(reader,))
            if len(writers) != 1 or same(value, key.initial):
                continue
            for other, _, old in preconditions:
                wrote = key.left(writers[0], other)
                if wrote is None or same(wrote[0], old):
                    continue
                match = _explain_half_seen(key, writers[0], reader, (register, value), (other, wrote[0], old))
                if match is not None:
                    return match
    return None


def _explain_half_seen(
    key: Translated, writer: Operation, reader: Operation, new: tuple[Value, Value], old: tuple[Value, Value, Value]
) -> Match | None:
    case, (register, wrote, seen) = key.case, old
    # All writes of the old value came before the writer, so none can have restored it.
    before = key.writers(register, seen, but=(reader,))
    if any(not ends_before(op, writer) for op in before) or (not before and not same(seen, key.initial)):
        return None
    origin = f"of {case.number(before[-1])}" if before else "from the start"
    saw = f"saw {short(new[1])} in {bare(new[0])} without {short(wrote)} in {bare(register)}"
    summary = f"{case.opening(reader, saw)}, but one transaction wrote both."
    still = f"In {bare(register)}, {name(reader)} still found {short(seen)} {origin}"
    remark = f"{still}, which {case.number(writer)} had replaced."
    proof = as_they_are([*before[-1:], writer, reader]), key.model
    return case.match("fractured-read", summary, proof, remark, wrong=reader)
