"""Mutants in durability and recovery."""

from __future__ import annotations

from pathlib import Path

from ..core import Core
from ..events import WriteFailed
from ..log import Entry
from ..persistence.segments import Segment, SegmentedLog
from ..persistence.storage import DiskStorage
from ..server import PendingWrite
from ..state_machine import Result
from . import mutant


@mutant(
    "disk.ack_before_fsync",
    "log entries count as durable before the fsync",
    "I14",
    "durability",
)
class AckBeforeFsync(Core):
    @property
    def safe_index(self) -> int:
        return self.log.last_index


@mutant(
    "disk.leader_no_fsync", "the leader counts itself for entries that are not on its own disk yet", "I16", "durability"
)
class LeaderNoFsync(Core):
    def own_match(self) -> int:
        return self.log.last_index

    def sendable_index(self) -> int:
        return self.log.last_index

    def commit_limit(self) -> int:
        return self.log.last_index


@mutant("disk.stale_last_written", "after a truncation, the deleted entries still count as durable", "I14", "I16")
class StaleLastWritten(Core):
    @property
    def safe_index(self) -> int:
        return min(self._highest, self.log.last_index)

    _highest = 0

    def durable_after(self, pending: PendingWrite) -> int:
        self._highest = max(self._highest, pending.log_index)
        return super().durable_after(pending)


@mutant(
    "vote.write_error_ignored",
    "a failed write counts as done, especially that of a vote",
    "I14",
    "I2",
    bites_with="--faults dead-disk",
)
class WriteErrorIgnored(Core):
    def on_write_failed(self, event: WriteFailed) -> None:
        self.writes_durable(event.write)


@mutant(
    "disk.failed_write_skipped",
    "after a failed write the server goes on, and does not apply the entries of that write",
    "I17",
    bites_with="--disk fuse --faults failing-disk:write",
)
class FailedWriteSkipped(Core):
    skipped = range(0)

    def on_write_failed(self, event: WriteFailed) -> None:
        self.skipped = self.skipped or range(self.durable_index + 1, self.log.last_index + 1)
        self.writes_durable(event.write)

    def execute(self, entry: Entry) -> Result:
        return Result("ok") if entry.index in self.skipped else super().execute(entry)


class _RetriesSync(SegmentedLog):
    def sync(self) -> None:
        try:
            super().sync()
        except OSError:
            super().sync()


@mutant(
    "disk.fsync_retried",
    "a failed fsync is repeated, and the second one counts although the pages are lost",
    "durability",
    bites_with="--disk fuse --faults failing-disk:sync",
)
class FsyncRetried(DiskStorage):
    log_class = _RetriesSync


class _AppendsBehindTornTail(SegmentedLog):
    def cut_torn_tail(self, segment: Segment) -> None:
        segment.end = len(self.files.read(segment.path))


@mutant(
    "recover.append_after_torn_tail",
    "after a restart, new records are written after a torn one",
    "I13",
    bites_with="--faults torn-tail",
)
class AppendAfterTornTail(DiskStorage):
    log_class = _AppendsBehindTornTail


class _TakesDamageForTornTail(SegmentedLog):
    def is_torn_tail(self, content: bytes, offset: int, *, newest: bool) -> bool:
        return True


@mutant(
    "recover.crc_truncate_middle",
    "the log is truncated at any damage, as if it were a torn tail",
    "I13",
    "I6",
    bites_with="--faults bit-flip",
)
class CrcTruncateMiddle(DiskStorage):
    log_class = _TakesDamageForTornTail


class _NewSegmentsUnsynced(SegmentedLog):
    def sync(self) -> None:
        self._directory_dirty = False
        super().sync()


@mutant(
    "disk.no_folder_sync",
    "files are synced, but not their directories",
    "durability",
    bites_with="--disk fuse --faults power-loss:directories",
)
class NoFolderSync(DiskStorage):
    log_class = _NewSegmentsUnsynced

    def sync_names(self, directory: Path) -> None:
        """Leave it to the file system."""


@mutant(
    "disk.rename_unsynced",
    "metadata and snapshots replace the old files before they are synced",
    "durability",
    bites_with="--disk fuse --faults power-loss:reordered",
)
class RenameUnsynced(DiskStorage):
    def sync_content(self, descriptor: int) -> None:
        """Leave it to the file system."""
