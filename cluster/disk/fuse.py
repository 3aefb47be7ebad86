"""The kernel's FUSE protocol: its numbers and structures, and how to mount such a file system."""

from __future__ import annotations

import array
import contextlib
import ctypes
import errno
import os
import shutil
import socket
import struct
import subprocess

from capsize.cluster.agent.host import libc

# -- from Linux's include/uapi/linux/fuse.h ---------------------------------------------------------------------
LOOKUP, FORGET, GETATTR, SETATTR, READLINK, SYMLINK, MKNOD, MKDIR, UNLINK, RMDIR, RENAME, LINK = (
    1, 2, 3, 4, 5, 6, 8, 9, 10, 11, 12, 13
)  # fmt: skip
READ, WRITE, STATFS, RELEASE, FSYNC, INIT, OPENDIR, READDIR, RELEASEDIR, FSYNCDIR = (
    15, 16, 17, 18, 20, 26, 27, 28, 29, 30
)  # fmt: skip
CREATE, INTERRUPT, DESTROY, BATCH_FORGET, FALLOCATE, RENAME2 = 35, 36, 38, 42, 43, 45
OPEN, SETXATTR, GETXATTR, LISTXATTR, REMOVEXATTR, FLUSH, ACCESS, IOCTL, POLL = 14, 21, 22, 23, 24, 25, 34, 39, 40
LSEEK, COPY_FILE_RANGE, SYNCFS, TMPFILE, STATX, COPY_FILE_RANGE_64 = 46, 47, 50, 51, 52, 53

HEADER = struct.Struct("=IIQQIIIHH")
REPLY = struct.Struct("=IiQ")
ENTRY = struct.Struct("=4Q2I")
ATTR = struct.Struct("=6Q10I")
SETATTR_IN = struct.Struct("=2I6Q8I")
WRITE_IN = struct.Struct("=QQIIQII")
WRITE_OUT = struct.Struct("=II")
INIT_OUT = struct.Struct("=4I2H2I2H8I")
ASYNC_READ, BIG_WRITES, PARALLEL_DIROPS, MAX_PAGES = 1, 1 << 5, 1 << 18, 1 << 22
HANDLE_KILLPRIV_V2 = 1 << 28
"""The disk clears the setuid and setgid bits itself. Otherwise the kernel asks for an attribute before every write."""
MAX_WRITE = 1 << 20
MINOR = 31
"""The protocol version; Linux 5.4 and newer support it."""
SET_MODE, SET_UID, SET_GID, SET_SIZE, SET_MTIME, SET_MTIME_NOW = 1, 2, 4, 8, 32, 256
SET_ATIME, SET_ATIME_NOW, SET_KILL_SUIDGID = 16, 128, 2048
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 2, 16
WRITE_KILL_SUIDGID = 4
WRITE_CACHE = 1
"""A write of pages that were changed through mmap."""
NOREPLACE, EXCHANGE = 1, 2
KEEP_CACHE = 2
"""Opening a file does not drop its cached pages."""
VALID_S = 3600
"""How long the kernel may cache attributes: all changes go through the kernel."""
MS_NOSUID, MS_NODEV, MS_NOATIME, MNT_DETACH = 2, 4, 1024, 2


# -- mounting ----------------------------------------------------------------------------------------------------
def open_kernel(mount_point: str, source: str) -> int:
    """Mount at `mount_point` and return the connection to the kernel. Users other than root need `fusermount3`."""
    if os.geteuid() == 0:
        return mount_as_root(mount_point, source)
    os.close(os.open("/dev/fuse", os.O_RDWR | os.O_CLOEXEC))
    if not fusermount():
        raise OSError(errno.ENOENT, "fusermount3 is not installed; Debian: apt-get install fuse3")
    return mount_as_user(mount_point, source)


def mount_as_root(mount_point: str, source: str) -> int:
    """Mount with the system call; return the connection to the kernel."""
    kernel = os.open("/dev/fuse", os.O_RDWR | os.O_CLOEXEC)
    options = f"fd={kernel},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions"
    flags = ctypes.c_ulong(MS_NOSUID | MS_NODEV | MS_NOATIME)
    try:
        libc("mount", source.encode(), os.fsencode(mount_point), b"fuse.capsize", flags, options.encode())
    except OSError:
        os.close(kernel)
        raise
    return kernel


def fusermount() -> str:
    """Return the program with which users can mount; "" if there is none."""
    return shutil.which("fusermount3") or shutil.which("fusermount") or ""


def mount_as_user(mount_point: str, source: str) -> int:
    """Mount with `fusermount3`; return the connection to the kernel, which it sends over a socket."""
    receiver, sender = socket.socketpair()
    with receiver, sender:
        done = subprocess.run(
            [fusermount(), "-o", f"fsname={source},subtype=capsize,default_permissions", "--", mount_point],
            env={**os.environ, "_FUSE_COMMFD": str(sender.fileno())},
            pass_fds=[sender.fileno()],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=10,
            check=False,
        )
        if done.returncode:
            raise OSError(errno.EPERM, f"fusermount3: {done.stderr.strip()}")
        numbers = array.array("i")
        for _, _, data in receiver.recvmsg(1, socket.CMSG_LEN(numbers.itemsize))[1]:
            numbers.frombytes(data[: numbers.itemsize])
    os.set_inheritable(numbers[0], False)
    return numbers[0]


def unmount(mount_point: str) -> None:
    """Unmount, even if processes still use it; do nothing if it is not mounted."""
    if os.geteuid() == 0:
        with contextlib.suppress(OSError):
            libc("umount2", os.fsencode(mount_point), MNT_DETACH)
    elif fusermount():
        subprocess.run([fusermount(), "-u", "-z", "--", mount_point], capture_output=True, timeout=10, check=False)
