"""Sees what a node does to its log and its snapshots: in its status, or on capsize's own disk."""

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.test.scenarios.control import ClusterControl, progress_of

SWITCHES = ("rename", "delete", "truncate")
USUAL_SHARE = 1 / 3
"""An operation is usual if it has come at least this often for each sync of the log."""
MIN_USUAL = 5
IDLE_PERIODS, MAX_IDLE_S = 1.25, 15.0
"""For how many periods of a suspected timer a node is watched while it is idle, and the longest such watch."""


class NodeWatch:
    """What a node has done since this watch was created. An answer is None if neither status nor disk shows it."""

    def __init__(self, session: ClusterControl, node: Node, *, asks: bool = True) -> None:
        self._session, self.node = session, node
        self._status = session.status(node) if asks else NodeStatus(node.name)
        self._counts = self._count()

    @property
    def can_tell(self) -> bool:
        """Whether this watch can detect a snapshot at all."""
        return self._status.base_index is not None or self._session.has_disk

    def _count(self) -> Counter[str]:
        return Counter(self.node.disk.counts() if self._session.has_disk else {})

    def operations(self, *, rare: bool = False) -> dict[str, int]:
        """Return how often the node has made each file operation, such as "rename snapshot.*.tmp", in their order.

        `rare` leaves out those of ordinary commands, and those of a start or an election.
        """
        counts = self._count()
        left_out = usual_operations(counts) | self._session.unrelated_operations if rare else set[str]()
        operations = {name: count for name, count in (counts - self._counts).items() if name not in left_out}
        self._session.seen_operations.update(operations)
        return operations

    def appended(self) -> bool | None:
        """Return whether its log has grown."""
        before, after = self._status.last_index, self._session.status(self.node).last_index
        if before is not None and after is not None:
            return after > before
        counts = self._count()
        writes = {f"write {kind}" for kind in log_kinds(counts)} & counts.keys()  # a mapped file has none
        return any(counts[each] > self._counts[each] for each in writes) if writes else None

    def applied(self) -> bool | None:
        """Return whether it has applied further entries."""
        before, after = progress_of(self._status), progress_of(self._session.status(self.node))
        return None if before is None or after is None else after > before

    def can_tear(self) -> bool:
        """Return whether a power loss could keep only a part of one of the node's writes now."""
        return self.node.disk.can_tear()

    def took_snapshot(self) -> bool | None:
        """Return whether it has written a snapshot, its own or a received one."""
        if self._status.base_index is not None:
            return self.evidence() is not None
        if signs := self.signs():
            return True if any(map(self._session.is_snapshot_sign.get, signs)) else None
        may_be_hidden = self._session.has_hidden_snapshots or any(
            name.startswith(SWITCHES) and name in usual_operations(self._count()) for name in self.operations()
        )
        return False if self._session.has_disk and not may_be_hidden else None

    def require_appended(self, reason: str) -> None:
        """Raise NotLanded with this reason if its log has not grown."""
        if (appended := self.appended()) is None:
            self._session.lacks("last_index")
        self._session.require(appended is not False, reason)

    def require_no_snapshot(self) -> None:
        """Raise NotLanded if a snapshot has replaced its log, and so repaired whatever was wrong with that."""
        if (took_snapshot := self.took_snapshot()) is None:
            self._session.lacks("base_index")
        reason = f"a snapshot replaced the log of {self.node.name}; let it take fewer"
        self._session.require(not took_snapshot, reason, snapshots="fewer")

    def evidence(self) -> dict[str, Any] | None:
        """Return what suggests that the node has written a snapshot; None if nothing does."""
        if (before := self._status).base_index is not None:
            status = self._session.status(self.node)
            has_grown = (status.base_index or 0) > before.base_index
            return {"base_before": before.base_index, "base_after": status.base_index} if has_grown else None
        return {"operations": signs} if (signs := self.signs()) else None

    def signs(self) -> list[str]:
        """Return the operations with which the node has made, replaced or removed a file that may be a snapshot."""
        return [name for name in self.snapshot_operations() if name.startswith(("create", *SWITCHES))]

    def snapshot_operations(self) -> list[str]:
        """Return the file operations that may belong to a snapshot: none of the log, of a vote, or of an idle node."""
        counts, before, status = self._count(), self._status, self._session.status(self.node)
        left_out = usual_operations(counts) | {f"create {kind}" for kind in log_kinds(counts)}
        left_out |= {name for name, is_sign in self._session.is_snapshot_sign.items() if not is_sign}
        if (before.term, before.leader, before.role) != (status.term, status.leader, status.role):
            left_out |= self._session.unrelated_operations
        return [name for name in counts - self._counts if name not in left_out]

    def without_timers(self, operations: Sequence[str]) -> list[str]:
        """Return those of the node's file operations that it does not repeat while it gets no commands.

        The node has made each of them some times since the test began, which bounds the period of a timer, and so the
        wait. If all of them come again, they must do so twice: the last commands may cause one further snapshot.
        """
        session, counts = self._session, self._count()
        periods_s = {name: session.test.clock.now_ns() / 1e9 / max(1, counts[name] - 1) for name in operations}
        unknown = [
            name for name in operations if name not in session.is_snapshot_sign and periods_s[name] <= MAX_IDLE_S
        ]

        def recurred(times: int) -> set[str]:
            now = self._count()
            return {name for name in unknown if now[name] >= counts[name] + times}

        def have_all(times: int) -> bool:
            return len(recurred(times)) == len(unknown)

        if unknown:
            times, period_s = 1, max(periods_s[name] for name in unknown)
            if session.until(partial(have_all, 1), IDLE_PERIODS * period_s, "an idle node"):
                session.until(partial(have_all, times := 2), IDLE_PERIODS * period_s, "an idle node")
            repeated = recurred(times)
            session.is_snapshot_sign |= {name: True for name in unknown if name not in repeated}
            session.is_snapshot_sign |= dict.fromkeys(recurred(2), False)
            operations = [name for name in operations if name not in repeated]
        return [name for name in operations if session.is_snapshot_sign.get(name) is not False]


def log_kinds(counts: Mapping[str, int]) -> list[str]:
    """Return the kinds of files that a node syncs most often, or else writes most often: one of them is its log.

    >>> log_kinds({"write wal": 50, "sync wal": 40, "write db": 60, "sync db": 4}), log_kinds({"write log": 3})
    (['wal'], ['log'])
    """
    for verb in ("sync ", "write "):
        of_kind = {name.removeprefix(verb): count for name, count in counts.items() if name.startswith(verb)}
        most = max(of_kind.values(), default=0)
        if most >= MIN_USUAL or verb == "write ":
            return [kind for kind, count in of_kind.items() if 2 * count >= most]
    return []


def usual_operations(counts: Mapping[str, int]) -> set[str]:
    """Return the file operations that come with ordinary commands.

    >>> sorted(usual_operations({"write log": 90, "sync log": 60, "rename state": 55, "rename snapshot": 3}))
    ['rename state', 'sync log', 'write log']
    """
    logs = log_kinds(counts)
    appends = max((counts.get(f"sync {kind}") or counts.get(f"write {kind}", 0) for kind in logs), default=0)
    return {name for name, count in counts.items() if count >= max(MIN_USUAL, USUAL_SHARE * appends)}
