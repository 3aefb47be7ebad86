"""Ranks the crash points. A step arms the best ones at once, and the others the longer it has waited.

Of all armed points, the first one that a node reaches wins. So frequent and tried points must wait, or rare ones would
never get their turn.
"""

from dataclasses import dataclass

from capsize.history.cluster.crash_points import DEPOSED, RECOVERING, KnownPoints, base_rank, operation_of

TRIED_S = 6.0
"""Tried points wait this long, so that work on a timer can come first."""
RECOVERY_RUNS = 4
"""How many runs crash a recovering node at each switch. What it switches to depends on what it has missed."""


@dataclass(frozen=True, slots=True)
class Choice:
    """Chooses for kills, or for losses of `power`. `known` includes `this_run`. Each rank waits `rank_s` longer."""

    known: KnownPoints
    this_run: KnownPoints
    power: bool
    rank_s: float

    def armed(self, state: str, waited_s: float, *, only_rare: bool = False) -> dict[str, bool]:
        """Return for each known point whether a node in this state should stop there now."""
        frequent = self.known.frequent
        ranks = {point: self._rank(point, state, operation_of(point) in frequent) for point in self.known.points}
        # A crash while a file is written would keep the node from the switch that follows.
        awaited = {_file(point) for point, rank in ranks.items() if rank == 0 and point.startswith("after rename")}

        def is_armed(point: str, rank: int | None) -> bool:
            if operation_of(point) in frequent:
                if only_rare:
                    return False
            elif rank != 0 and _file(point) in awaited:
                return waited_s >= TRIED_S
            if rank is None:
                tries = self.known.crashes(point, power=self.power)[state]
                return waited_s >= TRIED_S + base_rank(point) + 1 - 1 / tries
            return waited_s >= rank * self.rank_s

        return {point: is_armed(point, rank) for point, rank in ranks.items()}

    def _rank(self, point: str, state: str, is_frequent: bool) -> int | None:
        """Return None for a point that was tried enough in this state."""
        crashes, rank = self.known.crashes(point, power=self.power), base_rank(point)
        if is_frequent and (rank or crashes):  # an untried switch comes first, however frequent it is
            rank += 1
        is_new_in_run = not self.this_run.crashes(point, power=self.power)[state]
        if rank == 0 and state in (RECOVERING, DEPOSED) and is_new_in_run and crashes[state] < RECOVERY_RUNS:
            return 0
        if crashes[state]:
            return None
        if rank and (crashes or self.known.crashes(point, power=not self.power)):
            return rank + 3
        return 1 if crashes else rank


def _file(point: str) -> str:
    return operation_of(point).partition(" ")[2].partition(" to ")[0]
