"""Which values of the parts have been reached together, and which generated scenario adds most to that.

There are too many generated scenarios to play them all. So they are chosen greedily: first for the pairs of values that
no reached scenario had, and then for the triples (combinatorial testing; Cohen et al., IEEE TSE 1997). The cluster's
age counts as a further part, because a cluster's past changes what a scenario does.
"""

import itertools
import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Literal

from capsize.nemesis.parts import Combination

Age = Literal["new", "aged"]
"""Only the first scenario of a run meets a new cluster."""
AGES: tuple[Age, ...] = ("new", "aged")
Values = tuple[str, ...]
"""Values of different parts, in the order of a name, and then the age. No two parts have a value in common."""

PAIRS, TRIPLES = 2, 3
MAX_TRIES = 3
"""A scenario or triple that was played this often without being reached is no longer aimed at."""
MAX_PAIR_TRIES = 6
"""A pair gets more, because its misses are often due to another value."""
HOPELESS = 1 / 6
"""The triples do not wait for the pairs of scenarios with so small a chance."""
SAMPLE = 100
"""How many candidates are compared for each choice."""
ROUNDS = {"plain": 1, "crash": 5}
FAILED_OPERATION_ROUNDS = 3


@dataclass(frozen=True, slots=True)
class Play:
    """One play of a generated scenario."""

    parts: Combination
    age: Age
    is_reached: bool = True
    is_complete: bool = True
    """Whether it was played to its end without a failure, with or without evidence."""

    @property
    def values(self) -> Values:
        """Its values with the age."""
        return (*self.parts, self.age)


def cost(parts: Combination) -> int:
    """Return about how many rounds a scenario plays. A return with a fault has one for each point."""
    return ROUNDS.get(parts.back, FAILED_OPERATION_ROUNDS)


def subsets(values: Values, *sizes: int) -> Iterator[Values]:
    """Yield all subsets of these sizes."""
    return itertools.chain.from_iterable(itertools.combinations(values, size) for size in sizes)


def possible_subsets(combinations: Iterable[Combination], size: int) -> frozenset[Values]:
    """Return the pairs or triples that these scenarios have, on clusters of any age."""
    return frozenset(subset for parts in combinations for age in AGES for subset in subsets((*parts, age), size))


class PartCoverage:
    """Counts plays, and chooses the next ones."""

    def __init__(self, plays: Iterable[Play] = ()) -> None:
        self.covered: set[Values] = set()
        """The single values, pairs and triples of reached scenarios."""
        self._played = Counter[Values]()
        self._completed = Counter[Values]()
        self._closed: set[Values] = set()
        """Those that are covered, or were tried in vain."""
        for play in plays:
            self.add(play)

    def add(self, play: Play) -> None:
        """Count a play."""
        keys = [*subsets(play.values, 1, PAIRS, TRIPLES), tuple(play.parts)]
        self._played.update(keys)
        if play.is_complete:
            self._completed.update(keys)
        if play.is_reached:
            self.covered.update(keys)
        for key in keys:
            if play.is_reached or self._played[key] >= (MAX_PAIR_TRIES if len(key) == PAIRS else MAX_TRIES):
                self._closed.add(key)

    def chance(self, parts: Combination) -> float:
        """Return an estimate of how likely a scenario is played to its end: that of its worst value or pair."""
        return min(map(self._rate, subsets(parts, 1, PAIRS)))

    def _rate(self, key: Values) -> float:
        return (self._completed[key] + 1) / (self._played[key] + 1)

    def _worth(self, parts: Combination) -> float:
        """Values that were missed together are tried apart next, which shows the one that is to blame."""
        return math.prod(map(self._rate, subsets(parts, 1))) * self.chance(parts) / cost(parts)

    def choose(
        self, candidates: Sequence[Combination], rng: Random, *, age: Age, planned: Collection[Play] = ()
    ) -> Iterator[Combination]:
        """Yield the best of the candidates, each at most once, as if `planned` and all earlier ones were reached."""
        taken = {play.parts for play in planned}
        left = [parts for parts in rng.sample(candidates, len(candidates)) if parts not in taken]
        closed = self._closed.union(*(subsets(play.values, PAIRS, TRIPLES) for play in planned))
        while left:
            best = self._best(left, age, closed)
            yield best
            left.remove(best)
            start = rng.randrange(len(left) + 1)  # so that the next sample has other candidates
            left = left[start:] + left[:start]
            closed.update(subsets((*best, age), PAIRS, TRIPLES))

    def _best(self, candidates: Sequence[Combination], age: Age, closed: set[Values]) -> Combination:
        for size in (PAIRS, TRIPLES):
            useful = (parts for parts in candidates if not closed.issuperset(subsets((*parts, age), size)))
            if size == PAIRS:
                useful = (parts for parts in useful if self.chance(parts) > HOPELESS)
            gains = {
                parts: sum(key not in closed for key in subsets((*parts, age), size))
                for parts in itertools.islice(useful, SAMPLE)
            }
            if gains:
                return max(gains, key=lambda parts: gains[parts] * self._worth(parts))
        return max(candidates[:SAMPLE], key=lambda parts: self.chance(parts) / (self._played[tuple(parts)] + 1))


def within_budget(chosen: Iterable[Combination], rounds: int) -> Iterator[Combination]:
    """Yield scenarios until they cost this many rounds together."""
    for parts in chosen if rounds > 0 else ():
        yield parts
        rounds -= cost(parts)
        if rounds <= 0:
            return
