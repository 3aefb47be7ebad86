"""Makes a node that is away need a snapshot, and finds out afterwards whether it has received one."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NamedTuple, NoReturn

from capsize.cluster.node import Node
from capsize.errors import Refused, UsageError
from capsize.test.scenarios.compaction import MAX_ENTRIES, Compaction
from capsize.test.scenarios.control import ClusterControl, progress_of
from capsize.test.scenarios.log_marks import LogMarks, written_by
from capsize.test.scenarios.node_watch import NodeWatch, log_kinds
from capsize.test.scenarios.recording import NoSnapshot, WantsSnapshots, WorthAnotherTry

EARLIER_ENTRIES, MARKED_ENTRIES = 40, 8
"""What the earlier entries have in common with the marked ones is no mark. The more they are, the less comes again."""
LATER_ENTRIES = 4
"""These follow the leader's snapshot. So a snapshot that the node takes after it has caught up has another index."""
ADVICE = "let the leader keep fewer entries behind a snapshot"


class Effort(NamedTuple):
    """How many entries a node misses, and whether the others restart: some servers keep old entries only in memory."""

    entries: int
    restarts: bool = False


EFFORTS = (Effort(48), Effort(400), Effort(48, restarts=True))


@dataclass(frozen=True, slots=True)
class Gap:
    """What a node has missed."""

    last_index: int | None
    """The node's log ends here at the latest."""
    snapshot_indexes: frozenset[int]
    """The indexes that the leader's snapshot may have, and that the node would not choose for one of its own."""
    marks: LogMarks | None
    entries: int
    """The node lacks at least this many entries; with an empty disk, the whole log."""
    is_compacted: bool = True
    """Whether the leader has shown a snapshot. Without one, marks that are missing prove nothing."""
    is_interrupted: bool = False
    """Whether a fault may hit the node while it catches up. Its status then says little about what was on its way."""
    is_once: bool = False
    """Whether the leader may take only one snapshot. Further entries would then be no remedy."""


class Lagging:
    """Remembers how much this system must be made to miss. `fill` sends a number of commands."""

    def __init__(self, session: ClusterControl, compaction: Compaction, fill: Callable[[int], int]) -> None:
        self._session, self._compaction, self._fill = session, compaction, fill
        self._gaps: dict[str, Gap] = {}
        self.effort = 0
        self._enough: int | None = None
        """The effort with which a node has last received a snapshot."""
        self._never: str | None = None

    @property
    def has_sufficed(self) -> bool:
        """Whether a node has received a snapshot with the present effort."""
        return self._enough == self.effort

    def leave_behind(self, node: Node, *, once: bool = False) -> None:
        """Fill the log, and let the others take snapshots, until `node` should need one.

        With `once` the leader takes exactly one. That may leave too few entries for marks, so only the status can show
        that the node has received it.
        """
        session, effort = self._session, EFFORTS[self.effort]
        if self._never is not None:
            raise NoSnapshot(self._never)
        leader = session.leader(without=node)
        last, marks = progress_of(session.status(leader)), None
        if once:
            indexes = self._compact_once(leader, last)
        else:
            self._fill(effort.entries - EARLIER_ENTRIES - MARKED_ENTRIES)
            marks = self._mark_entries(leader, node)
            indexes = self._compact(leader, last)
            self._compaction.request(session.others(node, leader))  # the node's return may cause an election
        watch = NodeWatch(session, leader, asks=once)
        self._fill(LATER_ENTRIES)
        if once:
            session.require(not watch.took_snapshot(), f"{leader.name} took a second snapshot", snapshots="fewer")
        for other in session.others(node) if effort.restarts and not once else ():
            session.restart(other, wait=True)
            session.leader(without=node)
        status = session.status(session.leader(without=node))
        passed = {index for index in (*indexes, status.base_index) if index and index < (progress_of(status) or 0)}
        shared = {session.status(other).base_index for other in session.others(node, leader)}
        was_requested = self._compaction.has_hook and not once
        own = shared - indexes if was_requested else shared  # `node` may well choose the same on its own
        missed = progress_of(status) if session.test.active.admin.is_emptied(node.name) else None
        entries = missed or EARLIER_ENTRIES + MARKED_ENTRIES
        self._gaps[node.name] = Gap(last, frozenset(passed - own), marks, entries, bool(indexes), is_once=once)

    def interrupt(self, node: Node) -> None:
        """Note that a crash, or a failed file operation, awaits the node."""
        if node.name in self._gaps:
            self._gaps[node.name] = replace(self._gaps[node.name], is_interrupted=True)

    def _mark_entries(self, leader: Node, node: Node) -> LogMarks | None:
        """Append entries that `node` misses, and learn their bytes from two nodes that do not."""
        session = self._session
        witnesses = [leader, *session.others(node, leader)][:2]
        if not session.has_disk or len(witnesses) < 2:
            self._fill(EARLIER_ENTRIES + MARKED_ENTRIES)
            return None
        looks: list[list[dict[str, bytes]]] = []
        for each in (node, *witnesses):
            each.disk.record_writes(True)
        try:
            for entries in (EARLIER_ENTRIES, MARKED_ENTRIES):
                self._fill(entries)
                session.caught_up(witnesses[1])
                kinds = log_kinds(witnesses[1].disk.counts())
                looks.append([written_by(witness, kinds) for witness in witnesses])
        finally:
            for witness in witnesses:
                witness.disk.record_writes(False)
        return LogMarks.of(*looks)

    def _compact(self, leader: Node, last: int | None) -> set[int | None]:
        """Let the leader drop the entries up to `last`; return the indexes that its snapshot may have, if one shows."""
        session, entries = self._session, 0
        if self._compaction.snapshot(leader) is None:
            return set()
        status = session.status(leader)
        while status.base_index is not None and last is not None and status.base_index <= last:
            if entries >= MAX_ENTRIES:
                self._never = f"{leader.name} still had the missed entries after {entries:,} more commands; {ADVICE}"
                raise NoSnapshot(self._never)
            entries += self._fill(max(entries, EFFORTS[0].entries))
            self._compaction.snapshot(leader)
            status = session.status(leader)
        return {progress_of(status), status.base_index}

    def _compact_once(self, leader: Node, last: int | None) -> set[int | None]:
        """Like `_compact`, but with one snapshot. The leader may take it by itself."""
        session, watch = self._session, NodeWatch(self._session, leader)
        self._fill(MARKED_ENTRIES)
        if not watch.took_snapshot() and self._compaction.snapshot(leader) is None:
            return set()
        status = session.status(leader)
        if status.base_index is not None and last is not None and status.base_index <= last:
            raise Refused(f"{leader.name} still had the missed entries after one snapshot")
        return {progress_of(status), status.base_index}

    def has_received(self, watch: NodeWatch) -> bool:
        """Return whether the node is known to have got a snapshot since `leave_behind`, or to have begun with that.

        Raises NotLanded if it has caught up from the log. Call it when the node has caught up, or has crashed.
        """
        if (node := watch.node).name not in self._gaps:
            raise UsageError(f"received_snapshot: call leave_behind for {node.name} first")
        gap, base = self._gaps[node.name], self._session.status(node).base_index
        marks, missed = gap.marks, gap.entries / MARKED_ENTRIES
        appended = None if marks is None else marks.were_appended(written_by(node, marks.by_kind), missed)
        has_old_base = base is not None and gap.last_index is not None and base <= gap.last_index
        if appended or (has_old_base and not gap.is_interrupted):
            if gap.is_once:
                raise Refused(f"{node.name} needs more than one snapshot of the leader to fall behind its log")
            self._try_harder(node)
        if appended is None:  # in many systems, a node's own snapshot raises base_index just as well
            is_received = base in gap.snapshot_indexes
        else:
            is_received = gap.is_compacted and bool(watch.operations())
        if is_received and not gap.is_once:
            self._enough = self.effort
        return is_received

    def _try_harder(self, node: Node) -> NoReturn:
        session, reason = self._session, f"{node.name} caught up from the log"
        may_restart = session.can("kill") and session.test.config.pattern.quorum != "keep"
        efforts = [effort for effort in EFFORTS if may_restart or not effort.restarts]
        if self.effort + 1 < len(efforts) and not self._compaction.has_seen_none:
            self.effort += 1
            raise WorthAnotherTry(reason)
        if self._enough is not None:  # the leader does send snapshots, so this node must have had the entries already
            self.effort = self._enough
            raise WantsSnapshots(reason)
        self._never = f"{reason}; {self._compaction.why_none if self._compaction.has_seen_none else ADVICE}"
        raise NoSnapshot(self._never)

    def forget(self) -> None:
        """End the recording of writes on the nodes that were left behind."""
        while self._gaps:
            name, _ = self._gaps.popitem()
            with contextlib.suppress(Exception):  # its host may be lost, which the end of the test reports
                self._session.node(name).disk.record_writes(False)
