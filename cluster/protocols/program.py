"""The process of a client program, with lines in and out. No program outlives the process that started it."""

import atexit
import contextlib
import os
import select
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import IO

from capsize.cluster.agent.startable import why_not_startable
from capsize.cluster.protocols.process_tree import Watchdog, kill_tree
from capsize.errors import AdapterError, DefiniteError
from capsize.trace.logs.last_error import last_error

MAX_POLL_MS = 2**31 - 1
MAX_LINE = 1 << 24
STDERR_END = 4096
"""How many bytes at the end of stderr are searched for the reason why a program ended."""

_programs: set[Program] = set()
"""The programs that were not closed yet."""
os.register_at_fork(after_in_child=_programs.clear)
_watchdog = Watchdog()


class Program:
    """Starts `argv` in the folder `cwd`; raises AdapterError if that fails.

    One thread may read, and any may write or close. Deadlines are times of `time.monotonic`.
    """

    late_s = 0.0
    """How long clients wait for an answer beyond the timeout that they have given the program."""

    def __init__(self, argv: Sequence[str], cwd: Path | None, env: Mapping[str, str]) -> None:
        if problem := why_not_startable(argv[0], cwd):
            raise AdapterError(f"the client program {argv[0]} could not be started: {problem}")
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 (lives as long as the program)
        try:
            self.process = subprocess.Popen(
                argv,
                cwd=cwd,
                env={**os.environ, **env, "PYTHONUNBUFFERED": "1"},
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._stderr,
                process_group=0,
            )
        except OSError as error:
            self._stderr.close()
            raise AdapterError(f"the client program {argv[0]} could not be started: {error.strerror}") from error
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self._stdin, self._stdout = self.process.stdin, self.process.stdout
        os.set_blocking(self._stdin.fileno(), False)
        self._writing = threading.Lock()
        self._buffer = bytearray()
        self.lines_written = self.lines_read = 0
        _programs.add(self)
        _watchdog.watch(self.process.pid)

    @property
    def is_running(self) -> bool:
        """Whether the process has not ended."""
        return self.process.poll() is None

    def write_line(self, line: bytes, deadline: float) -> None:
        """Send a line; raises DefiniteError if the program has ended, and kills a program that does not read."""
        with self._writing:
            self.lines_written += 1
            try:
                while line := line[self._stdin.write(line) or 0 :]:
                    if not _is_ready(self._stdin, select.POLLOUT, deadline):
                        kill_tree(self.process)  # the next line would continue this one
                        raise TimeoutError("the client program does not read its requests")
            except BrokenPipeError, ValueError:  # ValueError: of a closed file
                raise DefiniteError(f"the client program has ended{self._crash_output()}") from None

    def read_line(self, deadline: float) -> bytes | None:
        """Return the next line; None at the deadline. Raises ConnectionResetError if the program has ended."""
        try:
            while (end := self._buffer.find(b"\n")) < 0:
                if len(self._buffer) > MAX_LINE:
                    kill_tree(self.process)
                    raise ConnectionResetError("the client program printed an answer of more than 16 MB")
                if not _is_ready(self._stdout, select.POLLIN, deadline):
                    return None
                if not (part := self._stdout.read(65536)):
                    raise ConnectionResetError(f"the client program ended{self._crash_output()}")
                self._buffer += part
        except ValueError:  # of a closed file
            raise ConnectionResetError("the client program was closed") from None
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 1]
        self.lines_read += 1
        return line

    def _crash_output(self) -> str:
        """Return the exit code and the last error on stderr."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(0.2)
        error = None
        with contextlib.suppress(ValueError):  # another thread has closed the program
            self._stderr.seek(max(0, self._stderr.seek(0, os.SEEK_END) - STDERR_END))
            error = last_error(self._stderr.read(STDERR_END).decode(errors="replace"))
        return f" (code {self.process.returncode}{': ' + error if error else ''})"

    def _release(self) -> None:
        """Free what a killed program still holds."""
        _watchdog.forget(self.process.pid)
        for stream in (self._stdin, self._stdout, self._stderr):
            with contextlib.suppress(OSError):
                stream.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(2.0)


def close_programs(programs: Iterable[Program]) -> None:
    """Kill programs, with one search for their children. Safe from any thread, and more than once."""
    closing: list[Program] = []
    for program in list(programs):
        with contextlib.suppress(KeyError):
            _programs.remove(program)
            closing.append(program)
    kill_tree(*(program.process for program in closing))  # first: a script whose input ends would leave orphans
    for program in closing:
        program._release()  # pyright: ignore[reportPrivateUsage]


atexit.register(close_programs, _programs)


def has_unanswered_request() -> bool:
    """Return whether a program of this process has got more requests than it has answered."""
    return any(program.lines_written > program.lines_read for program in list(_programs))


def _is_ready(pipe: IO[bytes], event: int, deadline: float) -> bool:
    ready = select.poll()  # select() fails for descriptors from 1,024 on
    ready.register(pipe, event)
    left_s = deadline - time.monotonic()
    return left_s > 0 and bool(ready.poll(min(left_s * 1000, MAX_POLL_MS)))
