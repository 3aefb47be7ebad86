"""The stable storage of one server: metadata, log and snapshot.

    meta               {"inc":3,"term":5,"vote":"n2"} and its CRC; replaced atomically (write, fsync, rename, fsync)
    log/*.seg          see `segments`
    snapshot-<index>-<term>.snap    CRC and JSON, which format 2 compresses; replaced like meta

The simulator gives `DiskStorage` other `Files`. Writes are executed in order. When `execute` returns, all of them are
durable. If it raises, the state of the disk is unknown, and the node must stop.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from ..events import AppendLog, CompactLog, PersistMeta, Recovered, SaveSnapshot, Snapshot, TruncateLog, Write
from ..log import Entry, Position, json_text
from .failpoints import Failpoints
from .files import Files
from .segments import SEGMENT_BYTES, Corrupt, SegmentedLog

ZLIB_HEADER = b"\x78"
"""The first byte of a compressed snapshot. No JSON text begins with it."""


class Meta(NamedTuple):
    """The metadata file: number of boots, current term, vote."""

    inc: int
    term: int
    vote: str | None


class DiskStorage:
    """Stores the state in a directory."""

    log_class: type[SegmentedLog] = SegmentedLog

    def __init__(
        self,
        directory: Path,
        *,
        fsync: bool = True,
        segment_bytes: int = SEGMENT_BYTES,
        failpoints: Failpoints | None = None,
        boots_before: int = 0,
        files: Files | None = None,
        disk_format: int = 1,
    ) -> None:
        self.directory = directory
        self.files = files or Files()
        self.boots_before = boots_before
        self.fsync = fsync
        self.disk_format = disk_format
        self.log = self.log_class(
            directory / "log", fsync=fsync, segment_bytes=segment_bytes, files=self.files, disk_format=disk_format
        )
        self.failpoints = failpoints or Failpoints()
        self.boot = 0
        self.notes: list[str] = []
        """Messages for the log, such as a torn tail that was cut off."""

    # -- boot --------------------------------------------------------------------------------------------------
    def recover(self) -> Recovered:
        """Return the stored state, after making the number of this boot durable. Raises Corrupt."""
        self.files.make_folder(self.directory)
        self.sync_names(self.directory.parent)
        for leftover in self.files.names(self.directory, ".tmp"):
            self.files.remove(self.directory / leftover)
        meta = self._read_meta()
        snapshot = self._read_snapshot()
        entries, torn = self.log.load()
        if torn:
            last = entries[-1].index if entries else 0
            self.notes.append(f"removed an interrupted write of {torn} bytes after entry {last}")
        entries = self._behind_snapshot(entries, snapshot)
        if meta is None:
            if (entries or snapshot) and self.fsync:
                raise Corrupt(f"{self.directory / 'meta'} is missing, but there is a log: term and vote are lost")
            meta = Meta(self.boots_before, 0, None)
        self.boot = meta.inc + 1
        term = meta.term
        if not self.fsync and entries:
            term = max(term, entries[-1].term)
        self._write_meta(term, meta.vote)
        reborn = self.boots_before > 0 and self.boot == self.boots_before + 1
        return Recovered(self.boot, term, meta.vote, tuple(entries), snapshot, reborn)

    def _behind_snapshot(self, entries: list[Entry], snapshot: Snapshot | None) -> list[Entry]:
        """Return the entries after the snapshot; none if the log does not match it (a crash during InstallSnapshot)."""
        base = snapshot.base if snapshot else Position(0, 0)
        if self.log.segments and self.log.segments[-1].last_index < base.index:
            entries = []
            self.log.clear()
            self.log.sync()
        if not entries:
            return []
        if entries[0].index > base.index + 1:
            raise Corrupt(f"{self.directory}: the log begins at {entries[0].index}, the snapshot ends at {base.index}")
        at_base = base.index - entries[0].index
        follows = at_base == -1 or (0 <= at_base < len(entries) and entries[at_base].term == base.term)
        if not follows:
            self.log.clear()
            self.log.sync()
            return []
        return entries[at_base + 1 :]

    # -- writes --------------------------------------------------------------------------------------------------
    def execute(self, writes: Sequence[Write]) -> None:
        """Execute a batch. The log is synced at the end, and before each change of metadata or snapshot."""
        reach = self.failpoints.reach
        for write in writes:
            if isinstance(write, AppendLog):
                reach("before_append")
                self.log.append(write.entries)
                reach("after_append")
            elif isinstance(write, PersistMeta):
                self.log.sync()
                self._persist_meta(write)
            elif isinstance(write, TruncateLog):
                reach("before_truncate")
                self.log.truncate(write.last_index)
                reach("after_truncate")
            elif isinstance(write, SaveSnapshot):
                self.log.sync()
                self.save_snapshot(write.snapshot)
                reach("after_snapshot")
            else:
                reach("before_compact")
                self._compact(write)
                reach("after_compact")
        self.log.sync()
        reach("after_fsync")

    def _persist_meta(self, write: PersistMeta) -> None:
        reach = self.failpoints.reach
        reach("before_meta_write")
        if write.vote is not None:
            reach("before_vote_persist")
        self._write_meta(write.term, write.vote)
        if write.vote is not None:
            reach("after_vote_persist")
        reach("after_meta_write")

    def _compact(self, write: CompactLog) -> None:
        self.log.sync()
        newest = self.log.segments[-1].last_index if self.log.segments else 0
        if write.discard or newest < write.base.index:
            self.log.clear()
        else:
            self.log.compact(write.base.index)

    # -- metadata (Figure 2: currentTerm, votedFor) ----------------------------------------------------------------
    def _write_meta(self, term: int, vote: str | None) -> None:
        content = json_text({"inc": self.boot, "term": term, "vote": vote})
        self._replace("meta", content.encode())

    def _read_meta(self) -> Meta | None:
        try:
            content = self._checked(self.directory / "meta")
        except Corrupt:
            if self.fsync:
                raise
            content = None  # without fsync, losses are accepted
        if content is None:
            return None
        raw = json.loads(content)
        return Meta(raw["inc"], raw["term"], raw["vote"])

    # -- snapshots (§7) ----------------------------------------------------------------------------------------------
    def save_snapshot(self, snapshot: Snapshot) -> None:
        """Write a snapshot, then delete the old one."""
        name = f"snapshot-{snapshot.base.index:020d}-{snapshot.base.term}.snap"
        data = snapshot.data.encode()
        self._replace(name, data if self.disk_format == 1 else zlib.compress(data, 1))
        for old in self.files.names(self.directory, ".snap"):
            if old != name:
                self.files.remove(self.directory / old)

    def _read_snapshot(self) -> Snapshot | None:
        """Return the latest snapshot. An older one cannot replace a damaged one: later entries may be gone."""
        names = self.files.names(self.directory, ".snap")
        if not names:
            return None
        _, index, term = Path(names[-1]).stem.split("-")
        content = self._checked(self.directory / names[-1])
        assert content is not None
        if content.startswith(ZLIB_HEADER):
            content = zlib.decompress(content)
        return Snapshot(Position(int(index), int(term)), content.decode())

    # -- files ---------------------------------------------------------------------------------------------------------
    def _replace(self, name: str, content: bytes) -> None:
        """Replace a file atomically and durably."""
        data = f"{zlib.crc32(content):08x} {len(content)}\n".encode() + content
        path, files = self.directory / name, self.files
        temporary = self.directory / f"{name}.tmp"
        descriptor = files.create(temporary)
        try:
            written = files.write(descriptor, data, 0)
            if written != len(data):
                raise OSError(f"{temporary}: {written} of {len(data)} bytes were written")
            self.sync_content(descriptor)
        finally:
            files.close(descriptor)
        if name.startswith("snapshot"):
            self.failpoints.reach("before_snapshot_rename")
        files.rename(temporary, path)
        self.sync_names(self.directory)

    def sync_content(self, descriptor: int) -> None:
        if self.fsync:
            self.files.sync(descriptor)

    def sync_names(self, directory: Path) -> None:
        if self.fsync:
            self.files.sync_folder(directory)

    def _checked(self, path: Path) -> bytes | None:
        """Return the content of a file, or None if it does not exist. Raises Corrupt if its checksum is wrong."""
        try:
            head, _, data = self.files.read(path).partition(b"\n")
        except FileNotFoundError:
            return None
        if head != f"{zlib.crc32(data):08x} {len(data)}".encode():
            raise Corrupt(f"{path} is damaged: its checksum does not match its content")
        return data

    def close(self) -> None:
        self.log.close()
