"""The step `snapshot`: makes a node take a snapshot, through the adapter's hook or by filling the log."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from capsize.cluster.node import Node
from capsize.errors import Refused, in_words
from capsize.run.scenarios.control import ClusterControl
from capsize.run.scenarios.node_watch import NodeWatch
from capsize.run.scenarios.recording import NoSnapshot, WantsSnapshots

HOOK_S = 2.0
"""How long a snapshot may take to show after its request."""
LATE_S = 0.15
"""How long a server may go on with a snapshot after it has answered the request."""
MAX_ENTRIES, FILL_S = 1500, 6.0
"""The log is filled with at most this many commands, for at most this time."""
PROVOKE_S = 2.0
BATCH = 16


class Compaction:
    """Makes nodes take snapshots, and remembers if the system shows none. `fill` sends a number of commands."""

    def __init__(self, session: ClusterControl, fill: Callable[[int], int]) -> None:
        self._session, self._fill = session, fill
        self.why_none: str | None = None
        """Set once a node has shown no snapshot."""

    @property
    def has_seen_none(self) -> bool:
        """Whether a node has shown no snapshot, although its log was filled."""
        return self.why_none is not None

    @property
    def has_hook(self) -> bool:
        """Whether a snapshot can be requested."""
        return self._session.can("snapshot")

    def snapshot(self, node: Node) -> list[str]:
        """Make `node` take a snapshot; return the snapshot's file operations, if capsize's own disk recorded them."""
        __tracebackhide__ = True
        session = self._session
        with session.step("take-snapshot", node) as step:
            watch, entries, refusal = NodeWatch(session, node), 0, None
            if self.why_none is not None and not session.has_hidden_snapshots:
                raise NoSnapshot(self.why_none)
            if self.has_hook:
                if (refusal := self._request(node)) is not None:  # there may be nothing new to save
                    entries += self._fill(BATCH)
                    session.caught_up(node)
                    refusal = self._request(node)
                if refusal is None and watch.can_tell and not session.has_hidden_snapshots:
                    session.until(watch.evidence, HOOK_S, "a snapshot")
            elif not watch.can_tell:
                raise Refused("no snapshot would show: add base_index to the status, or use --disk fuse")
            by = "hook" if self.has_hook and refusal is None else "log"
            end_s = session.waiter.now_s() + FILL_S
            while not (evidence := watch.evidence()):
                is_over = entries >= MAX_ENTRIES or session.waiter.now_s() > end_s
                would_not_show = not watch.can_tell or session.has_hidden_snapshots
                if would_not_show and (by == "hook" or (is_over and watch.can_tell)):
                    step.seen = {"by": by, "verified": False}
                    session.lacks("base_index")
                    return []
                if is_over:
                    raise self._give_up(node, entries, refusal)
                entries += self._fill(BATCH)
            step.seen = {"by": by, "entries": entries, **evidence}
            operations = watch.snapshot_operations()
            session.unrelated_operations.difference_update(operations)
            session.seen_operations.update(operations)
            return operations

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

    def _give_up(self, node: Node, entries: int, refusal: str | None) -> WantsSnapshots:
        is_certain = self._session.status(node).base_index is not None
        reason = f"{node.name} {'took' if is_certain else 'showed'} no snapshot during {entries:,} commands"
        if refusal is not None:
            return WantsSnapshots(f"{reason}, and refused the request: {refusal}")
        advice = ["let it take them more often"]
        if not self.has_hook:
            advice.append("add the hook snapshot")
        if not is_certain:
            advice.append("add base_index to the status")
        self.why_none = f"{reason}; {', or '.join(advice)}"
        return NoSnapshot(self.why_none)
