"""Injects and heals the faults of a schedule in a simulated run."""

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from capsize.analysis.coverage_point import CoveragePoint, Leadership
from capsize.nemesis.fault import Situation
from capsize.nemesis.faults.composite.hand_over import left_behind
from capsize.nemesis.faults.partition import Partition, split
from capsize.nemesis.faults.preemption import Preempt
from capsize.nemesis.faults.rare import Rare
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import DAY_S, Step
from capsize.nemesis.state.connectivity import Cuts
from capsize.nemesis.trigger import Failpoint
from capsize.seed import stream
from capsize.simulator.checks.successes import Successes
from capsize.simulator.drivers.core import MAX_NODES
from capsize.simulator.nemesis.admin import Operator
from capsize.simulator.nemesis.log import NemesisLog
from capsize.simulator.nemesis.node_faults import Hit, NodeFaults
from capsize.simulator.nemesis.preemptions import Preempted, Preemptions
from capsize.simulator.nemesis.rare_answers import RareAnswers
from capsize.simulator.nemesis.supported import FAULTS, conditions_of
from capsize.simulator.nemesis.triggers import Triggers
from capsize.simulator.network import MessageFault
from capsize.simulator.node import ArmedFailpoint, SimulatedNode
from capsize.simulator.world import World

JOIN = "add-member"
DEMOTE = "demote-member"
"""The kind under which a step `remove-member` is recorded if it leaves its targets as learners."""
PROMOTION_DELAY_S = (0.05, 4.0)
JOIN_WINDOW_S = (0.4, 3.0)
"""When the nodes join that are not initial members."""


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
        self.rare_answers = RareAnswers(world, self.log, self.operator.confirm)
        self.ended = False
        self.situations: dict[CoveragePoint, None] = {}
        """An ordered set of coverage points: which fault hit which nodes, in which state of the cluster."""
        self._nodes = NodeFaults(world, self.log)
        self.damaged = self._nodes.damaged
        """The nodes whose files were ever damaged."""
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

        def undo_unless_ended() -> None:
            if not self.ended:
                undo()

        if step.until is None:
            self._world.call_later(step.duration_s, undo_unless_ended)
        else:
            self.triggers.wait(step.until, step.duration_s, undo_unless_ended, on_timeout=undo_unless_ended)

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
        if step.fault.word == "hand-over":
            self._begin_hand_over(number, step, targets, rng)
        elif isinstance(step.fault, Shaping):
            self._shape(number, step, step.fault, targets)
        elif isinstance(step.fault, Preempt):
            for name in targets:
                self.preemptions.arm(number, step, step.fault, self._world.node(name))
        elif isinstance(step.fault, Rare):
            self._switch_on(number, step, step.fault, targets)
        elif (request := FAULTS[step.fault.word].request) == "members":
            self._remove_members(number, step, targets, demote=rng.random() < self._world.settings.learners)
        elif request is not None:
            self._request(number, step, request, targets)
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
        self._on_heal(step, partial(network.heal, number))
        self._record_landed(number, step, targets)

    def _begin_hand_over(self, number: int, step: Step, targets: tuple[str, ...], rng: random.Random) -> None:
        """Cut some nodes off until they have fallen behind. Then reconnect them, and kill the targets at once."""

        def hand_over() -> None:
            if not self.ended:
                self._world.network.heal(number)
                self._hit_nodes(number, step, targets, rng)

        if behind := left_behind(self._names, targets, rng):
            self._cut(number, split([behind, [name for name in self._names if name not in behind]]))
            self._world.call_later(step.fault.to_json()["behind_s"], hand_over)

    def _switch_on(self, number: int, step: Step, fault: Rare, targets: Sequence[str]) -> None:
        if fault.answer not in self._world.about.rare:
            self.log.record_skipped(number, step, f"the core has no rare answer {fault.answer!r}")
            return
        self.log.record_injected(number, step.kind, fault.to_json(), targets, fault.does)
        self.rare_answers.switch_on(number, fault, [self._world.node(name) for name in targets])
        self._on_heal(step, partial(self.rare_answers.switch_off, number))
        self._track(number, step, targets, has_landed=False)

    def _remove_members(self, number: int, step: Step, targets: Sequence[str], *, demote: bool) -> None:
        """Request the removal or demotion of members, and later their return. The operator records what lands."""
        leaving: list[str] = []
        for node in map(self._world.node, targets):
            if demote:
                if self.operator.demote(node, number):
                    leaving.append(node.name)
                    self._on_heal(step, partial(self.operator.promote, node))
                continue
            removed = self.operator.remove(node, number)
            if removed:
                leaving.append(node.name)
            self._on_heal(step, partial(self.operator.bring_back, node, removed=removed))
        if leaving:
            kind = DEMOTE if demote else step.kind
            self.log.record_injected(number, kind, step.fault.to_json(), leaving, step.fault.does)
            self._track(number, step, targets, has_landed=False)
        else:
            self.log.record_skipped(number, step, "no member can be removed now")

    def _request(self, number: int, step: Step, request: str, targets: Sequence[str]) -> None:
        """Ask for snapshots or for a transfer. The fault lands when a core replies `ok`."""
        leader, asked = self._world.leader(), list[str]()
        for node in map(self._world.node, targets):
            fault = number if request == "snapshot" or node is not leader else None
            if request == "snapshot":
                is_sent = self.operator.request(request, None, node, fault=fault)
            else:
                is_sent = self.operator.request(request, node.number, fault=fault)
            if is_sent and fault is not None:
                asked.append(node.name)
        if asked:
            self.log.record_injected(number, step.kind, step.fault.to_json(), asked, step.fault.does)
            self._track(number, step, asked, has_landed=False)
        elif request in self._world.about.requests:
            self.log.record_skipped(number, step, "no running node could be asked for a change")
        else:
            self.log.record_skipped(number, step, f"the core has no request {request}")

    def _join(self, node: SimulatedNode) -> None:
        """Add a node to the cluster."""
        if not self.ended:
            self._joined += 1
            number = len(self._steps) + self._joined
            self.log.record_injected(number, JOIN, {"fault": JOIN, "target": node.name}, [node.name])
            self.log.record_healed(number)
            rng = stream(self._seed, "learner", node.number)
            as_learner = rng.random() < self._world.settings.learners
            self.operator.add(node, number, as_learner=as_learner)
            if as_learner:
                self._world.call_later(rng.uniform(*PROMOTION_DELAY_S), partial(self._promote, node))

    def _promote(self, node: SimulatedNode) -> None:
        if not self.ended:
            self.operator.promote(node)

    def _record_landed(self, number: int, step: Step, targets: Sequence[str]) -> None:
        self._landed += 1
        self.log.record_injected(number, step.kind, step.fault.to_json(), targets, step.fault.does, landed=True)
        self._track(number, step, targets)

    def _record_preempted(self, preempted: Preempted) -> None:
        number, step, targets = preempted.number, preempted.step, [preempted.node]
        self._landed += 1
        fault = {"fault": step.fault.word, "target": step.fault.target, "stack": list(preempted.stack)}
        self.log.record_injected(number, step.kind, fault, targets, step.fault.does, landed=True)
        self._track(number, step, targets)

    def _track(self, number: int, step: Step, targets: Sequence[str], *, has_landed: bool = True) -> None:
        """Announce an injected fault to triggers, and queue the record of its end. Coverage counts it once it lands."""
        self._on_heal(step, partial(self.log.record_healed, number))
        point = _coverage_point(self._world, step, targets)
        if has_landed:
            self.situations[point] = None
        else:
            self.operator.on_landed[number] = partial(self.situations.setdefault, point)
        if step.name:
            self.triggers.announce("injected", step.name)
            self._on_heal(step, partial(self.triggers.announce, "healed", step.name))

    # -- faults of one node ------------------------------------------------------------------------------------------
    def _hit_nodes(self, number: int, step: Step, targets: Sequence[str], rng: random.Random) -> None:
        """Run the fault's action on each target. It has landed on those on which that had an effect."""
        action, on_heal = FAULTS[step.fault.word].action, partial(self._on_heal, step)
        assert action is not None, step.fault.word
        why_not = {
            node.name: self._nodes.run(action, Hit(step.fault, node, rng, on_heal))
            for node in map(self._world.node, targets)
        }
        hit = [name for name in targets if why_not[name] is None]
        if hit:
            self._record_landed(number, step, hit)
        else:
            self.log.record_skipped(number, step, "; ".join(f"{name} {why}" for name, why in why_not.items()))

    # -- the end -----------------------------------------------------------------------------------------------------
    def heal_everything(self) -> None:
        """End all faults, and start all nodes that are down."""
        world = self._world
        self.ended = True
        self.triggers.stop()
        self.rare_answers.switch_all_off()
        self.log.record_all_healed(self._steps)
        world.network.heal_all()
        self.preemptions.resume_all()
        for node in world.nodes.values():
            node.armed.clear()
            self._nodes.heal(node)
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
        self.log.record_injected(len(self._steps), "power-loss", fault, [leader.name], ["ends", "forgets"], landed=True)
        self._world.stop(leader, power=True)
        return leader.name

    def return_leader(self) -> None:
        """Undo `lose_leader`, if it stopped a node."""
        self.log.record_healed(len(self._steps))
        for node in self._world.in_service:
            if node.gone:
                self._world.reinstate(node)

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
    leadership = (Leadership.NONE, Leadership.ONE, Leadership.TWO)[min(2, leaders)]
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
