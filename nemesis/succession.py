"""Faults that are meant to replace a leader, and the wait for its successor.

Service does not show that an election took place: writes may go on through other groups, or without Raft.
"""

from collections.abc import Collection

from capsize.history.clock import Clock
from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.trigger import ANSWER_S

POLL_NS = 100_000_000


def replaces_leader(fault: Fault) -> bool:
    """Return whether the fault kills, pauses or cuts off the leader, and leaves a majority to elect another."""
    if isinstance(fault, Partition) and fault.shape != "isolate":
        return False
    return fault.target in ("leader", "leader-minority") and fault_facts(fault.word).state in ("down", "paused", "cut")


class Succession:
    """The election among the nodes that a fault has left. Its time counts from the first question."""

    def __init__(self, admin: ClusterAdmin, clock: Clock, gone: Collection[str]) -> None:
        self._admin, self._clock, self._gone = admin, clock, gone
        self._end_ns: int | None = None
        self._next_poll_ns = 0
        self._is_elected = False

    def is_over(self) -> bool:
        """Return whether another node leads, or the system's `election_s` has passed."""
        now_ns = self._clock.now_ns()
        if self._end_ns is None:
            self._end_ns = now_ns + int(self._admin.system.election_s * 1e9)
        if not self._is_elected and self._next_poll_ns <= now_ns < self._end_ns:
            self._next_poll_ns = now_ns + POLL_NS
            statuses = self._admin.statuses(ANSWER_S, without=self._gone)
            self._is_elected = any(status.role == "leader" for status in statuses.values())
        return self._is_elected or now_ns >= self._end_ns
