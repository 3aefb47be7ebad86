"""A proxy between one client and its node, which can withhold the answers.

A client has retried if it sends the same bytes twice, or gets its answer over a later connection. Connecting again is
no retry by itself. HTTP/2, and so gRPC, also sends pings and window updates at any time, so there the proxy reads the
frames: it counts requests, and withholds only answers.
"""

import contextlib
import re
import socket
import threading
from dataclasses import dataclass, field
from typing import Literal

from capsize.cluster.node import Node
from capsize.cluster.node_view import view_of
from capsize.supervisor import SupervisedThread

Mode = Literal["pass", "cut", "silent"]
"""cut: close the connection as soon as the server answers; silent: drop the answers."""
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FRAME_HEADER = 9
DATA = 0
MAX_KEPT = 4096
REDIRECT = re.compile(rb"HTTP/1\.[01] 30[12378][^\r]*\r\n(?:[^\r]+\r\n)*?location: *([^\r]*)", re.IGNORECASE)
ANSWER_FRAMES = frozenset({DATA, 1, 3, 9})
"""DATA, HEADERS, RST_STREAM and CONTINUATION (RFC 9113, section 6)."""


def take_frames(buffer: bytearray) -> list[bytes]:
    """Remove the complete HTTP/2 frames from `buffer`, and return them."""
    frames: list[bytes] = []
    while len(buffer) >= (size := FRAME_HEADER + int.from_bytes(buffer[:3])):
        frames.append(bytes(buffer[:size]))
        del buffer[:size]
    return frames


@dataclass(eq=False, slots=True)
class _Link:
    """One connection through the proxy."""

    client: socket.socket
    server: socket.socket
    is_later: bool
    """Whether it was made after an answer had been withheld. Its own answers pass."""
    is_http2: bool = False


@dataclass(slots=True)
class _Traffic:
    """What the client did since `arm`."""

    size: int = 0
    pieces: list[bytes] = field(default_factory=list[bytes])
    """Its data as it was received, except over HTTP/2."""
    streams: set[tuple[_Link, bytes]] = field(default_factory=set[tuple[_Link, bytes]])
    """The HTTP/2 streams on which it sent a body."""
    answer: bytes = b""
    """The beginning of the server's first answer."""
    is_withheld: bool = False
    has_reconnected: bool = False


class InterceptingProxy:
    """Forwards connections on loopback to `target`."""

    def __init__(self, target: tuple[str, int]) -> None:
        self.target = target
        self.mode: Mode = "pass"
        self.traffic = _Traffic()
        self._usual_streams = 0
        self._lock = threading.Lock()
        self._open: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address: tuple[str, int] = ("127.0.0.1", int(self._listener.getsockname()[1]))
        SupervisedThread("interception", self._accept).start()

    def arm(self, mode: Mode) -> None:
        """Set the mode. The traffic since the previous call counts as usual for one operation."""
        with self._lock:
            self.mode, self._usual_streams, self.traffic = mode, len(self.traffic.streams), _Traffic()

    def has_retried(self, *, succeeded: bool) -> bool:
        """Return whether the client repeated its operation since `arm`. `succeeded` is what it reported."""
        with self._lock:
            pieces = self.traffic.pieces
            return (
                (succeeded and self.traffic.has_reconnected)
                or len(self.traffic.streams) > self._usual_streams
                or (bool(pieces) and len(pieces[0]) >= 8 and b"".join(pieces).count(pieces[0]) > 1)
            )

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
                is_later = self.traffic.has_reconnected = self.traffic.is_withheld
            try:
                server = socket.create_connection(self.target, timeout=2.0)
            except OSError:
                client.close()
                continue
            server.settimeout(None)
            self._open += [client, server]
            link = _Link(client, server, is_later)
            SupervisedThread("interception-up", self._up, link).start()
            SupervisedThread("interception-down", self._down, link).start()

    def _up(self, link: _Link) -> None:
        buffer, is_first = bytearray(), True
        with contextlib.suppress(OSError):
            while data := link.client.recv(65536):
                if is_first and data.startswith(HTTP2_PREFACE):
                    link.is_http2 = True
                    buffer += data.removeprefix(HTTP2_PREFACE)
                elif link.is_http2:
                    buffer += data
                is_first = False
                bodies = [frame for frame in take_frames(buffer) if frame[3] == DATA and frame[FRAME_HEADER:]]
                with self._lock:
                    self.traffic.size += len(data)
                    self.traffic.streams |= {(link, frame[5:FRAME_HEADER]) for frame in bodies}
                    if not link.is_http2:
                        self.traffic.pieces.append(data)
                link.server.sendall(data)
        with contextlib.suppress(OSError):
            link.server.shutdown(socket.SHUT_WR)

    def _down(self, link: _Link) -> None:
        buffer = bytearray()
        with contextlib.suppress(OSError):
            while data := link.server.recv(65536):
                self.traffic.answer += data[: MAX_KEPT - len(self.traffic.answer)]
                is_http2 = link.is_http2  # until the client's preface is here, a server sends only its settings
                buffer += data if is_http2 else b""
                for part in take_frames(buffer) if is_http2 else [data]:
                    if self.mode == "pass" or link.is_later or (is_http2 and part[3] not in ANSWER_FRAMES):
                        link.client.sendall(part)
                        continue
                    self.traffic.is_withheld = True
                    if self.mode == "cut":
                        for side in (link.client, link.server):
                            side.shutdown(socket.SHUT_RDWR)  # close() alone does not end it while a thread reads it
                            side.close()
                        return
        if self.mode != "silent" or link.is_later:
            with contextlib.suppress(OSError):
                link.client.shutdown(socket.SHUT_WR)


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
    def sent(self) -> int:
        """Bytes that the client sent since `arm`."""
        return sum(proxy.traffic.size for proxy in self.proxies.values())

    @property
    def redirect(self) -> str | None:
        """Where the node's first answer since `arm` has sent the client, if that was a redirect of HTTP."""
        matches = (REDIRECT.match(proxy.traffic.answer) for proxy in self.proxies.values())
        return next((match[1].decode(errors="replace") for match in matches if match), None)

    def has_retried(self, *, succeeded: bool) -> bool:
        return any(proxy.has_retried(succeeded=succeeded) for proxy in self.proxies.values())

    def close(self) -> None:
        for proxy in self.proxies.values():
            proxy.close()
