"""Shifted clocks through libfaketime. It alone can change the speed of timers, and it works on any processor."""
# ruff: noqa: PTH105, PTH108, PTH118, PTH123, PTH207 (paths are strings here)

from __future__ import annotations

import contextlib
import ctypes
import glob
import mmap
import os
import struct
import subprocess
import sys
import threading
import time

from capsize.cluster.agent.clocks.programs import why_not_preloaded
from capsize.cluster.agent.host import RequestError, opened, read_text, tools_env, write_text
from capsize.cluster.agent.process_table import runs
from capsize.cluster.agent.results import ClockReading, count_steps

CHANGED_WITHIN_S = 0.02
"""The file is certainly written this long after `FaketimeClock.set` reads the time: a slower clock counts from then."""


class FaketimeClock:
    """The clock that the system's process reads, shifted by libfaketime, which takes the offset from a file.

    Only the wall clock is faked, unless `monotonic`. In that mode libfaketime 0.9.10 breaks `clock_nanosleep` with
    TIMER_ABSTIME (EINVAL), which Python's `time.sleep` uses. So we load a copy of the library in which that function
    has another name, and the C library's own one is used.
    """

    LIBRARY_FOLDERS = ("/usr/lib/*/faketime", "/usr/lib/faketime", "/usr/lib64/faketime", "/usr/local/lib/faketime")

    def __init__(self, folder: str) -> None:
        self.file = os.path.join(folder, "clock")
        self.copy = os.path.join(folder, "libfaketime.so")
        self.uploaded = self.copy + ".put"
        self.library = ""
        self.monotonic = False
        self.offset_s, self.rate = 0.0, 1.0
        """The contents of the file: the offset when the process started, and the speed of the clock since then."""
        self.started = 0.0
        self.pid = 0
        self.pids: list[int] = []
        self.reading_as: tuple[int, subprocess.Popen[bytes]] | None = None
        self.lock, self.reading = threading.RLock(), threading.RLock()

    def find(self) -> str:
        """Return the path of the library, installed here or uploaded by the controller; "" if there is none."""
        patterns = [*(f"{folder}/libfaketimeMT.so.1" for folder in self.LIBRARY_FOLDERS), glob.escape(self.uploaded)]
        return next((path for pattern in patterns for path in sorted(glob.glob(pattern))), "")

    def prepare(self, monotonic: bool) -> None:
        """Let the next start of the system load the library."""
        library = self.find()
        if not library:
            raise RequestError("libfaketime is not installed on this node")
        with open(library, "rb") as file:
            code = file.read()
        if not monotonic:
            # The first match is in the symbol table.
            code = code.replace(b"\0clock_nanosleep\0", b"\0_lock_nanosleep\0", 1)
        with open(self.copy, "wb") as file:
            file.write(code)
        self.library, self.monotonic = self.copy, monotonic
        self.write(0.0, 1.0, time.monotonic())

    def environment(self, argv: list[str], env: dict[str, str]) -> dict[str, str]:
        """Return the environment that loads the library; raises RequestError for a program that ignores it."""
        if not self.library:
            return {}
        why = why_not_preloaded(argv[0], env.get("PATH", os.environ.get("PATH", "")))
        if why:
            raise RequestError(f"cannot set the clock of this program: {why}")
        # GCC's AddressSanitizer exits unless it is the first library. libfaketime replaces none of its allocator.
        options = env.get("ASAN_OPTIONS", os.environ.get("ASAN_OPTIONS", ""))
        return {**self.variables(), "ASAN_OPTIONS": f"verify_asan_link_order=0:{options}"}

    def variables(self) -> dict[str, str]:
        """Return the variables that load and configure the library."""
        environment = {
            "LD_PRELOAD": self.library,
            "FAKETIME_TIMESTAMP_FILE": self.file,
            "FAKETIME_NO_CACHE": "1",
            "NO_FAKE_STAT": "1",
        }
        if not self.monotonic:
            # The second keeps waits by the monotonic clock exact, such as Python's for its interpreter lock.
            environment.update(FAKETIME_DONT_FAKE_MONOTONIC="1", FAKETIME_FORCE_MONOTONIC_FIX="0")
        return environment

    def before_start(self) -> None:
        """Write the file for a new process: the rate counts from its start, and its first reading has no jump."""
        if not self.library:
            return
        with self.lock:
            now = time.monotonic()
            offset_s = self.offset_at(now)
            self.sweep()
            self.started, self.pid = now, 0
            self.write(offset_s, self.rate, now)

    def started_as(self, pid: int) -> None:
        if self.library:
            self.pid = pid
            self.pids.append(pid)

    def offset_at(self, at: float) -> float:
        """Return the offset of the clock at a moment of the monotonic clock."""
        return self.offset_s + (at - self.counts_from()) * (self.rate - 1.0)

    def counts_from(self) -> float:
        """Return when the process first read its clock: libfaketime applies the speed from that moment."""
        return (self.pid and first_read(self.pid)) or self.started

    def write(self, offset_s: float, rate: float, at: float) -> None:
        """Make the offset `offset_s` at the moment `at`, and let the clock run at `rate` times normal speed."""
        with self.lock:
            self.offset_s, self.rate = offset_s - (at - self.counts_from()) * (rate - 1.0), rate
            # Without a rate, libfaketime would keep the last one.
            write_text(self.file + ".new", f"{self.offset_s:+.6f} x{rate:g}\n")
            os.replace(self.file + ".new", self.file)

    def set(self, offset_s: float = 0.0, rate: float = 1.0) -> None:
        """Shift the system's clock by `offset_s` and let it run at `rate` times normal speed from now on."""
        if self.pids and (self.reading_as is None or self.reading_as[0] != self.pids[-1]):
            with self.reading, contextlib.suppress(RequestError):
                self.reader(self.pids[-1])  # it must see every change: see `reader`
        now = time.monotonic()
        if self.monotonic and offset_s == 0.0:  # it must never go back, so it keeps its offset
            now += CHANGED_WITHIN_S if rate < self.rate else 0.0
            offset_s = self.offset_at(now)
        self.write(offset_s, rate, now)

    def sweep(self) -> None:
        """Remove the shared memory that libfaketime leaves behind for processes that have ended."""
        for pid in [pid for pid in self.pids if not runs(pid)]:
            self.pids.remove(pid)
            remove_shared_clock(pid)
            if self.reading_as is not None and self.reading_as[0] == pid:
                self.end_reader()

    def reader(self, pid: int) -> subprocess.Popen[bytes]:
        """Return a helper process that reads the same clock as `pid`: same library, same file, same start of counting.

        It is started before the file changes: how libfaketime reads the file depends on its earlier contents.
        """
        if self.reading_as is not None and self.reading_as[0] == pid and self.reading_as[1].poll() is None:
            return self.reading_as[1]
        self.end_reader()
        try:
            with open(f"/proc/{pid}/environ", "rb") as file:
                items = file.read().decode(errors="replace").split("\0")
        except OSError as error:
            raise RequestError(f"cannot read the environment of the process: {error}") from None
        env = dict(item.split("=", 1) for item in items if item.startswith(("FAKETIME_", "LD_PRELOAD=", "NO_FAKE_")))
        if not env and reads_through_library(pid):  # a program that sets its title overwrites what /proc shows
            env = self.variables()
        env["FAKETIME_SHARED"] = f"/faketime_sem_{pid} /faketime_shm_{pid}"
        script = "import sys, time\nfor line in sys.stdin: print(time.time(), flush=True)"
        reader = subprocess.Popen(
            [sys.executable, "-S", "-c", script],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            cwd="/",
            env={**tools_env(), **env},
        )
        self.reading_as = pid, reader
        self.read_once(reader)
        return reader

    def read_once(self, reader: subprocess.Popen[bytes]) -> float:
        assert reader.stdin is not None
        assert reader.stdout is not None
        try:
            reader.stdin.write(b"\n")
            return float(reader.stdout.readline())
        except (OSError, ValueError):
            raise RequestError("cannot read the clock: the helper process has ended") from None

    def end_reader(self) -> None:
        if self.reading_as is not None:
            self.reading_as[1].kill()
            self.reading_as[1].wait()
            self.reading_as = None

    def read(self, pids: list[int], watch_s: float) -> ClockReading:
        """Measure the first process's clock for `watch_s`, and check that all processes have loaded the library."""
        seen: list[tuple[float, float]] = []
        with self.reading:
            reader = self.reader(pids[0])
            began = time.monotonic()
            while time.monotonic() - began < watch_s or len(seen) < 3:
                before = time.time()
                clock = self.read_once(reader)
                if time.time() - before < 0.02 or time.monotonic() - began > watch_s + 1.0:
                    seen.append(((before + time.time()) / 2, clock))
                time.sleep(0.004)
        offsets = [clock - real for real, clock in seen]
        ran = max(seen[-1][0] - seen[0][0], 1e-6)
        preloaded = all(reads_through_library(pid) for pid in pids)
        return ClockReading(offsets[-1], 1.0 + (offsets[-1] - offsets[0]) / ran, preloaded, count_steps(offsets))


def first_read(pid: int) -> float:
    """Return when a process first read its clock, as libfaketime records it in shared memory; 0.0 if unknown.

    The value lies behind the end of the file, so Python's `mmap` would refuse it: the C library maps it.
    """
    library = ctypes.CDLL(None)
    library.mmap.restype = ctypes.c_void_p
    library.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long]
    library.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
    try:
        with opened(f"/dev/shm/faketime_shm_{pid}", os.O_RDONLY) as handle:
            at = library.mmap(None, 4096, mmap.PROT_READ, mmap.MAP_SHARED, handle, 0)
    except OSError:
        return 0.0
    if at in (None, ctypes.c_void_p(-1).value):
        return 0.0
    seconds, nanoseconds = struct.unpack("=qq", ctypes.string_at(at + 32, 16))  # after two counters and the wall clock
    library.munmap(at, 4096)
    read = float(seconds + nanoseconds / 1e9)
    return read if 0.0 < read <= time.monotonic() else 0.0


def reads_through_library(pid: int) -> bool:
    """Return whether a process uses the faked clock; True if it has ended meanwhile."""
    try:
        return "libfaketime" in read_text(f"/proc/{pid}/maps") and not why_not_preloaded(f"/proc/{pid}/exe", "")
    except OSError:
        return True


def remove_shared_clock(pid: int) -> None:
    """Remove the shared memory that libfaketime leaves behind for a process that has ended."""
    for name in (f"faketime_shm_{pid}", f"sem.faketime_sem_{pid}"):
        with contextlib.suppress(OSError):
            os.unlink(os.path.join("/dev/shm", name))
