"""The requests about a node's clocks."""
# ruff: noqa: PTH115 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import queue
import threading
from concurrent.futures import Future
from functools import partial

from capsize.cluster.agent.clocks import programs, vdso_clock
from capsize.cluster.agent.clocks.faketime import FaketimeClock
from capsize.cluster.agent.clocks.standstill import Standstill
from capsize.cluster.agent.clocks.vdso_clock import VdsoClock
from capsize.cluster.agent.disks.fuse import FuseDisk
from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import ClockReading

STARTED_WITHIN_S = 5.0
LONGEST_STANDSTILL_S = 30.0
"""After this time the node goes on by itself, in case the controller is gone."""


class Clock:
    """The clocks that the system's processes read. They are the machine's until `prepare` is called."""

    def __init__(self, folder: str, process: Process) -> None:
        self.faketime = FaketimeClock(folder)
        self._process = process
        self._vdso: VdsoClock | None = None
        self._is_set = False
        self._strobe: tuple[threading.Event, threading.Thread] | None = None
        self._skip: _Skip | None = None

    @property
    def is_shifted(self) -> bool:
        """Whether a fault has set the wall clock. A skip is never undone, so it does not count."""
        return self._is_set or self._strobe is not None

    @request()
    def missing_library(self) -> str | None:
        """Return where the controller can upload libfaketime; None if it is here."""
        return None if self.faketime.find() else self.faketime.uploaded

    @request()
    def why_no_vdso(self) -> str:
        """Return why only libfaketime can shift clocks on this host; "" if any program's can be shifted."""
        return vdso_clock.why_not()

    @request("clock")
    def prepare(self, monotonic: bool, skips: bool = False) -> None:
        """Give the next start of the system its own clocks. `monotonic`: the speed of its timers can be set, too."""
        if skips and (why := vdso_clock.why_not()):
            raise RequestError(why)
        if monotonic or vdso_clock.why_not():
            self._vdso = None
            self.faketime.prepare(monotonic)
        elif self._vdso is None:
            self._vdso = VdsoClock(skips=skips)
        else:
            self._vdso.skips = skips

    def start(self, argv: list[str], env: dict[str, str], cwd: str | None, log: str, disk: FuseDisk | None) -> int:
        """Start the system with these clocks, and let its calls of sync() reach `disk`; return its pid."""
        if self._vdso is not None:
            return self._vdso.start(partial(self._process.start, argv, env, cwd, log), disk)
        env = {**env, **self.faketime.environment(argv, env)}
        self.faketime.before_start()
        if disk is not None:
            disk.intercept_syncs()
        pid = self._process.start(argv, env, cwd, log)
        self.faketime.started_as(pid)
        return pid

    # -- the wall clock ----------------------------------------------------------------------------------------
    @request("clock")
    def set(self, offset_s: float = 0.0, rate: float = 1.0) -> None:
        """Shift the system's clock by `offset_s` and let it run at `rate` times normal speed from now on."""
        self._end_strobe()
        self._source().set(offset_s, rate)
        self._is_set = (offset_s, rate) != (0.0, 1.0)

    @request("clock")
    def strobe(self, offset_s: float, period_s: float) -> None:
        """Let the clock jump by `offset_s` and back, every `period_s`, until `set`."""
        self.set(offset_s, 1.0)
        end = threading.Event()

        def beat() -> None:
            is_ahead = True
            while not end.wait(period_s):
                is_ahead = not is_ahead
                self._source().set(offset_s if is_ahead else 0.0, 1.0)

        self._strobe = end, threading.Thread(target=beat, daemon=True)
        self._strobe[1].start()

    def _end_strobe(self) -> None:
        if (strobe := self._strobe) is not None:
            strobe[0].set()
            strobe[1].join(5.0)
            self._strobe = None

    def heal(self) -> None:
        self.go_on()
        if self._vdso is not None or self.faketime.library:
            self.set(0.0, 1.0)

    def read(self, pids: list[int], watch_s: float, *, is_held: bool) -> ClockReading:
        if self._vdso is None:
            return self.faketime.read(pids, watch_s)
        return self._vdso.read(pids, watch_s, is_held=is_held)

    def _source(self) -> VdsoClock | FaketimeClock:
        if self._vdso is None and not self.faketime.library:
            raise RequestError("the process was started with the machine's clock, so its clock cannot be set")
        return self._vdso or self.faketime

    @request()
    def why_not_preloaded(self) -> str:
        """Probe: return why a running process of the system would ignore libfaketime; "" if none would."""
        for pid in self._process.members():
            with contextlib.suppress(OSError):  # it has ended, or this host has no /proc
                if why := programs.why_not_preloaded(os.readlink(f"/proc/{pid}/exe"), ""):
                    return why
        return ""

    # -- skips -------------------------------------------------------------------------------------------------
    @request()
    def why_no_skip(self) -> str:
        """Probe: return why a running process of the system might oversleep a skip; "" if none would."""
        return next(filter(None, map(programs.why_no_skip, self._process.members())), "")

    @request("clock", within_s=20.0)
    def stand_still(self) -> None:
        """Stop all threads of the system, and let no process start, until `go_on`. Raises if it cannot skip."""
        if self._vdso is None or not self._vdso.skips:
            raise RequestError("the process was not started with clocks that can skip")
        self.go_on()
        self._skip = _Skip(self._vdso, self._process)
        self._skip.has_stopped.result()

    def skip(self, seconds: float) -> None:
        """Move all clocks forward, once after each `stand_still`."""
        if self._skip is None or not self._skip.thread.is_alive():
            raise RequestError("the node does not stand still")
        self._skip.orders.put(round(seconds * 1e9))
        self._skip.has_skipped.result(STARTED_WITHIN_S)

    @request("clock", repeatable=True)
    def go_on(self) -> None:
        """End `stand_still`."""
        if (skip := self._skip) is not None:
            skip.orders.put(None)
            skip.thread.join(STARTED_WITHIN_S)

    @request(repeatable=True)
    def has_seen_skip(self) -> bool | None:
        """Probe: return whether a process has read a clock since the last skip; None if none runs."""
        if self._vdso is None or self._skip is None or not self._skip.has_skipped.done():
            return False
        pids = self._process.members()
        return self._vdso.seen_version(pids) >= self._skip.has_skipped.result() if pids else None


class _Skip:
    """One skip of a node, in a thread of its own: only the thread that has stopped a process can change it."""

    def __init__(self, clock: VdsoClock, process: Process) -> None:
        self.has_stopped: Future[None] = Future()
        self.has_skipped: Future[int] = Future()
        """Its result is the new version of the offsets."""
        self.orders: queue.SimpleQueue[int | None] = queue.SimpleQueue()
        """The length of the skip in nanoseconds, and then None to go on."""
        self._clock = clock
        self._standstill = Standstill(process.members)
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self) -> None:
        try:
            with contextlib.ExitStack() as stack:
                self._stop(stack)
                self.has_stopped.set_result(None)
                if (length_ns := self.orders.get(timeout=LONGEST_STANDSTILL_S)) is not None:
                    self.has_skipped.set_result(self._move_clocks(length_ns))
                    self.orders.get(timeout=LONGEST_STANDSTILL_S)
        except Exception as error:  # the request that waits reports it
            waiting = self.has_skipped if self.has_stopped.done() else self.has_stopped
            if not waiting.done():
                waiting.set_exception(error)
        self._clock.review_deadlines()

    def _stop(self, stack: contextlib.ExitStack) -> None:
        for lock in (self._clock.starting, self._clock.tracing):
            if not lock.acquire(timeout=STARTED_WITHIN_S):
                raise RequestError("a program of the node is still being loaded")
            stack.callback(lock.release)
        stack.callback(self._standstill.release)
        try:
            pids = self._standstill.stop()
        except OSError as error:
            raise RequestError(f"its threads cannot be stopped: {error.strerror}") from None
        if why := self._clock.why_missing(pids) or next(filter(None, map(programs.why_no_skip, pids)), ""):
            raise RequestError(why)

    def _move_clocks(self, length_ns: int) -> int:
        with self._clock.changing:
            self._clock.offsets.skip(length_ns)
            self._standstill.shorten_waits(length_ns, self._clock.deadlines)
        return self._clock.offsets.version
