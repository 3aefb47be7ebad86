"""Drills: single events in a healthy, idle cluster, whose outcome is known (docs/explanation/simulation.md).

Under many faults and a steady load, nearly any delay has an excuse, and the next request revives a forgotten one. A
drill leaves no excuse. Each has a seed of its own, so a hunt can drop the others.
"""

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from capsize.analysis.simulation.facts import Check, Expected, Obstacle
from capsize.simulator.checks.deadlines import Deadlines
from capsize.simulator.checks.liveness import CUT_OFF, DOWN, Liveness
from capsize.simulator.clients import Clients
from capsize.simulator.nemesis.admin import LINGER_US, Operator
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import Steps, World

MAX_SETTLE_ROUNDS = 5
WRITE_INTERVAL_US = 10_000
STREAM_REQUESTS = 16
"""Four in each round trip, so that some are open at every step of a change."""
MAX_STREAMS = 8


class Drills:
    """Runs the drills of a healed cluster. A failure raises DeadlineMissed, or is a stall of `liveness`."""

    def __init__(
        self, world: World, clients: Clients, operator: Operator, liveness: Liveness, deadlines: Deadlines
    ) -> None:
        self._world, self._clients, self._operator = world, clients, operator
        self._liveness, self._deadlines, self._checks = liveness, deadlines, liveness.checks
        self._timeout_us = deadlines.guarantees.election_timeout_us
        self._rng = random.Random(world.settings.seed)
        self._key = "idle"

    def run(self) -> Steps:
        """Run each drill, and let the cluster settle before and after it."""
        world = self._world
        yield from self._settle()
        for name, seed in world.settings.drills:
            leader = world.leader()
            if self._liveness.stalls or leader is None or leader not in self._voters:
                return
            self._rng, self._deadlines.drill, self._key = random.Random(seed), name, f"{name}-{seed}"
            yield from DRILLS[name].action(self, leader)
            yield from self._settle()

    @property
    def _voters(self) -> list[SimulatedNode]:
        return [self._world.nodes[number] for number in sorted(self._operator.members)]

    def _dispensable(self, leader: SimulatedNode) -> list[SimulatedNode]:
        """Return the members of which the leader can do without any one."""
        needed = self._voters if len(self._voters) < 3 else [leader]
        return [node for node in self._operator.wanted_nodes if node not in needed]

    def _tests(self, promise: Check) -> bool:
        """Return whether the core makes this promise, and if so count its check."""
        if promise in self._deadlines.promised:
            self._checks[promise] = None
        return promise in self._deadlines.promised

    # -- between drills ----------------------------------------------------------------------------------------------
    def _settle(self) -> Steps:
        """Run until only the members run, have caught up under one leader, and have answered a read and a write."""
        world, operator, deadlines = self._world, self._operator, self._deadlines
        if not operator.settled:
            yield from deadlines.expect_confirmation()
        members = operator.wanted_nodes
        if removed := [node for node in world.in_service if node not in members]:
            yield from world.until(world.now + LINGER_US)
            for node in removed:
                world.retire(node)
        yield from self._catch_up_idle(members)
        for _ in range(MAX_SETTLE_ROUNDS):
            terms = [node.state.term for node in members]
            yield from self._liveness.check_service(self._voters, members)
            if self._liveness.stalls:
                return
            yield from deadlines.wait(deadlines.requests.calm_us)
            if terms == [node.state.term for node in members]:
                break
        yield from deadlines.expect_agreement()
        for f in ("read", "write"):
            yield from self._ask(members, f)

    def _catch_up_idle(self, members: Sequence[SimulatedNode]) -> Steps:
        index, deadlines, since_us = self._liveness.applied_index, self._deadlines, self._world.now
        goal = max(map(index, members))
        if goal and self._tests(Check.IDLE_CATCH_UP):
            end_us = since_us + deadlines.guarantees.bound_us("catch-up")
            yield from deadlines.wait(end_us, lambda: min(map(index, members)) >= goal)
            if behind := [node for node in members if index(node) < goal]:
                raise deadlines.missed(
                    Expected.IDLE_CATCH_UP, behind, since_us, deadlines.guarantees.bounds["catch-up"]
                )

    def _send(self, nodes: Sequence[SimulatedNode], f: str | None = None) -> None:
        """Send requests of one type: to one of the nodes, or to each, or several to each."""
        f = f or self._rng.choice(("read", "write"))
        repeats = self._rng.choice((0, 1, 1, 3 if f == "read" else 1))  # many open writes are slow to check
        for node in list(nodes) * repeats or [self._rng.choice(nodes)]:
            self._clients.ask(node, f, self._key)

    def _ask(self, nodes: Sequence[SimulatedNode], f: str | None = None) -> Steps:
        self._send(nodes, f)
        yield from self._deadlines.expect_replies()

    def _get_ahead(self, leader: SimulatedNode) -> Steps:
        """Let the leader take some writes, and perhaps compact its log."""
        world = self._world
        for number in range(self._rng.choice((1, 5, 30))):
            self._clients.ask(leader, "write", f"{self._key}.{number // 5}")
            yield from world.until(world.now + WRITE_INTERVAL_US)
        if self._rng.random() < 0.5:
            self._operator.request("snapshot", None)

    def _pause_briefly(self) -> Steps:
        """Wait for up to two round trips, so that the next event falls into the middle of the last one."""
        yield from self._world.until(self._world.now + int(2 * self._round_trip_us * self._rng.random() ** 2))

    @property
    def _round_trip_us(self) -> float:
        settings = self._world.settings
        return 2000 * (settings.network_ms[1] + settings.disk_ms[1])

    def _stream(self, nodes: Sequence[SimulatedNode], f: str) -> Steps:
        """Send requests of one type for a few round trips, half of them to the leader."""
        world = self._world
        for _ in range(STREAM_REQUESTS):
            node = self._rng.choice((world.leader(), None)) or self._rng.choice(nodes)
            self._clients.ask(node, f, f"{self._key}.{self._rng.randrange(STREAM_REQUESTS)}")
            yield from world.until(world.now + int(self._round_trip_us / 4))

    # -- the drills --------------------------------------------------------------------------------------------------
    def lose_leader(self, leader: SimulatedNode, how: str) -> Steps:
        """The others must elect a leader in time, and answer requests from its first moment on."""
        world, deadlines, term = self._world, self._deadlines, leader.state.term
        if self._rng.random() < 0.5:
            self._send([leader])
            yield from self._pause_briefly()
        since_us, is_needed = world.now, len(self._voters) < 3
        present = [node for node in self._operator.wanted_nodes if is_needed or node is not leader]
        voters = [node for node in self._voters if node in present]
        self._liveness.inject(how, [leader])
        if is_needed:
            if how == CUT_OFF and len(voters) > 1:
                yield from self._expect_step_down(leader, since_us)
            self._liveness.heal([leader])
            since_us = world.now

        def campaigns() -> bool:
            return any(
                node.role in ("pre-candidate", "candidate", "leader") or node.state.term > term for node in voters
            )

        self._checks[Check.TIMELY_ELECTION] = None
        yield from deadlines.expect(Expected.CAMPAIGN, voters, since_us, campaigns)
        yield from deadlines.expect(Expected.LEADER, voters, since_us, lambda: world.leader() in voters)
        if self._rng.random() < 0.5:
            yield from self._pause_briefly()
        self._send(present)
        if not is_needed and how == CUT_OFF:
            yield from self._expect_step_down(leader, since_us)
        yield from deadlines.expect_replies(nodes=present)
        if not is_needed:
            self._liveness.heal([leader])

    def _expect_step_down(self, leader: SimulatedNode, since_us: int) -> Steps:
        if self._tests(Check.STEP_DOWN):
            yield from self._deadlines.expect(Expected.STEP_DOWN, [leader], since_us, lambda: leader.role != "leader")

    def lose_follower(self, leader: SimulatedNode, how: str) -> Steps:
        """The others must go on answering, and the follower must catch up when it returns."""
        world, term, since_us = self._world, leader.state.term, self._world.now
        if not (dispensable := self._dispensable(leader)):
            self._checks.setdefault(Check.STABLE_LEADER, Obstacle.TOO_FEW)
            return
        lost = self._rng.choice(dispensable)
        self._liveness.inject(how, [lost])
        yield from self._ask([node for node in self._operator.wanted_nodes if node is not lost])
        yield from self._get_ahead(leader)
        yield from world.until(world.now + int(self._rng.uniform(0.5, 3) * self._timeout_us))
        self._liveness.heal([lost])
        yield from self._expect_stable(leader, term, lost, since_us)

    def _expect_stable(self, leader: SimulatedNode, term: int, lost: SimulatedNode, since_us: int) -> Steps:
        world, deadlines = self._world, self._deadlines

        def deposed() -> bool:
            return leader.role != "leader" or leader.state.term != term

        if self._tests(Check.STABLE_LEADER):
            yield from deadlines.wait(world.now + 2 * self._timeout_us, deposed)
            if deposed():
                raise deadlines.missed(Expected.STABLE_LEADER, [leader, lost], since_us, None)

    def lose_both(self, leader: SimulatedNode) -> Steps:
        """A follower falls behind, and returns just when the leader is lost."""
        if dispensable := self._dispensable(leader):
            lost = self._rng.choice(dispensable)
            self._liveness.inject(self._rng.choice((DOWN, CUT_OFF)), [lost])
            yield from self._get_ahead(leader)
            self._liveness.heal([lost])
            yield from self._world.until(self._world.now)  # it boots
        yield from self.lose_leader(leader, DOWN)

    def restart_all(self, leader: SimulatedNode) -> Steps:
        """All members restart at once, and must elect a leader in time."""
        world, members, voters = self._world, self._operator.wanted_nodes, self._voters
        if self._rng.random() < 0.5:
            yield from self._get_ahead(leader)
        self._liveness.inject(DOWN, members)
        self._liveness.heal(members)
        self._checks[Check.TIMELY_ELECTION] = None
        yield from self._deadlines.expect(Expected.LEADER, voters, world.now, lambda: world.leader() in voters)
        yield from self._ask(members)

    def stop_clocks(self, leader: SimulatedNode, *, changes: bool = False) -> Steps:
        """No timer fires, and no message is lost or overtaken. Requests must end all the same."""
        world, operator = self._world, self._operator
        if not self._tests(Check.NO_TIMERS):
            return
        world.network.keep_order()
        yield from world.until(world.now + self._timeout_us)  # timers repair what was overtaken before
        world.set_clocks(stopped=True)
        for f in self._rng.sample(("read", "write"), 2):
            yield from self._ask(operator.wanted_nodes, f)
        if changes:
            operator.rearrange(self._rng)
            yield from self._deadlines.expect_replies()
        world.set_clocks(stopped=False)
        world.network.allow_overtaking(world.settings.network_ms)

    def transfer_anywhere(self, leader: SimulatedNode) -> Steps:
        """Let the leader choose its successor."""
        world, operator, term = self._world, self._operator, leader.state.term
        others = [node for node in self._voters if node is not leader]
        if not others:
            self._checks.setdefault(Check.TRANSFER_ANYWHERE, Obstacle.TOO_FEW)
        if not others or not self._tests(Check.TRANSFER_ANYWHERE):
            return
        operator.request("transfer", None)
        id = operator.last_id

        def ended() -> bool:
            return id in operator.refused or any(n.role == "leader" and n.state.term == term + 1 for n in others)

        yield from self._deadlines.expect(Expected.TRANSFER_ANYWHERE, [leader], world.now, ended, bound="transfer")
        yield from self._ask(operator.wanted_nodes)

    def transfer(self, leader: SimulatedNode) -> Steps:
        """Ask for a transfer to any member, also to a learner or to the leader itself."""
        world, operator, members = self._world, self._operator, self._operator.wanted_nodes
        target, since_us = self._rng.choice(members), world.now
        operator.request("transfer", target.number)
        id = operator.last_id
        if self._rng.random() < 0.5:
            self._send(members)

        def ended() -> bool:
            return target.role == "leader" or id in operator.refused

        if target is not leader and target in self._voters and self._tests(Check.TRANSFER):
            yield from self._deadlines.expect(Expected.TRANSFER, [target], since_us, ended)
        else:
            yield from self._deadlines.wait(since_us + self._timeout_us, ended)
        yield from self._ask(members)

    def fail_transfer(self, leader: SimulatedNode) -> Steps:
        """Ask for a transfer to a member that is cut off. The others must serve again without it."""
        if dispensable := self._dispensable(leader):
            lost = self._rng.choice(dispensable)
            present = [node for node in self._operator.wanted_nodes if node is not lost]
            self._liveness.inject(CUT_OFF, [lost])
            if self._rng.random() < 0.5:
                yield from self._ask([leader], "write")
            self._operator.request("transfer", lost.number)
            yield from self._liveness.check_service([node for node in self._voters if node in present], present)
            self._liveness.heal([lost])

    def snapshot(self, leader: SimulatedNode) -> Steps:
        """Ask each member for a snapshot, beside other requests."""
        for node in self._operator.wanted_nodes:
            self._operator.request("snapshot", None, node)
        yield from self._ask(self._operator.wanted_nodes)

    def change_members(self, leader: SimulatedNode, how: str | None = None) -> Steps:
        """Ask for a random configuration. With `how`, a member is lost for a while in the middle of the change."""
        world, operator, before = self._world, self._operator, self._operator.wanted_nodes
        operator.reconfigure(self._rng)
        yield from self._pause_briefly()
        if how is None:
            self._send(before)
        else:
            lost = self._rng.choice(before)
            self._liveness.inject(how, [lost])
            yield from self._get_ahead(leader)
            yield from world.until(world.now + int(self._rng.uniform(0, 2) * self._timeout_us))
            self._liveness.heal([lost])
        yield from self._deadlines.expect_confirmation()
        yield from self._deadlines.expect_replies(after="catch-up", nodes=operator.wanted_nodes)

    def change_under_load(self, leader: SimulatedNode) -> Steps:
        """Ask for some of the members, down to one, with requests open at every step."""
        operator, deadlines, f = self._operator, self._deadlines, self._rng.choice(("read", "read", "write"))
        operator.rearrange(self._rng)
        for _ in range(MAX_STREAMS):
            yield from self._stream(operator.wanted_nodes, f)
            yield from deadlines.expect_replies(after="catch-up", nodes=operator.wanted_nodes)
            yield from deadlines.wait(deadlines.requests.calm_us, lambda: operator.settled)
            if operator.settled:
                return
            operator.send_members()

    def remove_lost(self, leader: SimulatedNode) -> Steps:
        """Remove a member that is out of service. It returns without knowing that."""
        world, term, since_us = self._world, leader.state.term, self._world.now
        if dispensable := self._dispensable(leader):
            lost = self._rng.choice(dispensable)
            self._liveness.inject(self._rng.choice((DOWN, CUT_OFF)), [lost])
            self._operator.leave_out(lost)
            yield from self._deadlines.expect_confirmation()
            yield from world.until(world.now + int(self._rng.uniform(0, 2) * self._timeout_us))
            self._liveness.heal([lost])
            yield from self._expect_stable(leader, term, lost, since_us)

    def move(self, leader: SimulatedNode) -> Steps:
        """Restart a member with a new address."""
        if self._world.settings.addresses and (dispensable := self._dispensable(leader)):
            self._operator.move(self._rng.choice(dispensable))
            yield from self._deadlines.expect_confirmation()


@dataclass(frozen=True, slots=True)
class Drill:
    """One kind of drill."""

    action: Callable[[Drills, SimulatedNode], Steps]
    faults: tuple[str, ...]
    """A generated run has it only if it may have all these faults."""
    promise: Check | None = None
    """And only if its core makes this promise."""


DRILLS: Mapping[str, Drill] = {
    "kill-leader": Drill(partial(Drills.lose_leader, how=DOWN), ("kill",)),
    "isolate-leader": Drill(partial(Drills.lose_leader, how=CUT_OFF), ("partition",)),
    "kill-follower": Drill(partial(Drills.lose_follower, how=DOWN), ("kill",)),
    "isolate-follower": Drill(partial(Drills.lose_follower, how=CUT_OFF), ("partition",)),
    "transfer": Drill(Drills.transfer, ("transfer-leader",)),
    "failing-transfer": Drill(Drills.fail_transfer, ("transfer-leader", "partition")),
    "snapshot": Drill(Drills.snapshot, ("snapshot",)),
    "change": Drill(Drills.change_members, ("remove-member",)),
    "kill-in-change": Drill(partial(Drills.change_members, how=DOWN), ("remove-member", "kill")),
    "isolate-in-change": Drill(partial(Drills.change_members, how=CUT_OFF), ("remove-member", "partition")),
    "busy-change": Drill(Drills.change_under_load, ("remove-member",)),
    "remove-lost": Drill(Drills.remove_lost, ("remove-member", "kill", "partition")),
    "stale-election": Drill(Drills.lose_both, ("kill", "partition")),
    "restart-all": Drill(Drills.restart_all, ("kill",)),
    "transfer-anywhere": Drill(Drills.transfer_anywhere, ("transfer-leader",), Check.TRANSFER_ANYWHERE),
    "stopped-clocks": Drill(Drills.stop_clocks, ("time-rate",), Check.NO_TIMERS),
    "stopped-clocks-change": Drill(
        partial(Drills.stop_clocks, changes=True), ("time-rate", "remove-member"), Check.NO_TIMERS
    ),
    "move": Drill(Drills.move, ("remove-member", "kill")),
}
