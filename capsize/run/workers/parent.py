"""The parent of local workers. It has imported capsize, which takes a second, so each worker costs only a fork.

It runs no task and loads no file of the user. A message to it is one byte with three descriptors: those of the worker
(`program.py`), and a pipe on which it reports the worker's pid and, later, its exit code.
"""

import contextlib
import gc
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from importlib import import_module
from multiprocessing.connection import Connection
from pathlib import Path

from capsize.cluster.agent.launch import wait_for

EXIT_S = 10.0
FORKS = sys.platform == "linux"
"""The system libraries of macOS may crash in a fork, so a worker is a new interpreter there."""


class Parent:
    """The main process's end. The parent imports `modules`, and ends with `close` or with this process."""

    def __init__(self, modules: Sequence[str]) -> None:
        self._channel, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                _command("parent", theirs.fileno(), list(modules)),
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                process_group=0,
            )

    @property
    def is_running(self) -> bool:
        """Whether it can start workers."""
        return self._process.poll() is None

    def start_worker(self, tasks: Connection, signals: Connection, reports: Connection) -> None:
        """Ask for a worker with these connections. Raises OSError if the parent has ended."""
        socket.send_fds(self._channel, [b"."], [each.fileno() for each in (tasks, signals, reports)])

    def close(self) -> None:
        """End the parent. Its workers must have ended."""
        self._channel.close()
        try:
            self._process.wait(EXIT_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


def _command(module: str, *arguments: object) -> list[str]:
    """Return the command that calls `serve` of a module. PYTHONPATH would also reach the user's servers and clients."""
    paths = [path or str(Path.cwd()) for path in sys.path]
    script = f"import sys; sys.path = {paths}; from {__package__}.{module} import serve; serve(*{arguments})"
    return [sys.executable, "-c", script]


def serve(handle: int, modules: Sequence[str]) -> None:
    """Be the parent. This returns only in a worker, after its last task."""
    gc.disable()
    program = import_module(f"{__package__}.program")
    for module in modules if FORKS else ():
        import_module(module)
    gc.freeze()  # a search for garbage would copy all pages into each worker
    gc.enable()
    tasks, signals, reports = _fork_for_each_message(handle)
    if pid := os.fork():
        os.close(tasks)
        os.close(signals)
        _report(pid, Connection(reports))
    os.close(reports)
    os.setpgid(0, 0)
    if not FORKS:
        for each in (tasks, signals):
            os.set_inheritable(each, True)
        os.execv(sys.executable, _command("program", tasks, signals))
    program.serve(tasks, signals)


def _fork_for_each_message(handle: int) -> list[int]:
    """Return the descriptors of a message, in a new child."""
    with socket.socket(fileno=handle) as channel:
        while descriptors := socket.recv_fds(channel, 1, 3)[1]:
            if os.fork() == 0:
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    with contextlib.suppress(ChildProcessError):
        while os.wait():  # so that `time` counts the workers
            pass
    os._exit(0)


def _report(pid: int, reports: Connection) -> None:
    """Send the pid of a worker, wait for its end, send its exit code, and exit."""
    try:
        reports.send(pid)
        reports.send(wait_for(pid))
    finally:
        os._exit(0)
