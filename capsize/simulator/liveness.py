"""A majority that works must serve, in a simulated run (docs/verdicts.md, "Liveness").

Some runs first heal only a majority, as TigerBeetle's simulator does: the other nodes stay down or cut off, and the
majority must serve alone. After the last heal, every member must take writes and reach the leader's index. A core
that claims it must then also replace a leader whose disk hangs, or that reaches only one follower.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from capsize.checker.liveness.majorities import PARTIAL_PARTITION, STALLED_DISK
from capsize.checker.liveness.stall import LEFT_BEHIND, MAJORITY_STALLED, NODE_STALLED, Stall, frequent_errors
from capsize.checker.liveness.tally import ServiceTally
from capsize.seed import stream
from capsize.simulator.drivers.core import Answer, Event

if TYPE_CHECKING:
    from capsize.simulator.node import SimulatedNode
    from capsize.simulator.run import Run

Steps = Generator[Event, Answer, None]

CUT_OFF, DOWN = "cut-off", "down"
"""What may happen to the nodes outside the majority, without any claim."""
LIMIT_US = 30_000_000
"""How long a stall may last. Virtual time is cheap, and a core does not say how long its elections take."""
LOAD_US = 1_000_000
"""How long the clients go on beside the lost nodes: some stalls begin only when these have fallen behind."""
CONFIRM_US = 2_000_000
"""How long the leader may take to confirm the members. Without that, they are not checked."""
RETRY_US = 250_000
FAULT_NUMBER = 10_000
"""Lasting faults have numbers above this; no step of a schedule has them."""


class Liveness:
    """The checks of one run; `stalls` has what they found."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.stalls: list[Stall] = []
        self._fault = FAULT_NUMBER
        """The number of the last lasting fault."""
        self._writes = ServiceTally()
        self._counted = 0
        """How many operations of the history `_writes` has seen."""
        self._traced: dict[str, int] = {}
        """The applied index of each node, by the first `_facts_read` events of the traces."""
        self._facts_read = 0

    def majority_serves(self) -> Steps:
        """Keep a minority out of service after the faults, as `Settings.minority` says, until the others serve."""
        run, nodes = self._run, list(self._run.nodes.values())
        if len(nodes) >= 3 and not run.changes_members:
            leader = run.nemesis.leader()[0] if stream(run.seed, "minority", "leader").random() < 0.5 else None
            yield from self._serves_without(self._choose_minority(nodes, leader), nodes, run.settings.minority)

    def members_serve(self) -> Steps:
        """Check that each member of the healed cluster takes a write and catches up; then test the core's claim."""
        run, operator = self._run, self._run.nemesis.operator
        if run.changes_members:  # an order without an answer may have changed them
            operator.confirm()
            yield from run.until(run.now + CONFIRM_US, lambda: operator.settled)
            if not operator.settled:
                return
        members = [run.nodes[number] for number in sorted(operator.members)]
        sound = [node for node in members if not node.gone and node.number not in run.nemesis.damaged]
        yield from self._converges(sound)
        claim, leader = run.settings.claim, run.nemesis.leader()[0]
        if self.stalls or len(members) < 3 or sound != members or not run.about.survives(claim, run.settings.core):
            return
        yield from self._serves_without(self._choose_minority(members, leader), members, claim)

    def _serves_without(self, lost: Sequence[SimulatedNode], nodes: Sequence[SimulatedNode], how: str) -> Steps:
        run = self._run
        majority = [node for node in nodes if node not in lost]
        fault = self._strike(how, lost, majority)
        if not run.clients.closing:
            yield from run.until(run.now + LOAD_US)
        run.clients.resting = True  # an overloaded cluster would never catch up
        conditions = () if how in (CUT_OFF, DOWN) else (how,)
        facts = Stall("", _names(majority), 0, 0, (fault,), _names(lost), conditions, LIMIT_US / 1e6)
        asked = nodes if conditions else majority  # a node outside it may still reach enough others to lead
        if not (yield from self._any_takes_a_write(asked)):
            self._found(replace(facts, name=MAJORITY_STALLED), majority)
        elif not conditions:
            yield from self._each_takes_a_write(majority, facts)
        run.clients.resting = False
        self._heal(lost)

    def _converges(self, members: Sequence[SimulatedNode]) -> Steps:
        run = self._run
        facts = Stall("", (), 0, 0, limit_s=LIMIT_US / 1e6, final=True)
        yield from self._each_takes_a_write(members, facts)
        leader = next((node for node in members if node.name == run.nemesis.leader()[0]), None)
        if leader is None or self.stalls:
            return
        index = self._applied_index if self._applied_index(leader) else _commit_index
        goal = index(leader)

        def behind() -> list[SimulatedNode]:
            return [node for node in members if index(node) < goal]

        yield from run.until(run.now + LOAD_US, lambda: not behind())
        # Followers may learn of a commit only with the next entry.
        yield from self._write_until(lambda: not behind(), lambda: members)
        if stuck := behind():
            self._found(replace(facts, name=LEFT_BEHIND, goal=goal), stuck)

    # -- the lasting fault -------------------------------------------------------------------------------------------
    def _choose_minority(self, nodes: Sequence[SimulatedNode], leader: str | None) -> list[SimulatedNode]:
        """Return the largest minority: first the nodes with damaged files, then `leader`, then random ones."""
        damaged = self._run.nemesis.damaged
        mixed = stream(self._run.seed, "minority").sample(list(nodes), len(nodes))
        mixed.sort(key=lambda node: (node.number not in damaged, node.name != leader))
        return mixed[: (len(nodes) - 1) // 2]

    def _strike(self, how: str, lost: Sequence[SimulatedNode], majority: Sequence[SimulatedNode]) -> str:
        """Inject the fault, and return its name."""
        run, rng = self._run, stream(self._run.seed, "minority", "links")
        word = {DOWN: "kill", STALLED_DISK: "pause-disk"}.get(how, "partition")
        self._fault += 1
        does = ["restarts"] if how == DOWN else []
        run.nemesis.lines.landed(self._fault, word, {"fault": word, "target": _names(lost)}, _names(lost), does)
        cuts: dict[int, set[int]] = {number: set() for number in run.nodes}
        for node in lost:
            if how == DOWN:
                node.gone = True
                run.stop(node)
            elif how == STALLED_DISK:
                node.disk.frozen = True
            else:
                reached = rng.choice(majority) if how == PARTIAL_PARTITION and node is lost[0] else None
                for other in (other for other in run.nodes.values() if other not in (node, reached)):
                    cuts[node.number].add(other.number)
                    cuts[other.number].add(node.number)
        run.network.cut(self._fault, {number: frozenset(senders) for number, senders in cuts.items()})
        return word

    def _heal(self, lost: Sequence[SimulatedNode]) -> None:
        run = self._run
        if self.stalls:  # the report shows the nodes as they were
            return
        run.nemesis.lines.healed(self._fault)
        run.network.heal(self._fault)
        for node in lost:
            node.gone = node.disk.frozen = False
            run.thaw(node)
            run.after(0, run.boot, node)

    # -- writes ------------------------------------------------------------------------------------------------------
    def _any_takes_a_write(self, nodes: Sequence[SimulatedNode]) -> Generator[Event, Answer, bool]:
        since_ns = self._run.now * 1000

        def served() -> bool:
            return any(self._has_written(node, since_ns) for node in nodes)

        yield from self._write_until(served, lambda: nodes)
        return served()

    def _each_takes_a_write(self, nodes: Sequence[SimulatedNode], facts: Stall) -> Steps:
        since_ns = self._run.now * 1000

        def owing() -> list[SimulatedNode]:
            return [node for node in nodes if not self._has_written(node, since_ns) and self._writes.owes(node.name)]

        yield from self._write_until(lambda: not owing(), owing)
        if (stalled := owing()) and (yield from self._any_takes_a_write(nodes)):
            if stalled := [node for node in stalled if node in owing()]:
                self._found(replace(facts, name=NODE_STALLED), stalled, since_ns)
        elif stalled:
            self._found(replace(facts, name=MAJORITY_STALLED), nodes)

    def _has_written(self, node: SimulatedNode, since_ns: int) -> bool:
        history = self._run.clients.history
        for op in history[self._counted :]:
            if op.f != "read":
                self._writes.add(str(op.node), op.outcome, op.error or "", op.return_ns or 0)
        self._counted = len(history)
        return self._writes.acknowledged_ns.get(node.name, -1) > since_ns

    def _write_until(self, done: Callable[[], bool], nodes: Callable[[], Sequence[SimulatedNode]]) -> Steps:
        """Write through these nodes, through each one write at a time, until `done` or the limit."""
        run, clients = self._run, self._run.clients
        end_us = run.now + LIMIT_US
        while run.now < end_us and not done():
            busy = {request.node.name for request in clients.open.values() if request.is_check}
            for node in nodes():
                if node.name not in busy:
                    clients.check(node)
            next_us = run.now + RETRY_US
            while run.now < next_us and not done():
                yield from run.until(run.now + RETRY_US // 10)

    def _found(self, facts: Stall, nodes: Sequence[SimulatedNode], since_ns: int | None = None) -> None:
        run, names = self._run, _names(nodes)
        start_ns = (run.now - LIMIT_US) * 1000 if since_ns is None else since_ns
        failed = [op for op in run.clients.history if op.call_ns >= start_ns and op.outcome != "ok" and op.f != "read"]
        standing = {node.name: self._status(node) for node in run.nodes.values() if node.up}
        stall = replace(facts, nodes=names, start_ns=start_ns, end_ns=run.now * 1000, standing=standing)
        if facts.name != LEFT_BEHIND:
            errors = frequent_errors(op for op in failed if op.node in names)
            written = {name: ns for name, ns in self._writes.acknowledged_ns.items() if name in names}
            stall = replace(stall, errors=errors, last_write_ns=written)
        self.stalls.append(stall)

    # -- where nodes stand -------------------------------------------------------------------------------------------
    def _applied_index(self, node: SimulatedNode) -> int:
        """Return the last index that the node applied, or restored from a snapshot; 0 if its core reported none."""
        run = self._run
        if not run.about.traces:
            return max(node.last_applied or 0, node.applied[-1]["i"] if node.applied else 0)
        for fact in run.facts[self._facts_read :]:
            self._traced[fact.node] = fact.state.applied or 0
        self._facts_read = len(run.facts)
        return self._traced.get(node.name, 0)

    def _status(self, node: SimulatedNode) -> dict[str, Any]:
        applied = self._applied_index(node) or None
        known = {"role": node.role, "term": node.state.term, "commit_index": node.commit, "applied_index": applied}
        return {word: value for word, value in known.items() if value is not None}


def _names(nodes: Sequence[SimulatedNode]) -> tuple[str, ...]:
    return tuple(node.name for node in sorted(nodes, key=lambda node: node.number))


def _commit_index(node: SimulatedNode) -> int:
    return node.commit or 0
