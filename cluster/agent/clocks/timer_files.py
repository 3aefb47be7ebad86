"""Sets a process's timerfds by its node's clock, through a copy of their descriptors."""
# ruff: noqa: PTH115, PTH208 (paths are strings here)

from __future__ import annotations

import contextlib
import ctypes
import os
import struct
from collections.abc import Iterable

from capsize.cluster.agent.clocks.calls import TIMERFD_SETTIME
from capsize.cluster.agent.clocks.offsets import SharedOffsets
from capsize.cluster.agent.clocks.tracee import read_memory, write_memory
from capsize.cluster.agent.host import libc, read_field
from capsize.cluster.disk.sync_calls import Call

TIMERFD_GETTIME, PIDFD_OPEN, PIDFD_GETFD = 287, 434, 438
SETTING = struct.Struct("=16sqq")
"""struct itimerspec: the interval, and the first expiry in seconds and nanoseconds."""


def set_deadline(call: Call, offsets: SharedOffsets) -> None:
    """Execute a `timerfd_settime` that has a deadline by the node's clock, and answer it."""
    descriptor, flags, new, old = call.arguments[:4]
    try:
        with contextlib.ExitStack() as copies:
            interval, deadline_ns = _unpack(read_memory(call.thread, new, SETTING.size))
            copy = _copy(int(read_field(f"/proc/{call.thread}/status", "Tgid")), descriptor, copies)
            offset_ns = offsets.offset_ns(int(read_field(f"/proc/self/fdinfo/{copy}", "clockid")))
            before = _set(copy, flags, interval, deadline_ns and max(1, deadline_ns - offset_ns))
            if old:
                write_memory(call.thread, old, before)
    except (OSError, KeyError):  # the kernel reports what is wrong with the call
        call.proceed()
    else:
        call.end(0)


def open_timers(pids: Iterable[int], copies: contextlib.ExitStack) -> list[int]:
    """Return copies of all timerfds of these processes. Raises PermissionError."""
    timers: list[int] = []
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for name in os.listdir(f"/proc/{pid}/fd"):
                if os.readlink(f"/proc/{pid}/fd/{name}") == "anon_inode:[timerfd]":
                    timers.append(_copy(pid, int(name), copies))
    return timers


def shorten(timers: list[int], length_ns: int) -> None:
    """Let running timers expire so much earlier. All are read first, because several may be the same one."""
    settings = [ctypes.create_string_buffer(SETTING.size) for _ in timers]
    for index, timer in enumerate(timers):
        _call(TIMERFD_GETTIME, timer, ctypes.addressof(settings[index]))
    for index, timer in enumerate(timers):
        interval, left_ns = _unpack(settings[index].raw)
        if left_ns:
            has_expired = read_field(f"/proc/self/fdinfo/{timer}", "ticks") != "0"  # setting it would lose that
            _set(timer, 0, interval, 1 if has_expired else max(1, left_ns - length_ns))


def _unpack(setting: bytes) -> tuple[bytes, int]:
    interval, seconds, nanoseconds = SETTING.unpack(setting)
    return interval, seconds * 10**9 + nanoseconds


def _set(timer: int, flags: int, interval: bytes, time_ns: int) -> bytes:
    new = ctypes.create_string_buffer(SETTING.pack(interval, *divmod(time_ns, 10**9)))
    old = ctypes.create_string_buffer(SETTING.size)
    _call(TIMERFD_SETTIME, timer, flags, ctypes.addressof(new), ctypes.addressof(old))
    return old.raw


def _copy(pid: int, descriptor: int, copies: contextlib.ExitStack) -> int:
    process = _call(PIDFD_OPEN, pid, 0)
    copies.callback(os.close, process)
    copy = _call(PIDFD_GETFD, process, descriptor, 0)
    copies.callback(os.close, copy)
    return copy


def _call(*words: int) -> int:
    return libc("syscall", *map(ctypes.c_long, words))
