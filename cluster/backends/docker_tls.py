"""Engines that speak TLS: the client's certificates, and a connection that two threads can use."""

import os
import selectors
import ssl
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from docker.tls import TLSConfig

from capsize.cluster.backends.docker_context import config_folder, context_tls
from capsize.errors import BackendError

RECORD_BYTES = 1 << 14
RETRY_S = 0.2
"""The other thread may have taken from the socket what this one waits for."""


class _Certificates(TLSConfig):
    def configure_client(self, client: Any) -> None:
        super().configure_client(client)
        client.trust_env = False  # else $REQUESTS_CA_BUNDLE replaces the engine's own authority


def tls_config(address: str) -> TLSConfig | None:
    """Return the TLS settings that the docker command would use for this engine; None without TLS."""
    if not address.startswith(("tcp:", "https:")):
        return None
    if os.environ.get("DOCKER_HOST"):
        folder = Path(os.environ.get("DOCKER_CERT_PATH") or config_folder())
        verify = bool(os.environ.get("DOCKER_TLS_VERIFY"))
        if not verify and not os.environ.get("DOCKER_TLS"):
            return None
        if verify and not (folder / "ca.pem").is_file():
            raise BackendError(f"DOCKER_TLS_VERIFY is set, but {folder} has no ca.pem; set DOCKER_CERT_PATH")
    else:
        folder, verify = context_tls()
        if verify and not folder.is_dir():
            return None
    authority, certificate, key = (folder / name for name in ("ca.pem", "cert.pem", "key.pem"))
    return _Certificates(
        client_cert=(str(certificate), str(key)) if certificate.is_file() else None,
        ca_cert=str(authority) if authority.is_file() else None,
        verify=verify,
    )


class SharedTlsSocket:
    """Lets one thread receive while others send. OpenSSL allows only one call at a time on a connection."""

    def __init__(self, connection: ssl.SSLSocket) -> None:
        connection.setblocking(False)
        self._connection = connection
        self._calling, self._sending = threading.Lock(), threading.Lock()

    def recv(self, size: int) -> bytes:
        """Wait for data; return b"" at the end."""
        return self._call(partial(self._connection.recv, min(size, RECORD_BYTES)))

    def sendall(self, data: bytes) -> None:
        """Send all of `data`."""
        rest = memoryview(data)
        with self._sending:
            while rest:
                rest = rest[self._call(partial(self._connection.send, rest[:RECORD_BYTES])) :]

    def _call[T](self, operation: Callable[[], T]) -> T:
        while True:
            with self._calling:
                handle = self._connection.fileno()
                try:
                    return operation()
                except ssl.SSLWantReadError:
                    event = selectors.EVENT_READ
                except ssl.SSLWantWriteError:
                    event = selectors.EVENT_WRITE
            with selectors.PollSelector() as selector:
                selector.register(handle, event)
                selector.select(RETRY_S)
