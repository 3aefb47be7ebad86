"""The isolation levels by their definitions, for histories of a few transactions: every interpretation is tried.

An interpretation says which unanswered transactions committed and in which order the versions of each key came. A level
holds if one of them explains every read and has none of the cycles that the level forbids. Written from
docs/reference/transactions.md, not from the checker. Slow.
"""

from __future__ import annotations

import functools
import itertools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from capsize.history import History

Pairs = frozenset[tuple[int, int]]


@dataclass(frozen=True)
class Transaction:
    process: int
    call: int
    ret: float
    outcome: str
    operations: tuple[tuple[str, Any, Any], ...]

    @functools.cached_property
    def keys(self) -> set[Any]:
        return {key for _, key, _ in self.operations}

    def writes(self, key: Any) -> tuple[Any, ...]:
        return tuple(value for f, where, value in self.operations if where == key and f != "r")


def transactions(history: History) -> list[Transaction]:
    return [
        Transaction(
            op.process, op.call, float("inf") if op.ret is None else op.ret, op.outcome,
            op.result if op.outcome == "ok" else op.value,  # type: ignore[arg-type]
        )
        for op in history
    ]  # fmt: skip


@dataclass(frozen=True)
class Interpretation:
    """Edges by kind; `older` from a reader to everybody who wrote the key after the version that it read."""

    nodes: tuple[int, ...]
    ww: Pairs
    wr: Pairs
    rw: Pairs
    older: Pairs
    monotonic: bool
    internal: bool


def interpretations(given: list[Transaction]) -> Iterator[Interpretation]:
    """Yield every clean one: no read of what did not commit, of a part, or of something that came later."""
    open_ = [number for number, one in enumerate(given) if one.outcome == "info"]
    certain = [number for number, one in enumerate(given) if one.outcome == "ok"]
    keys = sorted({key for one in given for _, key, _ in one.operations})
    lists = {key for one in given for f, key, value in one.operations if f == "append" or isinstance(value, tuple)}
    for size in range(len(open_) + 1):
        for more in itertools.combinations(open_, size):
            nodes = tuple(sorted([*certain, *more]))
            writers = [[node for node in nodes if given[node].writes(key)] for key in keys]
            for orders in itertools.product(*(itertools.permutations(those) for those in writers)):
                one = _interpret(given, nodes, dict(zip(keys, orders, strict=True)), lists)
                if one is not None:
                    yield one


def _interpret(
    given: list[Transaction], nodes: tuple[int, ...], orders: dict[Any, tuple[int, ...]], lists: set[Any]
) -> Interpretation | None:
    values: dict[Any, list[Any]] = {}
    for key, order in orders.items():
        values[key] = [() if key in lists else None]
        for node in order:
            written = given[node].writes(key)
            values[key].append(values[key][-1] + written if key in lists else written[-1])
    ww = {pair for order in orders.values() for pair in itertools.pairwise(order)}
    wr, rw, older = set[tuple[int, int]](), set[tuple[int, int]](), set[tuple[int, int]]()
    monotonic = internal = True
    for node in nodes:
        if given[node].outcome != "ok":
            continue
        state: dict[Any, Any] = {}  # what the transaction must see next, by its own reads and writes
        wrote, met = set[Any](), set[int]()
        for at, (f, key, value) in enumerate(given[node].operations):
            order = orders[key]
            if f != "r":
                if key in lists:
                    state[key] = (*state.get(key, (...,)), value)
                else:
                    state[key] = value
                wrote.add(key)
                continue
            if any(g != "r" and k == key and (v in value if key in lists else v == value)
                   for g, k, v in given[node].operations[at + 1 :] if value is not None):  # fmt: skip
                return None
            if key in lists and values[key][-1][: len(value)] != value:
                return None
            if key in wrote:
                expected = state[key]
                others = key in lists and value and value[-1] not in given[node].writes(key)
                if others and value not in values[key]:
                    return None
                if key in lists and expected[:1] == (...,):
                    own = expected[1:]
                    internal &= value[len(value) - len(own) :] == own and len(value) >= len(own)
                else:
                    internal &= value == expected
                if key not in lists and value not in values[key] and value not in given[node].writes(key):
                    return None
                state[key] = value
                continue
            if value not in values[key]:
                return None
            internal &= key not in state or state[key] == value
            state[key] = value
            place = values[key].index(value)
            if place and order[place - 1] == node:
                return None
            if place:
                wr.add((order[place - 1], node))
            if place < len(order) and order[place] != node:
                rw.add((node, order[place]))
            older |= {(node, other) for other in order[place:] if other != node}
            monotonic &= not met & set(order[place:])
            met |= {order[place - 1]} if place else set()
    return Interpretation(
        nodes, frozenset(ww), frozenset(wr), frozenset(rw), frozenset(older), monotonic, internal
    )  # fmt: skip


def has_level(given: list[Transaction], among: list[Interpretation], level: str, order: str) -> bool:
    """Return whether the history has this level; `among` are all its interpretations."""
    return uncommitted(given, order) if level == "read-uncommitted" else holds(given, among, level, order)


def uncommitted(given: list[Transaction], order: str) -> bool:
    """Return whether the history has read-uncommitted, where every read may be of what is undone later.

    What was acknowledged never is, and a list grows at its end: what a read lacks came after what it shows.
    """
    certain = [number for number, one in enumerate(given) if one.outcome == "ok"]
    overwrote = set[tuple[int, int]]()
    for key in {key for one in given for f, key, value in one.operations if f == "append" or isinstance(value, tuple)}:
        by = {value: number for number, one in enumerate(given) for value in one.writes(key)}
        for read in [value for n in certain for f, k, value in given[n].operations if f == "r" and k == key]:
            if len(set(read)) < len(read) or not by.keys() >= set(read):
                return False
            shown = [by[value] for value in read if by[value] in certain]
            lacking = [n for value, n in by.items() if n in certain and value not in read]
            overwrote |= {*itertools.combinations(shown, 2), *itertools.product(shown, lacking)}
    return not _cyclic(frozenset((a, b) for a, b in overwrote if a != b) | _before(given, tuple(certain), order))


def holds(given: list[Transaction], among: list[Interpretation], level: str, order: str) -> bool:
    """Return whether some interpretation has this level; `order` is one of ORDERED."""
    before = {nodes: _before(given, nodes, order) for nodes in {one.nodes for one in among}}
    return any(_has(one, level, before[one.nodes]) for one in among)


def _before(given: list[Transaction], nodes: tuple[int, ...], order: str) -> Pairs:
    return frozenset(
        (one, other)
        for one, other in itertools.permutations(nodes, 2)
        if given[one].ret < given[other].call and ORDERED[order](given[one], given[other])
    )


ORDERED: Mapping[str, Callable[[Transaction, Transaction], bool]] = {
    "": lambda _one, _other: False,
    "session": lambda one, other: one.process == other.process,
    "key": lambda one, other: not one.keys.isdisjoint(other.keys),
    "strong": lambda _one, _other: True,
}
"""Whose order in time counts, of two transactions of which the second was called when the first had returned."""


def _has(one: Interpretation, level: str, before: Pairs) -> bool:
    known = one.ww | one.wr | before
    if _cyclic(known):
        return False
    match level:
        case "read-committed":
            return True
        case "monotonic-read-committed":
            return one.monotonic
        case "read-atomic":
            return one.internal and one.monotonic and not _meet(one.older, one.wr | before)
        case "causal":
            return one.internal and one.monotonic and not _meet(one.older, _closure(one.wr | before))
        case "consistent-view":
            return one.internal and not _meet(one.rw, _closure(known))
        case "prefix":
            seen = one.wr | before
            return one.internal and not _cyclic(seen | _then(seen, one.rw) | one.ww)
        case "snapshot-isolation":
            return one.internal and not _cyclic(known | _then(known, one.rw))
        case "repeatable-read":
            return not _cyclic(known | one.rw)
        case "serializable":
            return one.internal and not _cyclic(known | one.rw)
    raise ValueError(level)


def _then(first: Pairs, second: Pairs) -> Pairs:
    return frozenset((a, d) for a, b in first for c, d in second if b == c)


def _meet(there: Pairs, back: Pairs) -> bool:
    return any((b, a) in back for a, b in there)


@functools.lru_cache(10_000)
def _closure(pairs: Pairs) -> Pairs:
    while True:
        more = pairs | _then(pairs, pairs)
        if more == pairs:
            return pairs
        pairs = more


@functools.lru_cache(10_000)
def _cyclic(pairs: Pairs) -> bool:
    while pairs:
        ends = {b for _, b in pairs}
        inner = frozenset((a, b) for a, b in pairs if a in ends)  # to where others begin nothing leads back
        if inner == pairs:
            return True
        pairs = inner
    return False
