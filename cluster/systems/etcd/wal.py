"""Prints the Raft log of a stopped etcd (3.4, 3.5) as JSON, from its write-ahead log. Runs on the node.

    python3 etcd_wal.py FOLDER        # DATA_DIR/member/wal, or a folder with one etcd's data somewhere below
    [{"index": 4, "term": 2, "kind": "normal", "digest": "…"}, …]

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
from typing import Any

METADATA, ENTRY, STATE, CRC, SNAPSHOT = 1, 2, 3, 4, 5
KINDS = {0: "normal", 1: "configuration", 2: "configuration"}
LENGTH = struct.Struct("<Q")
Fields = dict[int, "int | bytes"]


class Damaged(Exception):
    """A record is damaged, and it is not an incomplete last one."""


def read_log(folder: Path) -> list[dict[str, Any]]:
    """Return the entries of the log in a folder of segments; raises Damaged or OSError."""
    entries: list[dict[str, Any]] = []
    for kind, data in _records(sorted(folder.glob("*.wal"))):
        if kind == ENTRY:
            fields = parse(data)
            entry_kind, term, index = (_number(fields, tag) for tag in (1, 2, 3))
            while entries and entries[-1]["index"] >= index:
                entries.pop()
            digest = hashlib.blake2b(bytes([entry_kind]) + _bytes(fields, 4), digest_size=8).hexdigest()
            name = KINDS.get(entry_kind, str(entry_kind))
            entries.append({"index": index, "term": term, "kind": name, "digest": digest})
        elif kind == SNAPSHOT and entries:
            index, term = (_number(parse(data), tag) for tag in (1, 2))
            is_held = any(entry["index"] == index and entry["term"] == term for entry in reversed(entries))
            if index >= entries[0]["index"] and not is_held:
                entries.clear()
    return entries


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


def _records(segments: list[Path]) -> Iterator[tuple[int, bytes]]:
    """Yield the type and the data of each record; raises Damaged."""
    checksum = 0
    for segment in segments:
        data, offset = written(segment), 0
        while offset + LENGTH.size <= len(data):
            (word,) = LENGTH.unpack_from(data, offset)
            if word == 0:
                if data.count(0, offset) < len(data) - offset:  # `count` is fast: there are megabytes of zeros
                    raise Damaged(f"{segment.name}: zeros at byte {offset}, and more data after them")
                break
            length, padding = word & ((1 << 56) - 1), (word >> 56) & 0x7 if word >> 63 else 0
            start, end = offset + LENGTH.size, offset + LENGTH.size + length
            record = _checked(data[start:end], checksum) if end <= len(data) else None
            if record is None:
                if segment != segments[-1] or data.count(0, end + padding) < len(data) - end - padding:
                    raise Damaged(f"{segment.name}: the record at byte {offset} is damaged")
                return
            kind, checksum, content = record
            yield kind, content
            offset = end + padding


def _checked(raw: bytes, before: int) -> tuple[int, int, bytes] | None:
    """Return the type, checksum and data of a record; None if its checksum does not follow from the one `before`."""
    try:
        fields = parse(raw)
        kind, checksum, data = _number(fields, 1), _number(fields, 2), _bytes(fields, 3)
    except (Damaged, TypeError):
        return None
    is_intact = before in (0, checksum) if kind == CRC else checksum == crc32c(data, before)
    return (kind, checksum, data) if is_intact else None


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
        entries = read_log(next(Path(argv[1]).rglob("member/wal"), Path(argv[1])))
    except (Damaged, OSError) as problem:
        print(problem, file=sys.stderr)  # noqa: T201 (this is a program)
        return 1
    print(json.dumps(entries))  # noqa: T201
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
