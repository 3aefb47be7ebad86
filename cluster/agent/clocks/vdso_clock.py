"""Clocks for any program on Linux and x86_64, in any language and however it is linked."""

from __future__ import annotations

import array
import contextlib
import math
import os
import re
import select
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache

from capsize.cluster.agent.clocks import calls, shells, timer_files, vdso
from capsize.cluster.agent.clocks.deadlines import Deadlines
from capsize.cluster.agent.clocks.offsets import REALTIME, SharedOffsets
from capsize.cluster.agent.clocks.tracee import AT_EXEC, TRACE_EXEC, Tracee
from capsize.cluster.agent.disks.fuse import FuseDisk
from capsize.cluster.agent.host import tools_env
from capsize.cluster.agent.results import ClockReading, count_steps
from capsize.cluster.disk import sync_calls

OLDEST_KERNEL = (5, 8)
LONGEST_POLL_S = 60.0


@lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def why_not() -> str:
    """Return why these clocks do not work on this host; "" if they do."""
    host = os.uname()
    if (sys.platform, host.machine) != ("linux", "x86_64") or sys.maxsize < 2**32:
        return f"it works only on Linux and x86_64, not on {host.sysname} and {host.machine}"
    if tuple(map(int, re.findall(r"\d+", host.release)[:2])) < OLDEST_KERNEL:
        return f"it needs Linux {'.'.join(map(str, OLDEST_KERNEL))} or later, not {host.release}"
    if problem := sync_calls.why_not():
        return f"system calls cannot be intercepted with seccomp: {problem}"
    try:
        vdso.layout()
        with ThreadPoolExecutor(1) as tracer:
            tracer.submit(_trace_a_child).result()
    except PermissionError:
        return "ptrace is not permitted (see /proc/sys/kernel/yama/ptrace_scope, or the container's seccomp profile)"
    except OSError as error:
        return error.strerror or str(error)
    except (struct.error, LookupError, ValueError):
        return vdso.UNKNOWN_LAYOUT
    return ""


def _trace_a_child() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, env=tools_env()) as child:
        tracee = Tracee(child.pid)
        tracee.interrupt()
        tracee.wait()
        tracee.detach()


class VdsoClock:
    """The clocks of one node. `skips`: all of them may be moved, not only the wall clock."""

    def __init__(self, *, skips: bool) -> None:
        self.skips = skips
        self.offsets = SharedOffsets()
        self.starting = threading.Lock()
        """Held until a new main process is known as a member of the system. Take it before `tracing`."""
        self.tracing = threading.Lock()
        self.changing = threading.Lock()
        """Held while timerfds are set."""
        self.deadlines = Deadlines(self.offsets, self.tracing)
        self._failure = ""
        """Why the last program that did not get the clocks did not."""
        self._disk: FuseDisk | None = None
        self._inbox, self._outbox = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._starter = ThreadPoolExecutor(1)
        self._starter.submit(bool)  # its thread begins now: a later one could inherit the disk's filter
        threading.Thread(target=self._serve, daemon=True).start()

    def start(self, launch: Callable[[Callable[[], None]], int], disk: FuseDisk | None) -> int:
        """Call `launch`, which must run its argument in the new process, and return that process."""
        self._disk = disk
        steps = calls.filter_steps(skips=self.skips, syncs=disk is not None)

        def intercept_calls() -> None:
            listener = array.array("i", [sync_calls.install(steps)])
            self._outbox.sendmsg([b"."], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, listener)])

        with self.starting:
            return self._starter.submit(launch, intercept_calls).result()

    def set(self, offset_s: float, rate: float) -> None:
        self.offsets.set_wall(offset_s, rate)

    def review_deadlines(self) -> None:
        """Tell the thread that keeps the deadlines that time was skipped."""
        self._outbox.send(b".")

    # -- what the processes see --------------------------------------------------------------------------------
    def why_missing(self, pids: list[int]) -> str:
        """Return why one of these processes does not have the clocks; "" if all do."""
        for pid in pids:
            try:
                if vdso.find_pages(pid, self.offsets.id) is None:
                    return f"process {pid} did not get the node's clocks: {self._failure or 'it is starting'}"
            except PermissionError:
                return f"process {pid} does not let capsize read its memory, which needs root"
            except OSError:  # it has ended
                continue
        return ""

    def seen_version(self, pids: list[int]) -> int:
        """Return the newest version of the offsets with which one of these processes has read a clock."""
        versions = [0]
        for pid in pids:
            with contextlib.suppress(OSError):
                if (pages := vdso.find_pages(pid, self.offsets.id)) is not None:
                    versions.append(vdso.seen_version(pid, pages))
        return max(versions)

    def read(self, pids: list[int], watch_s: float, *, is_held: bool) -> ClockReading:
        """Watch the wall clock for `watch_s`, and check that the processes have read it as it is set now.

        If another fault holds them, any earlier reading shows that they will see it when they go on.
        """
        version, began = 1 if is_held else self.offsets.version, time.monotonic()
        offsets_s: list[float] = []
        while not offsets_s or time.monotonic() - began < watch_s:
            offsets_s.append((self.offsets.offset_ns(REALTIME) - self.offsets.current.skipped_ns) / 1e9)
            time.sleep(0.004)
        is_seen = not self.why_missing(pids) and self.seen_version(pids) >= version
        return ClockReading(offsets_s[-1], self.offsets.current.rate, is_seen, count_steps(offsets_s))

    # -- the intercepted calls ---------------------------------------------------------------------------------
    def _serve(self) -> None:
        if sys.platform != "linux":
            raise NotImplementedError("calls are intercepted only on Linux")
        sources = select.poll()
        sources.register(self._inbox, select.POLLIN)
        while True:
            wait_s = min(LONGEST_POLL_S, max(0.0, self.deadlines.next_due_s - time.monotonic()))
            for source, events in sources.poll(math.ceil(wait_s * 1000)):
                if source == self._inbox.fileno():
                    for _, _, data in self._inbox.recvmsg(1, socket.CMSG_SPACE(4), socket.MSG_CMSG_CLOEXEC)[1]:
                        sources.register(array.array("i", data)[0], select.POLLIN)
                    self.deadlines.next_due_s = 0.0
                elif events & select.POLLIN:
                    self._take(source)
                elif events & select.POLLHUP:  # its last process has ended
                    sources.unregister(source)
                    os.close(source)
            if self.deadlines.next_due_s <= time.monotonic():
                self.deadlines.end_due()

    def _take(self, listener: int) -> None:
        try:
            call = sync_calls.receive(listener)
        except OSError:  # a signal has interrupted it
            return
        number = call.number if call.architecture == calls.X86_64 else None
        if number in (calls.FUTEX, calls.CLOCK_NANOSLEEP, calls.NANOSLEEP):
            self.deadlines.begin(call)
        elif number == calls.TIMERFD_SETTIME:
            with self.changing:
                timer_files.set_deadline(call, self.offsets)
        elif number in (calls.EXECVE, calls.EXECVEAT):
            threading.Thread(target=self._execute_program, args=(call,), daemon=True).start()
        elif (disk := self._disk) is not None:  # only then does the filter have the calls that sync
            threading.Thread(target=sync_calls.execute, args=(call, disk.mount_point, disk.sync), daemon=True).start()

    def _execute_program(self, call: sync_calls.Call) -> None:
        """Let an `execve` proceed, and stop the new program before its first instruction to give it the clocks."""
        with self.tracing, contextlib.ExitStack() as stack:
            if not call.is_waiting():
                return
            try:
                try:
                    tracee = Tracee(call.thread, TRACE_EXEC)
                finally:
                    call.proceed()
                stack.callback(tracee.detach)
                with contextlib.suppress(ProcessLookupError):  # it has already taken its process's id
                    tracee.interrupt()  # so it also stops if the call fails
                tracee.wait(in_exec=True)
                if tracee.status == AT_EXEC:
                    tracee.run_to_system_call()
                    vdso.install(tracee, self.offsets.id)
                    shells.restart_after_jobs(tracee)
            except (ProcessLookupError, FileNotFoundError):  # it was killed
                return
            except OSError as error:
                self._failure = error.strerror or str(error)
