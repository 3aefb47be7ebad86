"""The operator of a simulated cluster: orders snapshots, transfers and changes of members, and notes their results.

A change of members has landed when a core replied `ok` to a list that has it. With `fresh_numbers`, a removed member
never returns: a new node takes its place, and the old one runs on until all faults are healed.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.simulator.node import SimulatedNode
    from capsize.simulator.run import Run

ORDERS = ("members", "snapshot", "transfer")
ORDER_US = 200_000
"""How often an order to a leader is repeated."""
REPEATS = 5
MAX_NEW = 5
"""So many members of a run are replaced at most: all the old ones go on running, and would thin out the faults."""
LINGER_US = 1_000_000
"""How long a removed node runs on in a healed cluster: the others may need it until they know of its removal."""


@dataclass(slots=True)
class Change:
    """A node that is to join or to leave, until a core confirms that."""

    fault: int
    node: int
    joins: bool
    orders: set[str] = field(default_factory=set[str])
    """The orders that asked for it, and were not refused."""


class Operator:
    """Sends orders; `members` are the voters that it wants, `confirmed` those that a core confirmed last."""

    def __init__(self, run: Run) -> None:
        self._run, self._fresh = run, run.settings.fresh_numbers
        self.members = set(range(1, (run.settings.voters or run.settings.nodes) + 1))
        self.confirmed = set(self.members)
        self._open: dict[str, tuple[str, Any]] = {}
        """The orders without an answer, by their ids."""
        self._changes: list[Change] = []
        self._leaving: list[SimulatedNode] = []
        """With fresh numbers: the nodes that were ordered out and still run."""
        self._vacant = self._orders = 0
        self.settled = True
        """Whether the last list of members was confirmed."""
        self._insisting = False

    def order(self, f: str, value: Any, name: str | None = None) -> None:
        """Send an order to a node, or to the leader, if the core knows such orders."""
        run = self._run
        name = name or run.nemesis.leader()[0]
        if name is None or f not in run.about.requests:
            return
        self._orders += 1
        node, id = run.nodes[int(name[1:])], f"order.{self._orders}"
        run.after(0, lambda _: run.offer(node, ("request", id, f, "", value)) if node.up else None)
        self._open[id] = f, value
        run.successes.asked(f)
        if f == "members":
            run.nemesis.lines.members_asked(id, value)
            for change in self._changes:
                if (change.node in value) == change.joins:
                    change.orders.add(id)

    def answered(self, id: str, outcome: str, result: Any = None) -> None:
        """Take a core's reply, if it is one to an order."""
        if id not in self._open:
            return
        run, (f, value) = self._run, self._open.pop(id)
        run.nemesis.lines.answered(id, outcome)
        if f != "members" or outcome != "ok":
            run.successes.answered(f, outcome, result)
            for change in self._changes if outcome == "fail" else ():
                change.orders.discard(id)
            return
        if self.confirmed != set(value):  # to confirm the members that are there already is no success
            run.successes.answered(f, outcome)
        self.confirmed, self.settled = set(value), self.members == set(value)
        for change in [change for change in self._changes if id in change.orders]:
            self._changes.remove(change)
            run.nemesis.landed += run.nemesis.lines.probed(change.fault, landed=True)
        if run.nemesis.ended:
            self._retire()

    # -- members -----------------------------------------------------------------------------------------------------
    def add(self, node: SimulatedNode, fault: int) -> None:
        """Let a node join that was no member at the beginning; `fault` is its number in the history."""
        self.members.add(node.number)
        self._changes.append(Change(fault, node.number, joins=True))
        self._ask(REPEATS)

    def remove(self, node: SimulatedNode, fault: int) -> bool:
        """Order a member out. Return False if it is none, or if too few would be left."""
        size = self._run.settings.nodes
        if (size - len(self.members) + 1) * 2 >= size:
            return False
        member = node.number in self.members
        if self._fresh:
            if not member or len(self._run.nodes) + self._vacant >= size + MAX_NEW:
                return False
            self._vacant += 1
            self._leaving.append(node)
        if member:
            self.members.remove(node.number)
            self._changes.append(Change(fault, node.number, joins=False))
        self._ask(0)
        return member

    def bring_back(self, node: SimulatedNode, *, removed: bool) -> None:
        """Undo `remove`, which returned `removed`: the node returns, or a new one takes its place."""
        if not self._fresh:
            self.members.add(node.number)
            self._ask(0)
        elif removed and self._vacant:
            self._fill()
            self._ask(0)

    def _fill(self) -> None:
        self._vacant -= 1
        self.members.add(self._run.new_node().number)

    def complete(self) -> None:
        """Ask for a cluster of the whole size, as all faults are healed."""
        size = self._run.settings.nodes
        if not self._run.played and len(self.members) < size:  # a script leaves its members as they are
            while self._vacant:
                self._fill()
            self.members.update(set(range(1, size + 1)).difference(node.number for node in self._leaving))
            self._ask(REPEATS)
        self._retire()

    def confirm(self) -> None:
        """Ask for the wanted members once more; `settled` is True when the leader has confirmed them."""
        self._ask(0)

    def try_again(self, f: str, nth: int) -> None:
        """Order something simple of this kind: for `members` the wanted ones, or else one follower fewer."""
        leader = self._run.nemesis.leader()[0]
        followers = sorted(number for number in self.members if f"n{number}" != leader)
        if f == "snapshot":
            self.order(f, None)
        elif f == "transfer" and followers and self.members == self.confirmed:
            self.order(f, followers[nth % len(followers)])
        elif f == "members" and leader is not None:
            if self.members == self.confirmed and followers:
                self.members.remove(followers[-1])
            if self.members != self.confirmed:
                self.order(f, sorted(self.members))

    def _ask(self, repeats: int) -> None:
        """Ask the leader for the members, again and again: an order may be lost."""
        self.settled = False
        self.order("members", sorted(self.members))
        if self._fresh and not self._insisting:  # a removed node must go at last, as it disturbs the others
            self._insisting = True
            self._run.after(ORDER_US, self._insist)
        elif repeats and not self._fresh:
            self._run.after(ORDER_US, self._ask, repeats - 1)

    def _insist(self, _: object) -> None:
        self._insisting = False
        if not self.settled:
            self._ask(0)

    def _retire(self) -> None:
        """Shut down, soon, the nodes whose removal is confirmed."""
        waiting = {change.node for change in self._changes if not change.joins}
        for node in [node for node in self._leaving if node.number not in waiting and not node.gone]:
            self._run.after(LINGER_US, self._run.retire, node)

    def end(self) -> None:
        """Note the changes that certainly did not happen. One without an answer remains "not proven"."""
        for change in self._changes:
            if not change.orders:
                self._run.nemesis.lines.probed(change.fault, landed=False, why="no leader accepted the change")
