"""Deals choices like cards: none comes again before all have come."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from capsize.seed import stream


@dataclass(frozen=True, slots=True)
class Slot:
    """The place of a generated test: its name, and its number among the tests that use the same decks."""

    name: str
    number: int
    run_seed: int

    def at(self, number: int) -> Slot:
        """Return the slot with another number, for a deck that not every test uses."""
        return replace(self, number=number)

    def deal[T](self, cards: Sequence[T], deck: str) -> T:
        """Return its card of a deck that is shuffled anew whenever it is used up.

        >>> sorted(Slot("random", number, 7).deal("abc", "letters") for number in range(3, 6))
        ['a', 'b', 'c']
        """
        rounds, index = divmod(self.number, len(cards))
        return stream(self.run_seed, "deck", deck, rounds).sample(cards, len(cards))[index]

    def deal_workload(self, workloads: Sequence[str]) -> str:
        """Every second test has the first workload: many others build on its operations, and show less of them."""
        first, *others = workloads
        return self.at(self.number // 2).deal(others, "workload") if others and self.number % 2 else first


def without(names: Sequence[str], left_out: Collection[str]) -> tuple[str, ...]:
    """Return the names that are not left out; all of them if none would remain."""
    return tuple(name for name in names if name not in left_out) or tuple(names)
