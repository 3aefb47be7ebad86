"""Syncs mapped files for `sync()` and `syncfs()`: a FUSE disk sees their changes only when the kernel sends them."""
# ruff: noqa: PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable


def mapped_inodes(pids: Iterable[int], device: int) -> list[int]:
    """Return the files on a device that these processes have mapped as shared memory."""
    wanted = b"%02x:%02x" % (os.major(device), os.minor(device))
    inodes: set[int] = set()
    for pid in pids:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/maps", "rb") as mappings:
            for line in mappings:
                _, permissions, _, on_device, inode, *_ = line.split()
                if on_device == wanted and permissions.endswith(b"s"):
                    inodes.add(int(inode))
    return sorted(inodes)


def sync_files(paths: Iterable[str]) -> int:
    """Return the error number of a failed fsync, or 0. It runs in a fork: the agent must not wait for a disk."""
    problem = 0
    for path in paths:
        try:
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                os.fsync(file.fileno())
        except OSError as error:
            problem = error.errno or problem
    return problem
