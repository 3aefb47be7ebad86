"""How often an anomaly reproduces, and what clean runs prove about a fix."""

import math
from dataclasses import dataclass
from functools import lru_cache

LUCK = 0.05
"""The accepted chance that a claim rests on luck."""
BISECTIONS = 40
MAX_TRIES = 100_000
MIN_FAILURES = 4
"""A rate needs this many failures to be of use. After 4 of 4, five clean runs confirm a fix; after 1 of 1, 59 do."""
ENOUGH_FAILURES = 8
"""With this many failures, the lower bound is at least half of the measured rate. More would gain little."""


@dataclass(frozen=True, slots=True)
class Tally:
    """How often the anomaly reproduced."""

    came_back: int = 0
    tries: int = 0

    def __str__(self) -> str:
        return f"{self.came_back} of {self.tries}"

    def __add__(self, other: Tally) -> Tally:
        return Tally(self.came_back + other.came_back, self.tries + other.tries)

    @property
    def lower_bound(self) -> float:
        """The lowest rate that gives this many failures with a chance of `LUCK` (Clopper and Pearson, one-sided).

        >>> [round(Tally(came_back, 10).lower_bound, 3) for came_back in (0, 1, 9, 10)]
        [0.0, 0.005, 0.606, 0.741]
        """
        return _lower_bound(self.came_back, self.tries)

    def luck(self, clean_runs: int) -> float:
        """Return the chance of this many clean runs in a row if the bug is still there.

        The measured rate would not do: after 3 failures in 3 tries, one clean run would count as a proof.
        """
        return (1 - self.lower_bound) ** clean_runs

    @property
    def clean_runs_needed(self) -> int | None:
        """How many clean runs confirm a fix; None if the anomaly never reproduced, as no number does then.

        >>> [Tally(came_back, 10).clean_runs_needed for came_back in (10, 9, 5, 0)]
        [3, 4, 12, None]
        """
        if not self.came_back:
            return None
        return math.ceil(math.log(LUCK) / math.log(1 - self.lower_bound))

    def is_higher_than(self, other: Tally) -> bool:
        """Return whether luck does not explain that `other` has fewer failures (Fisher's exact test, one-sided).

        >>> Tally(9, 10).is_higher_than(Tally(0, 2)), Tally(5, 10).is_higher_than(Tally(0, 3))
        (True, False)
        """
        both = self + other
        as_extreme = sum(
            math.comb(other.tries, failures) * math.comb(self.tries, both.came_back - failures)
            for failures in range(other.came_back + 1)
        )
        return as_extreme / math.comb(both.tries, both.came_back) < LUCK


@lru_cache(maxsize=256)
def _lower_bound(failures: int, tries: int) -> float:
    log_ways = [math.lgamma(tries + 1) - math.lgamma(k + 1) - math.lgamma(tries - k + 1) for k in range(failures)]
    low, high = 0.0, 1.0
    for _ in range(BISECTIONS):
        rate = (low + high) / 2
        chance_of_fewer = sum(
            math.exp(ways + k * math.log(rate) + (tries - k) * math.log1p(-rate)) for k, ways in enumerate(log_ways)
        )
        if chance_of_fewer > 1 - LUCK:
            low = rate
        else:
            high = rate
    return low
