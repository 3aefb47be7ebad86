"""One thread of the system under ptrace, on x86_64.

Threads are traced for moments only, so signals, debuggers and sanitizers work as usual in between. The tracer is
always a thread that ends afterwards: the kernel then releases what could not be detached, such as a killed process.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import signal
import struct
import sys

from capsize.cluster.agent.host import libc, opened, read_text
from capsize.cluster.agent.polling import attempts
from capsize.cluster.agent.process_table import stat_of

POKE, GET_REGISTERS, SET_REGISTERS, DETACH, TO_SYSTEM_CALL, SEIZE, INTERRUPT = 5, 12, 13, 17, 24, 0x4206, 0x4207
MARK_SYSTEM_CALLS, TRACE_EXEC = 0x1, 0x10
AT_SYSTEM_CALL = signal.SIGTRAP | 0x80
AT_EXEC = signal.SIGTRAP | 4 << 8
OWN_THREAD, ALL_KINDS = 0x20000000, 0x40000000
RELEASED_WITHIN_S = 2.0
"""How long an earlier tracer may take to end."""
STOPS_WITHIN_S = 5.0
MAX_STOPS = 1000
REGISTERS = (
    "r15", "r14", "r13", "r12", "rbp", "rbx", "r11", "r10", "r9", "r8", "rax", "rcx", "rdx", "rsi", "rdi", "orig_rax",
    "rip", "cs", "eflags", "rsp", "ss", "fs_base", "gs_base", "ds", "es", "fs", "gs",
)  # fmt: skip
ARGUMENTS = ("rdi", "rsi", "rdx", "r10", "r8", "r9")
RESTART_WITHOUT_HANDLER, RESTART_BLOCK = -514, -516
"""The results of an interrupted system call that the kernel will continue."""
RESTARTED = 219
"""The number of the system call by which it continues one after `RESTART_BLOCK`."""
CALL_LENGTH = 2
TIME = struct.Struct("=qq")


class Registers(ctypes.Structure):
    """struct user_regs_struct. `orig_rax` is the number of the system call that the thread is in, `rax` its result."""

    _fields_ = tuple((name, ctypes.c_long) for name in REGISTERS)

    @property
    def arguments(self) -> tuple[int, ...]:
        return tuple(getattr(self, name) for name in ARGUMENTS)

    @property
    def after_call(self) -> int:
        """The address after the system call. To continue a wait, the kernel moves the thread back before it."""
        return int(self.rip) + (CALL_LENGTH if self.rax == RESTARTED else 0)


class Tracee:
    """A thread that the calling thread traces. Its methods raise ProcessLookupError once it has ended."""

    def __init__(self, thread: int, options: int = 0) -> None:
        self.thread = thread
        self.status = 0
        """Why it has stopped: a signal, and above its byte the event of ptrace."""
        has_failed = False
        for _ in attempts(RELEASED_WITHIN_S, 0.001):
            was_traced = False
            with contextlib.suppress(PermissionError):
                was_traced = has_failed and "TracerPid:\t0\n" not in read_text(f"/proc/{thread}/status")
                self._request(SEIZE, 0, options | MARK_SYSTEM_CALLS)
                return
            if has_failed and not was_traced:
                break
            has_failed = True
        raise PermissionError(errno.EPERM, "ptrace is not permitted")

    def interrupt(self) -> None:
        """Let it stop before it executes another instruction of its program."""
        self._request(INTERRUPT)

    def wait(self, *, block: bool = True, in_exec: bool = False) -> bool:
        """Return whether it has stopped. `in_exec`: it may get its process's id, and is this thread's only tracee."""
        if sys.platform != "linux":
            raise NotImplementedError("ptrace is used only on Linux")
        options = os.WSTOPPED | os.WEXITED | os.WNOWAIT | ALL_KINDS | OWN_THREAD | (0 if block else os.WNOHANG)
        try:
            event = os.waitid(os.P_ALL if in_exec else os.P_PID, self.thread, options)
        except ChildProcessError:
            raise ProcessLookupError from None
        if event is None:
            return False
        if event.si_code != os.CLD_TRAPPED:
            raise ProcessLookupError
        self.thread, self.status = event.si_pid, event.si_status
        if self.status == AT_EXEC:  # ptrace accepts a thread's new id only when its event has been taken
            os.waitid(os.P_PID, self.thread, os.WSTOPPED | os.WNOHANG | ALL_KINDS | OWN_THREAD)
        return True

    def stops_soon(self) -> bool:
        """Wait until it has stopped; return False if it waits for a disk. It then stops when the disk answers."""
        for attempt, _ in enumerate(attempts(STOPS_WITHIN_S, 0.0002)):
            if self.wait(block=False):
                return True
            if attempt % 16 == 15 and ((stat := stat_of(self.thread)) is None or stat.state in "DZX"):
                break
        return False

    def detach(self) -> None:
        """Let it go on, or stay paused if it was."""
        with contextlib.suppress(ProcessLookupError):
            self._request(DETACH, 0, self._signal)

    def registers(self) -> Registers:
        registers = Registers()
        self._request(GET_REGISTERS, 0, ctypes.addressof(registers))
        return registers

    def set_registers(self, registers: Registers) -> None:
        self._request(SET_REGISTERS, 0, ctypes.addressof(registers))

    def end_call(self, result: int) -> None:
        """Let the interrupted system call return `result`."""
        registers = self.registers()
        registers.rip = registers.after_call
        registers.rax, registers.orig_rax = result, -1
        self.set_registers(registers)

    def write(self, address: int, data: bytes) -> None:
        """Write whole words, even into memory that is not writable. The process then has its own copy of the page."""
        for index, (word,) in enumerate(struct.iter_unpack("=q", data)):
            self._request(POKE, address + 8 * index, word)

    def run_to_system_call(self) -> None:
        """Continue until it enters or leaves a system call."""
        for _ in range(MAX_STOPS):
            self._request(TO_SYSTEM_CALL, 0, self._signal)
            self.wait()
            if self.status == AT_SYSTEM_CALL:
                return
        raise OSError(errno.EINTR, "it gets signals without end")

    def call(self, instruction: int, number: int, *arguments: int) -> int:
        """Let it execute a system call with the `syscall` at the address `instruction`; return the result."""
        saved, registers = self.registers(), self.registers()
        registers.rip, registers.rax, registers.orig_rax = instruction, number, -1
        for index, argument in enumerate(arguments):
            setattr(registers, ARGUMENTS[index], argument)
        self.set_registers(registers)
        self.run_to_system_call()
        self.run_to_system_call()
        result = int(self.registers().rax)
        self.set_registers(saved)
        if -4096 < result < 0:
            raise OSError(-result, os.strerror(-result))
        return result

    @property
    def _signal(self) -> int:
        """The signal that it was about to get when it stopped; 0 if it stopped for ptrace."""
        return self.status if self.status < AT_SYSTEM_CALL else 0

    def _request(self, request: int, address: int = 0, data: int = 0) -> None:
        libc("ptrace", *map(ctypes.c_long, (request, self.thread, address, data)))


def read_memory(thread: int, address: int, size: int) -> bytes:
    """Read the memory of a thread, which need not be traced. Raises OSError."""
    with opened(f"/proc/{thread}/mem", os.O_RDONLY) as memory:
        data = os.pread(memory, size, address)
    if len(data) < size:
        raise OSError(errno.EFAULT, os.strerror(errno.EFAULT))
    return data


def write_memory(thread: int, address: int, data: bytes) -> None:
    """Write into writable memory of a thread. Raises OSError."""
    with opened(f"/proc/{thread}/mem", os.O_WRONLY) as memory:
        os.pwrite(memory, data, address)


def read_time_ns(thread: int, address: int) -> int:
    """Read a struct timespec."""
    seconds, nanoseconds = TIME.unpack(read_memory(thread, address, TIME.size))
    return int(seconds * 10**9 + nanoseconds)
