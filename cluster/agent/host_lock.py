"""The lock that gives a host to one run at a time."""

from __future__ import annotations

import errno
import socket
import time

from capsize.cluster.agent.protocol import request

PORT = 7999
"""The last of the ports that capsize assigns to servers; no cluster needs so many."""


class HostLock:
    """A bound socket that never listens. Unlike a file, it holds for all users, and ends with the agent."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None

    @request(within_s=5.0, waits="wait_s")
    def take(self, address: str, *, wait_s: float) -> bool:
        """Return whether this agent has got the lock of the host at `address` within `wait_s`."""
        deadline = time.monotonic() + wait_s
        self._socket = self._socket or socket.socket()
        while True:
            try:
                self._socket.bind((address, PORT))
            except OSError as error:
                if error.errno == errno.EADDRNOTAVAIL and address:  # the host is behind NAT
                    address = ""
                elif error.errno != errno.EADDRINUSE:
                    raise
                elif time.monotonic() >= deadline:
                    return False
                time.sleep(0.1)
            else:
                return True
