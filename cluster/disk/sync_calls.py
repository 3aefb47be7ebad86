"""Intercepts `sync()` and `syncfs()` of a node's programs, because the kernel does not pass them to FUSE disks.

A seccomp filter pauses a program in these two system calls until `listen` has synced the disk. It applies to all
programs that the installing thread starts afterwards, in any language, also to statically linked ones.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import struct
import threading
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

SECCOMP = {"x86_64": 317, "aarch64": 277}
"""Machine -> number of the system call `seccomp`."""
CALLS = {
    "x86_64": ((0xC000003E, 162, 306), (0x40000003, 36, 344)),
    "aarch64": ((0xC00000B7, 81, 267), (0x40000028, 36, 373)),
}
"""Machine -> for 64-bit and 32-bit programs: (architecture, number of sync, number of syncfs)."""
NEW_LISTENER, SET_FILTER = 1 << 3, 1
NO_NEW_PRIVILEGES = 38
LOAD, IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, NOTIFY = 0x7FFF0000, 0x7FC00000
RECEIVE, SEND = 0xC0502100, 0xC0182101
CONTINUE = 1
CALL = struct.Struct("=QIIiIQ6Q")
"""struct seccomp_notif: id, pid, flags, system call, architecture, instruction pointer, arguments."""
ANSWER = struct.Struct("=QqiI")


class Program(ctypes.Structure):
    """struct sock_fprog: a filter program."""

    _fields_ = (("length", ctypes.c_ushort), ("steps", ctypes.c_char_p))


def install() -> int:
    """Install the filter for programs that this thread starts from now on; return the descriptor for `listen`.

    Raises OSError if the kernel or the container does not allow it.
    """
    if os.uname().machine not in SECCOMP:
        raise OSError(errno.ENOSYS, f"not supported on {os.uname().machine}")
    steps: list[tuple[int, int, int, int]] = []
    for machine, sync, syncfs in CALLS[os.uname().machine]:
        steps += [
            (LOAD, 0, 0, 4),
            (IF_EQUAL, 0, 5, machine),
            (LOAD, 0, 0, 0),
            (IF_EQUAL, 2, 0, sync),
            (IF_EQUAL, 1, 0, syncfs),
            (RETURN, 0, 0, ALLOW),
            (RETURN, 0, 0, NOTIFY),
        ]
    steps.append((RETURN, 0, 0, ALLOW))
    program = Program(len(steps), b"".join(struct.pack("=HBBI", *step) for step in steps))
    library = ctypes.CDLL(None, use_errno=True)
    for _ in range(2):
        number = library.syscall(SECCOMP[os.uname().machine], SET_FILTER, NEW_LISTENER, ctypes.byref(program))
        if number >= 0:
            return int(number)
        if ctypes.get_errno() != errno.EACCES:
            break
        library.prctl(NO_NEW_PRIVILEGES, 1, 0, 0, 0)  # required without root; programs can then not use sudo
    raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def why_not() -> str:
    """Try to install the filter in a short-lived thread; return the error, or ""."""
    problems: list[str] = []

    def attempt() -> None:
        try:
            os.close(install())
        except OSError as error:
            problems.append(error.strerror or str(error))

    thread = threading.Thread(target=attempt)
    thread.start()
    thread.join()
    return "".join(problems)


def listen(number: int, mount_point: str, sync: Callable[[int], int]) -> None:
    """Handle the intercepted calls of the descriptor `number` until it is closed.

    `sync` gets the caller's pid, syncs the disk and returns an error number, or 0. The kernel itself handles `syncfs`
    for file systems other than the one mounted at `mount_point`.
    """
    numbers = {(machine, syncfs) for machine, _, syncfs in CALLS[os.uname().machine]}
    while True:
        buffer = bytearray(CALL.size)
        try:
            fcntl.ioctl(number, RECEIVE, buffer)
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.EINTR):  # the caller was killed meanwhile
                continue
            return
        call, pid, _, which, machine, _, first, *_ = CALL.unpack(buffer)
        syncfs = (machine, which) in numbers
        if syncfs and elsewhere(pid, first, mount_point):
            answer = ANSWER.pack(call, 0, 0, CONTINUE)
        else:
            failed = sync(pid)
            answer = ANSWER.pack(call, 0, -failed if syncfs else 0, 0)
        with contextlib.suppress(OSError):
            fcntl.ioctl(number, SEND, answer)


def elsewhere(pid: int, descriptor: int, mount_point: str) -> bool:
    """Return whether an open file of a process is certainly on another file system."""
    try:
        return os.stat(f"/proc/{pid}/fd/{descriptor}").st_dev != os.stat(mount_point).st_dev  # noqa: PTH116 (it is text)
    except OSError:
        return False
