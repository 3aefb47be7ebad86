"""Keeps a background job that ends from failing a shell's `exec`.

A signal interrupts a call that waits for the agent, and the kernel repeats the call only if the handler has
SA_RESTART. dash and BusyBox handle SIGCHLD without that flag, and do not expect `execve` to be interrupted. They wait
for jobs in calls that the flag does not affect, so it is added when they install the handler.
"""

from __future__ import annotations

import signal
import struct
from pathlib import Path

from capsize.cluster.agent.clocks.tracee import Tracee, read_memory

SHELLS = (b"sh", b"dash", b"ash")
READ, SIGACTION = 0, 13
STARTING_CALLS = (
    *(2, 3, 4, 5, 17, 21, 79, 89, 257, 262, 267),  # open and inspect files
    *(9, 10, 11, 12, 158, 218, 273, 334),  # set up memory and the thread
    *(13, 14, 39, 63, 102, 104, 105, 106, 107, 108, 110, 157, 302, 318),  # signals, ids, limits, random bytes
)
"""What a loader and a shell call before the script begins. None of them waits for another process or for the agent."""
MAX_CALLS = 500
SA_RESTART = 0x10000000
FLAGS, FLAGS_AT = struct.Struct("=Q"), 8


def restart_after_jobs(tracee: Tracee) -> None:
    """If a program that is stopped at the end of `execve` is a shell, follow it until it handles SIGCHLD."""
    if Path(f"/proc/{tracee.thread}/cmdline").read_bytes().partition(b"\0")[0].rpartition(b"/")[2] not in SHELLS:
        return
    for _ in range(MAX_CALLS):
        tracee.run_to_system_call()
        registers = tracee.registers()
        number, (first, action) = registers.orig_rax, registers.arguments[:2]
        if number == SIGACTION and first == signal.SIGCHLD and action:
            (flags,) = FLAGS.unpack(read_memory(tracee.thread, action + FLAGS_AT, FLAGS.size))
            tracee.write(action + FLAGS_AT, FLAGS.pack(flags | SA_RESTART))
            return
        reads_library = number == READ and first > 2
        if number not in STARTING_CALLS and not reads_library:
            return
        tracee.run_to_system_call()
