"""A TCP connection for clients of any protocol with lines, JSON values or frames; every wait has a limit.

Its errors have the right meaning for `Client.invoke`. A refused connection raises DefiniteError, because nothing was
sent. A timeout or a closed connection raises another error, because the request may have been executed.
"""

import codecs
import contextlib
import json
import socket
import time
from typing import Any

from capsize.errors import AdapterError, DefiniteError

MAX_ANSWER = 1 << 26
POLL_S = 0.05


class Stream:
    """A TCP connection that opens at once. After each `send`, the answer must arrive within `timeout_s`."""

    def __init__(self, address: tuple[str, int], timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self._deadline = time.monotonic() + timeout_s
        self._rest = b""
        try:
            self._socket = socket.create_connection(address, timeout=timeout_s)
        except OSError as error:
            raise DefiniteError(f"cannot connect to {address[0]}:{address[1]}: {error}") from error
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, data: bytes) -> None:
        """Send all bytes."""
        self._deadline = time.monotonic() + self.timeout_s
        self._socket.settimeout(self.timeout_s)
        self._socket.sendall(data)

    def expect_within(self, seconds: float) -> None:
        """Set another limit for data that the server sends unasked. A timeout loses no data that has arrived."""
        self._deadline = time.monotonic() + seconds

    def line(self) -> bytes:
        """Return the next line, without its end."""
        while b"\n" not in self._rest:
            self._more()
        line, _, self._rest = self._rest.partition(b"\n")
        return line.removesuffix(b"\r")

    def exactly(self, count: int) -> bytes:
        """Return the next `count` bytes."""
        while len(self._rest) < count:
            self._more()
        data, self._rest = self._rest[:count], self._rest[count:]
        return data

    def json(self) -> Any:
        """Return the next JSON object or array; there need not be a separator between them."""
        while True:
            text = codecs.decode(self._rest, "utf-8", "surrogateescape").lstrip()
            with contextlib.suppress(json.JSONDecodeError):
                value, end = json.JSONDecoder().raw_decode(text)
                self._rest = text[end:].encode("utf-8", "surrogateescape")
                return value
            self._more()

    def close(self) -> None:
        """Disconnect; never raises."""
        with contextlib.suppress(OSError):
            self._socket.close()

    def _more(self) -> None:
        left_s = self._deadline - time.monotonic()
        if left_s <= 0:
            raise TimeoutError(f"no answer within {self.timeout_s:g} s")
        self._socket.settimeout(left_s)
        try:
            part = self._socket.recv(65536)
        except TimeoutError:
            raise TimeoutError(f"no answer within {self.timeout_s:g} s") from None
        if not part:
            raise ConnectionResetError("the server closed the connection")
        self._rest += part
        if len(self._rest) > MAX_ANSWER:
            raise ValueError("an answer of more than 64 MB")


def wait_for_port(address: tuple[str, int], *, within_s: float = 10.0) -> None:
    """Wait until `address` accepts a connection; raises AdapterError after `within_s` seconds."""
    deadline = time.monotonic() + within_s
    while True:
        left = deadline - time.monotonic()
        try:
            socket.create_connection(address, timeout=max(0.05, min(1.0, left))).close()
            return
        except OSError as error:
            if time.monotonic() + POLL_S >= deadline:
                host, port = address
                raise AdapterError(f"nothing listens on {host}:{port} after {within_s:g} s: {error}") from error
        time.sleep(POLL_S)
