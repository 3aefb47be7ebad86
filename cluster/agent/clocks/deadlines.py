"""Ends a thread's timed wait when its node's clock reaches the deadline. The kernel only knows the machine's clock.

If the node's clock is ahead, the kernel would wait too long: the wait is interrupted at the right time, and returns as
after a timeout. If it is behind, the kernel would not wait at all: the call is held back instead.

As with libfaketime, a change of the wall clock does not move a wait that has begun. Otherwise the heal of a jump would
leave threads asleep for a day. For the same reason, a deadline that a thread may have computed just before the clock
was set back counts by the earlier clock.
"""

from __future__ import annotations

import contextlib
import errno
import math
import threading
import time
from typing import TYPE_CHECKING, NamedTuple

from capsize.cluster.agent.clocks.calls import ABSOLUTE, FUTEX, FUTEX_REALTIME, NANOSLEEP, X86_64
from capsize.cluster.agent.clocks.offsets import MONOTONIC, REALTIME, STEADY_CLOCKS, WALL_CLOCKS, SharedOffsets
from capsize.cluster.agent.clocks.tracee import (
    CALL_LENGTH,
    RESTART_BLOCK,
    RESTART_WITHOUT_HANDLER,
    RESTARTED,
    Registers,
    Tracee,
    read_time_ns,
)
from capsize.cluster.agent.host import read_text
from capsize.cluster.disk.sync_calls import Call

if TYPE_CHECKING:
    from _thread import LockType

FIRST_HOLD_S, HELD_FUTEX_S = 0.0005, 0.005
"""A held wait for a futex cannot be woken, so it returns after this time. Programs must expect that, and wait again.

A busy thread is mostly woken soon, so the first hold is shorter.
"""
MAX_DELAY_NS = 30 * 10**9
"""How long a fault or a busy machine may hold up a thread between its reading of the clock and its wait."""


class Wait(NamedTuple):
    """The last timed wait that a thread has begun. It may be over."""

    call: Call
    deadline_ns: int
    """By the node's monotonic clock."""
    kernel_knows_ns: int | None
    """The kernel ends the wait in time while the skips add up to this; None if it is late in any case."""
    given: tuple[int, int] | None = None
    """The address and the value of the program's deadline; None if it gave a duration."""
    held_until_s: float | None = None
    is_adopted: bool = False
    """Whether a skip found the thread in this wait. Its later calls are not intercepted either."""

    @property
    def result(self) -> int:
        return -errno.ETIMEDOUT if self.call.number == FUTEX else 0

    def is_in(self, registers: Registers) -> bool:
        """Return whether an interrupted thread was waiting in such a call."""
        is_same = (registers.after_call, registers.arguments) == (self.call.instruction, self.call.arguments)
        if self.is_adopted and RESTARTED not in (registers.orig_rax, registers.rax):
            return False
        return is_same and registers.rax in (RESTART_BLOCK, RESTART_WITHOUT_HANDLER, RESTARTED)


class Deadlines:
    """The waits of one node. One thread calls `begin` and `end_due`. `tracing` is held for every use of ptrace."""

    def __init__(self, offsets: SharedOffsets, tracing: LockType) -> None:
        self.waits: dict[int, Wait] = {}
        self.next_due_s = math.inf
        """When to call `end_due`, by the machine's monotonic clock; also call it after a skip."""
        self._offsets = offsets
        self._tracing = tracing
        self._ending: dict[int, Wait] = {}
        self._step_back = offsets.last_step_back
        self._waited_since: set[int] = set()
        """The threads that have had a deadline by the wall clock since that step."""

    def begin(self, call: Call) -> None:
        """Note the deadline of a call, and answer it unless it must be held back."""
        overdue = self._ending.pop(call.thread, None)
        before = self.waits.pop(call.thread, overdue)
        try:
            wait = self._wait_of(call)
        except OSError:  # the kernel reports a bad address
            wait = None
        if wait is None:
            call.proceed()
            return
        if before is not None and before.kernel_knows_ns is None and wait.given and before.given == wait.given:
            # The kernel repeats a sleep that a pause has interrupted. The wall clock may have changed since.
            wait = wait._replace(deadline_ns=before.deadline_ns, kernel_knows_ns=None)
            if call.number == FUTEX and wait.held_until_s is not None:
                wait = wait._replace(held_until_s=time.monotonic() + HELD_FUTEX_S)
        self.waits[call.thread] = wait
        self.next_due_s = min(self.next_due_s, self._due_s(wait))
        if wait.held_until_s is None:
            call.proceed()

    def adopt_sleep(self, thread: int, registers: Registers, left_ns: int) -> None:
        """During a skip, take over a `nanosleep` that was not intercepted, and has at most `left_ns` to go."""
        call = Call(-1, 0, thread, NANOSLEEP, X86_64, registers.after_call, registers.arguments)
        deadline_ns = time.monotonic_ns() + self._offsets.current.skipped_ns + left_ns
        self._ending.pop(thread, None)
        self.waits[thread] = Wait(call, deadline_ns, None, is_adopted=True)

    def _wait_of(self, call: Call) -> Wait | None:
        arguments = call.arguments
        if call.number == FUTEX:
            clock, address, is_absolute = REALTIME if arguments[1] & FUTEX_REALTIME else MONOTONIC, arguments[3], True
        elif call.number == NANOSLEEP:
            clock, address, is_absolute = MONOTONIC, arguments[0], False
        else:
            clock, address, is_absolute = arguments[0] & 0xFFFFFFFF, arguments[2], bool(arguments[1] & ABSOLUTE)
        if clock not in WALL_CLOCKS and clock not in STEADY_CLOCKS:
            return None
        given_ns = read_time_ns(call.thread, address)
        offsets = self._offsets.current
        if not is_absolute:
            return Wait(call, time.monotonic_ns() + offsets.skipped_ns + given_ns, offsets.skipped_ns)
        machine_ns = time.clock_gettime_ns(clock)
        ahead_ns = offsets.of(clock, machine_ns)
        if clock in WALL_CLOCKS and self._predates_step_back(call.thread, given_ns - machine_ns - offsets.skipped_ns):
            ahead_ns = max(ahead_ns, offsets.skipped_ns + self._step_back.wall_ns)
        left_ns = math.ceil((given_ns - machine_ns - ahead_ns) / (offsets.rate if clock in WALL_CLOCKS else 1.0))
        deadline_ns = time.monotonic_ns() + offsets.skipped_ns + left_ns
        wait = Wait(call, deadline_ns, None if ahead_ns else offsets.skipped_ns, (address, given_ns))
        if ahead_ns >= 0:
            return wait
        return wait._replace(held_until_s=time.monotonic() + (FIRST_HOLD_S if call.number == FUTEX else math.inf))

    def _predates_step_back(self, thread: int, distance_ns: int) -> bool:
        """Return whether a deadline, this far from the unshifted time, may come from the clock before its last step.

        Only a thread's first wait after the step can, and none that is shorter than half of the step.
        """
        step = self._offsets.last_step_back
        if step is not self._step_back:
            self._step_back, self._waited_since = step, set()
        delay_ns = min(step.length_ns // 2, MAX_DELAY_NS)
        if thread in self._waited_since or time.monotonic_ns() - step.at_ns > delay_ns:
            return False
        self._waited_since.add(thread)
        return distance_ns >= step.wall_ns - delay_ns

    def _is_over(self, wait: Wait) -> bool:
        return wait.deadline_ns <= time.monotonic_ns() + self._offsets.current.skipped_ns

    def _due_s(self, wait: Wait) -> float:
        """Return when the agent must end a wait; never, if the kernel does so in time."""
        if wait.kernel_knows_ns == self._offsets.current.skipped_ns:
            return math.inf
        return min((wait.deadline_ns - self._offsets.current.skipped_ns) / 1e9, wait.held_until_s or math.inf)

    def end_due(self) -> None:
        """End the waits whose time has come."""
        self.next_due_s = math.inf
        overslept: list[Wait] = []
        for thread, wait in list(self.waits.items()):
            due_s = self._due_s(wait)
            if due_s > time.monotonic():
                self.next_due_s = min(self.next_due_s, due_s)
                continue
            del self.waits[thread]
            if wait.held_until_s is not None and self._is_over(wait):
                wait.call.end(wait.result)
            elif wait.held_until_s is not None:
                self._ending[thread] = wait  # it will come again, and keeps its deadline
                wait.call.end(0)
            elif _may_be_in(wait.call):
                self._ending[thread] = wait
                overslept.append(wait)
        if overslept:
            threading.Thread(target=self._wake, args=(overslept,), daemon=True).start()

    def knows(self, thread: int, registers: Registers) -> bool:
        """Return whether an interrupted thread is in a wait that will be ended in time."""
        wait = self.waits.get(thread) or self._ending.get(thread)
        return wait is not None and wait.is_in(registers)

    def _wake(self, waits: list[Wait]) -> None:
        with self._tracing:
            tracees: list[tuple[Tracee, Wait]] = []
            for wait in waits:
                with contextlib.suppress(OSError):  # it has ended
                    tracee = Tracee(wait.call.thread)
                    tracee.interrupt()
                    tracees.append((tracee, wait))
            for tracee, wait in tracees:
                with contextlib.suppress(OSError):
                    # One that does not stop has left its wait, and waits for the disk.
                    if tracee.stops_soon() and self._is_overdue(tracee, wait):
                        tracee.end_call(wait.result)
                        self._ending.pop(tracee.thread, None)
                tracee.detach()

    def _is_overdue(self, tracee: Tracee, wait: Wait) -> bool:
        """Return whether a stopped thread is still in this wait, and not in a later one at the same place."""
        if self._ending.get(tracee.thread) is not wait or not wait.is_in(tracee.registers()):
            return False
        return wait.given is None or read_time_ns(tracee.thread, wait.given[0]) == wait.given[1]


def _may_be_in(call: Call) -> bool:
    """Return False if the thread has certainly left the call. That spares it an interruption."""
    try:
        fields = read_text(f"/proc/{call.thread}/syscall").split()
    except PermissionError:
        return True
    except OSError:
        return False
    return fields == ["running"] or call.instruction - int(fields[-1], 16) in (0, CALL_LENGTH)
