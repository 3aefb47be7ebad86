"""Mutants in snapshots."""

from __future__ import annotations

import contextlib
import json
from typing import Any

from ..core import Core
from ..events import Snapshot
from ..log import Entry, Position
from ..messages import AppendEntries
from ..persistence.storage import DiskStorage
from ..replication import Progress
from . import mutant


@mutant(
    "snap.index_mismatch",
    "a snapshot claims to end one entry earlier than it does",
    "I17",
    bites_with="--opt snapshot_every=20",
)
class SnapshotIndexMismatch(Core):
    def snapshot_base(self) -> Position:
        index = max(self.log.base.index + 1, self.applied_index - 1)
        term = self.log.term_at(index)
        assert term is not None
        return Position(index, term)


@mutant(
    "snap.state_lags",
    "a snapshot lacks the effect of the last entry that it claims to cover",
    "I17",
    bites_with="--opt snapshot_every=20",
)
class SnapshotStateLags(Core):
    earlier: str | None = None

    def apply_entry(self, entry: Entry) -> None:
        self.earlier = json.dumps(self.machine.dump())
        super().apply_entry(entry)

    def snapshot_content(self) -> dict[str, Any]:
        return super().snapshot_content() if self.earlier is None else json.loads(self.earlier)


@mutant(
    "snap.not_loaded",
    "a restarted server continues after the index of its snapshot, but with an empty state",
    "I17",
    bites_with="--opt snapshot_every=20",
)
class SnapshotNotLoaded(Core):
    def load_snapshot(self, snapshot: Snapshot) -> None:
        empty = self.machine.dump()
        super().load_snapshot(snapshot)
        if snapshot is self.recovered.snapshot:
            self.machine.load(empty)


@mutant(
    "snap.no_sessions",
    "snapshots do not contain the client sessions",
    "I20",
    "I17",
    bites_with="--opt snapshot_every=20",
)
class SnapshotNoSessions(Core):
    def snapshot_content(self) -> dict[str, Any]:
        return {**super().snapshot_content(), "sessions": []}


@mutant(
    "snap.no_reset_state",
    "an installed snapshot is merged into the old state",
    "I17",
    bites_with="--opt snapshot_every=20",
)
class SnapshotNoResetState(Core):
    def load_snapshot(self, snapshot: Snapshot) -> None:
        kept = dict(self.machine.values)
        super().load_snapshot(snapshot)
        for name, value in kept.items():
            if name not in self.machine.values:
                self.machine.set(name, value)


@mutant(
    "snap.boundary_ae",
    "if the previous entry is in the snapshot, AppendEntries has prev_term 0 and is accepted",
    "I8",
    bites_with="--opt snapshot_every=20",
)
class SnapshotBoundaryAppend(Core):
    def needs_snapshot(self, progress: Progress) -> bool:
        return progress.next_index < self.log.base.index

    def previous(self, progress: Progress) -> tuple[int, int]:
        if progress.next_index == self.log.base.index:
            return progress.next_index, 0
        return super().previous(progress)

    def conflict_with(self, message: AppendEntries) -> tuple[int | None, int] | None:
        if message.prev_term == 0 and message.prev_index <= self.log.last_index:
            return None
        return super().conflict_with(message)


@mutant(
    "snap.nonatomic_write",
    "the log is discarded before its snapshot is written",
    "I13",
    bites_with="--opt snapshot_every=20",
)
class SnapshotNonatomicWrite(Core):
    late: Snapshot | None = None

    def take_snapshot(self) -> bool:
        if self.late is not None or self.applied_index <= self.log.base.index:
            return False
        self.snapshot = self.late = Snapshot(self.snapshot_base(), self.snapshot_data())
        self.compact_log(self.late.base)
        self.trace("snapshot_taken", x={"base": list(self.late.base)}, h=self.machine.state_hash)
        return True

    def applied_advanced(self) -> None:
        super().applied_advanced()
        if self.late is not None and self.applied_index >= self.late.base.index + 5:
            self.save_snapshot(self.late)
            self.late = None


@mutant(
    "snap.write_error_ignored",
    "the log is discarded although a write, sync or rename of its snapshot has failed",
    "I13",
    "durability",
    bites_with="--disk fuse --opt snapshot_every=20",
)
class SnapshotWriteErrorIgnored(DiskStorage):
    def save_snapshot(self, snapshot: Snapshot) -> None:
        with contextlib.suppress(OSError):
            super().save_snapshot(snapshot)


@mutant(
    "snap.own_replaces_installed",
    "a server's own snapshot replaces a newer one that was installed while it was being written",
    "I13",
    bites_with="--faults snapshot-race",
    needs_scenario=True,
)
class SnapshotOwnReplacesInstalled(Core):
    def install(self, snapshot: Snapshot) -> None:
        unfinished = self._under_way[-1][1] if self._taking else None
        super().install(snapshot)
        if unfinished is not None:
            self.save_snapshot(unfinished)


@mutant(
    "snap.keep_conflicting_log",
    "after InstallSnapshot, a follower keeps conflicting entries after the snapshot",
    control=True,
    bites_with="--opt snapshot_every=20",
)
class SnapshotKeepConflictingLog(Core):
    def compact_log(self, base: Position) -> None:
        tail = list(self.log.between(base.index + 1, self.log.last_index)) if base.index >= self.log.base.index else []
        super().compact_log(base)
        if tail and self.log.last_index == base.index and tail[0].term >= base.term:
            self.append_to_log(tail)
