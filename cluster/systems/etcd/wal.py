"""Prints the Raft log of a stopped etcd (3.4, 3.5) as JSON, from its write-ahead log. Runs on the node.

    python3 etcd_wal.py FOLDER        # DATA_DIR/member/wal, or a folder with one etcd's data somewhere below
    {"entries": [{"index": 4, "term": 2, "kind": "normal", "digest": "…"}, …],
     "term": 2, "vote": "8e9e05c52164694d", "commit": 9, "torn": false}

It uses only the standard library. The format (etcd's server/storage/wal):

    segment   <sequence>-<first index>.wal, in that order; preallocated: zeros follow the last frame
    frame     8 bytes little-endian: length in the low 56 bits; with the highest bit set, bits 56-58 count the bytes
              that pad the record to a multiple of eight; then the record, then the padding
    record    protobuf: 1 type, 2 CRC-32C of all data so far (it runs on from record to record), 3 data
    types     1 metadata · 2 entry · 3 hard state · 4 the CRC that a segment begins with · 5 snapshot

An entry replaces all entries with the same or a later index. A snapshot of an entry that the log does not have came
from the leader, and replaces the whole log. An incomplete record at the end of the last segment is skipped.
"""

from __future__ import annotations

import errno
import hashlib
import json
import os
import struct
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

METADATA, ENTRY, STATE, CRC, SNAPSHOT = 1, 2, 3, 4, 5
KINDS = {0: "normal", 1: "configuration", 2: "configuration"}
LENGTH = struct.Struct("<Q")
Fields = dict[int, "int | bytes"]


class Damaged(Exception):
    """A record is damaged, and it is not an incomplete last one."""


class Record(NamedTuple):
    """One record with a correct checksum."""

    kind: int
    data: bytes


class Entry(NamedTuple):
    """One entry of the log."""

    index: int  # type: ignore[assignment]  # hides tuple.index
    term: int
    kind: str
    digest: str


class RaftLog:
    """The Raft log and the hard state; `torn` if the last record is incomplete."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.term = self.vote = self.commit = 0
        self.torn = False

    def apply(self, record: Record) -> None:
        if record.kind not in (ENTRY, STATE, SNAPSHOT):
            return
        fields = parse(record.data)
        if record.kind == ENTRY:
            index = _number(fields, 3)
            self.cut(index - 1)
            kind, data = _number(fields, 1), _bytes(fields, 4)
            digest = hashlib.blake2b(bytes([kind]) + data, digest_size=8).hexdigest()
            self.entries.append(Entry(index, _number(fields, 2), KINDS.get(kind, str(kind)), digest))
        elif record.kind == STATE:
            self.term, self.vote, self.commit = (_number(fields, tag) for tag in (1, 2, 3))
        else:
            self.snapshot(_number(fields, 1), _number(fields, 2))

    def cut(self, last: int) -> None:
        """Drop every entry after `last`."""
        while self.entries and self.entries[-1].index > last:
            self.entries.pop()

    def snapshot(self, index: int, term: int) -> None:
        """Clear the log for a snapshot of an entry that it does not have, unless all its entries are later."""
        if self.entries and index < self.entries[0].index:
            return
        if not any(entry.index == index and entry.term == term for entry in reversed(self.entries)):
            self.entries.clear()


def read_log(folder: Path) -> RaftLog:
    """Return the log in a folder of segments; raises Damaged or OSError."""
    log = RaftLog()
    segments = sorted(folder.glob("*.wal"))
    checksum = 0
    for segment in segments:
        frames = Frames(written(segment), checksum, last=segment == segments[-1], name=segment.name)
        for record in frames:
            log.apply(record)
        checksum, log.torn = frames.checksum, frames.torn
    return log


def written(segment: Path) -> bytes:
    """Return a file without the zeros at its end that were only reserved: reading them takes most of the time."""
    with segment.open("rb") as file:
        end = 0
        try:
            while True:
                end = os.lseek(file.fileno(), os.lseek(file.fileno(), end, os.SEEK_DATA), os.SEEK_HOLE)
        except (OSError, AttributeError) as error:
            if getattr(error, "errno", None) != errno.ENXIO:  # there is more, but this system does not say where
                end = -1
        file.seek(0)
        return file.read(end)


class Frames:
    """Iterates over the records of one segment; `checksum` and `torn` then describe its end."""

    def __init__(self, data: bytes, checksum: int, *, last: bool, name: str) -> None:
        self.data = data
        self.checksum = checksum
        self.last = last
        self.name = name
        self.torn = False

    def __iter__(self) -> Iterator[Record]:
        data, offset = self.data, 0
        while offset + LENGTH.size <= len(data):
            (word,) = LENGTH.unpack_from(data, offset)
            if word == 0:
                if data.count(0, offset) < len(data) - offset:  # `count` is fast: there are megabytes of zeros
                    raise Damaged(f"{self.name}: zeros at byte {offset}, and more data after them")
                return
            length, padding = word & ((1 << 56) - 1), (word >> 56) & 0x7 if word >> 63 else 0
            start, end = offset + LENGTH.size, offset + LENGTH.size + length
            record = self._checked(data[start:end]) if end <= len(data) else None
            if record is None:
                if not self.last or data.count(0, end + padding) < len(data) - end - padding:
                    raise Damaged(f"{self.name}: the record at byte {offset} is damaged")
                self.torn = True
                return
            yield record
            offset = end + padding

    def _checked(self, raw: bytes) -> Record | None:
        """Return the record, or None if its checksum is wrong."""
        try:
            fields = parse(raw)
            kind, checksum, data = _number(fields, 1), _number(fields, 2), _bytes(fields, 3)
        except (Damaged, TypeError):
            return None
        if kind == CRC:
            if self.checksum not in (0, checksum):
                return None
            self.checksum = checksum
            return Record(kind, data)
        expected = crc32c(data, self.checksum)
        if checksum != expected:
            return None
        self.checksum = expected
        return Record(kind, data)


# -- the part of protobuf that is needed ------------------------------------------------------------------------------
def parse(data: bytes) -> Fields:
    """Return the fields of a message by number, as integers or bytes; raises Damaged."""
    fields: Fields = {}
    offset = 0
    while offset < len(data):
        key, offset = _varint(data, offset)
        wire = key & 7
        if wire == 0:
            fields[key >> 3], offset = _varint(data, offset)
        elif wire == 2:
            length, offset = _varint(data, offset)
            if offset + length > len(data):
                raise Damaged("a field is longer than its message")
            fields[key >> 3] = data[offset : offset + length]
            offset += length
        else:
            raise Damaged(f"a field of wire type {wire}")
    return fields


def _varint(data: bytes, offset: int) -> tuple[int, int]:
    value = shift = 0
    while offset < len(data) and shift < 70:
        byte = data[offset]
        offset += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, offset
        shift += 7
    raise Damaged("a number does not end")


def _number(fields: Fields, tag: int) -> int:
    value = fields.get(tag, 0)
    if not isinstance(value, int):
        raise TypeError(f"field {tag} is not a number")
    return value


def _bytes(fields: Fields, tag: int) -> bytes:
    value = fields.get(tag, b"")
    if not isinstance(value, bytes):
        raise TypeError(f"field {tag} is not bytes")
    return value


# -- CRC-32C (Castagnoli), reflected polynomial 0x82F63B78 ------------------------------------------------------------
def _table() -> list[int]:
    table: list[int] = []
    for value in range(256):
        for _ in range(8):
            value = (value >> 1) ^ (0x82F63B78 if value & 1 else 0)
        table.append(value)
    return table


_TABLE = _table()


def crc32c(data: bytes, before: int = 0) -> int:
    """Return the checksum of `data`, continued from the checksum `before`.

    >>> hex(crc32c(b"123456789"))
    '0xe3069283'
    """
    table, value = _TABLE, before ^ 0xFFFFFFFF
    for byte in data:
        value = (value >> 8) ^ table[(value ^ byte) & 0xFF]
    return value ^ 0xFFFFFFFF


def main(argv: list[str]) -> int:
    try:
        log = read_log(next(Path(argv[1]).rglob("member/wal"), Path(argv[1])))
    except (Damaged, OSError) as problem:
        print(problem, file=sys.stderr)  # noqa: T201 (this is a program)
        return 1
    facts = {"term": log.term, "vote": f"{log.vote:x}", "commit": log.commit, "torn": log.torn}
    print(json.dumps({"entries": [entry._asdict() for entry in log.entries], **facts}))  # noqa: T201
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
