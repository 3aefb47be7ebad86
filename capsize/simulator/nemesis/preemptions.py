"""Preempts goroutines: arms sites in a node, and resumes the goroutine that reached one after the step's duration."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from capsize.errors import AdapterError
from capsize.nemesis.faults.preemption import Preempt
from capsize.nemesis.schedule import Step
from capsize.simulator.drivers.core import Event
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World


@dataclass(frozen=True, slots=True)
class Preempted:
    """A goroutine that was stopped by the step with the index `number`."""

    number: int
    step: Step
    node: str
    site: int
    stack: tuple[str, ...]
    """Innermost first, each as "function file:line"."""


class Preemptions:
    """The preemptions of one run. `on_landed` is called for each goroutine that stops."""

    def __init__(self, world: World, on_landed: Callable[[Preempted], None]) -> None:
        self._world, self._on_landed = world, on_landed
        self.landed: list[Preempted] = []
        self._open: dict[tuple[SimulatedNode, int], tuple[int, Step]] = {}
        """By node and number, the steps that are armed or hold a goroutine, each with the node's incarnation."""

    def arm(self, number: int, step: Step, fault: Preempt, node: SimulatedNode) -> None:
        """Let a running node stop the next goroutine that reaches one of the fault's sites."""
        if node.up and "preempted" in self._world.about.accepts:
            self._open[node, number] = node.incarnation, step
            self._send_event(node, node.incarnation, ("preempt", number, fault.site, fault.sites))

    def on_preempted(self, node: SimulatedNode, effect: Sequence[Any]) -> None:
        """Take a core's ["preempted", number, site, stack]."""
        match effect:
            case [_, int(number), int(site), [_, *_]]:
                if (node, number) not in self._open:  # the event that ends it is on its way
                    return
            case _:
                raise AdapterError(f'expected ["preempted", number, site, [frames]]; got {effect!r:.200}')
        _, step = self._open[node, number]
        self.landed.append(Preempted(number, step, node.name, site, tuple(map(str, effect[3]))))
        self._on_landed(self.landed[-1])
        node.preempted_until_us = max(node.preempted_until_us, self._world.now + int(step.duration_s * 1_000_000))
        self._world.call_later(step.duration_s, partial(self._resume, node, number))

    def resume_all(self) -> None:
        """Resume all goroutines, and disarm all sites."""
        for node, number in list(self._open):
            self._resume(node, number)

    def _resume(self, node: SimulatedNode, number: int) -> None:
        if (node, number) in self._open:
            incarnation, _ = self._open.pop((node, number))
            self._send_event(node, incarnation, ("resume", number))

    def _send_event(self, node: SimulatedNode, incarnation: int, event: tuple[Any, ...]) -> None:
        def offer(_: object) -> Event | None:
            if not node.up or node.incarnation != incarnation:
                return None
            if node.queue:  # a `resume` must not pass its `preempt`
                node.queue.append(event)
                return None
            return self._world.offer(node, event)

        self._world.after(0, offer)
