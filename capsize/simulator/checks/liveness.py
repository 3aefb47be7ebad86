"""A majority that works must serve, in a simulated run (docs/explanation/verdicts.md, "Liveness").

Some runs first heal only a majority, as TigerBeetle's simulator does: the other nodes stay down or cut off, and the
majority must serve alone. After the last heal, every member must take writes and reach the leader's index. A core
that claims it must then also replace a leader whose disk hangs, or that reaches only one follower. A run
that changes members loses its minority last, when the members are known.
"""

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from typing import Any

from capsize.analysis.simulation.facts import BOUNDED, Check, Obstacle
from capsize.checker.liveness.limits import PARTIAL_PARTITION, STALLED_DISK
from capsize.checker.liveness.stall import LEFT_BEHIND, MAJORITY_STALLED, NODE_STALLED, Stall, frequent_errors
from capsize.checker.liveness.tally import Tally
from capsize.history.operation import Invocation
from capsize.seed import stream
from capsize.simulator.checks.deadlines import Deadlines
from capsize.simulator.clients import Clients
from capsize.simulator.nemesis.executor import SimulatedNemesis
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import Steps, Wait, World
from capsize.trace.events import NodeState

CUT_OFF, DOWN = "cut-off", "down"
"""What may happen to the nodes outside the majority, without any claim."""
MAX_STALL_US = 30_000_000
"""How long a stall may last. Virtual time is cheap, and a core need not say how long its elections take."""
LOAD_US = 1_000_000
"""How long the clients go on beside the lost nodes: some stalls begin only when these have fallen behind."""
CONFIRM_TIMEOUT_US = 2_000_000
"""How long the leader may take to confirm the members. Without that, they are not checked."""
CONFIRM_TRIES = MAX_STALL_US // CONFIRM_TIMEOUT_US
"""A leader refuses the request while an earlier change is under way, and a new member may take two steps."""
RETRY_INTERVAL_US = 250_000
FIRST_FAULT_NUMBER = 10_000
"""Lasting faults have numbers above this; no step of a schedule has them."""


class Liveness:
    """The checks of one run; `stalls` has what they found."""

    def __init__(self, world: World, clients: Clients, nemesis: SimulatedNemesis, *, changes_members: bool) -> None:
        self._world, self._clients, self._nemesis = world, clients, nemesis
        self._changes_members = changes_members
        self.stalls: list[Stall] = []
        self._fault = FIRST_FAULT_NUMBER
        """The number of the last lasting fault."""
        self._writes = Tally(MAX_STALL_US * 1000)
        self._counted = 0
        """How many operations of the history `_writes` has seen."""
        self._traced: dict[str, NodeState] = {}
        """The state of each node, by the first `_events_read` events of the traces."""
        self._events_read = 0

        self.members: list[SimulatedNode] | None = None
        """The members, once they have all caught up. Only then does each of them know the others: many libraries follow
        a change when they have applied it."""
        self.checks: dict[str, str | None] = {}
        """By each `Check` whose turn came, None if it judged the run, or else its `Obstacle`."""
        for claim in (Check.STALLED_DISK, Check.PARTIAL_PARTITION):
            if claim not in world.about.claims:
                self.checks[claim] = Obstacle.NO_CLAIM
        self.deadlines: Deadlines | None = None
        if world.about.guarantees is not None and world.settings.deadlines:
            guarantees = world.about.guarantees.in_run(world.settings.values_of)
            self.deadlines = Deadlines(world, nemesis.operator, guarantees, self.checks)
        elif world.about.guarantees is None:
            self.checks |= dict.fromkeys(BOUNDED, Obstacle.NO_TIMEOUT)

    def check_majority(self, members: Sequence[SimulatedNode]) -> Steps:
        """Keep a minority of the members out of service, as `Settings.minority` says, until the others serve."""
        world = self._world
        self.checks[Check.MAJORITY_ALONE] = Obstacle.TOO_FEW if len(members) < 3 else None
        if len(members) >= 3:
            leader = world.leader_name() if stream(world.settings.seed, "minority", "leader").random() < 0.5 else None
            yield from self._check_without(self._choose_minority(members, leader), members, world.settings.minority)

    def check_members(self) -> Steps:
        """Check that each member of the healed cluster takes a write and catches up; then test the core's claim."""
        world, claim = self._world, self._world.settings.claim
        claimed = (
            [claim] if claim in world.about.claims and world.settings.always_has(world.about.claims[claim]) else []
        )
        if self._changes_members and not (yield from self._confirm_members()):
            self.checks |= dict.fromkeys([Check.EACH_MEMBER, Check.CATCH_UP, *claimed], Obstacle.UNCONFIRMED)
            return
        members = [world.nodes[number] for number in sorted(self._nemesis.operator.members)]
        intact = [node for node in members if not node.gone and node.number not in self._nemesis.damaged]
        yield from self._check_convergence(intact, intact)
        if self.stalls:
            return
        self.members = members
        if claimed:
            self.checks[claim] = self.obstacle_to_losing(members)
            if self.checks[claim] is None:
                yield from self._check_without(self._choose_minority(members, world.leader_name()), members, claim)

    def check_service(self, voters: Sequence[SimulatedNode], members: Sequence[SimulatedNode]) -> Steps:
        """Check that these voters take writes, and that these members catch up."""
        if (yield from self._await_any_write(voters)):
            yield from self._check_convergence(voters, members)
        else:
            self._report(replace(self._final_stall(members), name=MAJORITY_STALLED), voters)

    def obstacle_to_losing(self, members: Sequence[SimulatedNode]) -> Obstacle | None:
        """Return why a cluster of these members need not survive the loss of any minority; None if it must."""
        if len(members) < 3:
            return Obstacle.TOO_FEW
        if any(node.gone or node.number in self._nemesis.damaged for node in members):
            return Obstacle.NODE_OUT
        return None

    def await_leader(self) -> Generator[Wait, None, Obstacle | None]:
        """Wait until a node leads, if the core reports that; return why none does."""
        world = self._world
        if not world.recorder.reports.led:
            return Obstacle.NO_LEADER
        if world.leader() is None:
            yield from world.until(world.now + MAX_STALL_US, lambda: world.leader() is not None)
        return Obstacle.ELECTION if world.leader() is None else None

    def _confirm_members(self) -> Generator[Wait, None, bool]:
        """Request the wanted members until the leader confirms them: an unanswered request may have changed them."""
        world, operator = self._world, self._nemesis.operator
        if self.deadlines is not None and world.recorder.reports.led and not self._nemesis.damaged:
            operator.send_members()
            yield from self.deadlines.expect_confirmation()
            return True
        for _ in range(CONFIRM_TRIES):
            operator.request_members()
            yield from world.until(world.now + CONFIRM_TIMEOUT_US, lambda: operator.settled)
            if operator.settled:
                return True
        return False

    def _check_without(self, lost: Sequence[SimulatedNode], nodes: Sequence[SimulatedNode], how: str) -> Steps:
        world = self._world
        majority = [node for node in nodes if node not in lost]
        fault = self.inject(how, lost, majority)
        if not self._clients.closing:
            yield from world.until(world.now + LOAD_US)
        self._clients.resting = True  # an overloaded cluster would never catch up
        conditions = () if how in (CUT_OFF, DOWN) else (how,)
        template = Stall("", _names(majority), 0, 0, (fault,), _names(lost), conditions, MAX_STALL_US / 1e6)
        asked = nodes if conditions else majority  # a node outside it may still reach enough others to lead
        if not (yield from self._await_any_write(asked)):
            self._report(replace(template, name=MAJORITY_STALLED), majority)
        elif not conditions:
            yield from self._check_each_takes_a_write(majority, template)
        self._clients.resting = False
        self.heal(lost)

    def _final_stall(self, present: Sequence[SimulatedNode]) -> Stall:
        """Return the template for a stall after the last heal."""
        absent = [node for node in self._nemesis.operator.wanted_nodes if node not in present]
        lost = _names([node for node in absent if node.gone or node.number not in self._nemesis.damaged])
        return Stall("", (), 0, 0, others=lost, limit_s=MAX_STALL_US / 1e6, final=True)

    def _check_convergence(self, voters: Sequence[SimulatedNode], members: Sequence[SimulatedNode]) -> Steps:
        world, template = self._world, self._final_stall(members)
        self.checks[Check.EACH_MEMBER] = None
        yield from self._check_each_takes_a_write(voters, template)
        if self.stalls:
            return
        no_leader = yield from self.await_leader()
        leader = next((node for node in members if node.name == world.leader_name()), None)
        if leader is None:
            self.checks[Check.CATCH_UP] = no_leader or Obstacle.NODE_OUT
            return
        index = self.applied_index if self.applied_index(leader) else _commit_index
        goal = index(leader)
        self.checks[Check.CATCH_UP] = None if goal else Obstacle.NO_INDEX

        def behind() -> list[SimulatedNode]:
            return [node for node in members if index(node) < goal]

        yield from world.until(world.now + LOAD_US, lambda: not behind())
        # Followers may learn of a commit only with the next entry.
        limit_us = MAX_STALL_US if self.deadlines is None else self.deadlines.guarantees.bound_us("catch-up")
        yield from self._write_until(lambda: not behind(), lambda: members, limit_us)
        if stuck := behind():
            self._report(
                replace(template, name=LEFT_BEHIND, goal=goal, limit_s=limit_us / 1e6),
                stuck,
                (world.now - limit_us) * 1000,
            )

    # -- the lasting fault -------------------------------------------------------------------------------------------
    def _choose_minority(self, nodes: Sequence[SimulatedNode], leader: str | None) -> list[SimulatedNode]:
        """Return the largest minority that leaves a majority of the voters, whichever node's view of them counts.

        First come the nodes with damaged files, then `leader`, then random ones.
        """
        damaged = self._nemesis.damaged
        mixed = stream(self._world.settings.seed, "minority").sample(list(nodes), len(nodes))
        mixed.sort(key=lambda node: (node.number not in damaged, node.name != leader))
        views = [set(state.cfg) for node in nodes if (state := self._traced_state(node)).cfg]
        lost: list[SimulatedNode] = []
        for node in mixed:
            names = _names([*lost, node])
            if all(2 * len(voters.intersection(names)) < len(voters) for voters in views):
                lost.append(node)
        return lost[: (len(nodes) - 1) // 2]

    def inject(self, how: str, lost: Sequence[SimulatedNode], majority: Sequence[SimulatedNode] = ()) -> str:
        """Inject the fault, and return its name."""
        world, rng = self._world, stream(self._world.settings.seed, "minority", "links")
        kind = {DOWN: "kill", STALLED_DISK: "pause-disk"}.get(how, "partition")
        self._fault += 1
        does = ["restarts"] if how == DOWN else []
        self._nemesis.log.record_injected(
            self._fault, kind, {"fault": kind, "target": _names(lost)}, _names(lost), does, landed=True
        )
        cuts: dict[int, set[int]] = {number: set() for number in world.nodes}
        for node in lost:
            if how == DOWN:
                node.gone = True
                world.stop(node)
            elif how == STALLED_DISK:
                node.disk.frozen = True
            else:
                reached = rng.choice(majority) if how == PARTIAL_PARTITION and node is lost[0] else None
                for other in (other for other in world.nodes.values() if other not in (node, reached)):
                    cuts[node.number].add(other.number)
                    cuts[other.number].add(node.number)
        world.network.cut(self._fault, {number: frozenset(senders) for number, senders in cuts.items()})
        return kind

    def heal(self, lost: Sequence[SimulatedNode]) -> None:
        """End the fault that `inject` began."""
        world = self._world
        if self.stalls:  # the report shows the nodes as they were
            return
        self._nemesis.log.record_healed(self._fault)
        world.network.heal(self._fault)
        for node in lost:
            node.gone = node.disk.frozen = False
            world.resume_syncs(node)
            world.start(node)

    # -- writes ------------------------------------------------------------------------------------------------------
    def _await_any_write(self, nodes: Sequence[SimulatedNode]) -> Generator[Wait, None, bool]:
        """Return whether one of these nodes takes a write, or a learner that leads: not all libraries depose one."""
        since_ns, asked = self._world.now * 1000, list(nodes)

        def with_leading_learner() -> list[SimulatedNode]:
            leader = self._world.leader()
            if leader is not None and leader not in asked and leader.number in self._nemesis.operator.learners:
                asked.append(leader)
            return asked

        def served() -> bool:
            return any(self._has_written(node, since_ns) for node in asked)

        yield from self._write_until(served, with_leading_learner)
        return served()

    def _check_each_takes_a_write(self, nodes: Sequence[SimulatedNode], template: Stall) -> Steps:
        since_ns = self._world.now * 1000

        def owing() -> list[SimulatedNode]:
            return [node for node in nodes if not self._has_written(node, since_ns) and self._writes.owes(node.name)]

        yield from self._write_until(lambda: not owing(), owing)
        if (stalled := owing()) and (yield from self._await_any_write(nodes)):
            if stalled := [node for node in stalled if node in owing()]:
                self._report(replace(template, name=NODE_STALLED), stalled, since_ns)
        elif stalled:
            self._report(replace(template, name=MAJORITY_STALLED), nodes)

    def _has_written(self, node: SimulatedNode, since_ns: int) -> bool:
        history = self._clients.history
        for op in history[self._counted :]:
            if op.f != "read":
                name, return_ns, not_leader = str(op.node), op.return_ns or 0, op.meta.get("not_leader") is True
                self._writes.add(name, op.outcome, return_ns, Invocation(op.f, op.key), not_leader=not_leader)
        self._counted = len(history)
        self._writes.followers_serve |= self._clients.followers_serve
        return self._writes.served_ns.get(node.name, -1) > since_ns

    def _write_until(
        self, done: Callable[[], bool], nodes: Callable[[], Sequence[SimulatedNode]], limit_us: int = MAX_STALL_US
    ) -> Steps:
        """Write through these nodes, through each one write at a time, until `done` or the limit."""
        world, clients = self._world, self._clients
        end_us = world.now + limit_us
        while world.now < end_us and not done():
            busy = {request.node.name for request in clients.open.values() if request.is_check}
            for node in nodes():
                if node.name not in busy:
                    clients.ask(node, "write", node.name)
            next_us = world.now + RETRY_INTERVAL_US
            while world.now < next_us and not done():
                yield from world.until(world.now + RETRY_INTERVAL_US // 10)

    def _report(self, template: Stall, nodes: Sequence[SimulatedNode], since_ns: int | None = None) -> None:
        world, names = self._world, _names(nodes)
        start_ns = (world.now - MAX_STALL_US) * 1000 if since_ns is None else since_ns
        failed = [
            op for op in self._clients.history if op.call_ns >= start_ns and op.outcome != "ok" and op.f != "read"
        ]
        standing = {node.name: self.status(node) for node in world.nodes.values() if node.up}
        stall = replace(template, nodes=names, start_ns=start_ns, end_ns=world.now * 1000, standing=standing)
        if template.name != LEFT_BEHIND:
            errors = frequent_errors(op for op in failed if op.node in names)
            written = {name: ns for name, ns in self._writes.served_ns.items() if name in names}
            stall = replace(stall, errors=errors, last_write_ns=written)
        self.stalls.append(stall)

    # -- where nodes stand -------------------------------------------------------------------------------------------
    def applied_index(self, node: SimulatedNode) -> int:
        """Return the last index that the node applied, or restored from a snapshot; 0 if its core reported none."""
        world = self._world
        if not world.about.traces:
            return max(node.last_applied or 0, node.applied[-1]["i"] if node.applied else 0)
        return self._traced_state(node).applied or 0

    def _traced_state(self, node: SimulatedNode) -> NodeState:
        """Return the state of the node in the last event of its trace."""
        trace = self._world.recorder.trace
        for event in trace[self._events_read :]:
            self._traced[event.node] = event.state
        self._events_read = len(trace)
        return self._traced.get(node.name, NodeState())

    def status(self, node: SimulatedNode) -> dict[str, Any]:
        """Return the role, term and indexes of a running node, as far as its core reported them."""
        applied = self.applied_index(node) or None
        known = {"role": node.role, "term": node.state.term, "commit_index": node.commit, "applied_index": applied}
        return {key: value for key, value in known.items() if value is not None}


def _names(nodes: Sequence[SimulatedNode]) -> tuple[str, ...]:
    return tuple(node.name for node in sorted(nodes, key=lambda node: node.number))


def _commit_index(node: SimulatedNode) -> int:
    return node.commit or 0
