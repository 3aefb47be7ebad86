"""Damages one file of a stopped system's data, and repairs it.

    torn    appends random bytes or zeros after the last byte of the file. No existing byte changes.
    flip    inverts one bit in the first half of the file, so that later data follows the damage.
    cut     removes synced bytes from the end, which no checksum can detect. A copy of the whole data folder is kept.
            `repair` restores it and moves what the system has written to its traces meanwhile to `TRACE.truncated`.

Files that are allocated ahead end in zeros, so `flip` and `cut` aim before the last byte that is not zero.
`repair` undoes `flip` and `torn` exactly, but only if the system has not changed the file meanwhile.
"""
# ruff: noqa: PTH102, PTH110, PTH112, PTH113, PTH114, PTH118, PTH123, PTH202, PTH204, PTH208

from __future__ import annotations

import fnmatch
import os
import random
import shutil
import stat
import zlib
from collections.abc import Callable
from typing import Any

from capsize.cluster.agent.files import empty
from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.results import Damage

MIN_BYTES = {"torn": 1, "flip": 1024, "cut": 1024}
"""Smaller files are not damaged: a flipped bit needs intact data after it, else it looks like a torn write."""
MAX_TORN = 48
MAX_CUT = 2048
BLOCK = 1 << 16
MARKED = 256
"""This many bytes before and after the damage show whether the system has written there since."""


def content_size(path: str) -> int:
    """Return the size of a file without the zeros at its end."""
    return _last_end(path, os.path.getsize(path), lambda block: len(block.rstrip(b"\0")))


def _last_end(path: str, before: int, end_in: Callable[[bytes], int]) -> int:
    """Search a file backwards from the offset `before`. `end_in` returns an offset in a block, or 0 to go on."""
    with open(path, "rb") as file:
        for end in range(before, 0, -BLOCK):
            start = file.seek(max(0, end - BLOCK))
            if length := end_in(file.read(end - start)):
                return start + length
    return 0


def newest_file(data: str, pattern: str, min_bytes: int, logs: list[str] | None = None) -> str:
    """Return the newest file below `data` that matches, has at least `min_bytes` bytes, and is one of the `logs`."""
    files: list[tuple[float, int, str]] = []
    for folder, _, names in os.walk(data):
        for name in names:
            path = os.path.join(folder, name)
            below = os.path.relpath(path, data)
            if os.path.islink(path) or not os.path.isfile(path) or (logs is not None and path not in logs):
                continue
            if pattern and not (fnmatch.fnmatch(below, pattern) or fnmatch.fnmatch(name, pattern)):
                continue
            size = content_size(path)
            if size >= min_bytes:
                files.append((os.path.getmtime(path), size, below))
    if not files and logs is not None:
        raise RequestError("there is no file with appended records; power-loss:all tears the writes to any file")
    if not files:
        matching = f" that matches {pattern}" if pattern else ""
        raise RequestError(f"there is no file{matching} with {min_bytes} bytes or more in the data directory")
    return max(files)[2]


def damage(
    data: str, kept: str, how: str, pattern: str, seed: int, traces: list[str], logs: list[str] | None = None
) -> Damage:
    """Damage the newest matching file below `data`, sync it, and return what `repair` needs to undo it.

    Without a pattern, only one of the `logs` gets a torn tail, if the disk knows them.
    """
    rng = random.Random(seed)
    below = newest_file(data, pattern, MIN_BYTES[how], logs if how == "torn" and not pattern else None)
    path = os.path.join(data, below)
    size, end, bit = os.path.getsize(path), content_size(path), rng.randrange(8)
    if how == "cut":
        shutil.rmtree(kept, ignore_errors=True)
        os.mkdir(kept)
        copy_entries(data, kept, {})
    with open(path, "r+b") as file:
        if how == "torn":
            offset, count = size, rng.randrange(1, MAX_TORN)
            file.seek(offset)
            file.write(bytes(count) if rng.random() < 0.25 else bytes(rng.randrange(1, 256) for _ in range(count)))
        elif how == "flip":
            offset, count = rng.randrange(end // 2), 1
            flip(file, offset, bit)
        else:
            count = rng.randrange(1, min(MAX_CUT, end // 2))
            offset = end - count
            file.truncate(offset)
        file.flush()
        os.fsync(file.fileno())
    after = os.path.getsize(path)
    ends = {trace: end_of_lines(trace) for trace in traces}
    return Damage(how, below, offset, count, size, after, bit, mark(path, offset), ends)


def end_of_lines(trace: str) -> int:
    """Return the offset after the last complete line of a trace, which may end in zeros."""
    if not os.path.exists(trace):
        return 0
    return _last_end(trace, content_size(trace), lambda block: block.rfind(b"\n") + 1)


def set_aside(trace: str, end: int) -> None:
    """Move the lines of a trace after the offset `end` to the file `TRACE.truncated`."""
    if not os.path.exists(trace):
        return
    last = end_of_lines(trace)
    with open(trace, "r+b") as file:
        file.seek(end)
        with open(trace + ".truncated", "ab") as aside:
            aside.write(file.read(max(0, last - end)))
        file.truncate(end)


def flip(file: Any, offset: int, bit: int) -> None:
    file.seek(offset)
    value = file.read(1)[0]
    file.seek(offset)
    file.write(bytes([value ^ (1 << bit)]))


def mark(path: str, offset: int) -> int:
    """Return a checksum of the bytes around `offset`."""
    with open(path, "rb") as file:
        file.seek(max(0, offset - MARKED))
        return zlib.crc32(file.read(2 * MARKED))


def repair(data: str, kept: str, done: Damage) -> bool:
    """Undo the damage `done`; return False if the system has changed or removed the file meanwhile."""
    path = os.path.join(data, done.file)
    if done.how == "cut":
        for trace, end in done.traces.items():
            set_aside(trace, end)
        return restore(data, kept)
    if not os.path.exists(path) or os.path.getsize(path) != done.after or mark(path, done.offset) != done.mark:
        return False
    with open(path, "r+b") as file:
        if done.how == "flip":
            flip(file, done.offset, done.bit)
        else:
            file.truncate(done.size)
        file.flush()
        os.fsync(file.fileno())
    return True


def restore(data: str, kept: str) -> bool:
    """Replace the data by its copy; return False if there is none. The caller syncs the disk."""
    if not os.path.isdir(kept):
        return False
    empty(data)
    copy_entries(kept, data, {})
    shutil.rmtree(kept, ignore_errors=True)
    return True


def copy_entries(source: str, target: str, copies: dict[int, str]) -> None:
    """Copy all that is in a folder, with owners and hard links. `copies` has the first copy of each inode."""
    for name in os.listdir(source):
        old, new = os.path.join(source, name), os.path.join(target, name)
        status = os.lstat(old)
        if status.st_ino in copies:
            os.link(copies[status.st_ino], new)
        elif stat.S_ISDIR(status.st_mode):
            os.mkdir(new)
            copy_entries(old, new, copies)
        elif stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
            copies[status.st_ino] = shutil.copyfile(old, new, follow_symlinks=False)
        else:  # a socket or a pipe has no data
            continue
        os.lchown(new, status.st_uid, status.st_gid)
        shutil.copystat(old, new, follow_symlinks=False)
