"""What each node has done with one kind of request so far: with writes, or with reads. No error text is read."""

import threading
from collections import Counter
from collections.abc import Collection

from capsize.history.operation import Invocation, Outcome

MIN_TURNS = 5
"""Followers serve if a node has taken so many turns with others. Quick changes of the leader may look like fewer.

One turn is enough as long as no node has refused anything.
"""
MIN_SERVED = 20
"""The number of successes that show that only leaders serve."""
MAX_KEYS = 10_000


class Tally:
    """Safe from any thread. `max_pause_ns`: a longer time without a success interrupts the cluster's service."""

    def __init__(self, max_pause_ns: int) -> None:
        self.served_ns: dict[str, int] = {}
        """When each node last served."""
        self.failed_ns: dict[str, int] = {}
        """When a request to each node last did not succeed."""
        self.not_leader_ns: dict[str, int] = {}
        """When each node last answered that it does not lead."""
        self.serving_since_ns = 0
        """Since when requests have succeeded without a long pause."""
        self.last_served_ns = 0
        self.unserved_since_ns: int | None = None
        """When the first request of the workload failed after the last success; None if none did."""
        self.last_request: Invocation | None = None
        """The last request of the workload that succeeded."""
        self.followers_serve = False
        self._was_interrupted = False
        """Whether a request has failed since the first success."""
        self._max_pause_ns = max_pause_ns
        self._lock = threading.Lock()
        self._counts = Counter[str]()
        self._last_node = self._last_leader = ""
        self._last_of_key: dict[str, str] = {}
        self._streaks: dict[str, set[str]] = {}
        """The keys that each node has served since its last failure."""
        self._turns = Counter[str]()

    def add(
        self, node: str, outcome: Outcome, now_ns: int, op: Invocation | None, *, not_leader: bool, leads: bool = False
    ) -> None:
        """Count a completed request; `op` is None for a probe. `leads`: the node's last polled role is leader."""
        with self._lock:
            if outcome != "ok":
                self.failed_ns[node] = now_ns
                if op is not None and self.unserved_since_ns is None:
                    self.unserved_since_ns = now_ns
                self._was_interrupted |= bool(self.served_ns)
                if not_leader:
                    self.not_leader_ns[node] = now_ns
                self._streaks.pop(node, None)
                self._turns[node] = 0
                return
            if now_ns - self.last_served_ns > self._max_pause_ns:
                self.serving_since_ns = now_ns
            self.served_ns[node], self.last_served_ns = now_ns, max(now_ns, self.last_served_ns)
            self.unserved_since_ns = None
            self._counts["ok"] += 1
            self._counts["switches"] += node != self._last_node
            if leads:
                if self._last_leader not in ("", node):  # a scenario asks only leaders, so no refusal shows the change
                    self._streaks.clear()
                self._last_leader = node
            if op is not None:
                self.last_request = op
                if not self.followers_serve:
                    self._count_turn(node, repr(op.key))
            self._last_node = node

    def _count_turn(self, node: str, key: str) -> None:
        """Note whether the node serves a key before and after another node, and has refused nothing in between.

        Where only a leader serves, or one leader for each key, a node refuses requests while the other one leads.
        """
        if len(self._last_of_key) > MAX_KEYS:
            self._last_of_key.clear()
            self._streaks.clear()
        streak = self._streaks.setdefault(node, set())
        if key in streak and node not in (self._last_of_key[key], self._last_node):
            self._turns[node] += 1
            self.followers_serve = self._turns[node] >= (MIN_TURNS if self._was_interrupted else 1)
        streak.add(key)
        self._last_of_key[key] = node

    @property
    def only_leaders_serve(self) -> bool:
        """Whether many requests succeeded, and nearly all at one node at a time."""
        return self._counts["ok"] >= MIN_SERVED and self._counts["switches"] < self._counts["ok"] / 4

    def last_served_by_ns(self, nodes: Collection[str]) -> int:
        """Return when one of these nodes last served; 0 if none did."""
        return max((self.served_ns.get(node, 0) for node in nodes), default=0)

    def last_asked_ns(self, nodes: Collection[str]) -> int:
        """Return when a request to one of these nodes last ended, in any way; 0 if none did."""
        return max([self.last_served_by_ns(nodes), *(self.failed_ns.get(node, 0) for node in nodes)])

    def has_served_as_follower(self, node: str) -> bool:
        """Return whether the node has served, in a system whose nodes serve side by side."""
        return self.followers_serve and node in self.served_ns

    def owes(self, node: str) -> bool:
        """Return whether the node must serve while another node does."""
        last_ns = max(self.served_ns.get(node, 0), self.failed_ns.get(node, 0))
        return self.has_served_as_follower(node) and self.not_leader_ns.get(node) != last_ns

    def is_failing(self, node: str) -> bool:
        """Return whether the node's last request did not succeed."""
        return self.failed_ns.get(node, -1) > self.served_ns.get(node, -1)
