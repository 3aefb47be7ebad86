"""The promises that hold at every moment, also under faults (docs/reference/driver-protocol.md)."""

from collections import deque
from collections.abc import Collection, Sequence
from typing import Any

from capsize.analysis.simulation.facts import STANDING, BrokenRule, Check, Obstacle
from capsize.errors import AdapterError
from capsize.simulator.members import Configuration
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World

Position = tuple[int, int]
"""The term and the index of an entry."""


class StandingPromises:
    """Watches the nodes of one run. A broken promise ends the run as a violation with its name."""

    def __init__(self, world: World, promised: Collection[str], checks: dict[str, str | None]) -> None:
        self._world, self._checks = world, checks
        self._promised = {name for name in STANDING if name in promised}
        checks.update(dict.fromkeys(sorted(self._promised), Obstacle.NO_FACTS))
        self._durable: dict[int, Position] = {}
        """By node, the latest entry that was ever durable there. A committed entry is never removed."""
        self._written: dict[int, deque[tuple[int, Position]]] = {}
        """By node, the later entries, each with the number of its write."""

    def _judges(self, promise: Check, node: SimulatedNode) -> bool:
        """Return whether to check a promise now, and count it if so. A preempted node may report stale facts."""
        if promise not in self._promised or node.configuration is None or self._world.now <= node.preempted_until_us:
            return False
        self._checks[promise] = None
        return True

    def _fail(self, node: SimulatedNode, promise: Check, sentence: str) -> None:
        self._world.violate(node, BrokenRule(node.name, self._world.now, str(promise), sentence, ""))

    def on_role_changed(self, node: SimulatedNode) -> None:
        """Check that a node which begins an election is a voter. Raises Violated."""
        campaigns = node.role in ("pre-candidate", "candidate")
        if campaigns and self._judges(Check.VOTERS_CAMPAIGN, node) and not _is_voter(node.number, node.configuration):
            self._fail(node, Check.VOTERS_CAMPAIGN, "It began an election, but is no voter in its own configuration.")

    def on_vote(self, node: SimulatedNode, voter: int, candidate: int) -> None:
        """Check that a node which knows members votes for one of its voters. Raises Violated."""
        members = node.configuration
        if voter != node.number or candidate == voter or members is None or not members.voters:
            return
        if self._judges(Check.VOTES_FOR_VOTERS, node) and not _is_voter(candidate, members):
            self._fail(
                node, Check.VOTES_FOR_VOTERS, f"It voted for n{candidate}, which is no voter in its configuration."
            )

    def on_logged(self, node: SimulatedNode, step: Sequence[Any]) -> None:
        """Take a core's ["logged", index, term], which comes before the write of that entry. Raises AdapterError.

        After the write, a crash between the two steps would hide an entry that survives.
        """
        if len(step) != 3 or type(step[1]) is not int or type(step[2]) is not int:
            raise AdapterError(f'expected ["logged", index, term] with two numbers; got {step!r:.200}')
        self._written.setdefault(node.number, deque()).append((node.disk.written + 1, (step[2], step[1])))

    def on_committed(self, leader: SimulatedNode, configurations: Sequence[Configuration]) -> None:
        """Check a leader's new commit index against each configuration that it may have used. Raises Violated."""
        if not self._written or not self._judges(Check.DURABLE_COMMITS, leader):
            return
        entry = leader.state.term, leader.commit or 0
        holders = {number for number in self._written if self._durable_entry(number) >= entry}
        if not any(members.has_majority(holders) for members in configurations):
            names = ", ".join(f"n{number}" for number in sorted(holders)) or "no node"
            sentence = f"It committed entry {entry[1]} in term {entry[0]} without a majority: {names} had synced that."
            self._fail(leader, Check.DURABLE_COMMITS, sentence)

    def _durable_entry(self, number: int) -> Position:
        """Return the latest entry that a sync has reached. One that a crash has lost counts, too, which is lenient."""
        written, synced = self._written[number], self._world.nodes[number].disk.synced
        latest = self._durable.get(number, (0, 0))
        while written and written[0][0] <= synced:
            latest = self._durable[number] = max(latest, written.popleft()[1])
        return latest


def _is_voter(number: int, members: Configuration | None) -> bool:
    return members is not None and (number in members.voters or number in members.outgoing)
