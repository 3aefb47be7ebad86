"""Records when capsize or its machine is in trouble. `checker/cluster/trouble.py` decides what that excuses.

A `stood-still` line says that capsize was suspended, or that its machine slept. A `shortage` line says that files,
ports, memory or disk ran out. The text of an error is never enough for one: it may be a server's answer.
"""

import contextlib
import errno
import os
import resource
import socket
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import psutil

from capsize.checker.cluster.trouble import SHORTAGE, SHORTAGE_NS, STOOD_STILL, Kind
from capsize.errors import StoreError, in_words
from capsize.history.clock import Clock
from capsize.history.recorder import Recorder
from capsize.supervisor import SupervisedThread
from capsize.waiter import Waiter

BEAT_S = 0.25
STOOD_STILL_NS = 3_000_000_000
"""Even on a busy machine, a thread that sleeps for `BEAT_S` wakes up earlier than this."""
COUNTED_NS = 1_000_000_000
"""This part of a stop counts as running, so that a test ends even if a client keeps blocking the interpreter."""
MIN_MEMORY_BYTES = 32 << 20
MIN_DISK_BYTES = 1 << 20
MAX_CAUSES = 20
WANTED_FILES = 10_240
"""The most that macOS grants. Servers inherit the limit, and some allocate or close every descriptor below it."""
SPARE_FILES = 16
"""Descriptors that the watch holds until it stops. They let capsize check a test whose client has leaked all others."""

_watches: set[MachineWatch] = set()
"""The watches that run. All runs of a process share its resources."""


def raise_file_limit() -> None:
    """Raise the soft limit of open files, which shells set as low as 256, as far as it is wanted and allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = WANTED_FILES if hard == resource.RLIM_INFINITY else min(WANTED_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def note_error(error: BaseException) -> None:
    """Record a shortage if an exception of this process, or one of its causes, shows one."""
    for cause in _with_causes(error):
        if kind := _lacking(cause):
            for watch in tuple(_watches):
                watch.record_shortage(kind, in_words(cause))


def _with_causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and those behind it. Libraries chain them, group them, or pass them as arguments."""
    errors = [error]
    for each in errors:
        yield each
        members = each.exceptions if isinstance(each, BaseExceptionGroup) else each.args
        for cause in (each.__cause__ or each.__context__, *members):
            if isinstance(cause, BaseException) and len(errors) < MAX_CAUSES:
                errors.append(cause)


def _lacking(error: BaseException) -> Kind | None:
    number = error.errno if isinstance(error, OSError) else None
    text = " ".join(argument for argument in error.args if isinstance(argument, str))
    if number in (errno.EMFILE, errno.ENFILE):
        return Kind.FILES
    if number == errno.ENOMEM or isinstance(error, MemoryError):
        return Kind.MEMORY
    if type(error) is RuntimeError and text == "can't start new thread":
        return Kind.MEMORY
    # Client programs give only the text. A machine without IPv6 has the same error for ::1, so it needs a proof.
    if (number == errno.EADDRNOTAVAIL or "assign requested address" in text) and not _has_free_port():
        return Kind.PORTS
    return None


def _has_free_port() -> bool:
    try:
        with socket.socket() as trial:
            trial.bind(("", 0))  # it never listens
    except OSError:
        return False
    return True


def slept_ns() -> int:
    """Return a time that grows only while the machine sleeps; the monotonic clock stands still then."""
    if sys.platform == "linux":
        with_sleep = time.CLOCK_BOOTTIME
    else:
        with_sleep = time.CLOCK_MONOTONIC
    # A stop between the two clocks makes one reading too low.
    return max(time.clock_gettime_ns(with_sleep) - time.monotonic_ns() for _ in range(2))


class MachineWatch:
    """A thread that watches this process, the machine's memory, and the disks of `folders`. Safe from any thread.

    It is also a clock: that of the test, without the times in which capsize stood still.
    """

    def __init__(self, recorder: Recorder, clock: Clock, folders: Sequence[Path]) -> None:
        self._recorder, self._clock, self._folders = recorder, clock, folders
        self._lock = threading.Lock()
        self._beat_ns, self._slept_ns = clock.now_ns(), slept_ns()
        self._still_ns = 0
        self._recorded_ns: dict[Kind, int] = {}
        self._spare_files: list[int] = []
        self._waiter = Waiter()

    def start(self) -> None:
        """Start to watch."""
        with contextlib.suppress(OSError):  # the first measurement records that
            for _ in range(SPARE_FILES):
                self._spare_files.append(os.open(os.devnull, os.O_RDONLY))
        _watches.add(self)
        # Two threads: a measurement that a slow disk delays must not look like a stop.
        SupervisedThread("pulse", self._beat).start()
        SupervisedThread("machine-watch", self._keep_measuring).start()

    def stop(self) -> None:
        """Record nothing more, and free the spare descriptors."""
        self.now_ns()
        with self._lock:
            self._waiter.cancel()
        _watches.discard(self)
        while self._spare_files:
            os.close(self._spare_files.pop())

    def now_ns(self) -> int:
        """Return for how long capsize has really run. The first thread that asks after a stop records it."""
        with self._lock:
            now_ns, slept = self._clock.now_ns(), slept_ns()
            gap_ns, asleep_ns = now_ns - self._beat_ns, max(0, slept - self._slept_ns)
            self._beat_ns, self._slept_ns = now_ns, slept
            if gap_ns + asleep_ns >= STOOD_STILL_NS and not self._waiter.is_cancelled:
                self._still_ns += max(0, gap_ns - COUNTED_NS)
                value = {"for_s": round((gap_ns + asleep_ns) / 1e9, 1), "asleep_s": round(asleep_ns / 1e9, 1)}
                with contextlib.suppress(StoreError):  # kept in the recorder
                    self._recorder.nemesis(STOOD_STILL, value)
            return now_ns - self._still_ns

    def record_shortage(self, kind: Kind, seen: str) -> None:
        """Record a shortage, unless that was done a moment ago."""
        with self._lock, contextlib.suppress(StoreError):  # kept in the recorder
            now_ns, last_ns = self._clock.now_ns(), self._recorded_ns.get(kind)
            if not self._waiter.is_cancelled and (last_ns is None or now_ns - last_ns >= SHORTAGE_NS):
                self._recorded_ns[kind] = now_ns
                self._recorder.nemesis(SHORTAGE, {"of": str(kind), "seen": seen})

    def measure(self) -> None:
        """Record what has run out now. This also finds a shortage whose error a client has swallowed."""
        try:
            for descriptor in os.pipe():
                os.close(descriptor)
            if (available := psutil.virtual_memory().available) < MIN_MEMORY_BYTES:
                self.record_shortage(Kind.MEMORY, f"{available >> 20} MB are available")
        except (OSError, MemoryError) as error:
            note_error(error)
        for folder in filter(is_full, self._folders):
            self.record_shortage(Kind.DISK, f"no space is left in {folder}")

    def _beat(self) -> None:
        for _ in self._waiter.ticks(BEAT_S):
            self.now_ns()

    def _keep_measuring(self) -> None:
        for _ in self._waiter.ticks(2 * BEAT_S):
            self.measure()


def is_full(folder: Path) -> bool:
    """Return whether the folder's disk has run out of blocks or inodes. Some file systems count neither."""
    try:
        disk = os.statvfs(folder)
    except OSError:
        return False
    blocks = disk.f_bfree if os.geteuid() == 0 else disk.f_bavail
    return (disk.f_blocks > 0 and blocks * disk.f_frsize < MIN_DISK_BYTES) or (disk.f_files > 0 and disk.f_favail == 0)
