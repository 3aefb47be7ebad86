"""Counters: between two moments at which the number is known, it must have moved by the changes made meanwhile."""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

from capsize.checker.explain.anomalies.case import Case, Match, Proof, by_call, ends_before, returned
from capsize.checker.explain.effects import READS
from capsize.checker.explain.transitions import Transition, as_transitions, proof_by_transitions
from capsize.checker.models import Counter, KeyValue, Model
from capsize.history.operation import Operation
from capsize.text.formatting import count

NEAREST = 6
"""Earlier moments that each moment is compared with."""
PAIRS_MAX = 3_000
"""Pairs of moments that are compared, each by a pass over the key."""


@dataclass(frozen=True, slots=True)
class Increments:
    """The changes that certainly (`surely`) or perhaps (`maybe`) took effect between two moments.

    `start` is None for the beginning of the history. It left the number `origin`, and `end` found `found`.
    """

    start: Operation | None
    end: Operation
    surely: tuple[Operation, ...]
    maybe: tuple[Operation, ...]
    origin: int
    found: int

    @property
    def excess(self) -> int:
        """Return by how much `found` is higher than the changes allow; negative if it is lower, 0 if it fits."""
        left = self.found - self.origin - sum(map(_amount, self.surely))
        amounts = list(map(_amount, self.maybe))
        least, most = sum(amount for amount in amounts if amount < 0), sum(amount for amount in amounts if amount > 0)
        return left - max(least, min(left, most))


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the contradiction between two moments that takes the fewest operations to prove."""
    initial = _initial(case, model)
    if initial is None or as_transitions(model, case.happened) is None:
        return None
    best: tuple[Increments, list[Operation]] | None = None
    for start, end in islice(_pairs(case), PAIRS_MAX):
        between = _between(case, initial, start, end)
        if between.excess:
            counting = _counting(between)
            if best is None or len(counting) < len(best[1]):
                best = between, counting
            if not counting:
                break
    return None if best is None else _explain(case, initial, *best)


def _initial(case: Case, model: Model[Any]) -> int | None:
    """Return the first number of a counter, or of a map's key that is only incremented; None for other keys."""
    if type(model) is Counter:
        return model.initial
    words = {op.f for op in case.happened}
    if type(model) is not KeyValue or "incr" not in words or not words <= {"incr", *READS}:
        return None
    initial = model.init()
    return 0 if initial is None else initial if type(initial) is int else None


def _pairs(case: Case) -> Iterator[tuple[Operation | None, Operation]]:
    """Yield pairs of moments at which the number is known, the ones nearest to the contradiction first."""
    known = _known(case)
    by_return = sorted(known, key=returned)
    for op in sorted(known, key=lambda op: abs(returned(op) - (case.until or 0))):
        at = bisect_left(by_return, op.call, key=returned)
        for before in reversed(by_return[max(0, at - NEAREST) : at]):
            yield before, op
        yield None, op


def _known(case: Case) -> list[Operation]:
    """Return the operations whose answers show the number, by their calls."""
    answered = (op for op in by_call(case.happened) if op.outcome == "ok")
    return [op for op in answered if type(op.result) is int or (op.f in READS and op.result is None)]


def _after(op: Operation) -> int:
    """Return the number right after an operation whose answer shows it."""
    return op.result if isinstance(op.result, int) else 0


def _amount(op: Operation) -> int:
    if op.f in READS:
        return 0
    amount = 1 if op.value is None else op.value
    assert isinstance(amount, int)
    return -amount if op.f == "decr" else amount


def _between(case: Case, initial: int, start: Operation | None, end: Operation) -> Increments:
    surely: list[Operation] = []
    maybe: list[Operation] = []
    for op in case.happened:
        if op.f in READS or op is start or op is end or ends_before(end, op):
            continue
        if start is not None and ends_before(op, start):
            continue
        certain = ends_before(op, end) and (start is None or ends_before(start, op))
        (surely if certain else maybe).append(op)
    origin = initial if start is None else _after(start)
    return Increments(start, end, tuple(surely), tuple(maybe), origin, _after(end) - _amount(end))


def _explain(case: Case, initial: int, increments: Increments, counting: Sequence[Operation]) -> Match:
    start, end, origin, at_end = increments.start, increments.end, increments.origin, increments.found
    too_much = increments.excess > 0
    bound = origin + sum(map(_amount, counting))
    only_grows = all(_amount(op) >= 0 for op in case.happened)
    later = None if too_much or not only_grows else _still_there(case, initial, increments)
    since = "since the start" if start is None else f"since {case.number(start)}"
    opening = case.opening(end, f"found {at_end}")
    # If all changes since the beginning explain the later answer, the earlier one was too low, not the later too high.
    fits_whole = too_much and only_grows and not _between(case, initial, None, end).excess
    behind = start if fits_whole and start is not None and start.f in READS else None
    either_read = False
    if at_end < origin and not counting:
        # If a counter can fall, the earlier answer may be the old one.
        either_read = not only_grows and start is not None and start.f in READS
        anomaly, first = "stale-read", f"{opening}, but the counter had already been at {origin}."
    elif behind is not None:
        anomaly = "stale-read"
        had = f"{at_end - bound + origin} or more"
        first = f"{case.opening(behind, f'found {origin}')}, but the counter was already at {had}."
    elif too_much:
        anomaly = "double-increment"
        first = f"{opening}, but {origin} and the changes {since} make at most {bound}."
    else:
        anomaly = "lost-increment" if later is None or end.f not in READS else "stale-read"
        first = f"{opening}, but {origin} and the changes {since} make at least {bound}."
    surely = [op for op in counting if op in increments.surely]
    acknowledged = [op for op in (start, *surely) if op is not None and _amount(op) != 0 and op.outcome == "ok"]
    if anomaly == "stale-read" and not too_much and acknowledged and case.is_gone(acknowledged[-1], end):
        anomaly = "lost-increment"  # no node had it any more, so the answer was not merely old
    because = [first]
    if start is not None:
        because += [*case.steps(start, end), case.before(start, end)]
    else:
        because += case.steps(end)
    if end.f not in READS:
        because.append(f"{case.number(end)} made it {_after(end)}, so it found {at_end}.")
    maybe = [op for op in counting if op not in increments.surely]
    if surely:
        because.append(f"{since.capitalize()}, {_amounts(surely)} certainly took effect: {case.several(surely)}.")
    if maybe:
        because.append(f"{since.capitalize()}, {_amounts(maybe)} may have taken effect: {case.several(maybe)}.")
    beside: tuple[Operation, ...] = ()
    if anomaly == "stale-read" and later is not None:
        beside = (later,)
        fate = "They were not lost" if counting else "Nothing was lost"
        because.append(f"{fate}: {case.describe(later)}.")
    failed = _failed(case, increments) if anomaly == "double-increment" and only_grows else []
    if failed and sum(map(_amount, failed)) >= increments.excess:
        because.append(f"It would fit if changes that failed took effect all the same: {case.several(failed)}.")
    elif not counting:
        because.append(f"No change {since} can explain the difference.")
    if not too_much and acknowledged:
        because += case.fate(acknowledged[-1], end.return_ns)
    wrong = (behind or end) if anomaly == "stale-read" and only_grows else None
    return Match(anomaly, because, *_proof(initial, increments, counting), beside, wrong, either_read)


def _failed(case: Case, increments: Increments) -> list[Operation]:
    """Return the increments that failed before the later answer. One may take effect long after its own answer."""
    failed = (op for op in by_call(case.everything) if op.outcome == "fail" and op.f == "incr")
    return [op for op in failed if isinstance(op.value, int | None) and not ends_before(increments.end, op)]


def _still_there(case: Case, initial: int, increments: Increments) -> Operation | None:
    """Return a later answer that has all changes which `increments.end` lacks: that answer was merely old."""
    later = [op for op in _known(case) if ends_before(increments.end, op)][-NEAREST:]
    return next((op for op in later if not _between(case, initial, increments.start, op).excess), None)


def _amounts(operations: Sequence[Operation]) -> str:
    total = sum(map(_amount, operations))
    return f"{count(len(operations), 'change')} ({total:+} in total)"


def _counting(increments: Increments) -> list[Operation]:
    """Return the changes that the bound rests on.

    These are all that may have moved the number towards what was found, and as few as possible of the certain ones that
    moved it away.
    """
    sign = -1 if increments.excess > 0 else 1
    helping = [op for op in (*increments.surely, *increments.maybe) if sign * _amount(op) < 0]
    hindering = sorted((op for op in increments.surely if sign * _amount(op) > 0), key=lambda op: -abs(_amount(op)))
    total = sign * sum(map(_amount, helping))
    kept: list[Operation] = []
    for op in hindering:
        if total > sign * (increments.found - increments.origin):
            break
        kept.append(op)
        total += sign * _amount(op)
    return by_call([*helping, *kept])


def _proof(initial: int, increments: Increments, counting: Sequence[Operation]) -> Proof:
    """Return the proof: the two moments and `counting`. It asks only for a bound, so other changes may be left out.

    If the number is too high, everything is counted downwards, and the bound is a lower one.
    """
    sign = -1 if increments.excess > 0 else 1
    shown = by_call([op for op in (increments.start, *counting, increments.end) if op is not None])
    transitions: list[Transition] = []
    for op in shown:
        if op is increments.start:  # it replaces everything before it
            transitions.append(Transition(writes=((None, "to", sign * increments.origin),)))
        elif op is increments.end:
            transitions.append(Transition(preconditions=((None, "below", sign * increments.found + 1),)))
        else:
            transitions.append(Transition(writes=((None, "by", sign * _amount(op)),)))
    return proof_by_transitions(shown, transitions, sign * initial, known=increments.start is None)
