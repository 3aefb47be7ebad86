"""Reduces a long impossible history of registers (`transitions`) to a few operations that are impossible by themselves.

Each reduction keeps this true: if the smaller history is impossible, so is the whole.

1. *Window*: operations that had returned before some moment are left out, and the registers start unknown. Operations
   that were open at that moment may take effect at any time after it, or never. Calls after the end are left out.
2. *Observers* never change anything, so they may go. As long as they stay, they count as writes of what they saw.
3. *Preconditions* may go, because the history then claims less.
4. *Changes* may go if no remaining operation can have seen their effect: it does not fit what the operation saw, the
   operation had returned before, or a remaining write set the register anew, wholly between the two. (Take a legal
   order of the whole history and drop these changes: every remaining operation still finds the same values.)

Windows grow from the end, so the cost depends on the size of the proof and not on the length of the history.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import Any

from capsize.checker.explain.effects import as_write, written
from capsize.checker.explain.minimize.ddmin import Item, SearchBudget, cut, smallest
from capsize.checker.explain.transitions import Transition, as_transitions, with_transitions
from capsize.checker.models.model import Model, typed
from capsize.history.operation import Operation, Value

FIRST_WINDOW = 4
"""Events in the first window; each further window is twice as long."""
LAST_WINDOW = 2_000
_NEVER = 1 << 62


@dataclass(frozen=True, slots=True)
class Kept:
    """One remaining operation: as it was (`shown`), and as it is checked; a cut one never returned."""

    shown: Operation
    checked: Operation
    transition: Transition


def shrunk(
    everything: Sequence[Operation], model: Model[Any], until: int | None, budget: SearchBudget
) -> tuple[Item, ...] | None:
    """Return a small set of operations that the oracle confirms to be impossible by itself; None if none is found.

    `everything` has the operations of one key; `until` is the position of the return that made the key impossible.
    """
    operations = sorted((op for op in everything if op.outcome != "fail"), key=lambda op: op.call)
    transitions = as_transitions(model, operations)
    if transitions is None:
        return None
    if until is None:
        until = max((op.ret for op in operations if op.ret is not None), default=-1)
    kept = [
        Kept(op, op if op.ret is not None and op.ret <= until else cut(op), transition)
        for op, transition in zip(operations, transitions.each, strict=True)
        if op.call <= until
    ]
    kept = [item for item in kept if item.checked.ret is not None or item.transition.changes]
    times = [time for op in operations for time in (op.call_ns, op.return_ns) if time is not None]
    shrinking = _Shrinking(transitions.initial, budget, tied=len(set(times)) < len(times))
    if not (kept := shrinking.window(kept)):
        return None
    kept = shrinking.fewer(kept)
    return tuple(_item(item, model) for item in kept) if budget.confirmed(*shrinking.to_check(kept)) else None


def _item(kept: Kept, model: Model[Any]) -> Item:
    """Return the item of a remaining operation; a compare-and-set without its precondition is checked as a write."""
    is_write = kept.checked.outcome == "ok" and written(kept.checked) and not kept.transition.preconditions
    return Item(kept.shown, as_write(kept.checked, model) if is_write else kept.checked)


class _Shrinking:
    """Leaves out operations as long as the rest is impossible and the budget lasts."""

    def __init__(self, initial: Value, budget: SearchBudget, *, tied: bool) -> None:
        self.initial, self.budget, self.tied = initial, budget, tied
        self.is_start_known = False
        """Whether the window includes the start of the history."""

    def impossible(self, kept: Sequence[Kept]) -> bool:
        return self.budget.left > 0 and self.budget.impossible(*self.to_check(kept), is_plain=not self.tied)

    def to_check(self, kept: Sequence[Kept]) -> tuple[list[Operation], Model[Any]]:
        operations, transitions = [item.checked for item in kept], [item.transition for item in kept]
        return with_transitions(operations, transitions, self.initial, known=self.is_start_known)

    def window(self, kept: list[Kept]) -> list[Kept]:
        """Return the first impossible window, growing from the end; [] if there is none."""
        ends = [item.checked.call for item in kept]
        ends += [item.checked.ret for item in kept if item.checked.ret is not None]
        ends.sort(reverse=True)
        size = FIRST_WINDOW
        while size < len(ends) and size <= LAST_WINDOW:
            inside = _since(kept, ends[size])
            if self.impossible(inside):
                return inside
            size *= 2
        kept, self.is_start_known = _without_idle(kept), True
        return kept if len(ends) <= LAST_WINDOW and self.impossible(kept) else []

    def fewer(self, kept: list[Kept]) -> list[Kept]:
        """Return the rest when no further operation can be left out."""
        whole = kept
        possible: set[tuple[int, ...]] = set()  # many attempts settle on the same operations

        def attempt(some: list[Kept]) -> list[Kept] | None:
            settled = self._settled(some, whole)
            calls = tuple(item.shown.call for item in settled)
            if len(settled) < len(kept) and calls not in possible and self.impossible(settled):
                return settled
            possible.add(calls)
            return None

        before: list[Kept] = []
        while kept != before and self.budget.left > 0:
            before = kept
            kept = smallest(kept, attempt, gives_up=self.budget.is_empty)
            kept = self._without_preconditions(kept)
        return kept

    def _settled(self, kept: list[Kept], whole: list[Kept]) -> list[Kept]:
        """Return `kept` without the operations that may have seen the effect of a removed one."""
        while True:
            self.budget.spend(1 + len(whole) // 10)  # ten times cheaper than an engine
            staying = {item.shown.identity for item in kept}
            removed = _Writes(
                [item for item in whole if item.transition.changes and item.shown.identity not in staying], kept
            )
            fewer = [item for item in kept if not removed.seen_by(item)]
            if len(fewer) == len(kept):
                return kept
            kept = fewer

    def _without_preconditions(self, kept: list[Kept]) -> list[Kept]:
        position = 0
        while position < len(kept):
            item = kept[position]
            for precondition in item.transition.preconditions:
                preconditions = tuple(other for other in item.transition.preconditions if other is not precondition)
                # Without the precondition it still counts as a write of the value that it saw.
                changes = item.transition.changes or bool(item.transition.writes)
                weaker = replace(
                    item, transition=replace(item.transition, preconditions=preconditions, changes=changes)
                )
                fewer = [*kept[:position], weaker, *kept[position + 1 :]]
                if len(kept) > 1 and self.impossible(fewer):
                    kept, item = fewer, weaker
            position += 1
        return kept


class _Writes:
    """The writes of removed operations, indexed to find the operations that may have seen them; log n a question.

    `kept` are the remaining operations. If one of them set a register anew, wholly between a removed write and another
    operation's call, that operation cannot have seen the removed write.
    """

    def __init__(self, removed: Sequence[Kept], kept: Sequence[Kept]) -> None:
        self.moved = _moved(kept)
        writes: dict[Hashable, dict[Hashable, list[tuple[int, int]]]] = {}
        self.values: dict[Hashable, tuple[str, Value]] = {}
        for item in removed:
            for register, how, value in item.transition.writes:
                kind = (how, typed(value))
                self.values[kind] = how, value
                interval = item.checked.call, _NEVER if item.checked.ret is None else item.checked.ret
                writes.setdefault(typed(register), {}).setdefault(kind, []).append(interval)
        self.writes = {
            register: {kind: _latest(intervals) for kind, intervals in kinds.items()}
            for register, kinds in writes.items()
        }
        self.moving = _moved(removed).keys()
        setting: dict[Hashable, list[tuple[int, int]]] = {}
        for item in kept:
            for register, how, _ in item.transition.writes:
                if how == "to" and item.checked.ret is not None and typed(register) in writes:
                    setting.setdefault(typed(register), []).append((item.checked.ret, item.checked.call))
        self.setting = {register: _latest(intervals) for register, intervals in setting.items()}

    def seen_by(self, item: Kept) -> bool:
        """Return whether `item` may have found a register as one of the writes left it, or as later changes made it."""
        return any(
            self._visible(typed(register), kind, item)
            for register, word, needed in item.transition.preconditions
            for kind in self._fitting(typed(register), word, needed)
        )

    def _fitting(self, register: Hashable, word: str, needed: Value) -> Iterator[Hashable]:
        """Yield the writes that may have produced the needed value of the register, directly or by later changes."""
        kinds = self.writes.get(register, {})
        moved = self.moved.get(register, set())
        if word == "is" and not moved and register not in self.moving:
            yield from {("to", typed(needed))} & kinds.keys()
            return
        for kind in kinds:
            if _fits(*self.values[kind], word, needed, moved):
                yield kind

    def _visible(self, register: Hashable, kind: Hashable, item: Kept) -> bool:
        calls, latest_ends = self.writes[register][kind]
        called = len(calls) if item.checked.ret is None else bisect_right(calls, item.checked.ret)
        if not called:
            return False
        returns, latest_calls = self.setting.get(register, ([], []))
        covered = bisect_left(returns, item.checked.call)
        return latest_ends[called - 1] >= (latest_calls[covered - 1] if covered else -1)


def _latest(intervals: list[tuple[int, int]]) -> tuple[list[int], list[int]]:
    """Return the starts of the intervals in order, and for each the latest end up to there."""
    intervals.sort()
    return [first for first, _ in intervals], list(accumulate((second for _, second in intervals), max))


def _fits(how: str, value: Value, word: str, needed: Value, moved: set[str]) -> bool:
    """Return whether a write's value can satisfy a precondition, directly or after later changes (`moved`)."""
    if word != "is" or "by" in (how, *moved):
        return word != "not" or how != "to" or bool(moved) or typed(value) != typed(needed)
    if how == "append":  # every later value contains what was appended
        if needed is None:
            return False
        return not isinstance(needed, str) or not isinstance(value, str) or value in needed
    if not moved:
        return typed(value) == typed(needed)
    if isinstance(value, str) and isinstance(needed, str):
        return needed.startswith(value)
    return value is None or needed is not None


def _since(kept: Sequence[Kept], start: int) -> list[Kept]:
    """Return the window from `start` on; operations that were open then may take effect before it, in it, or never."""
    inside: list[Kept] = []
    for item in kept:
        if item.checked.call >= start:
            inside.append(item)
        elif item.transition.changes and (item.checked.ret is None or item.checked.ret > start):
            inside.append(replace(item, checked=cut(item.checked)))
    return _without_idle(inside)


def _without_idle(kept: list[Kept]) -> list[Kept]:
    """Return `kept` without operations that never returned and that no remaining operation can have seen."""
    while True:
        moved = _moved(kept)
        preconditions: dict[Hashable, dict[Hashable, tuple[str, Value, list[tuple[int, int]]]]] = {}
        for number, item in enumerate(kept):
            end = _NEVER if item.checked.ret is None else item.checked.ret
            for register, word, needed in item.transition.preconditions:
                alike = preconditions.setdefault(typed(register), {}).setdefault(
                    (word, typed(needed)), (word, needed, [])
                )
                alike[2].append((end, number))
        for kinds in preconditions.values():
            for _, _, ends in kinds.values():
                ends[:] = sorted(ends)[-2:]  # the last two returns: an operation must be seen by another one

        def is_seen(number: int, item: Kept, preconditions: Any = preconditions, moved: Any = moved) -> bool:
            return any(
                _fits(how, value, word, needed, moved.get(typed(register), set()))
                and any(end >= item.checked.call and other != number for end, other in ends)
                for register, how, value in item.transition.writes
                for word, needed, ends in preconditions.get(typed(register), {}).values()
            )

        seen = [item for number, item in enumerate(kept) if item.checked.ret is not None or is_seen(number, item)]
        if len(seen) == len(kept):
            return kept
        kept = seen


def _moved(kept: Sequence[Kept]) -> dict[Any, set[str]]:
    """Return for each register the kinds of its changes other than plain writes: "by", "append"."""
    moved: dict[Any, set[str]] = {}
    for item in kept:
        for register, how, _ in item.transition.writes:
            if how != "to":
                moved.setdefault(typed(register), set()).add(how)
    return moved
