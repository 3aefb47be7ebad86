"""The log on disk: segment files of records, each with its length and CRC.

    <first index, 20 digits>.seg     a sequence of records
    record = length · CRC-32 of the rest · how many bytes of the file were synced before this write (4 bytes each)
             · the entry
    entry, format 1 = a JSON array
    entry, format 2 = a JSON array without the entry's data · a line break · the data, which so needs no escaping

A node writes one format and reads both, so after an upgrade or a downgrade a segment holds both.

A broken record can have two causes. An interrupted write leaves a torn tail: the node never acknowledged it, so the
tail is cut off, and the cut is synced before anything is appended. Damage to synced data is corruption, and the node
refuses to start: if it cut the log there, it would forget acknowledged entries (Alagappan et al., FAST 2018). A broken
record is corruption if a later record shows that it had been synced. (Later records alone prove nothing: a disk may
store the end of a write and lose its beginning.) Known limit: damage to the last synced write looks like a torn tail.
"""

from __future__ import annotations

import json
import struct
import zlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path

from ..log import Entry, json_text
from .files import Files

HEADER = struct.Struct(">III")
MAX_RECORD = 1 << 28
SEGMENT_BYTES = 4 << 20
DISK_FORMATS = (1, 2)


class Corrupt(Exception):
    """The data on the disk is damaged. The message says where, and what to do."""


@dataclass(slots=True)
class Segment:
    """One file: the index of its first entry, and the offset of each record."""

    path: Path
    first_index: int
    offsets: list[int] = field(default_factory=list[int])
    end: int = 0
    synced: int = 0
    """How many bytes of the file are synced."""

    @property
    def last_index(self) -> int:
        return self.first_index + len(self.offsets) - 1


def encode(entry: Entry, disk_format: int) -> bytes:
    """Return an entry in one of the `DISK_FORMATS`."""
    if disk_format == 1:
        return json_text(entry).encode()
    index, term, kind, data, client, seq = entry
    return f"{json_text([index, term, kind, client, seq])}\n{data}".encode()


def format_of(payload: bytes) -> int:
    """Return the format of an encoded entry. JSON text has no line break."""
    return 2 if b"\n" in payload else 1


def decode(payload: bytes) -> Entry:
    """Return the entry that `encode` wrote, in either format. Raises ValueError or TypeError."""
    if format_of(payload) == 1:
        return Entry(*json.loads(payload))
    head, _, data = payload.partition(b"\n")
    index, term, kind, client, seq = json.loads(head)
    return Entry(index, term, kind, data.decode(), client, seq)


def pack(entry: Entry, synced: int = 0, disk_format: int = 1) -> bytes:
    """Return the record of an entry. `synced`: how many bytes of the file are synced before this write."""
    payload = encode(entry, disk_format)
    length = len(payload)
    return HEADER.pack(length, zlib.crc32(payload, length ^ synced), synced) + payload


def record_at(content: bytes, offset: int, read: Callable[[bytes], Entry] = decode) -> tuple[Entry, int] | None:
    """Return the entry at `offset` and the offset of the next record, or None if there is no valid record."""
    if offset + HEADER.size > len(content):
        return None
    length, checksum, synced = HEADER.unpack_from(content, offset)
    end = offset + HEADER.size + length
    if not 0 < length <= MAX_RECORD or end > len(content):
        return None
    payload = content[offset + HEADER.size : end]
    if zlib.crc32(payload, length ^ synced) != checksum:
        return None
    try:
        return read(payload), end
    except (ValueError, TypeError):
        return None


class SegmentedLog:
    """The segments of one log directory, oldest first; appends go to the newest."""

    def __init__(
        self,
        directory: Path,
        *,
        fsync: bool = True,
        segment_bytes: int = SEGMENT_BYTES,
        files: Files | None = None,
        disk_format: int = 1,
    ) -> None:
        self.directory = directory
        self.files = files or Files()
        self.fsync = fsync
        self.segment_bytes = segment_bytes
        self.disk_format = disk_format
        self.segments: list[Segment] = []
        self._file: int | None = None
        self._dirty = False
        self._directory_dirty = False
        self._removal_dirty = False

    # -- reading -------------------------------------------------------------------------------------------
    def load(self) -> tuple[list[Entry], int]:
        """Return all entries, and how many bytes of a torn tail were cut off."""
        self.files.make_folder(self.directory)
        entries: list[Entry] = []
        cut = 0
        paths = [self.directory / name for name in self.files.names(self.directory, ".seg")]
        for path in paths:
            segment, record, torn = self._read(path, newest=path is paths[-1])
            if entries and segment.first_index != entries[-1].index + 1:
                raise Corrupt(f"{path}: the log has a hole before entry {segment.first_index}")
            self.segments.append(segment)
            entries += record
            cut += torn
        if cut:
            self.cut_torn_tail(self.segments[-1])
        self._dirty = bool(self.segments) and self._descriptor() >= 0
        self._directory_dirty = True
        self.sync()  # a killed process may not have synced its last writes
        return entries, cut

    def _read(self, path: Path, *, newest: bool) -> tuple[Segment, list[Entry], int]:
        """Read a segment; return it, its entries, and how many bytes of torn tail follow them.

        Raises Corrupt if a broken record is not a torn tail, or if an index is missing.
        """
        content = self.files.read(path)
        segment = Segment(path, int(path.stem))
        entries: list[Entry] = []
        offset = 0
        while (record := record_at(content, offset, self.decode)) is not None:
            entry, end = record
            if entry.index != segment.first_index + len(entries):
                raise Corrupt(f"{path} at byte {offset}: entry {entry.index}, expected {segment.last_index + 1}")
            segment.offsets.append(offset)
            entries.append(entry)
            offset = end
        segment.end = offset
        torn = len(content) - offset
        if torn and not self.is_torn_tail(content, offset, newest=newest):
            raise Corrupt(
                f"{path} at byte {offset}: synced data is damaged; if the node went on, acknowledged "
                "entries would be lost. Restore the data directory, or wipe it and add the server again"
            )
        return segment, entries, torn

    def decode(self, payload: bytes) -> Entry:
        """Return the entry of a record, whichever format this node writes."""
        return decode(payload)

    def is_torn_tail(self, content: bytes, offset: int, *, newest: bool) -> bool:
        """Return whether the broken record at `offset` is an interrupted write, not damage to synced data."""
        if not newest:
            return False
        behind = (at for at in range(offset + 1, len(content) - HEADER.size) if record_at(content, at) is not None)
        return all(HEADER.unpack_from(content, at)[2] <= offset for at in behind)

    def cut_torn_tail(self, segment: Segment) -> None:
        """Remove the torn tail of the newest segment, and sync the removal."""
        self.files.truncate(self._descriptor(), segment.end)
        self.files.sync(self._descriptor())

    # -- writing: nothing is durable before `sync` -----------------------------------------------------------
    def append(self, entries: Iterable[Entry]) -> None:
        for entry in entries:
            newest = self.segments[-1] if self.segments else None
            if newest is None or newest.end >= self.segment_bytes:
                newest = self._open_new(entry.index)
            assert entry.index == newest.last_index + 1, f"entry {entry.index} behind {newest.last_index}"
            record = pack(entry, newest.synced, self.disk_format)
            written = self.files.write(self._descriptor(), record, newest.end)
            if written != len(record):
                raise OSError(f"{newest.path}: {written} of {len(record)} bytes were written")
            newest.offsets.append(newest.end)
            newest.end += len(record)
            self._dirty = True

    def truncate(self, last_index: int) -> None:
        """Delete the entries after `last_index`, and sync. The newest file goes first: a crash leaves no gap."""
        while self.segments and self.segments[-1].first_index > last_index:
            self._remove(self.segments.pop())
        if self.segments and self.segments[-1].last_index > last_index:
            if self._directory_dirty:
                self.sync()  # otherwise a power failure could restore a deleted later file
            newest = self.segments[-1]
            keep = last_index - newest.first_index + 1
            newest.end = newest.offsets[keep]
            del newest.offsets[keep:]
            self.files.truncate(self._descriptor(), newest.end)
            newest.synced = min(newest.synced, newest.end)
            self._dirty = True
        self.sync()

    def compact(self, index: int) -> None:
        """Delete the segments that end at or before `index`, oldest first."""
        while self.segments and self.segments[0].last_index <= index:
            if len(self.segments) == 1 and not self.segments[0].offsets:
                break
            self._remove(self.segments.pop(0))

    def clear(self) -> None:
        """Delete all segments."""
        while self.segments:
            self._remove(self.segments.pop())

    def sync(self) -> None:
        """Make all writes durable, with one fsync for many entries (group commit)."""
        if self._dirty and self.fsync and self._file is not None:
            self.files.sync(self._file)
            self.segments[-1].synced = self.segments[-1].end
        self._dirty = False
        if self._directory_dirty and self.fsync:
            self.files.sync_folder(self.directory)
        self._directory_dirty = self._removal_dirty = False

    def close(self) -> None:
        if self._file is not None:
            self.files.close(self._file)
            self._file = None

    # -- files -----------------------------------------------------------------------------------------------
    def _open_new(self, first_index: int) -> Segment:
        self.sync()
        self.close()
        segment = Segment(self.directory / f"{first_index:020d}.seg", first_index)
        self._file = self.files.create(segment.path)
        self.segments.append(segment)
        self._directory_dirty = True
        return segment

    def _descriptor(self) -> int:
        if self._file is None:
            self._file = self.files.open(self.segments[-1].path)
        return self._file

    def _remove(self, segment: Segment) -> None:
        if not self.segments or segment.first_index > self.segments[-1].first_index:
            self.close()
            self._dirty = False
        if self._removal_dirty and self.fsync:  # a power failure could undo that removal and keep this one: a hole
            self.files.sync_folder(self.directory)
        self.files.remove(segment.path)
        self._directory_dirty = self._removal_dirty = True
