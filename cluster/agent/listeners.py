"""The TCP sockets that listen on this host, and the processes that hold them. Without /proc, none are known."""
# ruff: noqa: PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import socket
import struct

from capsize.cluster.agent.process_table import open_paths
from capsize.cluster.agent.results import Listener

LISTEN = "0A"
TABLES = {"/proc/net/tcp": socket.AF_INET, "/proc/net/tcp6": socket.AF_INET6}


def all_listeners() -> list[Listener]:
    """Return the listening sockets of this network namespace."""
    listeners: list[Listener] = []
    for path, family in TABLES.items():
        with contextlib.suppress(OSError), open(path) as table:
            table.readline()
            for fields in map(str.split, table):
                if fields[3] != LISTEN:  # Linux lists them first, and there may be many thousands of connections
                    break
                digits, port = fields[1].split(":")
                packed = b"".join(struct.pack("=I", int(digits[at : at + 8], 16)) for at in range(0, len(digits), 8))
                host = socket.inet_ntop(family, packed).replace("::ffff:", "")
                listeners.append(Listener(host, int(port, 16), int(fields[9])))
    return listeners


def held_by(pids: list[int], listeners: list[Listener]) -> list[Listener]:
    """Return the listeners that these processes hold. Raises PermissionError if a process hides its files."""
    paths = {path for pid in pids for path in open_paths(pid)}
    return [listener for listener in listeners if f"socket:[{listener.inode}]" in paths]
