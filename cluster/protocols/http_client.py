"""An HTTP client for JSON, with a time limit, without hidden retries, and with clear outcomes.

A connection that is refused or times out raises DefiniteError, because nothing was sent. After the first byte was sent,
any other error means that the outcome is unknown.
"""

import contextlib
import json
import time
from base64 import b64encode
from collections.abc import Callable, Mapping
from http.client import HTTPException
from typing import Any
from urllib.parse import urljoin, urlsplit

import orjson

from capsize.cluster.protocols.http_connection import HttpConnection
from capsize.errors import DefiniteError

REDIRECTS = (301, 302, 307, 308)
"""Statuses of a node that had no effect, and names another node."""


class HttpStatusError(Exception):
    """The server answered with a status other than 2xx. `body` is parsed if it is JSON, else text."""

    def __init__(self, status: int, body: Any) -> None:
        super().__init__(f"HTTP {status}: {body}")
        self.status = status
        self.body = body


class HttpClient:
    """A connection that stays open between requests; `timeout_s` is the limit for each whole request.

    `headers` and `login` (name, password) are sent with every request. At most `redirects` redirects are followed, over
    new connections; use 0 for a server that may redirect after it has executed a request.
    """

    _loads: Callable[[bytearray], Any] = staticmethod(json.loads)

    def __init__(
        self,
        address: tuple[str, int],
        *,
        timeout_s: float = 5.0,
        login: tuple[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        redirects: int = 3,
    ) -> None:
        self.address = address
        self.timeout_s = timeout_s
        self.redirects = redirects
        self._headers = dict(headers or {})
        if login is not None:
            self._headers["Authorization"] = f"Basic {b64encode(':'.join(login).encode()).decode()}"
        self._connection: HttpConnection | None = None

    def open(self) -> None:
        """Connect; raises DefiniteError if that fails or times out."""
        host, port = self.address
        try:
            self._connection = HttpConnection(self.address, self.timeout_s)
        except OSError as error:
            raise DefiniteError(f"cannot connect to {host}:{port}: {error}") from error

    def post(self, path: str, body: object) -> Any:
        """Send a JSON body and return the JSON answer; raises HttpStatusError, or OSError if the outcome is unknown."""
        return self.exchange("POST", path, json.dumps(body).encode())

    def get(self, path: str) -> Any:
        """Return the JSON at `path`."""
        return self.exchange("GET", path, None)

    def exchange(self, method: str, path: str, body: bytes | None) -> Any:
        """Send a request and return the answer; connect first if necessary."""
        began = time.monotonic()
        if self._connection is None:
            self.open()
        assert self._connection is not None
        headers = self._headers | ({"Content-Type": "application/json"} if body is not None else {})
        try:
            answer = self._connection.request(method, path, headers, body, began + self.timeout_s)
        except OSError, HTTPException:
            self.close()
            raise
        if not answer.keeps_alive:
            self.close()
        if answer.status in REDIRECTS and (location := answer.headers.get(b"location")) and self.redirects > 0:
            url = urlsplit(urljoin("http://{}:{}{}".format(*self.address, path), location.decode("latin-1")))
            left_s = max(0.001, self.timeout_s - (time.monotonic() - began))
            there = url.hostname or "", url.port or 80
            other = HttpClient(there, timeout_s=left_s, headers=self._headers, redirects=self.redirects - 1)
            try:
                return other.exchange(method, url._replace(scheme="", netloc="").geturl(), body)
            finally:
                other.close()
        try:
            content: Any = self._loads(answer.body)
        except ValueError:
            content = answer.body.decode(errors="replace").strip()
        if not 200 <= answer.status < 300:
            raise HttpStatusError(answer.status, content)
        return content

    def close(self) -> None:
        """Disconnect; never raises."""
        connection, self._connection = self._connection, None
        if connection is not None:
            with contextlib.suppress(OSError):
                connection.close()


class FastHttpClient(HttpClient):
    """For a server whose JSON has no integer beyond 64 bits: the faster parser would round it."""

    _loads = staticmethod(orjson.loads)

    def post(self, path: str, body: object) -> Any:
        return self.exchange("POST", path, orjson.dumps(body))


def get_json(address: tuple[str, int], path: str, *, timeout_s: float = 1.0) -> Any:
    """Return the JSON at `path` of a server, over a new connection."""
    client = HttpClient(address, timeout_s=timeout_s)
    try:
        return client.get(path)
    finally:
        client.close()


def post_json(address: tuple[str, int], path: str, body: object, *, timeout_s: float = 1.0) -> Any:
    """Return the JSON answer to a JSON body, over a new connection."""
    client = HttpClient(address, timeout_s=timeout_s)
    try:
        return client.post(path, body)
    finally:
        client.close()
