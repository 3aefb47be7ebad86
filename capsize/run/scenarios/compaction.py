"""The step `snapshot`: makes a node take a snapshot, through the adapter's hook or by filling the log."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from capsize.cluster.node import Node
from capsize.errors import Refused, in_words
from capsize.run.scenarios.control import ClusterControl
from capsize.run.scenarios.manual_nemesis import NotLanded

HOOK_S = 2.0
"""How long a snapshot may take to show after its request."""
LATE_S = 0.15
"""How long a server may go on with a snapshot after it has answered the request."""
MAX_ENTRIES, FILL_S = 1500, 6.0
"""The log is filled with at most this many commands, for at most this time."""
PROVOKE_S = 2.0
BATCH = 16
ENTRIES_PER_RARE_OPERATION = 8
"""A file operation counts as part of a snapshot only if it occurs at most once per this many commands.

More frequent operations belong to the log.
"""
SWITCHES = ("rename", "delete", "truncate")


class SnapshotWatch:
    """Detects whether a node has written a snapshot since this watch was created.

    It uses `base_index` in the node's status, or else the file operations that capsize's own disk has counted.
    """

    def __init__(self, session: ClusterControl, node: Node) -> None:
        self._session, self._node = session, node
        self._base = session.status(node).base_index
        self._has_disk = "fuse" in session.run.cluster.backend.capabilities()
        self._counts = self._count()

    @property
    def can_tell(self) -> bool:
        """Whether this watch can detect a snapshot at all."""
        return self._base is not None or self._has_disk

    def _count(self) -> Counter[str]:
        return Counter(self._node.disk.counts() if self._has_disk else {})

    def rare_operations(self, entries: int) -> list[str]:
        """Return the file operations that were too rare to be log writes for `entries` commands.

        They are listed in the order in which they first occurred.
        """
        most = max(2, entries // ENTRIES_PER_RARE_OPERATION)
        return [operation for operation, count in (self._count() - self._counts).items() if count <= most]

    def rules_out_snapshot(self) -> bool:
        """Return whether capsize's own disk is in use, and has seen no file created, renamed, deleted or truncated."""
        operations = self._count() - self._counts
        return self._has_disk and not any(each.startswith(("create", *SWITCHES)) for each in operations)

    def has_switched(self) -> bool:
        """Return whether the disk has seen a file replaced or removed, other than by saving a vote."""
        return self._has_switch(self._count() - self._counts)

    def has_ever_switched(self) -> bool:
        """Like `has_switched`, but also before this watch began."""
        return self._has_switch(self._count())

    def _has_switch(self, operations: Iterable[str]) -> bool:
        return any(each.startswith(SWITCHES) and each not in self._session.first_operations for each in operations)

    def evidence(self, entries: int) -> dict[str, Any] | None:
        """Return the evidence that the node has taken a snapshot; None if there is no evidence."""
        if self._base is not None:
            base = self._session.status(self._node).base_index
            return {"base_before": self._base, "base_after": base} if (base or 0) > self._base else None
        switches = [each for each in self.rare_operations(entries) if each.startswith(SWITCHES)]
        return {"operations": switches} if switches else None


class Compaction:
    """Makes nodes take snapshots, and remembers if the system takes none. `fill` sends a number of commands."""

    def __init__(self, session: ClusterControl, fill: Callable[[int], int]) -> None:
        self._session, self._fill = session, fill
        self._never: str | None = None

    def note_start(self) -> None:
        """Remember what the nodes have done to their files so far. None of it belongs to a snapshot."""
        cluster = self._session.run.cluster
        if "fuse" in cluster.backend.capabilities():
            counts = cluster.at_once(lambda node: node.disk.counts()).values()
            operations = {name for each in counts if not isinstance(each, Exception) for name in each}
            self._session.first_operations = operations

    @property
    def has_hook(self) -> bool:
        """Whether a snapshot can be requested."""
        return self._session.can("snapshot")

    def snapshot(self, node: Node) -> list[str]:
        """Make `node` take a snapshot; return the snapshot's file operations, if capsize's own disk recorded them."""
        __tracebackhide__ = True
        session = self._session
        with session.step("take-snapshot", node) as step:
            if self._never is not None:
                raise Refused(self._never)
            watch, entries, refusal = SnapshotWatch(session, node), 0, None
            if self.has_hook:
                if (refusal := self._request(node)) is not None:  # there may be nothing new to save
                    entries += self._fill(BATCH)
                    session.caught_up(node)
                    refusal = self._request(node)
                if not watch.can_tell and refusal is None:
                    step.seen = {"by": "hook", "verified": False}
                    return []
                if refusal is None:
                    session.until(lambda: watch.evidence(entries), HOOK_S, "a snapshot")
            elif not watch.can_tell:
                raise Refused("no snapshot would show: add base_index to the status, or use --disk fuse")
            end_s = session.waiter.now_s() + FILL_S
            while not (evidence := watch.evidence(entries)):
                if entries >= MAX_ENTRIES or session.waiter.now_s() > end_s:
                    raise NotLanded(self._explain(node, entries, refusal))
                entries += self._fill(BATCH)
            step.seen = {"by": "hook" if self.has_hook and refusal is None else "log", "entries": entries, **evidence}
            return watch.rare_operations(entries)

    def request(self, nodes: Iterable[Node]) -> None:
        """Ask these nodes for a snapshot, if there is a hook, and wait only for their answers."""
        for request in [self._session.beside(partial(self._request, node)) for node in nodes if self.has_hook]:
            self._session.until(request.done, HOOK_S, "a snapshot")

    def _request(self, node: Node) -> str | None:
        """Call the hook; return why the node refused, or None."""
        try:
            self._session.run.active.admin.snapshot(node.name)
        except Exception as error:  # a client call
            return in_words(error)
        return None

    def provoke(self, node: Node, until: Callable[[], object]) -> None:
        """Request a snapshot of `node` and fill its log, until `until` is true or a limit is reached.

        The node may die meanwhile.
        """
        session = self._session
        if self.has_hook:
            request = session.beside(lambda: self._request(node))
            session.until(lambda: until() or request.done(), HOOK_S, "a snapshot")
            session.until(until, LATE_S, "a snapshot")
        entries, end_s = 0, session.waiter.now_s() + PROVOKE_S
        while not until() and entries < MAX_ENTRIES and session.waiter.now_s() < end_s:
            entries += self._fill(BATCH)

    def _explain(self, node: Node, entries: int, refusal: str | None) -> str:
        reason = f"{node.name} took no snapshot during {entries:,} commands"
        if refusal is not None:
            return f"{reason}, and refused the request: {refusal}"
        self._never = f"{reason}; let it take them more often" + ("" if self.has_hook else ", or add the hook snapshot")
        return self._never
