"""Injects and heals the faults of a schedule in a simulated run."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from capsize.analysis.coverage_point import CoveragePoint
from capsize.nemesis.fault import Situation
from capsize.nemesis.faults.clock import RateTime
from capsize.nemesis.faults.partition import Partition, split
from capsize.nemesis.faults.preemption import Preempt
from capsize.nemesis.faults.scenarios.hand_over import HandOver, left_behind
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import DAY_S, Step
from capsize.nemesis.state.connectivity import Cuts
from capsize.nemesis.trigger import Failpoint
from capsize.seed import stream
from capsize.simulator.checks.successes import Successes
from capsize.simulator.drivers.core import MAX_NODES
from capsize.simulator.files import flip, tear
from capsize.simulator.nemesis.admin import Operator
from capsize.simulator.nemesis.log import NemesisLog
from capsize.simulator.nemesis.preemptions import Preempted, Preemptions
from capsize.simulator.nemesis.supported import conditions_of
from capsize.simulator.nemesis.triggers import Triggers
from capsize.simulator.network import MessageFault
from capsize.simulator.node import ArmedFailpoint, SimulatedNode
from capsize.simulator.world import World

JOIN = "add-member"
JOIN_WINDOW_S = (0.4, 3.0)
"""When the nodes join that are not initial members."""
SLOW_SYNC_MS = (20.0, 150.0)


class SimulatedNemesis:
    """The faults of one run. A fault's `number` is the index of its step in the schedule."""

    restores_members = True
    """Whether healing also brings the cluster back to its full size."""

    def __init__(self, world: World, successes: Successes) -> None:
        self._world, self._seed, self._steps = world, world.settings.seed, world.settings.schedule.steps
        self.log = NemesisLog(world)
        self.operator = Operator(world, self.log, successes)
        self.triggers = Triggers(world)
        self.preemptions = Preemptions(world, self._record_preempted)
        self.ended = False
        self.situations: dict[CoveragePoint, None] = {}
        """An ordered set of coverage points: which fault hit which nodes, in which state of the cluster."""
        self.damaged: set[int] = set()
        """The nodes whose files were ever damaged."""
        self._repairs: dict[int, Callable[[], None]] = {}
        """By node, the function that undoes the damage."""
        self._landed = self._joined = 0

    @property
    def landed(self) -> int:
        """The number of faults that took effect."""
        return self._landed + self.operator.landed

    @property
    def _names(self) -> tuple[str, ...]:
        """The nodes that faults can hit: new ones may join during the run."""
        return tuple(node.name for node in self._world.nodes.values())

    def _situation(self) -> Situation:
        return Situation(self._names, self._world.leader_name(), None)

    # -- when --------------------------------------------------------------------------------------------------------
    def begin(self) -> None:
        """Queue all steps, and the joins of the nodes that are not initial members."""
        world, voters = self._world, self._world.settings.initial_voters
        self.log.record_initial_members()
        for node in world.nodes.values():
            if node.number > voters:
                at_s = stream(self._seed, "join", node.number).uniform(*JOIN_WINDOW_S)
                world.call_later(at_s, partial(self._join, node))
        for number, step in enumerate(self._steps):
            world.call_later(step.at_s, partial(self._begin_step, number, step))

    def _begin_step(self, number: int, step: Step) -> None:
        if self.ended:
            return
        if step.when is None:
            self._inject(number, step)
        elif isinstance(step.when, Failpoint):
            self._arm(number, step, step.when)
        else:
            self.triggers.wait(step.when, step.when.within_s or DAY_S, partial(self._inject, number, step))

    def _arm(self, number: int, step: Step, when: Failpoint) -> None:
        names = self._situation().resolve(when.node, stream(self._seed, "failpoint", step.kind, step.nth))
        if not names:
            return
        if step.fault.target == when.node:
            step = replace(step, fault=replace(step.fault, target=names[0]))
        failpoint = ArmedFailpoint(when.place, when.nth, partial(self._inject, number, step))
        self._world.node(names[0]).armed.append(failpoint)

    def on_failpoint(self, node: SimulatedNode, name: str | None, kind: str) -> bool:
        """Inject the faults that wait for this failpoint; return whether the node died.

        With a `kind` of write, only the first write of each kind counts.
        """
        incarnation = node.incarnation
        for point in [point for point in node.armed if point.name == name and kind not in point.kinds]:
            if kind:
                point.kinds.add(kind)
            point.left -= 1
            if point.left <= 0:
                node.armed.remove(point)
                point.inject()
        return node.incarnation != incarnation or not node.up

    def _on_heal(self, step: Step, undo: Callable[[], object]) -> None:
        """Call `undo` after the step's duration, or at its `until`."""
        if step.until is None:
            self._world.call_later(step.duration_s, lambda: None if self.ended else undo())
        else:
            self.triggers.wait(step.until, step.duration_s, undo, on_timeout=undo)

    # -- faults of the cluster ---------------------------------------------------------------------------------------
    def _inject(self, number: int, step: Step) -> None:
        if self.ended:
            return
        rng = stream(self._seed, "strike", step.kind, step.nth)
        if isinstance(step.fault, Partition):
            self._partition(number, step, step.fault, rng)
            return
        targets = self._situation().resolve(step.fault.target, rng)
        if not targets:
            return
        if isinstance(step.fault, HandOver):
            self._begin_hand_over(number, step, step.fault, targets, rng)
        elif isinstance(step.fault, Shaping):
            self._shape(number, step, step.fault, targets)
        elif isinstance(step.fault, Preempt):
            for name in targets:
                self.preemptions.arm(number, step, step.fault, self._world.node(name))
        elif step.fault.word == "remove-member":
            self._remove_members(number, step, targets)
        else:
            self._hit_nodes(number, step, targets, rng)

    def _partition(self, number: int, step: Step, fault: Partition, rng: random.Random) -> None:
        if len(self._names) < fault.least_nodes:
            return
        targets, cuts = fault.cuts(self._situation(), rng)
        if any(cuts.values()):
            self._cut(number, cuts)
            self._on_heal(step, partial(self._world.network.heal, number))
            self._record_landed(number, step, targets)

    def _cut(self, number: int, cuts: Cuts) -> None:
        links = {int(to[1:]): frozenset(int(frm[1:]) for frm in senders) for to, senders in cuts.items()}
        self._world.network.cut(number, links)

    def _shape(self, number: int, step: Step, fault: Shaping, targets: Sequence[str]) -> None:
        network = self._world.network
        nodes = None if len(targets) == len(self._names) else frozenset(int(name[1:]) for name in targets)
        network.disturb(number, MessageFault(conditions_of(fault), getattr(fault, "type", ""), nodes))
        self._on_heal(step, partial(network.stop_disturbing, number))
        self._record_landed(number, step, targets)

    def _begin_hand_over(
        self, number: int, step: Step, fault: HandOver, targets: tuple[str, ...], rng: random.Random
    ) -> None:
        """Cut some nodes off until they have fallen behind. Then reconnect them, and kill the targets at once."""

        def hand_over() -> None:
            if not self.ended:
                self._world.network.heal(number)
                self._hit_nodes(number, step, targets, rng)

        if behind := left_behind(self._names, targets, rng):
            self._cut(number, split([behind, [name for name in self._names if name not in behind]]))
            self._world.call_later(fault.behind_s, hand_over)

    def _remove_members(self, number: int, step: Step, targets: Sequence[str]) -> None:
        """Request the removal of members, and later their return. The operator records whether that lands."""
        leaving: list[str] = []
        for node in map(self._world.node, targets):
            removed = self.operator.remove(node, number)
            if removed:
                leaving.append(node.name)
            self._on_heal(step, partial(self.operator.bring_back, node, removed=removed))
        if leaving:
            self.log.record_injected(number, step.kind, step.fault.to_json(), leaving, step.fault.does)
        self._track(number, step, targets)

    def _join(self, node: SimulatedNode) -> None:
        """Add a node to the cluster."""
        if not self.ended:
            self._joined += 1
            number = len(self._steps) + self._joined
            self.log.record_injected(number, JOIN, {"fault": JOIN, "target": node.name}, [node.name])
            self.log.record_healed(number)
            self.operator.add(node, number)

    def _record_landed(self, number: int, step: Step, targets: Sequence[str]) -> None:
        self._landed += 1
        self.log.record_landed(number, step.kind, step.fault.to_json(), targets, step.fault.does)
        self._track(number, step, targets)

    def _record_preempted(self, preempted: Preempted) -> None:
        number, step, targets = preempted.number, preempted.step, [preempted.node]
        self._landed += 1
        fault = {"fault": step.fault.word, "target": step.fault.target, "stack": list(preempted.stack)}
        self.log.record_landed(number, step.kind, fault, targets, step.fault.does)
        self._track(number, step, targets)

    def _track(self, number: int, step: Step, targets: Sequence[str]) -> None:
        """Count an injected fault for coverage, announce it to triggers, and queue the record of its end."""
        self._on_heal(step, partial(self.log.record_healed, number))
        self.situations[_coverage_point(self._world, step, targets)] = None
        if step.name:
            self.triggers.announce("injected", step.name)
            self._on_heal(step, partial(self.triggers.announce, "healed", step.name))

    # -- faults of one node ------------------------------------------------------------------------------------------
    def _hit_nodes(self, number: int, step: Step, targets: Sequence[str], rng: random.Random) -> None:
        for name in targets:
            self._hit(step, self._world.node(name), rng)
        self._record_landed(number, step, targets)

    def _hit(self, step: Step, node: SimulatedNode, rng: random.Random) -> None:
        world, kind, disk = self._world, step.fault.word, node.disk
        if kind in ("kill", "hand-over", "power-loss", "power-loss:reordered"):
            reordered = kind == "power-loss:reordered" and "reordered" in world.about.accepts
            world.stop(node, power=kind.startswith("power-loss"), reordered=reordered)
            self._on_heal(step, partial(world.start, node))
        elif kind == "pause-process":
            node.paused = node.up
            self.log.record_outages()
            self._on_heal(step, partial(self._resume, node, node.incarnation))
        elif kind == "pause-disk":
            disk.frozen = True
            self._on_heal(step, partial(self._heal_disk, node))
        elif kind == "slow-disk":
            disk.range_ms = SLOW_SYNC_MS
            self._on_heal(step, partial(self._heal_disk, node))
        elif kind in ("fail-fsync", "full-disk"):
            disk.failing = True
            self._on_heal(step, partial(self._heal_disk, node))
        elif kind == "dead-disk":
            disk.failing = True
            self._on_heal(step, partial(self._replace_disk, node))
        elif kind == "bit-flip":
            self._damage_files(step, node, rng)
        elif kind == "torn-tail":
            if node.up:
                world.stop(node)
                tear(disk.data, rng)
                world.start(node)
        elif kind == "snapshot":
            self.operator.request("snapshot", None, node)
        elif isinstance(step.fault, RateTime):
            drift = world.about.drift
            rate = step.fault.rate if drift is None else min(1 + drift / 3, max(1 - drift / 3, step.fault.rate))
            node.run_at(rate, world.now)
            self._on_heal(step, lambda: node.run_at(1.0, world.now))
        else:
            assert kind == "transfer-leader", kind
            self.operator.request("transfer", node.number)

    def _resume(self, node: SimulatedNode, incarnation: int) -> None:
        if node.paused and node.incarnation == incarnation:
            self._world.resume(node)
            self.log.record_outages()

    def _heal_disk(self, node: SimulatedNode) -> None:
        node.disk.range_ms, node.disk.frozen, node.disk.failing = None, False, False
        self._world.resume_syncs(node)

    def _replace_disk(self, node: SimulatedNode) -> None:
        """Replace a dead disk by one with the synced data, and restart the node."""
        if node.disk.failing:
            self._world.stop(node, power=True)
            self._heal_disk(node)
            self._world.start(node)

    def _damage_files(self, step: Step, node: SimulatedNode, rng: random.Random) -> None:
        """Restart a node with a flipped bit; it may refuse to start. Only a minority is ever damaged."""
        if not node.up or len(self.damaged | {node.number}) * 2 >= self._world.settings.nodes:
            return
        self._world.stop(node)
        if (repair := flip(node.disk.data, rng)) is not None:
            self.damaged.add(node.number)
            self._repairs[node.number], node.disk.damaged = repair, True
            self._on_heal(step, partial(self._repair_files, node))
        self._world.start(node)

    def _repair_files(self, node: SimulatedNode) -> None:
        """Repair the files of a node that refused to start."""
        repair = self._repairs.pop(node.number, None)
        if repair is not None:
            if not node.up:
                repair()
            node.disk.damaged = False

    # -- the end -----------------------------------------------------------------------------------------------------
    def heal_everything(self) -> None:
        """End all faults, and start all nodes that are down."""
        world = self._world
        self.ended = True
        self.triggers.stop()
        self.log.record_all_healed(self._steps)
        world.network.heal_all()
        self.preemptions.resume_all()
        for node in world.nodes.values():
            node.armed.clear()
            if node.rate != 1.0:
                node.run_at(1.0, world.now)
            self._heal_disk(node)
            self._repair_files(node)
            self._resume(node, node.incarnation)
            world.start(node)
        if self.restores_members:
            self.operator.restore_members()
        self.operator.begin_retiring()

    def lose_leader(self) -> str | None:
        """Stop the leader for good and return its name; None if the other nodes could not serve without it."""
        leader, nodes = self._world.leader(), self._world.in_service
        if leader is None or len(nodes) < 3 or not all(node.up for node in nodes):
            return None
        leader.gone = True
        fault = {"fault": "power-loss", "target": leader.name}
        self.log.record_landed(len(self._steps), "power-loss", fault, [leader.name], ["ends", "forgets"])
        self._world.stop(leader, power=True)
        return leader.name

    def end(self) -> None:
        """Complete the log at the end of the run."""
        if self._world.settings.disturbed is not None:
            first_unused_number = 2 * MAX_NODES + len(self._steps)
            self.log.record_disturbances(self._world.network.recorded or (), first_unused_number)
        self.operator.end()
        self.log.end()


def _coverage_point(world: World, step: Step, targets: Sequence[str]) -> CoveragePoint:
    """Return which fault hits which nodes, and the state of the cluster."""
    nodes = world.nodes.values()
    up = sum(node.up for node in nodes)
    leaders = sum(node.up and node.state.role == "L" for node in nodes)
    leadership = ("nobody leads", "one leads", "two lead")[min(2, leaders)]
    condition = None
    if up < len(nodes):
        condition = "most are down" if up * 2 <= len(nodes) else "some are down"
    if len(targets) == len(nodes):
        hit = "all"
    elif world.leader_name() in targets:
        hit = "the leader"
    else:
        hit = "others"
    fault = step.fault.shape if isinstance(step.fault, Partition) else step.fault.word
    return CoveragePoint.of_fault(fault, hit, leadership, condition)
