"""The TCP sockets of this host, and the processes that hold them. Without /proc, none are known."""
# ruff: noqa: PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterator
from itertools import takewhile

from capsize.cluster.agent.process_table import open_paths
from capsize.cluster.agent.results import Listener

ESTABLISHED, LISTEN = "01", "0A"
TABLES = {"/proc/net/tcp": socket.AF_INET, "/proc/net/tcp6": socket.AF_INET6}


def all_listeners() -> list[Listener]:
    """Return the listening sockets of this network namespace."""
    listeners: list[Listener] = []
    for path, family in TABLES.items():
        # Linux lists them first, and there may be many thousands of connections.
        for fields in takewhile(lambda fields: fields[3] == LISTEN, _rows(path)):
            listeners.append(Listener(*_address(fields[1], family), int(fields[9])))
    return listeners


def is_free(port: int, host: str = "", kind: int = socket.SOCK_STREAM) -> bool:
    """Return whether a server could bind this port. For `all_listeners`, the kernel walks its whole hash table."""
    with socket.socket(type=kind) as trial, contextlib.suppress(OSError):
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
        trial.bind((host, port))
        return True
    return False


def connections() -> list[tuple[str, int, int]]:
    """Return the peer, its port and our port for each established connection."""
    return [
        (*_address(fields[2], family), _address(fields[1], family)[1])
        for path, family in TABLES.items()
        for fields in _rows(path)
        if fields[3] == ESTABLISHED
    ]


def _rows(path: str) -> Iterator[list[str]]:
    with contextlib.suppress(OSError), open(path) as table:  # a kernel may lack IPv6
        table.readline()
        yield from map(str.split, table)


def _address(text: str, family: int) -> tuple[str, int]:
    """Parse an address of a table. A dual-stack socket's IPv4 address is returned as such.

    >>> _address("030011AC:A1B2", socket.AF_INET), _address("0000000000000000FFFF0000030011AC:094C", socket.AF_INET6)
    (('172.17.0.3', 41394), ('172.17.0.3', 2380))
    """
    digits, port = text.split(":")
    packed = b"".join(struct.pack("=I", int(digits[at : at + 8], 16)) for at in range(0, len(digits), 8))
    return socket.inet_ntop(family, packed).replace("::ffff:", ""), int(port, 16)


def held_by(pids: list[int], listeners: list[Listener]) -> list[Listener]:
    """Return the listeners that these processes hold. Raises PermissionError if a process hides its files."""
    paths = {path for pid in pids for path in open_paths(pid)}
    return [listener for listener in listeners if f"socket:[{listener.inode}]" in paths]
