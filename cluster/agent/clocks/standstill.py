"""Stops all threads of a node for a skip, and shortens the waits that they are in.

They are stopped with ptrace, not with SIGSTOP: a node that another fault has paused must stay so, and one that is
resumed meanwhile must not run yet.
"""

from __future__ import annotations

import contextlib
import errno
import math
from collections.abc import Callable

from capsize.cluster.agent.clocks import timer_files
from capsize.cluster.agent.clocks.calls import FUTEX, NANOSLEEP
from capsize.cluster.agent.clocks.deadlines import Deadlines
from capsize.cluster.agent.clocks.tracee import (
    RESTART_BLOCK,
    RESTART_WITHOUT_HANDLER,
    RESTARTED,
    TIME,
    Registers,
    Tracee,
    read_memory,
    read_time_ns,
    write_memory,
)
from capsize.cluster.agent.process_table import stat_of, threads_of

POLL, EPOLL_WAIT, EPOLL_PWAIT, EPOLL_PWAIT2 = 7, 232, 281, 441
REMAINING_TIMES = {23: (4, 1000), 270: (4, 1), 271: (2, 1)}
"""select, pselect6 and ppoll -> the argument in which the kernel keeps the time that is left, and its unit in ns."""
MAX_ROUNDS = 100


class Standstill:
    """All threads of the processes that `members` returns, stopped from `stop` to `release`. Use it in one thread."""

    def __init__(self, members: Callable[[], list[int]]) -> None:
        self._members = members
        self._tracees: dict[int, Tracee] = {}
        self._stopped: list[Tracee] = []
        self._timers: list[int] = []
        self._copies = contextlib.ExitStack()

    def stop(self) -> list[int]:
        """Stop all threads, also those that begin meanwhile; return their processes. Raises OSError."""
        for _ in range(MAX_ROUNDS):
            pids = self._members()
            new = [tracee for pid in pids for thread in threads_of(pid) if (tracee := self._interrupt(thread))]
            if not new:
                self._timers = timer_files.open_timers(pids, self._copies)
                return pids
            for tracee in new:
                with contextlib.suppress(ProcessLookupError):
                    if tracee.stops_soon():
                        self._stopped.append(tracee)
        raise OSError(errno.EAGAIN, "it starts threads faster than they can be stopped")

    def _interrupt(self, thread: int) -> Tracee | None:
        if thread in self._tracees:
            return None
        try:
            tracee = self._tracees[thread] = Tracee(thread)
            tracee.interrupt()
        except OSError:
            if (stat := stat_of(thread)) is None or stat.state in "ZX":
                return None
            raise
        return tracee

    def shorten_waits(self, length_ns: int, deadlines: Deadlines) -> None:
        """Let the time that was skipped count for the waits that `deadlines` does not end."""
        timer_files.shorten(self._timers, length_ns)
        for tracee in self._stopped:
            with contextlib.suppress(OSError):  # another fault has killed it
                registers = tracee.registers()
                if not deadlines.knows(tracee.thread, registers):
                    _shorten(tracee, registers, length_ns, deadlines)

    def release(self) -> None:
        for tracee in self._tracees.values():
            tracee.detach()
        self._copies.close()


def _shorten(tracee: Tracee, registers: Registers, length_ns: int, deadlines: Deadlines) -> None:
    """Shorten a wait for a duration. If the kernel hides what is left of it, the program must compute that again.

    The stop itself has that effect on `epoll_wait`, but some programs then repeat their whole wait.
    """
    number, arguments = registers.orig_rax, registers.arguments
    if registers.rax == RESTART_WITHOUT_HANDLER and number in REMAINING_TIMES:
        index, unit_ns = REMAINING_TIMES[number]
        if address := arguments[index]:
            seconds, units = TIME.unpack(read_memory(tracee.thread, address, TIME.size))
            seconds, nanoseconds = divmod(max(0, seconds * 10**9 + units * unit_ns - length_ns), 10**9)
            write_memory(tracee.thread, address, TIME.pack(seconds, nanoseconds // unit_ns))
    elif registers.rax == -errno.EINTR and number in (EPOLL_WAIT, EPOLL_PWAIT, EPOLL_PWAIT2):
        if _epoll_timeout_ns(tracee.thread, number, arguments[3]) <= length_ns:
            tracee.end_call(0)
    elif registers.rax != RESTART_BLOCK:
        return
    elif number == NANOSLEEP or (number == RESTARTED and arguments[0] and not arguments[1]):
        left_ns = read_time_ns(tracee.thread, arguments[0]) - length_ns
        if left_ns > 0:  # a program may take an interruption for its end
            deadlines.adopt_sleep(tracee.thread, registers, left_ns)
        else:
            tracee.end_call(0)
    elif number == POLL:
        timeout_ms = arguments[2] & 0xFFFFFFFF
        if timeout_ms < 1 << 31:  # otherwise it has none
            tracee.end_call(0 if timeout_ms * 10**6 <= length_ns else -errno.EINTR)
    elif number in (FUTEX, RESTARTED):
        tracee.end_call(-errno.EINTR)


def _epoll_timeout_ns(thread: int, number: int, timeout: int) -> float:
    if number == EPOLL_PWAIT2:
        return read_time_ns(thread, timeout) if timeout else math.inf
    return math.inf if timeout & 1 << 31 else (timeout & 0xFFFFFFFF) * 10**6
