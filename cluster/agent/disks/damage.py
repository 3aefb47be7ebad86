"""Damages one file of a stopped system's data, and repairs it.

    torn    appends random bytes or zeros, as an interrupted write can leave them after a power failure.
            Synced data is not changed.
    flip    inverts one bit in the first half of the file, so that later data follows the damage.
    cut     removes synced bytes from the end, which no checksum can detect. A copy of the whole data folder is kept.
            `repair` restores it and moves what the system has written to its traces meanwhile to `TRACE.truncated`.

Files that are allocated ahead end in zeros: their contents are taken to end after the last byte that is not zero.
`repair` undoes `flip` and `torn` exactly, but only if the system has not changed the file meanwhile.
"""
# ruff: noqa: PTH110, PTH112, PTH113, PTH114, PTH118, PTH123, PTH202, PTH204, PTH208

from __future__ import annotations

import fnmatch
import os
import random
import shutil
from typing import Any

from capsize.cluster.agent.files import empty
from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.results import Damage

MIN_BYTES = {"torn": 1, "flip": 1024, "cut": 1024}
"""Smaller files are not damaged: a flipped bit needs intact data after it, else it looks like a torn write."""
MAX_TORN = 48
MAX_CUT = 2048
BLOCK = 1 << 16


def content_size(path: str) -> int:
    """Return the size of a file without the zeros at its end."""
    end = os.path.getsize(path)
    with open(path, "rb") as file:
        while end > 0:
            start = max(0, end - BLOCK)
            file.seek(start)
            kept = file.read(end - start).rstrip(b"\0")
            if kept:
                return start + len(kept)
            end = start
    return 0


def newest_file(data: str, pattern: str, min_bytes: int) -> str:
    """Return the file below `data` that was written last, if it matches and has at least `min_bytes` bytes."""
    files: list[tuple[float, int, str]] = []
    for folder, _, names in os.walk(data):
        for name in names:
            path = os.path.join(folder, name)
            below = os.path.relpath(path, data)
            if os.path.islink(path) or not os.path.isfile(path):
                continue
            if pattern and not (fnmatch.fnmatch(below, pattern) or fnmatch.fnmatch(name, pattern)):
                continue
            size = content_size(path)
            if size >= min_bytes:
                files.append((os.path.getmtime(path), size, below))
    if not files:
        matching = f" that matches {pattern}" if pattern else ""
        raise RequestError(f"there is no file{matching} with {min_bytes} bytes or more in the data directory")
    return max(files)[2]


def damage(data: str, kept: str, how: str, pattern: str, seed: int, traces: list[str]) -> Damage:
    """Damage the newest matching file below `data`, sync it, and return what `repair` needs to undo it."""
    rng = random.Random(seed)
    below = newest_file(data, pattern, MIN_BYTES[how])
    path = os.path.join(data, below)
    size, end, bit = os.path.getsize(path), content_size(path), rng.randrange(8)
    if how == "cut":
        shutil.rmtree(kept, ignore_errors=True)
        shutil.copytree(data, kept, symlinks=True)
    with open(path, "r+b") as file:
        if how == "torn":
            offset, count = end, rng.randrange(1, MAX_TORN)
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
    end = content_size(trace)
    with open(trace, "rb") as file:
        while end > 0:
            start = max(0, end - BLOCK)
            file.seek(start)
            line = file.read(end - start).rfind(b"\n")
            if line >= 0:
                return start + line + 1
            end = start
    return 0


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
    """Return the byte at `offset`, or -1 after the end: shows whether the system has changed the damaged byte."""
    with open(path, "rb") as file:
        file.seek(offset)
        return (file.read(1) or b" ")[0] if offset < os.path.getsize(path) else -1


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
            file.seek(done.offset)
            file.write(bytes(done.bytes))
            file.truncate(done.size)
        file.flush()
        os.fsync(file.fileno())
    return True


def restore(data: str, kept: str) -> bool:
    """Replace the data by its copy; return False if there is none."""
    if not os.path.isdir(kept):
        return False
    empty(data)
    for name in os.listdir(kept):
        path = os.path.join(kept, name)
        if os.path.isdir(path) and not os.path.islink(path):
            shutil.copytree(path, os.path.join(data, name), symlinks=True)
        else:
            shutil.copy2(path, os.path.join(data, name), follow_symlinks=False)
    for folder, _, names in os.walk(data):  # not sync(2): it would wait for every frozen disk of this machine
        for path in [folder, *(os.path.join(folder, name) for name in names)]:
            if not os.path.islink(path):
                handle = os.open(path, os.O_RDONLY)
                os.fsync(handle)
                os.close(handle)
    shutil.rmtree(kept, ignore_errors=True)
    return True
