"""The step `snapshot`: makes a node take a snapshot, through the adapter's hook or by filling the log."""

from collections.abc import Callable, Iterable
from functools import partial

from capsize.cluster.node import Node
from capsize.errors import in_words
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.recording import NoSnapshot, WantsSnapshots

HOOK_S = 2.0
"""How long a snapshot may take to show after its request."""
LATE_S = 0.15
"""How long a server may go on with a snapshot after it has answered the request."""
MAX_ENTRIES, FILL_S = 1500, 6.0
"""The log is filled with at most this many commands, for at most this time."""
BLIND_ENTRIES = 400
"""How many commands are sent for a snapshot that would not show."""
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

    def snapshot(self, node: Node) -> list[str] | None:
        """Make `node` take a snapshot; return the snapshot's file operations, if capsize's own disk recorded them.

        Returns None if none has shown, and the status lacks `base_index`: the node may have taken one all the same.
        """
        __tracebackhide__ = True
        session = self._session
        with session.step("take-snapshot", node) as step:
            watch, entries, refusal = NodeWatch(session, node), 0, None
            if self.why_none is not None and not session.has_hidden_snapshots:
                raise NoSnapshot(self.why_none)
            may_show = watch.can_tell and not session.has_hidden_snapshots
            if self.has_hook:
                if (refusal := self._request(node)) is not None:  # there may be nothing new to save
                    entries += self._fill(BATCH)
                    session.caught_up(node)
                    refusal = self._request(node)
                if refusal is None and may_show:
                    session.until(watch.evidence, HOOK_S, "a snapshot")
            by = "hook" if self.has_hook and refusal is None else "log"
            most = MAX_ENTRIES if may_show else BLIND_ENTRIES if by == "log" else 0
            filled_s = 0.0
            while not self._has_shown(watch):
                if entries >= most or filled_s > FILL_S:
                    if most:
                        self._give_up(node, entries, refusal)
                    step.seen = {"by": by, "verified": False}
                    session.lacks("base_index")
                    return None
                began_s = session.waiter.now_s()
                entries += self._fill(BATCH)
                filled_s += session.waiter.now_s() - began_s
            step.seen = {"by": by, "entries": entries, **(watch.evidence() or {})}
            operations = watch.snapshot_operations()
            session.unrelated_operations.difference_update(operations)
            session.seen_operations.update(operations)
            return operations

    def _has_shown(self, watch: NodeWatch) -> bool:
        """Return whether the node has taken a snapshot. A file is one only if an idle node does not replace it."""
        if (has_taken := watch.took_snapshot()) is None and (signs := watch.signs()):
            watch.without_timers(signs)
            has_taken = watch.took_snapshot()
        return bool(has_taken)

    def request(self, nodes: Iterable[Node]) -> None:
        """Ask these nodes for a snapshot, if there is a hook, and wait only for their answers."""
        for request in [self._session.beside(partial(self._request, node)) for node in nodes if self.has_hook]:
            self._session.until(request.done, HOOK_S, "a snapshot")

    def _request(self, node: Node) -> str | None:
        """Call the hook; return why the node refused, or None."""
        try:
            self._session.test.active.admin.snapshot(node.name)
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

    def _give_up(self, node: Node, entries: int, refusal: str | None) -> None:
        """Remember that the node has shown no snapshot. Raises WantsSnapshots if it certainly took none."""
        is_certain = self._session.status(node).base_index is not None
        reason = f"{node.name} {'took' if is_certain else 'showed'} no snapshot during {entries:,} commands"
        if is_certain and refusal is not None:
            raise WantsSnapshots(f"{reason}, and refused the request: {refusal}")
        advice = ["let it take them more often"]
        if not self.has_hook:
            advice.append("add the hook snapshot")
        if not is_certain:
            advice.append("add base_index to the status")
        self.why_none = self.why_none or f"{reason}; {', or '.join(advice)}"
        if is_certain:
            raise NoSnapshot(self.why_none)
        self._session.has_hidden_snapshots = True
