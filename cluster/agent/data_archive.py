"""Packs a node's data directory into a .tar.gz file of a limited size."""
# ruff: noqa: PTH118, PTH123 (paths are strings here)

from __future__ import annotations

import gzip
import io
import os
import tarfile
import time
from typing import BinaryIO

PART_BYTES = 1 << 20
END_OF_ARCHIVE = gzip.compress(bytes(2 * tarfile.BLOCKSIZE))


def pack_data(folder: str, archive: str, name: str, *, max_bytes: int, within_s: float) -> list[str]:
    """Write `folder` into `archive` as `name`; return the files that did not fit or could not be read.

    Small files go first. The limit is for the compressed size, because many servers preallocate large, empty logs.
    Each file is a gzip member of its own, so one that turns out too large can be taken back.
    """
    deadline = time.monotonic() + within_s
    left_out: list[str] = []
    with open(archive, "wb") as target:
        for path, entry in sorted(_entries(folder, name), key=lambda pair: pair[1].size):
            start = target.tell()
            try:
                is_whole = _append(target, path, entry, max_bytes - len(END_OF_ARCHIVE), deadline)
            except OSError:
                is_whole = False
            if not is_whole:
                target.seek(start)
                target.truncate()
                left_out.append(os.path.relpath(path, folder))
        target.write(END_OF_ARCHIVE)
    return left_out


def _entries(folder: str, name: str) -> list[tuple[str, tarfile.TarInfo]]:
    paths = [os.path.join(parent, each) for parent, folders, files in os.walk(folder) for each in folders + files]
    entries: list[tuple[str, tarfile.TarInfo]] = []
    for path in [folder, *sorted(paths)]:
        # A new TarFile knows no hard links: the file that such a link refers to might be left out.
        with tarfile.open(fileobj=io.BytesIO(), mode="w") as tar:
            if entry := tar.gettarinfo(path, name + path[len(folder) :]):  # a socket has none
                entries.append((path, entry))
    return entries


def _append(target: BinaryIO, path: str, entry: tarfile.TarInfo, max_bytes: int, deadline: float) -> bool:
    """Append one file; return whether all of it was written within the limits."""
    with gzip.GzipFile("", "wb", compresslevel=1, fileobj=target) as member:
        member.write(entry.tobuf())
        if left := entry.size:
            with open(path, "rb") as file:
                while left:
                    part = file.read(min(left, PART_BYTES))
                    if not part or target.tell() > max_bytes or time.monotonic() > deadline:
                        return False
                    left -= member.write(part)
            member.write(bytes(-entry.size % tarfile.BLOCKSIZE))
    return target.tell() <= max_bytes
