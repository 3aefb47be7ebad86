"""Computes which nodes stay connected under cuts, and which of them can reach a majority."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

Cuts = Mapping[str, Collection[str]]
"""Receiver -> the senders whose packets it drops."""


@dataclass(frozen=True, slots=True)
class Connectivity:
    """`groups`: nodes with links open in both directions, largest first. `leaders`: nodes that reach a majority."""

    groups: tuple[tuple[str, ...], ...]
    leaders: tuple[str, ...]

    @property
    def quorum(self) -> bool:
        """Whether a node can still exchange messages with a majority, which includes itself."""
        return bool(self.leaders)


def connectivity(
    nodes: Sequence[str], cuts: Cuts, down: Collection[str] = (), *, voters: Collection[str] | None = None
) -> Connectivity:
    """Return the connectivity of `nodes` under `cuts`, without the nodes in `down`.

    A leader must be one of the `voters` and reach a majority of them. None: all nodes vote.

    >>> left = connectivity(["n1", "n2", "n3"], {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]})
    >>> left.groups, left.leaders
    ((('n2', 'n3'), ('n1',)), ('n2', 'n3'))
    """
    up = [name for name in nodes if name not in down]
    peers = {one: {other for other in up if other != one and _is_open(one, other, cuts)} for one in up}
    counted = set(nodes if voters is None else voters)
    majority = len(counted) // 2 + 1
    groups = sorted({_reached(name, peers) for name in up}, key=lambda group: (-len(group), group))
    leaders = tuple(name for name in up if name in counted and 1 + len(counted & peers[name]) >= majority)
    return Connectivity(tuple(groups), leaders)


def _is_open(one: str, other: str, cuts: Cuts) -> bool:
    """Return whether packets arrive in both directions."""
    return other not in cuts.get(one, ()) and one not in cuts.get(other, ())


def _reached(start: str, peers: Mapping[str, set[str]]) -> tuple[str, ...]:
    """Return the nodes that `start` reaches over others, and itself. networkx does this, too, but loads for 0.2 s."""
    reached, last = set[str](), {start}
    while last:
        reached |= last
        last = set[str]().union(*(peers[name] for name in last)) - reached
    return tuple(sorted(reached))


def drops(cuts: Cuts) -> Mapping[str, list[str]]:
    """Return cuts as JSON: receiver -> sorted senders."""
    return {receiver: sorted(senders) for receiver, senders in cuts.items() if senders}
