"""Switches the rare answers of a driver on and off. Such a fault lands when the driver reports that it gave one."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.errors import AdapterError
from capsize.nemesis.faults.rare import Rare
from capsize.simulator.drivers.core import Event
from capsize.simulator.nemesis.log import NemesisLog
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World


@dataclass(frozen=True, slots=True)
class _Active:
    fault: Rare
    nodes: Sequence[SimulatedNode]


class RareAnswers:
    """The rare answers of one run. `on_landed` gets the number of a fault whenever a driver gives its answer."""

    def __init__(self, world: World, log: NemesisLog, on_landed: Callable[[int], None]) -> None:
        self._world, self._log, self._on_landed = world, log, on_landed
        self._active: dict[int, _Active] = {}

    def switch_on(self, number: int, fault: Rare, nodes: Sequence[SimulatedNode]) -> None:
        """Begin a fault. It outlasts restarts of its nodes."""
        self._active[number] = _Active(fault, nodes)
        for node in nodes:
            self._world.after(0, self._notify, node)

    def switch_off(self, number: int) -> None:
        """End a fault."""
        self._log.record_probe(number, landed=False, why="the driver never gave that answer")
        for node in self._active.pop(number).nodes:
            self._world.after(0, self._notify, node)

    def switch_all_off(self) -> None:
        """End all faults."""
        for number in list(self._active):
            self.switch_off(number)

    def on_booted(self, node: SimulatedNode) -> None:
        """Send a new incarnation the answers that are on."""
        if any(node in active.nodes for active in self._active.values()):
            self._world.after(0, self._notify, node)

    def on_given(self, node: SimulatedNode, step: Sequence[Any]) -> None:
        """Take a core's ["rare", name]. Raises AdapterError."""
        if len(step) != 2 or step[1] not in self._world.about.rare:
            raise AdapterError(f'expected ["rare", name] with a name that hello lists under rare; got {step!r:.200}')
        for number, active in self._active.items():
            if active.fault.answer == step[1] and node in active.nodes:
                self._on_landed(number)

    def _notify(self, node: SimulatedNode) -> Event | None:
        if not node.up:
            return None
        faults = [active.fault for active in self._active.values() if node in active.nodes]
        event = "rare", {fault.answer: min(1.0, fault.probability) for fault in faults}
        if node.queue:  # it must not pass an earlier one
            node.queue.append(event)
            return None
        return self._world.offer(node, event)
