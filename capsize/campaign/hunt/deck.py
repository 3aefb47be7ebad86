"""Deals choices like cards: none comes again before all have come."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TypeVar

from capsize.seed import stream

T = TypeVar("T")


def deal(cards: Sequence[T], position: int, seed: int, deck: str) -> T:
    """Return the card at `position` of a deck that is shuffled anew whenever it is used up.

    >>> sorted(deal("abc", position, 7, "letters") for position in range(3, 6))
    ['a', 'b', 'c']
    """
    rounds, index = divmod(position, len(cards))
    return stream(seed, "deck", deck, rounds).sample(cards, len(cards))[index]


def without(names: Sequence[str], left_out: Collection[str]) -> tuple[str, ...]:
    """Return the names that are not left out; all of them if none would remain."""
    return tuple(name for name in names if name not in left_out) or tuple(names)


def deal_workload(workloads: Sequence[str], position: int, seed: int) -> str:
    """Every second run has the first workload: many others are built on its operations, and show less of them."""
    first, *others = workloads
    return deal(others, position // 2, seed, "workload") if others and position % 2 else first
