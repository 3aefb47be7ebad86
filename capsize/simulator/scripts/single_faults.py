"""The faults that are possible in the run of a script, and the order in which they are tried.

A stored trial names its fault by two numbers: the index of a decision in its run, and the alternative. So a new kind of
fault must be a further alternative at the end of a list; a new decision would change what stored trials mean.
"""

from collections.abc import Iterable, Iterator
from itertools import chain, zip_longest
from typing import NamedTuple

EARLY_MS = (3, 5, 4, 2, 7)
"""How soon the next line can come: after one answer, after two, …"""
DUPLICATED, LOST, LATE, OVERTAKEN = "comes again late", "is lost", "comes late", "comes behind the next one"
MESSAGE_FAULTS = (DUPLICATED, LOST, LATE, OVERTAKEN)
"""A late message arrives at the first election, snapshot or change of members in a later line."""
SYNC_FAILS = "gets an error from its next sync"
FAILPOINT_FAULTS = {
    "after_append": ("loses power before it has synced a write", SYNC_FAILS),
    "before_send": ("is killed before it sends",),
    "before_reply": ("is killed before it answers a client",),
}
"""A crash at any other failpoint would leave the same state as one of these."""
CUT_OFF_LINES = (2, 5)
"""For how many lines a node can be cut off."""


class Decision(NamedTuple):
    """A point in a run where a fault can be injected."""

    kind: str
    """What could be hit, without the numbers of nodes."""
    alternatives: int
    weak: bool
    """Whether its line is marked with `?`, so that its faults are tried first."""


def single_faults(decisions: Iterable[Decision]) -> Iterator[dict[int, int]]:
    """Yield each single fault as {decision: alternative}: those of weak lines first, the kinds in turn."""
    groups: dict[tuple[bool, str], list[tuple[int, int]]] = {}
    for index, decision in enumerate(decisions):
        faults = groups.setdefault((decision.weak, decision.kind), [])
        faults += [(choice, index) for choice in range(1, decision.alternatives + 1)]
    for wanted in (True, False):
        in_turn = zip_longest(*(sorted(faults) for (weak, _), faults in groups.items() if weak is wanted))
        for choice, index in filter(None, chain.from_iterable(in_turn)):
            yield {index: choice}
