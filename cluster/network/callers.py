"""Finds the node that opened a connection on this machine, by the process that has the other end of it.

A process belongs to the node in its environment variable CAPSIZE_NODE, or in that of its nearest parent. Processes of
the controller have no such variable.
"""
# ruff: noqa: PTH115, PTH208 (pathlib costs more than these system calls)

import contextlib
import os
import select
import socket
import struct
import sys
import threading
import time
from collections.abc import Iterator
from functools import cache

import psutil

from capsize.cluster.agent.process_table import processes_since

Address = tuple[str, int]

CONTROLLER = "controller"
UNNAMED = "unnamed"
"""The caller of a connection that it closed before its process was found, as after a single message."""
NODE, RUN = "CAPSIZE_NODE", "CAPSIZE_RUN"
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, REQUEST = 4, 20, 1
ANY = 0xFFFFFFFF
SOL_LOCAL, LOCAL_PEERPID = 0, 2
"""Of macOS's <sys/un.h>."""
MAX_RECENT = 48
CHECK_KNOWN_S = 0.5
"""How often ended processes are forgotten. No pid is used again within this time."""


class Callers:
    """Finds the callers in one run."""

    def __init__(self, controller: int) -> None:
        self.controller = controller
        self.run = os.environ.get(RUN)
        self.known: dict[psutil.Process, str] = {}
        """Earlier callers, which are checked first: most connections come from them."""
        self.searching = threading.Lock()
        self._recent: dict[str, psutil.Process] = {}
        """The paths of the descriptors of the latest connections, the newest last. A process uses them again."""
        self._checked_at_s = 0.0

    def known_name(self, end: socket.socket) -> str | None:
        """Return `name(end)` if that needs no search through all processes, else None. For one thread only."""
        if end.family == socket.AF_UNIX:
            return None
        try:
            number = socket_number(end.getpeername(), end.getsockname())
        except OSError:
            return None
        if number == 0:
            return None
        self._forget_ended()
        target = f"socket:[{number}]"
        for path, process in self._likely_descriptors():
            if _read_link(path) == target:
                self._recent.pop(path, None)
                self._recent[path] = process
                if len(self._recent) > MAX_RECENT:
                    del self._recent[next(iter(self._recent))]
                return self.known.get(process)
        return None

    def _likely_descriptors(self) -> Iterator[tuple[str, psutil.Process]]:
        """Yield the descriptors of all known processes, those of the latest callers first."""
        yield from reversed(self._recent.items())
        for process in dict.fromkeys([*reversed(self._recent.values()), *list(self.known)]):
            with contextlib.suppress(OSError):
                folder = f"/proc/{process.pid}/fd/"
                for number in reversed(os.listdir(folder)):
                    yield folder + number, process

    def _forget_ended(self) -> None:
        if time.monotonic() - self._checked_at_s > CHECK_KNOWN_S:
            self._checked_at_s = time.monotonic()
            for process in list(self.known):
                if not process.is_running():
                    self.known.pop(process, None)
            self._recent = {path: process for path, process in self._recent.items() if process in self.known}

    def name(self, end: socket.socket) -> str | None:
        """Return the node that has the other end of a connection, CONTROLLER or UNNAMED; None for another process."""
        return self._owner(end) or (UNNAMED if _has_ended(end) else None)

    def _owner(self, end: socket.socket) -> str | None:
        if end.family == socket.AF_UNIX:
            with contextlib.suppress(OSError, psutil.Error):
                return self._belongs_to(psutil.Process(_peer_pid(end)))
            return None
        try:
            caller, called = end.getpeername(), end.getsockname()
        except OSError:
            return None
        try:
            number = socket_number(caller, called)
        except OSError:  # not Linux, or without this interface
            number = None
        if number == 0:
            return None
        if (name := self._known_caller(number, caller, called)) is not None:
            return name
        # A node that starts connects to all peers at once: the first search finds its process for all of them.
        with self.searching:
            if number is not None and socket_number(caller, called) != number:
                return None  # closed meanwhile
            return self._known_caller(number, caller, called) or self._search(number, caller, called)

    def _known_caller(self, number: int | None, caller: Address, called: Address) -> str | None:
        for process, name in list(self.known.items()):
            if not process.is_running():
                self.known.pop(process, None)
            elif _holds(process.pid, number, caller, called):
                return name
        return None

    def _search(self, number: int | None, caller: Address, called: Address) -> str | None:
        """Look through all processes of this machine, the likely ones first."""
        for pid in self._candidates(number, caller, called):
            with contextlib.suppress(psutil.Error):
                if _holds(pid, number, caller, called):
                    process = psutil.Process(pid)
                    owner = self._belongs_to(process)
                    if owner is not None:
                        self.known[process] = owner
                    return owner
        return None

    def _candidates(self, number: int | None, caller: Address, called: Address) -> Iterator[int]:
        """Yield the processes that are newer than the proxy, the newest first; then all, if the socket still exists."""
        if number is not None:
            newer = processes_since([os.getpid()])
            yield from sorted(newer, key=lambda pid: (int(newer[pid].start), pid), reverse=True)
            yield self.controller
            if socket_number(caller, called) != number:
                return
        yield from reversed(psutil.pids())

    def _belongs_to(self, process: psutil.Process) -> str | None:
        for relative in _with_parents(process):
            if relative.pid == self.controller:
                return CONTROLLER
            with contextlib.suppress(psutil.Error):
                environment = relative.environ()
                if NODE in environment:  # the nodes of another cluster may descend from the controller, too
                    return environment[NODE] if environment.get(RUN) == self.run else None
        return None


def _with_parents(process: psutil.Process) -> Iterator[psutil.Process]:
    yield process  # usually enough, and its parents take long to list
    yield from process.parents()


def _has_ended(end: socket.socket) -> bool:
    """Return whether the other end is closed, even if its data is still to be read."""
    closed = select.POLLHUP | getattr(select, "POLLRDHUP", 0)  # only Linux has the second, and needs it
    poll = select.poll()
    poll.register(end, select.POLLIN | closed)
    return any(events & closed for _, events in poll.poll(0))


def _peer_pid(end: socket.socket) -> int:
    """Return the process that has the other end of a Unix socket."""
    if sys.platform == "linux":
        credentials = end.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    else:
        credentials = end.getsockopt(SOL_LOCAL, LOCAL_PEERPID, 4)
    return int(struct.unpack_from("=i", credentials)[0])


def socket_number(caller: Address, called: Address) -> int:
    """Return the inode of the caller's socket; 0 if it is closed.

    It uses sock_diag(7), because reading /proc/net/tcp takes milliseconds with thousands of sockets. Raises OSError
    where there is no such interface.
    """
    number = _ask_kernel(caller, called)
    if number == 0 and not _kernel_finds_sockets():
        raise OSError("sock_diag needs the kernel module tcp_diag")
    return number


@cache
def _kernel_finds_sockets() -> bool:
    """Try an open connection: without the module tcp_diag, the kernel answers as if each socket were closed."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), 5) as end:
        return _ask_kernel(end.getsockname(), end.getpeername()) != 0


def _ask_kernel(caller: Address, called: Address) -> int:
    if sys.platform != "linux":
        raise OSError("sock_diag needs Linux")
    ports = struct.pack("!HH", caller[1], called[1])
    addresses = b"".join(socket.inet_aton(host).ljust(16, b"\0") for host, _ in (caller, called))
    query = struct.pack("=BBBxI", socket.AF_INET, socket.IPPROTO_TCP, 0, ANY)
    query += ports + addresses + struct.pack("=III", 0, ANY, ANY)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHHII", 16 + len(query), SOCK_DIAG_BY_FAMILY, REQUEST, 0, 0) + query)
        answer = kernel.recv(4096)
    (kind,) = struct.unpack_from("=H", answer, 4)
    return int(struct.unpack_from("=I", answer, 84)[0]) if kind == SOCK_DIAG_BY_FAMILY else 0


def _holds(pid: int, number: int | None, caller: Address, called: Address) -> bool:
    try:
        if number is not None:
            return f"socket:[{number}]" in open_files(pid)
        return any((each.laddr, each.raddr) == (caller, called) for each in psutil.Process(pid).net_connections("tcp"))
    except OSError, psutil.Error:  # it has ended, or belongs to another user
        return False


def open_files(pid: int) -> Iterator[str]:
    """Read the links only: accessing a file could block on a frozen disk."""
    folder = f"/proc/{pid}/fd/"
    return filter(None, (_read_link(folder + number) for number in reversed(os.listdir(folder))))


def _read_link(path: str) -> str | None:
    try:
        return os.readlink(path)
    except OSError:  # closed meanwhile
        return None
