"""What faults do to one simulated node. As on real nodes, a state is undone when its last holder releases it."""

import random
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.clock import RateTime
from capsize.simulator.files import flip, tear
from capsize.simulator.nemesis.log import NemesisLog
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World

SLOW_SYNC_MS = (20.0, 150.0)
DOWN, PAUSED, FROZEN, SLOW, FAILING, DAMAGED, RATE = "down", "paused", "frozen", "slow", "failing", "damaged", "rate"


@dataclass(frozen=True, slots=True)
class Hit:
    """One fault on one node."""

    fault: Fault
    node: SimulatedNode
    rng: random.Random
    on_heal: Callable[[Callable[[], object]], None]
    """Queues a function for the end of the fault."""


class NodeFaults:
    """Each action returns why it had no effect on its node, or None."""

    def __init__(self, world: World, log: NemesisLog) -> None:
        self._world, self._log = world, log
        self.damaged: set[int] = set()
        """The nodes whose files were ever damaged."""
        self._holders: dict[tuple[str, int], list[Hit]] = {}
        """By state and node, the faults that hold it, the oldest first."""
        self._repairs: dict[int, list[Callable[[], None]]] = {}
        """By node, the functions that undo its damage."""

    def run(self, action: Callable[[NodeFaults, Hit], str | None], hit: Hit) -> str | None:
        """Run an action. Only a plain kill has an effect on a node that is down: it keeps it down."""
        keeps_down = action is NodeFaults.kill and not hit.node.gone
        return action(self, hit) if hit.node.up or keeps_down else "is down"

    def _hold(self, state: str, hit: Hit, update: Callable[[SimulatedNode], object]) -> None:
        """Let a fault hold its node in a state; at its end, `update` applies what the other faults still hold."""
        self._held(state, hit.node).append(hit)

        def release() -> None:
            holders = self._held(state, hit.node)
            holders[:] = [other for other in holders if other is not hit]
            update(hit.node)

        hit.on_heal(release)

    def _held(self, state: str, node: SimulatedNode) -> list[Hit]:
        return self._holders.setdefault((state, node.number), [])

    # -- processes ---------------------------------------------------------------------------------------------------

    def kill(self, hit: Hit, *, power: bool = False, reordered: bool = False) -> None:
        """End the process. With the `power`, the last unsynced writes are lost; if `reordered`, any of them."""
        self._world.stop(hit.node, power=power, reordered=reordered and "reordered" in self._world.about.accepts)
        hit.node.held_down = True
        self._hold(DOWN, hit, self._start_unless_held)

    def _start_unless_held(self, node: SimulatedNode) -> None:
        if not self._held(DOWN, node):
            node.held_down = False
            self._world.start(node)

    def pause(self, hit: Hit) -> None:
        """Stop the process. A restart ends the pause."""
        node = hit.node
        if not node.paused:  # the earlier holders paused an earlier process
            self._held(PAUSED, node).clear()
        node.paused = True
        self._log.record_outages()
        self._hold(PAUSED, hit, partial(self._resume_unless_held, node.incarnation))

    def _resume_unless_held(self, incarnation: int, node: SimulatedNode) -> None:
        if node.paused and node.incarnation == incarnation and not self._held(PAUSED, node):
            self._world.resume(node)
            self._log.record_outages()

    # -- clocks ------------------------------------------------------------------------------------------------------
    def change_rate(self, hit: Hit) -> str | None:
        """Let the clock run faster or slower, within the drift that the core allows. The latest fault decides."""
        if self._rate_of(hit.fault) == 1.0:
            return "keeps the rate of its clock"
        self._hold(RATE, hit, self._update_rate)
        self._update_rate(hit.node)
        return None

    def _rate_of(self, fault: Fault) -> float:
        assert isinstance(fault, RateTime)
        about = self._world.about
        drift = about.drift if self._world.settings.ever_has(about.drift_settings) else None
        return fault.rate if drift is None else min(1 + drift / 3, max(1 - drift / 3, fault.rate))

    def _update_rate(self, node: SimulatedNode) -> None:
        holders = self._held(RATE, node)
        node.run_at(self._rate_of(holders[-1].fault) if holders else 1.0, self._world.now)

    # -- disks -------------------------------------------------------------------------------------------------------

    def hold_disk(self, hit: Hit, state: str, *, replaced: bool = False) -> None:
        """Let syncs hang, take long or fail. If `replaced`, the heal restarts the node on its synced data."""
        self._hold(state, hit, self._replace_disk if replaced else self._end_disk_fault)
        self._update_disk(hit.node)

    def _update_disk(self, node: SimulatedNode) -> None:
        node.disk.frozen, node.disk.failing = bool(self._held(FROZEN, node)), bool(self._held(FAILING, node))
        node.disk.range_ms = SLOW_SYNC_MS if self._held(SLOW, node) else None

    def _end_disk_fault(self, node: SimulatedNode) -> None:
        self._update_disk(node)
        self._world.resume_syncs(node)

    def _replace_disk(self, node: SimulatedNode) -> None:
        if node.disk.failing:
            self._world.stop(node, power=True)
            self._end_disk_fault(node)
            self._world.start(node)

    # -- files -------------------------------------------------------------------------------------------------------
    def tear_tail(self, hit: Hit) -> None:
        """Restart the node with half a write at the end of a file."""
        self._world.stop(hit.node)
        tear(hit.node.disk.data, hit.rng)
        self._world.start(hit.node)

    def flip_bit(self, hit: Hit) -> str | None:
        """Restart the node with a flipped bit; it may refuse to start. Only a minority is ever damaged."""
        node = hit.node
        if len(self.damaged | {node.number}) * 2 >= self._count_voters():
            return "is not in the minority that may be damaged"
        self._world.stop(node)
        repair = flip(node.disk.data, hit.rng)
        if repair is not None:
            self.damaged.add(node.number)
            earlier = self._repairs.get(node.number, [])
            self._repairs[node.number], node.disk.damaged = [*earlier, repair], True
            self._hold(DAMAGED, hit, self._repair_unless_held)
        self._world.start(node)
        return "has no synced file" if repair is None else None

    def _count_voters(self) -> int:
        """Return the fewest voters that any node counts. A damaged learner counts against them: it may be promoted."""
        world = self._world
        traced = {event.node: len(event.state.cfg) for event in world.recorder.trace if event.state.cfg}
        reported = [len(node.configuration.voters) for node in world.in_service if node.configuration is not None]
        return min(filter(None, (*traced.values(), *reported)), default=world.settings.nodes)

    def _repair_unless_held(self, node: SimulatedNode) -> None:
        """Repair the files of a node that refused to start."""
        if not self._held(DAMAGED, node):
            for repair in self._repairs.pop(node.number, []):
                if not node.up:
                    repair()
                node.disk.damaged = False

    # -- the end -----------------------------------------------------------------------------------------------------
    def heal(self, node: SimulatedNode) -> None:
        """End all faults of a node, and start it if it is down."""
        for state in (DOWN, PAUSED, FROZEN, SLOW, FAILING, DAMAGED, RATE):
            self._held(state, node).clear()
        if node.rate != 1.0:
            self._update_rate(node)
        self._end_disk_fault(node)
        self._repair_unless_held(node)
        self._resume_unless_held(node.incarnation, node)
        self._start_unless_held(node)
