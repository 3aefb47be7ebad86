"""A small witness for any model: nothing after the end, few values, no needless reads.

Operations may be left out only if "the smaller history is impossible" implies "the whole history is impossible":

1. *The end*: the history is cut at the first return that no order explains. Open operations may have happened or not.
2. *Values*: a queue or list without some of its values, and without all operations on them, is still a queue or list. A
   dequeue that never returned may have taken any value, so it stays.
3. *Matches*: if values repeat, the first one enqueued is the first one dequeued. Suppose that in every order the i-th
   to j-th enqueue are the same operations, and so are the i-th to j-th dequeue. Then these dequeues took the values of
   these enqueues, and the queue without both is a queue of the rest. The same holds for enqueues whose values no
   operation can have taken. It does not hold if a read showed the whole queue, because that also shows which values
   belong together.
4. *Observers*: operations that never change the state.

For models that translate into registers, `shrinking` leaves out far more.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any

from capsize.checker.explain.anomalies.ledger import elements_of
from capsize.checker.explain.minimize.ddmin import Item, SearchBudget, cut, smallest, without_groups
from capsize.checker.models import AppendOnlyList, AtLeastOnceQueue, Model, Queue
from capsize.checker.models.model import typed
from capsize.history.operation import Operation, Value

CONTAINERS = (Queue, AtLeastOnceQueue, AppendOnlyList)
MAX_OPERATIONS = 250
"""Longest history of any other model that is reduced: in a longer one, most operations would stay."""


def narrowed(
    everything: Sequence[Operation], model: Model[Any], until: int | None, budget: SearchBudget
) -> tuple[Item, ...] | None:
    """Return a small set of operations that is impossible by itself, by their calls; None if none is found.

    `everything` has the operations of one key; `until` is the position of the return that made the key impossible.
    """
    whole = [Item(op, op) for op in sorted(everything, key=lambda op: op.call) if op.outcome != "fail"]
    if type(model) not in CONTAINERS and len(whole) > MAX_OPERATIONS:
        return None

    def impossible(some: Sequence[Item]) -> bool:
        return budget.impossible([item.checked for item in some], model)

    # The proof may be a later answer of an operation that was open at `until`.
    parts = (whole,) if until is None else (cut_off(whole, until), whole)
    items = next((part for part in parts if impossible(part)), [])
    if not items:
        return None
    if type(model) in CONTAINERS:
        values = list({typed(value): value for item in items for value in _values(item.checked)}.values())
        values = smallest(
            values, lambda some: some if impossible(_restricted(items, some)) else None, gives_up=budget.is_empty
        )
        items = _restricted(items, values)
    ends = sorted(item.checked.ret for item in items if item.checked.ret is not None)
    end = bisect_left(ends, True, key=lambda ret: impossible(cut_off(items, ret)))
    items = cut_off(items, ends[min(end, len(ends) - 1)])
    if type(model) is Queue:
        before: list[Item] = []
        while len(items) != len(before):
            before, items = items, without_groups(items, matched(items), impossible, budget.is_empty)
    observers = [[item] for item in items if model.observes(item.checked)]
    items = without_groups(items, observers, impossible, budget.is_empty)
    return tuple(items) if budget.confirmed([item.checked for item in items], model) else None


def cut_off(items: Sequence[Item], end: int) -> list[Item]:
    """Return the operations that were called up to position `end`; those without a return by then count as open."""
    return [
        item if item.checked.ret is not None and item.checked.ret <= end else Item(item.shown, cut(item.checked))
        for item in items
        if item.checked.call <= end
    ]


def _restricted(items: Sequence[Item], values: Sequence[Value]) -> list[Item]:
    """Return the operations on a queue or list, reduced to `values`."""
    wanted = set(map(typed, values))
    rest: list[Item] = []
    for item in items:
        op = item.checked
        if op.f == "read":
            result = tuple(value for value in elements_of(op) if typed(value) in wanted)
            rest.append(Item(item.shown, replace(op, result=result if op.outcome == "ok" else None)))
        elif all(typed(value) in wanted for value in _values(op)):
            rest.append(item)
    return rest


def _values(op: Operation) -> tuple[Value, ...]:
    if op.f in ("enqueue", "append"):
        return (op.value,)
    if op.f == "read":
        return elements_of(op)
    return () if op.result is None else (op.result,)


def matched(items: Sequence[Item]) -> list[list[Item]]:
    """Return groups of queue operations that may be left out: enqueues, with the dequeues that took their values."""
    if any(item.checked.f == "read" for item in items):
        return []
    puts = [item for item in items if item.checked.f == "enqueue"]
    takes = [item for item in items if item.checked.f == "dequeue" and not _found_empty(item.checked)]
    certain = _ranks(puts)
    both = sorted(set(certain) & set(_ranks(takes)))
    groups = [puts[start:end] + takes[start:end] for start, end in pairwise(both)]
    beyond = next((rank for rank in certain if len(takes) <= rank < len(puts)), None)
    return groups if beyond is None else [*groups, puts[beyond:]]


def _found_empty(op: Operation) -> bool:
    return op.f == "dequeue" and op.outcome == "ok" and op.result is None


def _ranks(items: Sequence[Item]) -> list[int]:
    """Return every n for which the same n operations come first in every order; `items` are sorted by their calls."""
    ranks, latest = [0], -1
    for number, item in enumerate(items, 1):
        if item.checked.ret is None:
            break
        latest = max(latest, item.checked.ret)
        if number == len(items) or latest < items[number].checked.call:
            ranks.append(number)
    return ranks
