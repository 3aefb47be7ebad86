"""One HTTP/1.1 connection, on the parser of Node.js (httptools).

`http.client` parses headers with the package `email`, which takes longer than all else that capsize does for an
operation. Errors are those of `http.client`, because adapters catch them.
"""

import os
import re
import socket
import time
from collections.abc import Mapping
from functools import lru_cache
from http.client import BadStatusLine, IncompleteRead, InvalidURL, RemoteDisconnected

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

NOT_IN_PATH = re.compile(r"[^\x21-\x7e]")
READ_BYTES = 1 << 16
TIMEOUT_SLACK_S = 0.005
"""A socket keeps its timeout if the time that is left differs by less: setting it is a system call."""


class Response:
    """The answer to one request. The parser calls the methods `on_…`."""

    def __init__(self) -> None:
        self._headers: dict[bytes, bytes] = {}
        self.body = bytearray()
        self.on_header, self.on_body = self._headers.__setitem__, self.body.extend  # faster than methods in Python
        self.parser = HttpResponseParser(self)
        # Hand-written servers take liberties. They are dangerous only to a proxy, which passes the answer on.
        self.parser.set_dangerous_leniencies(
            lenient_headers=True,
            lenient_chunked_length=True,
            lenient_data_after_close=True,
            lenient_optional_cr_before_lf=True,
        )
        self.status = 0
        self.is_complete = False
        self.keeps_alive = False

    @property
    def headers(self) -> dict[bytes, bytes]:
        """By their names in lower case."""
        return {name.lower(): value for name, value in self._headers.items()}

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise HttpParserError("a second answer")  # the parser would add it to the first one

    def on_headers_complete(self) -> None:
        status = self.parser.get_status_code()
        if status >= 200:  # others only announce the answer
            self.status, self.keeps_alive = status, self.parser.should_keep_alive()

    def on_message_complete(self) -> None:
        self.is_complete = bool(self.status)

    def end_of_stream(self) -> None:
        """Complete a body that has no length; raise if the answer is missing or cut off."""
        if not self.status:
            raise RemoteDisconnected("Remote end closed connection without response")
        if b"content-length" in self.headers or b"transfer-encoding" in self.headers:
            raise IncompleteRead(bytes(self.body))
        self.is_complete, self.keeps_alive = True, False


class HttpConnection:
    """A connection to `address`. Raises OSError if it cannot connect."""

    def __init__(self, address: tuple[str, int], timeout_s: float) -> None:
        self._socket = socket.create_connection(address, timeout_s)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._timeout_s = timeout_s
        host, port = address
        self._host = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes | None, deadline: float
    ) -> Response:
        """Send a request and return its answer; raises TimeoutError at `deadline`, a time of `time.monotonic`."""
        head = _head(self._host, method, path, tuple(headers.items()), None if body is None else len(body))
        self._send(head + (body or b""), deadline)
        response = Response()
        try:
            while not response.is_complete:
                self._wait_until(deadline)
                if part := self._socket.recv(READ_BYTES):
                    response.parser.feed_data(part)
                else:
                    response.end_of_stream()
                if method == "HEAD" and response.status:
                    break
        except (HttpParserError, HttpParserUpgrade) as error:
            if not response.is_complete:
                raise BadStatusLine(f"the answer is not HTTP: {error}") from None
            response.keeps_alive = False  # what follows the answer must not pass for the next one
        finally:
            del response.parser  # the two refer to each other
        return response

    def _send(self, message: bytes, deadline: float) -> None:
        self._wait_until(deadline)
        try:  # `sendall` would first ask the kernel whether there is room
            sent = os.write(self._socket.fileno(), message)
        except BlockingIOError:
            sent = 0
        if sent < len(message):
            self._socket.sendall(message[sent:])

    def _wait_until(self, deadline: float) -> None:
        left_s = deadline - time.monotonic()
        if left_s <= -TIMEOUT_SLACK_S:
            raise TimeoutError("timed out")
        if abs(left_s - self._timeout_s) > TIMEOUT_SLACK_S:
            self._timeout_s = max(0.001, left_s)
            self._socket.settimeout(self._timeout_s)

    def close(self) -> None:
        """Disconnect."""
        self._socket.close()


@lru_cache(maxsize=512)
def _head(host: str, method: str, path: str, headers: tuple[tuple[str, str], ...], length: int | None) -> bytes:
    """Return all of a request but its body; `length` is None if it has none."""
    if NOT_IN_PATH.search(path):
        raise InvalidURL(f"the path {path!r} has spaces or other characters that need urllib.parse.quote")
    lines = {"host": f"Host: {host}", "accept-encoding": "Accept-Encoding: identity"}
    if length is not None or method in ("POST", "PUT", "PATCH"):
        lines["content-length"] = f"Content-Length: {length or 0}"
    for name, value in headers:
        line = lines[name.lower()] = f"{name}: {value}"
        if "\r" in line or "\n" in line:
            raise ValueError(f"the header {name!r} has a line break")
    return "\r\n".join([f"{method} {path or '/'} HTTP/1.1", *lines.values(), "\r\n"]).encode("latin-1")
