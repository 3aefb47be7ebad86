"""What can go wrong in the run of a script, and the order in which these faults are tried.

A stored trial names its fault by two numbers: the place among the decisions of its run, and the alternative. So a new
kind of fault is a further alternative at the end of a list; a new decision would change what stored trials mean.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, zip_longest
from typing import TYPE_CHECKING, NamedTuple

from capsize.simulator.clients import Clients, Request
from capsize.simulator.nemesis import SimulatedNemesis
from capsize.simulator.node import Failpoint, SimulatedNode

if TYPE_CHECKING:
    from capsize.simulator.scripts.player import Scripted

EARLY_MS = (3, 5, 4, 2, 7)
"""How soon the next line can come: after one answer, after two, …"""
MESSAGES = ("comes again late", "is lost", "comes late", "comes behind the next one")
"""What can happen to a message. Late: at the first election, snapshot or change of members in a later line."""
SYNC_FAILS = "gets an error from its next sync"
CRASHES = {
    "after_append": ("loses power before it has synced a write", SYNC_FAILS),
    "before_send": ("is killed before it sends",),
    "before_reply": ("is killed before it answers a client",),
}
"""Places in what a node does, and what can hit it there. At other places it would leave the same behind."""
AWAY = (2, 5)
"""A node can be cut off for so many lines."""
ANYWHERE = Failpoint("", 0, lambda: None)
"""Lets a node ask the nemesis at every place."""


class Decision(NamedTuple):
    """A place where something can go wrong."""

    kind: str
    """What could be hit, without the numbers of nodes."""
    alternatives: int
    weak: bool
    """Whether its line is one of those where faults are tried first."""


class ScriptedClients(Clients):
    """Lets an answer get lost, if the run goes wrong there. Then the client asks another node, with the same id."""

    run: Scripted

    def _is_lost(self, request: Request) -> bool:
        run = self.run
        if request.f == "read" or request.tries > 1 or run.nemesis.ended or "repeated" not in run.about.accepts:
            return False
        return bool(run.decide("answer", f"the answer to {request.id}", ["is lost"]))


class Crashes(SimulatedNemesis):
    """Ends a node between two steps of what it does, or lets its disk fail, if the run goes wrong there."""

    run: Scripted

    def reached(self, node: SimulatedNode, place: str | None, kind: str = "") -> bool:
        run, ways = self.run, CRASHES.get(place or "")
        if ways is None or kind or run.nemesis.ended or not (choice := run.decide(str(place), node.name, ways)):
            return False
        if ways[choice - 1] == SYNC_FAILS:
            self.lines.healed(run.note_fault("fail-fsync", [node.number]))
            node.disk.failing = True
            return False
        power = place == "after_append"
        self.lines.healed(run.note_fault("power-loss" if power else "kill", [node.number]))
        node.disk.broken = power  # so that nothing is kept by chance
        run.stop(node, power=power)
        return True


def single_faults(decisions: Iterable[Decision]) -> Iterator[dict[int, int]]:
    """Yield all runs with one fault: first those in weak lines, and of each kind of fault one after the other."""
    kinds: dict[tuple[bool, str], list[tuple[int, int]]] = {}
    for place, decision in enumerate(decisions):
        faults = kinds.setdefault((not decision.weak, decision.kind), [])
        faults += [(choice, place) for choice in range(1, decision.alternatives + 1)]
    for strong in (False, True):
        in_turn = zip_longest(*(sorted(faults) for (other, _), faults in kinds.items() if other is strong))
        yield from ({fault[1]: fault[0]} for fault in chain.from_iterable(in_turn) if fault is not None)
