"""Registers and maps: values that were read after they were replaced, before they were written, or without a write."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations
from typing import Any

from capsize.checker.explain.anomalies.case import (
    Before,
    Case,
    Match,
    Proof,
    as_they_are,
    by_call,
    ends_before,
    returned,
)
from capsize.checker.explain.anomalies.ledger import Entry
from capsize.checker.explain.anomalies.overtaken import Overtaken, argument_of, settled
from capsize.checker.explain.anomalies.phrases import clients, short
from capsize.checker.explain.anomalies.sources import from_nowhere
from capsize.checker.explain.anomalies.write_order import Evidence, in_log_order, order_of
from capsize.checker.explain.effects import as_write, observed, reads_and_writes_only, written
from capsize.checker.explain.minimize.ddmin import Item
from capsize.checker.models.model import Model, same
from capsize.history.operation import Operation

MAX_COMPARED = 200_000
"""Operations that are compared to find the order of overlapping writes; each pair takes a pass over the key."""

Suspect = tuple[Operation, Operation, Entry]
"""A read, an operation that had returned before its call, and a value which that operation wrote or found."""


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the first read of a value that no client had written; else of one that had been replaced."""
    if not reads_and_writes_only(case.happened, model):
        return None
    need_no_write = case.register[model.init()], case.register[None]
    entries = (entry for entry in case.register if entry not in need_no_write)
    if match := from_nowhere(case, entries, "write", lambda ops, _: (as_they_are(ops), model)):
        return match
    overtaken = _overtaken(case, model, _latest_values(case))
    return None if overtaken is None else argument_of(case, overtaken, _proof(overtaken, model))


def argue(case: Case, model: Model[Any]) -> Match | None:
    """Return the first pattern that the operations of `case.proof` show."""
    answers = [item for item in case.proof if item.checked.outcome == "ok"]
    readers = by_call(item.shown for item in answers if observed(item.checked))
    found = [(op, case.register[observed(op)[0]]) for op in readers]
    values = [(item.shown, case.register[value]) for item in answers for value in written(item.checked)]
    values += [(entry.put, entry) for _, entry in found if entry.is_unique] + found
    suspects = ((read, op, new) for read in readers for op, new in values if new.is_unique and ends_before(op, read))
    if overtaken := _overtaken(case, model, suspects, found):
        return argument_of(case, overtaken, (case.proof, model))
    for (first, entry), (second, other) in combinations(found, 2):
        is_once = len(entry.puts) + (entry is case.register[model.init()]) <= 1
        if _replaced(first) and _replaced(second) and entry is other and is_once:
            how = " by compare-and-set" if first.f == second.f == "cas" else ""
            summary = (
                f"{clients([first, second])} both replaced {short(entry.value)}{how}, but it was there only once: one "
                "update is lost."
            )
            return case.match("lost-update", summary, (case.proof, model), beside=entry.puts)
    return None


def _replaced(op: Operation) -> bool:
    """Return whether `op` wrote over the value that it found."""
    return op.f == "cas" or (bool(written(op)) and not same(written(op), observed(op)))


def _latest_values(case: Case) -> Iterator[Suspect]:
    """Yield each read, by its return, with the last value that had been written, or seen by another client.

    If the read found just that value, the last written one counts.
    """
    showing = [op for op in case.happened if op.outcome == "ok" and (written(op) or observed(op))]
    last_shown, last_changed = Before(showing), Before(filter(written, showing))
    for read in sorted(filter(observed, showing), key=returned):
        if shown := last_shown.of(read):
            new = case.register[(written(shown) or observed(shown))[0]]
            if new is not case.register[observed(read)[0]]:
                yield read, shown, new
            elif (changed := last_changed.of(read)) and (new := case.register[written(changed)[0]]).is_unique:
                yield read, changed, new


def _overtaken(
    case: Case, model: Model[Any], suspects: Iterable[Suspect], readers: Sequence[tuple[Operation, Entry]] = ()
) -> Overtaken | None:
    """Return the first suspect whose read found a value that the other one had replaced; each needs a single writer.

    The answer to its write proves that the old value was there earlier, or one of `readers` does. Only if no suspect
    has such a proof, the order of overlapping writes is searched.
    """
    initial = case.register[model.init()]
    overlapping: list[tuple[Operation, Operation, Operation, Operation]] = []
    for read, shown, new in suspects:
        old = case.register[observed(read)[0]]
        sources, writers = _sources(old, read), _sources(new, shown)
        if old is new or len(sources) > 1 or len(writers) != 1 or read in (*sources, *writers):
            continue
        after = writers[0]
        if not sources:
            if old is initial:
                return Overtaken(read, None, after, None if ends_before(after, read) else shown)
            continue
        before = sources[0]
        if in_log_order(after, before):
            continue
        if ends_before(before, after) and ends_before(after, read):
            return Overtaken(read, before, after)
        saw_old = [op for op, found in readers if found is old] if shown is not after and old is not initial else []
        if any(ends_before(op, shown) for op in (before, *saw_old)):
            return settled(Evidence(case, model.init(), (read, shown)), read, before, after, shown)
        if shown is after or new is not initial:  # else `shown` may have found the key's first value
            overlapping.append((read, before, after, shown))
    for read, before, after, shown in overlapping[: max(1, MAX_COMPARED // len(case.everything))]:
        order = order_of(Evidence(case, model.init(), (read, shown)), before, after)
        if order is not None and order.first is before:
            return Overtaken(read, before, after, None if shown is after else shown, order=order)
    return None


def _sources(entry: Entry, op: Operation) -> list[Operation]:
    """Return the first two writers of `entry` that were called before `op` returned."""
    return [put for put in entry.puts[:2] if put.call < returned(op)]


def _proof(overtaken: Overtaken, model: Model[Any]) -> Proof:
    """Return the operations that prove it; compare-and-sets count as writes if it does not matter what they found."""
    order = overtaken.order
    by = () if order is None or order.evident else (*order.by, order.second)
    exact = (overtaken.read, overtaken.seen, overtaken.later, *by)
    kept = {op.identity: op for op in (overtaken.before, overtaken.after, *exact) if op is not None}
    return tuple(Item(op, op if op in exact else as_write(op, model)) for op in by_call(kept.values())), model
