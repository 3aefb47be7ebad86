"""The system calls on files that Python's `os` lacks."""

import ctypes
import os

from capsize.cluster.agent.host import libc

HERE, EXCHANGE, WHITEOUT = -100, 2, 4
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 3, 16
FOLLOW = 0x400


def rename(path, other, flags):
    libc("renameat2", HERE, os.fsencode(path), HERE, os.fsencode(other), flags)


def fallocate(handle, mode, offset, length):
    libc("fallocate", handle, mode, ctypes.c_int64(offset), ctypes.c_int64(length))


def give_name(handle, path):
    """Link a file that was opened with O_TMPFILE."""
    libc("linkat", HERE, f"/proc/self/fd/{handle}".encode(), HERE, os.fsencode(path), FOLLOW)
