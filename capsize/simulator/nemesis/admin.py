"""The operator of a simulated cluster: requests snapshots, transfers and changes of members, and records the results.

A request has landed when a core replied `ok`; a change of members, to a list that includes it. With `fresh_numbers`, a
removed member never returns: a new node replaces it, and the old one keeps running until all faults are healed.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from capsize.simulator.checks.successes import Successes
from capsize.simulator.drivers.core import MAX_NODES
from capsize.simulator.members import Configuration
from capsize.simulator.nemesis.log import NemesisLog
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World

ADMIN_REQUESTS = ("members", "snapshot", "transfer")
REPEAT_INTERVAL_US = 200_000
REPEATS = 5
MAX_REPLACED = 5
"""Replaced members of one run. They keep running, so more of them would thin out the faults."""
LINGER_US = 1_000_000
"""How long a removed node keeps running in a healed cluster: the others may need it until they know of its removal."""


@dataclass(slots=True)
class Change:
    """A node that is to join or to leave, until a core confirms that."""

    fault: int
    node: int
    joins: bool
    learner: bool = False
    """Whether it joins the learners."""
    requests: set[str] = field(default_factory=set[str])
    """The requests that asked for it, and were not refused."""


class Operator:
    """Sends admin requests. `members` are the voters that it wants, `confirmed` those that a core confirmed last."""

    def __init__(self, world: World, log: NemesisLog, successes: Successes) -> None:
        self._world, self._log, self._successes = world, log, successes
        self._fresh_numbers = world.settings.fresh_numbers
        self.members = set(range(1, world.settings.initial_voters + 1))
        self.confirmed = set(self.members)
        self.learners: set[int] = set()
        self._confirmed_learners: set[int] = set()
        self._certain = set(self.members)
        """The confirmed voters and learners that no later request has left out."""
        self.moving = False
        """Whether a node has a new address that no leader has confirmed."""
        self.attempts = 0
        """The number of requests for members since the wanted ones were last confirmed."""
        self.refused: set[str] = set()
        """The ids of the requests that failed."""
        self.settled = True
        """Whether the last list of members was confirmed."""
        self.landed = 0
        """The number of faults that a core confirmed."""
        self.on_landed: dict[int, Callable[[], object]] = {}
        """By fault, what to call when a core confirms it."""
        self._faults: dict[str, int] = {}
        """By id, the fault of each snapshot and transfer without a reply."""
        self._open: dict[str, tuple[str, Any]] = {}
        """By id, the type and value of each request without a reply."""
        self._changes: list[Change] = []
        self._leaving: list[SimulatedNode] = []
        """With fresh numbers: the nodes whose removal was requested."""
        self._vacancies = self._requests = 0
        self._repeating = self._retiring = False

    @property
    def wanted(self) -> Configuration:
        """The voters and learners that it wants."""
        return Configuration(frozenset(self.members), frozenset(self.learners))

    @property
    def wanted_nodes(self) -> list[SimulatedNode]:
        """The nodes of `wanted`."""
        return [self._world.nodes[number] for number in sorted(self.members | self.learners)]

    @property
    def last_id(self) -> str:
        """The id of the latest request."""
        return f"order.{self._requests}"

    def is_member(self, number: int) -> bool:
        """Return whether a node is a voter or a learner: confirmed, and wanted ever since."""
        return number in self._certain and (number in self.members or number in self.learners)

    def request(self, f: str, value: Any, node: SimulatedNode | None = None, *, fault: int | None = None) -> bool:
        """Send a request to a node, by default to the leader; return whether that runs and supports the type.

        The reply decides whether `fault` has landed.
        """
        world = self._world
        receiver = node or world.leader()
        if receiver is None or f not in world.about.requests:
            return False
        self._requests += 1
        id = self.last_id
        world.after(0, lambda _: world.request(receiver, id, f, "", value) if receiver.up else None)
        self._open[id] = f, value
        self._successes.tries[f] += 1
        if f == "members":
            voters, learners = _voters_and_learners(value)
            self.attempts += 1
            self._certain &= {*voters, *learners}
            self._log.record_members_request(id, voters)
            for change in self._changes:
                if (change.node in (learners if change.learner else voters)) == change.joins:
                    change.requests.add(id)
        if fault is not None and receiver.up:
            self._faults[id] = fault
        return receiver.up

    def on_reply(self, id: str, outcome: str, result: Any = None) -> None:
        """Handle a core's reply, if it belongs to an admin request."""
        if id not in self._open:
            return
        f, value = self._open.pop(id)
        self._log.record_members_reply(id, outcome)
        if f == "members" and outcome == "ok":
            self._on_members_confirmed(id, value)
            return
        self._successes.count_reply(f, outcome, result)
        fault = self._faults.pop(id, None)
        if fault is not None and outcome == "ok":
            self.confirm(fault)
        elif fault is not None and outcome == "fail" and fault not in self._faults.values():
            self._log.record_probe(fault, landed=False, why=f"the core refused it: {result}")
        if outcome == "fail":
            self.refused.add(id)
            for change in self._changes:
                change.requests.discard(id)

    def confirm(self, fault: int) -> None:
        """Record that a core has executed a fault."""
        if self._log.record_probe(fault, landed=True):
            self.landed += 1
            if fault in self.on_landed:
                self.on_landed.pop(fault)()

    def _on_members_confirmed(self, id: str, value: Any) -> None:
        members, learners = map(set, _voters_and_learners(value))
        if (members, learners) != (self.confirmed, self._confirmed_learners):  # to change nothing is no success
            self._successes.count_reply("members", "ok")
        self.confirmed, self._confirmed_learners, self.settled = members, learners, value == self._members_value()
        if self.settled:
            self.moving, self.attempts, self._certain = False, 0, members | learners
        for change in [change for change in self._changes if id in change.requests]:
            self._changes.remove(change)
            self.confirm(change.fault)
        if self._retiring:
            self._retire_removed()

    # -- members -----------------------------------------------------------------------------------------------------
    def add(self, node: SimulatedNode, fault: int, *, as_learner: bool = False) -> None:
        """Let a node join that is not an initial member; `fault` is the number of this change in the history."""
        as_learner = as_learner and node.number not in self.members
        (self.learners if as_learner else self.members).add(node.number)
        self._changes.append(Change(fault, node.number, joins=True, learner=as_learner))
        self.request_members(REPEATS)

    def demote(self, node: SimulatedNode, fault: int) -> bool:
        """Request that a voter becomes a learner. Return False if it is no voter, or the only one."""
        if node.number not in self.members or len(self.members) == 1:
            return False
        self.members.remove(node.number)
        self.add(node, fault, as_learner=True)
        return True

    def promote(self, node: SimulatedNode) -> None:
        """Request that a node becomes a voter, if it is a learner."""
        if node.number in self.learners:
            self.learners.remove(node.number)
            self.members.add(node.number)
            self.request_members(REPEATS)

    def move(self, node: SimulatedNode) -> None:
        """Restart a node with a new address. The next request for members has it."""
        node.address += MAX_NODES
        self.moving, self.settled = True, False
        self._world.stop(node)
        self._world.start(node)

    def reconfigure(self, rng: random.Random) -> None:
        """Request a random configuration of a healthy cluster. One node may join, or return; any may leave."""
        world, nodes = self._world, self.wanted_nodes
        rng.shuffle(nodes)
        nodes = nodes[: max(2, len(nodes) - rng.choice((0, 0, 1, 2)))]
        retired = [node for node in world.nodes.values() if node.gone and not self._fresh_numbers]
        if retired:
            nodes.append(rng.choice(retired))
            if world.settings.addresses:
                self.move(nodes[-1])
            world.reinstate(nodes[-1])
        elif self._fresh_numbers and len(world.nodes) < MAX_NODES - 1 and rng.random() < 0.5:
            nodes.append(world.add_node())
        self._request_as_members([node.number for node in rng.sample(nodes, len(nodes))], rng)

    def rearrange(self, rng: random.Random) -> None:
        """Request a random configuration of some of the present members, down to a single one."""
        present = [node.number for node in self.wanted_nodes]
        self._request_as_members(rng.sample(present, rng.choice((len(present), rng.randint(1, len(present))))), rng)

    def _request_as_members(self, numbers: list[int], rng: random.Random) -> None:
        voters = rng.randint(1, len(numbers)) if self._world.settings.learners else len(numbers)
        self.members, self.learners = set(numbers[:voters]), set(numbers[voters:])
        self.send_members()

    def leave_out(self, node: SimulatedNode) -> None:
        """Request the present configuration without this node."""
        self.members.discard(node.number)
        self.learners.discard(node.number)
        self.send_members()

    def remove(self, node: SimulatedNode, fault: int) -> bool:
        """Request the removal of a node. Return False if it is not a member, or if too few would be left."""
        size = self._world.settings.nodes
        if (size - len(self.members) + 1) * 2 >= size:
            return False
        is_member = node.number in self.members
        if self._fresh_numbers:
            if not is_member or len(self._world.nodes) + self._vacancies >= size + MAX_REPLACED:
                return False
            self._vacancies += 1
            self._leaving.append(node)
        if is_member:
            self.members.remove(node.number)
            self._changes.append(Change(fault, node.number, joins=False))
        self.request_members()
        return is_member

    def bring_back(self, node: SimulatedNode, *, removed: bool) -> None:
        """Undo `remove`, which returned `removed`: the node returns, or a new one replaces it."""
        if not self._fresh_numbers:
            if self._world.settings.addresses and removed and self.settled and node not in self.wanted_nodes:
                self.move(node)
            self.learners.discard(node.number)
            self.members.add(node.number)
            self.request_members()
        elif removed and self._vacancies:
            self._fill_vacancy()
            self.request_members()

    def _fill_vacancy(self) -> None:
        self._vacancies -= 1
        self.members.add(self._world.add_node().number)

    def restore_members(self) -> None:
        """Request a cluster of the full size."""
        size = self._world.settings.nodes
        if len(self.members) < size:
            self.members |= self.learners
            self.learners.clear()
            for _ in range(self._vacancies):
                self._fill_vacancy()
            self.members.update(set(range(1, size + 1)).difference(node.number for node in self._leaving))
            self.request_members(REPEATS)

    def _members_value(self) -> list[int] | dict[str, Any]:
        settings = self._world.settings
        if not settings.whole_configurations:
            return sorted(self.members)
        value: dict[str, Any] = {"voters": sorted(self.members), "learners": sorted(self.learners)}
        if settings.addresses:
            value["addresses"] = {str(node.number): node.address for node in self.wanted_nodes}
        return value

    def send_members(self) -> None:
        """Send the wanted members to the leader; `settled` becomes True when it confirms them."""
        self.settled = False
        self.request("members", self._members_value())

    def request_members(self, repeats: int = 0) -> None:
        """Send the wanted members now, and again later."""
        self.send_members()
        if self._fresh_numbers:
            if not self._repeating:  # a removed node must go eventually, as it disturbs the others
                self._repeating = True
                self._world.after(REPEAT_INTERVAL_US, self._repeat_until_settled)
        elif repeats:
            self._world.after(REPEAT_INTERVAL_US, self.request_members, repeats - 1)

    def _repeat_until_settled(self, _: object) -> None:
        self._repeating = False
        if not self.settled:
            self.request_members()

    def begin_retiring(self) -> None:
        """From now on, shut nodes down soon after their removal is confirmed."""
        self._retiring = True
        self._retire_removed()

    def _retire_removed(self) -> None:
        unconfirmed = {change.node for change in self._changes if not change.joins}
        for node in self._leaving:
            if node.number not in unconfirmed and not node.gone:
                self._world.after(LINGER_US, self._world.retire, node)

    # -- the end -----------------------------------------------------------------------------------------------------
    def retry(self, f: str, attempt: int) -> None:
        """Send a simple request of this type: for `members` the wanted ones, or else one follower fewer."""
        leader = self._world.leader_name()
        followers = sorted(number for number in self.members if f"n{number}" != leader)
        if f == "snapshot":
            self.request(f, None)
        elif f == "transfer" and followers and self.members == self.confirmed:
            self.request(f, followers[attempt % len(followers)])
        elif f == "members" and leader is not None:
            if self.members == self.confirmed and followers:
                lost = [number for number in followers if self._world.nodes[number].gone]
                self.members.remove(lost[0] if lost else followers[-1])
            if self.members != self.confirmed:
                self.request(f, self._members_value())

    def end(self) -> None:
        """Record the changes that certainly did not happen. One without a reply remains "not proven"."""
        for change in self._changes:
            if not change.requests:
                self._log.record_probe(change.fault, landed=False, why="no leader accepted the change")


def _voters_and_learners(value: Any) -> tuple[list[int], list[int]]:
    """Return them from either form of a request `members`."""
    return (value["voters"], value["learners"]) if isinstance(value, dict) else (value, [])
