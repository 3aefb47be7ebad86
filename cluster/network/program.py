"""A running Maelstrom program, as the router sees it: its pipes, its log, and lines that wait for it."""

import contextlib
import fcntl
import os
import sys

PIPE_BYTES = 1 << 20
MAX_SHOWN = 120
"""How much of a wrong line an error shows."""


class Program:
    """One start of a node's program."""

    def __init__(self, name: str, pid: int, log: int, boot: int) -> None:
        self.name = name
        self.pid = pid
        self.log = log
        self.log_start = os.fstat(log).st_size
        """The size of the log before this start."""
        self.boot = boot
        self.ready = False
        self.greeted = False
        self.ended = False
        program_stdin, self.stdin = os.pipe()
        self.stdout, program_stdout = os.pipe()
        self.program_ends = program_stdin, program_stdout
        """The program's ends of both pipes."""
        for end in (self.stdin, self.stdout):
            os.set_blocking(end, False)
            if sys.platform == "linux":
                with contextlib.suppress(OSError):  # larger pipes are faster, if the kernel allows them
                    fcntl.fcntl(end, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        self.unfinished: list[bytes] = []
        """The parts of a line that is not complete yet."""
        self.unfinished_bytes = 0
        self.queue: list[bytes] = []
        self.rest = b""
        """The rest of a write that filled the pipe."""
        self.waiting_bytes = 0

    def lines(self, data: bytes) -> list[bytes]:
        """Return the lines that `data` completes."""
        head, newline, tail = data.rpartition(b"\n")
        if not newline:
            self.unfinished.append(data)
            self.unfinished_bytes += len(data)
            return []
        whole = b"".join((*self.unfinished, head))
        self.unfinished, self.unfinished_bytes = ([tail] if tail else []), len(tail)
        return whole.split(b"\n")

    def unfinished_line(self) -> str:
        """Describe the incomplete line, for an error."""
        beginning = b"".join(self.unfinished)[:MAX_SHOWN].decode(errors="replace")
        return f"{self.unfinished_bytes:,} bytes without a newline, beginning with {beginning!r}"
