"""Injects the chosen fault into the run of a script, and records every point where one could be injected."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from capsize.simulator.checks.successes import Successes
from capsize.simulator.clients import Clients, Request
from capsize.simulator.nemesis.executor import SimulatedNemesis
from capsize.simulator.node import ArmedFailpoint, SimulatedNode
from capsize.simulator.scripts.single_faults import FAILPOINT_FAULTS, SYNC_FAILS, Decision
from capsize.simulator.world import World

EVERY_FAILPOINT = ArmedFailpoint("", 0, lambda: None)
"""A placeholder: the world reports failpoints only of nodes that are armed."""


class ScriptedNemesis(SimulatedNemesis):
    """Decides at each possible point whether a fault happens there."""

    restores_members = False  # a script leaves its members as they are

    def __init__(
        self, world: World, successes: Successes, faults: Mapping[int, int], weak_lines: Collection[int]
    ) -> None:
        """`faults` has the alternative to choose, by the index of the decision."""
        super().__init__(world, successes)
        self._faults, self._weak_lines = faults, weak_lines
        self.line = 0
        """The number of the line that is being played."""
        self.decisions: list[Decision] = []
        self.injected: list[str] = []
        """A description of each chosen fault."""

    def begin(self) -> None:
        """Arm all nodes. A script has no schedule, and changes the members itself."""
        self.log.record_initial_members()
        for node in self._world.nodes.values():
            node.armed = [EVERY_FAILPOINT]

    def decide(self, kind: str, subject: str, alternatives: Sequence[str]) -> int | None:
        """Return the index of the alternative that happens here, or None for no fault."""
        choice = self._faults.get(len(self.decisions), 0)
        self.decisions.append(Decision(kind, len(alternatives), self.line in self._weak_lines))
        if not choice:
            return None
        self.injected.append(f"line {self.line}: {subject} {alternatives[choice - 1]}")
        return choice - 1

    def record_fault(self, kind: str, nodes: Iterable[int], **fields: Any) -> int:
        """Record the start of a fault; return its number."""
        self._landed += 1
        names = [f"n{node}" for node in nodes]
        self.log.record_injected(
            self._landed, kind, {"fault": kind, "target": ",".join(names), **fields}, names, landed=True
        )
        return self._landed

    def record_instant_fault(self, kind: str, nodes: Iterable[int], **fields: Any) -> None:
        """Record a fault that has no duration."""
        self.log.record_healed(self.record_fault(kind, nodes, **fields))

    def on_failpoint(self, node: SimulatedNode, name: str | None, kind: str) -> bool:
        """Crash the node or fail its next sync, if that is the chosen fault."""
        if name is None or name not in FAILPOINT_FAULTS or self.ended:
            return False
        choice = self.decide(name, node.name, FAILPOINT_FAULTS[name])
        if choice is None:
            return False
        if FAILPOINT_FAULTS[name][choice] == SYNC_FAILS:
            self.record_instant_fault("fail-fsync", [node.number])
            node.disk.failing = True
            return False
        power = name == "after_append"
        self.record_instant_fault("power-loss" if power else "kill", [node.number])
        node.disk.broken = power  # so that no unsynced write survives by chance
        self._world.stop(node, power=power)
        return True


class ScriptedClients(Clients):
    """Loses an answer if that is the chosen fault. Then the client asks another node, with the same id."""

    def __init__(self, world: World, successes: Successes, nemesis: ScriptedNemesis) -> None:
        super().__init__(world, successes)
        self._nemesis = nemesis

    def _is_lost(self, request: Request) -> bool:
        if request.f == "read" or request.tries > 1:
            return False
        if self._nemesis.ended or "repeated" not in self.world.about.accepts:
            return False
        return self._nemesis.decide("answer", f"the answer to {request.id}", ["is lost"]) is not None
