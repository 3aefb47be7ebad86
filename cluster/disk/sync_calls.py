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
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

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
RECEIVE, SEND, IS_VALID = 0xC0502100, 0xC0182101, 0x80082102
CONTINUE = 1
CALL = struct.Struct("=QIIiIQ6q")
"""struct seccomp_notif: id, pid, flags, system call, architecture, instruction pointer, arguments."""
ANSWER = struct.Struct("=QqiI")
INTERRUPTED = (FileNotFoundError, InterruptedError)
OTHER_LISTENER = (
    "a parent process already intercepts system calls, and Linux allows only one to do so "
    "(on WSL2, set networkingMode=nat in .wslconfig)"
)


class Program(ctypes.Structure):
    """struct sock_fprog: a filter program."""

    _fields_ = (("length", ctypes.c_ushort), ("steps", ctypes.c_char_p))


class Instruction(NamedTuple):
    """struct sock_filter: one instruction of a filter. A jump counts the instructions that it leaves out."""

    code: int
    if_true: int
    if_false: int
    value: int


class Call(NamedTuple):
    """A system call that waits for the agent's answer."""

    listener: int
    id: int
    thread: int
    number: int
    architecture: int
    instruction: int
    arguments: tuple[int, ...]

    def is_waiting(self) -> bool:
        """Return False if a signal has interrupted it. It then comes again, as another call."""
        try:
            fcntl.ioctl(self.listener, IS_VALID, struct.pack("=Q", self.id))
        except OSError:
            return False
        return True

    def proceed(self) -> None:
        """Let the kernel execute it."""
        self._answer(0, 0, CONTINUE)

    def end(self, result: int) -> None:
        """Let it return `result`, which is negative for an error."""
        self._answer(max(result, 0), min(result, 0), 0)

    def _answer(self, value: int, error: int, flags: int) -> None:
        with contextlib.suppress(OSError):  # a signal has interrupted it
            fcntl.ioctl(self.listener, SEND, ANSWER.pack(self.id, value, error, flags))


def receive(listener: int) -> Call:
    """Wait for the next call. Raises one of `INTERRUPTED` if a signal has ended it meanwhile."""
    buffer = bytearray(CALL.size)
    fcntl.ioctl(listener, RECEIVE, buffer)
    number, thread, _, which, architecture, instruction, *arguments = CALL.unpack(buffer)
    return Call(listener, number, thread, which, architecture, instruction, tuple(arguments))


def sync_steps() -> list[Instruction]:
    """Return the filter for the two system calls."""
    if os.uname().machine not in SECCOMP:
        raise OSError(errno.ENOSYS, f"not supported on {os.uname().machine}")
    steps: list[Instruction] = []
    for machine, sync, syncfs in CALLS[os.uname().machine]:
        steps += [
            Instruction(LOAD, 0, 0, 4),
            Instruction(IF_EQUAL, 0, 5, machine),
            Instruction(LOAD, 0, 0, 0),
            Instruction(IF_EQUAL, 2, 0, sync),
            Instruction(IF_EQUAL, 1, 0, syncfs),
            Instruction(RETURN, 0, 0, ALLOW),
            Instruction(RETURN, 0, 0, NOTIFY),
        ]
    return [*steps, Instruction(RETURN, 0, 0, ALLOW)]


def install(steps: list[Instruction] | None = None) -> int:
    """Install a filter for this thread and the programs that it starts from now on; return the descriptor for `listen`.

    Raises OSError if the kernel or the container does not allow it.
    """
    steps = steps or sync_steps()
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
    try:
        with ThreadPoolExecutor(1) as thread:
            os.close(thread.submit(install).result())
    except OSError as error:
        return OTHER_LISTENER if error.errno == errno.EBUSY else error.strerror or str(error)
    return ""


def listen(number: int, mount_point: str, sync: Callable[[int], int]) -> None:
    """`execute` the intercepted calls of the descriptor `number` until it is closed."""
    with contextlib.suppress(OSError):
        while True:
            with contextlib.suppress(*INTERRUPTED):
                execute(receive(number), mount_point, sync)


def execute(call: Call, mount_point: str, sync: Callable[[int], int]) -> None:
    """Execute a `sync` or `syncfs`, and answer it.

    `sync` gets the caller's pid, syncs the disk and returns an error number, or 0. The kernel itself handles `syncfs`
    for file systems other than the one mounted at `mount_point`.
    """
    syncfs = (call.architecture, call.number) in {(machine, syncfs) for machine, _, syncfs in CALLS[os.uname().machine]}
    if syncfs and elsewhere(call.thread, call.arguments[0], mount_point):
        call.proceed()
    else:
        failed = sync(call.thread)
        call.end(-failed if syncfs else 0)


def elsewhere(pid: int, descriptor: int, mount_point: str) -> bool:
    """Return whether an open file of a process is certainly on another file system."""
    try:
        return os.stat(f"/proc/{pid}/fd/{descriptor}").st_dev != os.stat(mount_point).st_dev  # noqa: PTH116 (it is text)
    except OSError:
        return False
