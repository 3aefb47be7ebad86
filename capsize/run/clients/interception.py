"""A proxy between one client and its node, which can withhold the answers.

It knows no protocol. It detects hidden retries by a second connection within one operation, or by bytes that are sent
twice.
"""

from __future__ import annotations

import contextlib
import socket
import threading
from typing import Literal

from capsize.cluster.node import Node
from capsize.cluster.node_view import view_of

Mode = Literal["pass", "cut", "silent"]
"""cut: close the connection as soon as the server answers; silent: drop the answers."""


class InterceptingProxy:
    """Forwards connections on loopback to `target`. `arm` sets the mode and resets the counters."""

    def __init__(self, target: tuple[str, int]) -> None:
        self.target = target
        self.mode: Mode = "pass"
        self.connections = 0
        self.sent: list[bytes] = []
        """The data that the client sent since `arm`, as it was received."""
        self._lock = threading.Lock()
        self._open: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address: tuple[str, int] = ("127.0.0.1", int(self._listener.getsockname()[1]))
        threading.Thread(target=self._accept, name="interception", daemon=True).start()

    def arm(self, mode: Mode) -> None:
        """Set the mode, and reset the counters."""
        with self._lock:
            self.mode = mode
            self.connections = 0
            self.sent = []

    def repeats(self) -> bool:
        """Return whether the client sent its first piece of data twice."""
        with self._lock:
            return bool(self.sent) and len(self.sent[0]) >= 8 and b"".join(self.sent).count(self.sent[0]) > 1

    def close(self) -> None:
        for each in [self._listener, *self._open]:
            with contextlib.suppress(OSError):
                each.close()

    def _accept(self) -> None:
        while True:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            with self._lock:
                self.connections += 1
            try:
                server = socket.create_connection(self.target, timeout=2.0)
            except OSError:
                client.close()
                continue
            server.settimeout(None)
            self._open += [client, server]
            threading.Thread(target=self._up, args=(client, server), daemon=True).start()
            threading.Thread(target=self._down, args=(client, server), daemon=True).start()

    def _up(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                with self._lock:
                    self.sent.append(data)
                server.sendall(data)
        with contextlib.suppress(OSError):
            server.shutdown(socket.SHUT_WR)

    def _down(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(65536):
                if self.mode == "cut":
                    for side in (client, server):  # close() alone does not end the connection while a thread reads it
                        side.shutdown(socket.SHUT_RDWR)
                        side.close()
                    return
                if self.mode == "pass":
                    client.sendall(data)
        if self.mode != "silent":
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_WR)


class InterceptedNode:
    """A node whose clients connect through proxies."""

    def __init__(self, node: Node) -> None:
        self.proxies: dict[str, InterceptingProxy] = {}
        self._real = node
        self.node = view_of(node, reach=self._reach)

    def _reach(self, port: str, *, frm: Node | None = None) -> tuple[str, int]:
        if frm is not None:
            return self._real.reach(port, frm=frm)
        if port not in self.proxies:
            self.proxies[port] = InterceptingProxy(self._real.reach(port))
        return self.proxies[port].address

    def arm(self, mode: Mode) -> None:
        for proxy in self.proxies.values():
            proxy.arm(mode)

    @property
    def connections(self) -> int:
        return sum(proxy.connections for proxy in self.proxies.values())

    @property
    def sent(self) -> int:
        """Bytes that the client sent since `arm`."""
        return sum(len(piece) for proxy in self.proxies.values() for piece in proxy.sent)

    def repeats(self) -> bool:
        return any(proxy.repeats() for proxy in self.proxies.values())

    def close(self) -> None:
        for proxy in self.proxies.values():
            proxy.close()
