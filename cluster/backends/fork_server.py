"""The parent of the local backend's agents and proxies. It has imported their code, so each costs only a fork.

It does nothing else, and so each child begins as clean as a new interpreter. Its stdin is a socket. A message there is
one byte with four descriptors: the child's stdin, stdout and stderr, and a socket for its order and its pid.
"""

import contextlib
import ctypes
import json
import os
import secrets
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from capsize.cluster.agent import server
from capsize.cluster.agent.connection import START_TIMEOUT_S
from capsize.cluster.agent.launch import command, fork, set_name
from capsize.cluster.agent.process_table import processes_since
from capsize.cluster.agent.protocol import from_line, to_line
from capsize.cluster.backends.run_manifest import marks_of
from capsize.errors import BackendError

ROOM, ROOM_BYTES = "CAPSIZE_ROOM", 1024
"""A variable that only reserves memory for `_show`."""
ENDED_WITHIN_S = 5.0


class ForkServer:
    """The controller's end. The server starts with its first child, and ends with `close` or with this process."""

    def __init__(self) -> None:
        self._running: tuple[subprocess.Popen[bytes], socket.socket] | None = None
        self._lock = threading.RLock()

    def start(self, program: str, settings: Mapping[str, Any], marks: Mapping[str, str], stdio: Sequence[int]) -> int:
        """Start an "agent" or a "proxy" in a new session, with our environment and `marks`; return its pid."""
        order = {"program": program, "settings": settings, "marks": marks, "environment": dict(os.environ)}
        ours, theirs = socket.socketpair()
        try:
            with ours:
                with theirs, self._lock:
                    if self._running is None or self._running[0].poll() is not None:
                        self.close()
                        self._running = _start_server()
                    socket.send_fds(self._running[1], [b"."], [*stdio, theirs.fileno()])
                ours.settimeout(START_TIMEOUT_S)
                ours.sendall(to_line(order))
                return int(ours.recv(20))
        except (OSError, ValueError) as error:
            raise BackendError(f"local: the {program} could not be started: {error}") from None

    def close(self) -> None:
        """End the server, but not its children."""
        with self._lock:
            running, self._running = self._running, None
        if running is not None:
            process, channel = running
            channel.close()
            try:
                process.wait(ENDED_WITHIN_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def _start_server() -> tuple[subprocess.Popen[bytes], socket.socket]:
    marks = marks_of(f"forks-{os.getpid()}-{secrets.token_hex(4)}")
    ours, theirs = socket.socketpair()
    with theirs:
        process = subprocess.Popen(
            command("backends.fork_server", json.dumps(marks), site=True),  # the proxy needs psutil
            stdin=theirs.fileno(),
            stdout=subprocess.DEVNULL,
            start_new_session=True,
            cwd="/",
            env={**os.environ, ROOM: " " * ROOM_BYTES},
        )
    return process, ours


def _show(marks: Mapping[str, str], room: int) -> None:
    """Let other processes see these variables. The kernel shows the memory of the first environment, never a change."""
    variables = b"".join(os.fsencode(f"{name}={value}\0") for name, value in marks.items())
    (ctypes.c_char * ROOM_BYTES).from_address(room - len(f"{ROOM}=")).raw = (variables + b"_=").ljust(ROOM_BYTES)


def _become(programs: Mapping[str, Callable[..., None]], room: int) -> None:
    os.setsid()
    with socket.socket(fileno=3) as controller, controller.makefile("rb") as orders:
        order = from_line(orders.readline())
        _show(order["marks"], room)
        controller.sendall(str(os.getpid()).encode())
    os.environ.clear()
    os.environ.update({**order["environment"], **order["marks"]})
    set_name(order["program"])
    programs[order["program"]](**order["settings"])


def main() -> None:
    """Fork a child for each message, until the controller closes stdin."""
    getenv = ctypes.CDLL(None).getenv
    getenv.restype = ctypes.c_void_p
    room = getenv(ROOM.encode())
    del os.environ[ROOM]
    _show(json.loads(sys.argv[1]), room)
    set_name("forks")
    from capsize.cluster.network import proxy  # here, because the controller need not wait for asyncio

    with socket.socket(fileno=os.dup(0)) as channel:
        while True:
            descriptors = socket.recv_fds(channel, 1, 4)[1]
            with contextlib.suppress(ChildProcessError):
                while os.waitpid(-1, os.WNOHANG)[0]:
                    pass
            if not descriptors:
                os._exit(0)
            if sys.platform == "linux":
                processes_since([os.getpid()])  # so that no child has to read the older ones
            fork(partial(_become, {"agent": server.serve, "proxy": proxy.serve}, room), descriptors)
            for descriptor in descriptors:
                os.close(descriptor)
