"""Follows each request until its node replies, also after the client gave up, and knows which ones a core may drop."""

from dataclasses import dataclass

from capsize.nemesis.faults.rare import Rare
from capsize.simulator.drivers.guarantees import Circumstance, Guarantees
from capsize.simulator.nemesis.admin import Operator
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World

FAULT = "fault"
"""The circumstance of a request that a fault may have touched."""
TRANSFER_TIMEOUTS = 2


@dataclass(frozen=True, slots=True)
class OpenRequest:
    """A request without a reply."""

    id: str
    f: str
    node: SimulatedNode
    sent_us: int
    circumstances: set[str]


class OpenRequests:
    """`owed` has the requests that still need a reply. A request leaves it as soon as a circumstance excuses it."""

    def __init__(self, world: World, operator: Operator, guarantees: Guarantees, *, despite_faults: bool) -> None:
        self._world, self._operator, self._timeout_us = world, operator, guarantees.election_timeout_us
        self._despite_faults = despite_faults
        self.owed: dict[tuple[int, str], OpenRequest] = {}
        """By node and id, the oldest first."""
        self.answered = 0
        """The number of requests that needed their reply, and got it."""
        settings = world.settings
        self.faulty = bool(settings.schedule.steps or settings.echoes or settings.disturbed)
        """Whether faults may touch any request now."""
        self._excuses: dict[str, set[str]] = {
            f: set() if despite_faults else {FAULT, Circumstance.REMOVED} for f in world.about.requests
        }
        for drop in guarantees.drops:
            if settings.ever_has(drop.settings):
                for f in self._excuses.keys() & drop.requests:
                    self._excuses[f].update(drop.when)
        self._until_us: dict[str, int] = {}
        """When each circumstance of the whole cluster ends."""
        self._informed_us: dict[int, int] = {}
        """When each node must know its leader, if it does not report one."""
        self._elected_with: dict[int, int | None] = {}
        """The commit index of each node when it last became the leader."""

    @property
    def calm_us(self) -> int:
        """When the last election, transfer and change of members stop excusing requests."""
        return max(self._until_us.values(), default=0)

    def on_healed(self) -> None:
        """Note that all faults have ended. A rare answer may have begun something that lasts, such as a transfer."""
        self.faulty = False
        if any(isinstance(step.fault, Rare) for step in self._world.settings.schedule.steps):
            self._until_us[FAULT] = self._world.now + TRANSFER_TIMEOUTS * self._timeout_us

    def on_request(self, node: SimulatedNode, id: str, f: str) -> None:
        """Follow a request that reaches a running node."""
        circumstances = None if self.faulty and not self._despite_faults else self._circumstances(node, f)
        if f == "transfer":
            self._begin(Circumstance.TRANSFER, TRANSFER_TIMEOUTS)
        elif f == "members":
            self._begin(Circumstance.MEMBERS, 1)
            if len(self._operator.members) == 1:
                self._mark(Circumstance.ONE_VOTER)
            for other in self._world.nodes.values():
                if not self._operator.is_member(other.number):
                    self._mark(Circumstance.REMOVED, other)
        if circumstances is not None and circumstances.isdisjoint(self._excuses[f]):
            self.owed[node.number, id] = OpenRequest(id, f, node, self._world.now, circumstances)

    def _circumstances(self, node: SimulatedNode, f: str) -> set[str]:
        operator, now = self._operator, self._world.now
        holds: dict[str, bool] = {
            Circumstance.ALWAYS: True,
            FAULT: self.faulty or operator.moving,
            Circumstance.ELECTION: not self._knows_leader(node),
            Circumstance.NEW_LEADER: self._leader_has_not_committed(),
            Circumstance.FOLLOWER: node.role != "leader",
            Circumstance.LEARNER: node.role == "learner" or node.number not in operator.members & operator.confirmed,
            Circumstance.MEMBERS: operator.attempts > 1 if f == "members" else not operator.settled,
            Circumstance.REMOVED: not operator.is_member(node.number),
            Circumstance.ONE_VOTER: len(operator.members) == 1 and not operator.settled,
            Circumstance.STOPPED_CLOCKS: self._world.clocks_stopped,
        }
        lasting = {name for name, end_us in self._until_us.items() if now < end_us}
        return lasting.union(name for name, is_so in holds.items() if is_so)

    def _knows_leader(self, node: SimulatedNode) -> bool:
        leader = self._world.leader()
        if leader is None or any(self._world.nodes[n].state.term > leader.state.term for n in self._operator.confirmed):
            return False
        if node is leader:
            return True
        if node.state.term != leader.state.term or node.role not in ("follower", "learner"):
            return False
        if "leader" in node.reported:
            return bool(node.reported["leader"] == leader.number)
        return all(self._world.now >= self._informed_us.get(each.number, 0) for each in (node, leader))

    def _leader_has_not_committed(self) -> bool:
        """Whether the leader still reports the commit index of its election. Faults can make that last long."""
        leader = self._world.leader()
        return (
            leader is not None and leader.commit is not None and leader.commit == self._elected_with.get(leader.number)
        )

    def on_reply(self, node: SimulatedNode, id: str) -> None:
        """End a request."""
        if self.owed.pop((node.number, id), None) is not None:
            self.answered += 1

    def on_role_changed(self, node: SimulatedNode, old_role: str | None) -> None:
        """Note a node's new role or term."""
        self._informed_us[node.number] = self._world.now + self._timeout_us
        self._mark(Circumstance.ELECTION, None if "leader" in (node.role, old_role) else node)
        if node.role == "leader":
            self._elected_with[node.number] = node.commit
            self._begin(Circumstance.NEW_LEADER, 1)

    def on_restored(self, node: SimulatedNode) -> None:
        """Note that a snapshot replaced entries that the node may have waited for."""
        self._mark(Circumstance.SNAPSHOT, node)

    def on_outage(self) -> None:
        """Note that a link was cut or healed, or that a node stopped or booted."""
        self.owed = {key: request for key, request in self.owed.items() if request.node.up}
        self._mark(FAULT)

    def _begin(self, circumstance: str, timeouts: int) -> None:
        self._until_us[circumstance] = self._world.now + timeouts * self._timeout_us
        self._mark(circumstance)

    def _mark(self, circumstance: str, node: SimulatedNode | None = None) -> None:
        """Add a circumstance to the requests of one node, or of all."""
        for key, request in list(self.owed.items()):
            if node is None or request.node is node:
                request.circumstances.add(circumstance)
                if circumstance in self._excuses[request.f]:
                    del self.owed[key]
