"""How this process connects to nodes to which it has no route: through loopback ports of a relay.

`Stream` and `HttpClient` ask `routed` for every address, so they can follow one that a server has advertised. Any other
socket of this process that tries such an address gets an error that says what to do. Without that, its packets would
leave by the default route, and the client would only see a timeout.
"""

from __future__ import annotations

import errno
import sys
from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from typing import Any

Address = tuple[str, int]

_routes: dict[str, Callable[[Address], Address]] = {}
_configuring = ContextVar("configuring", default=False)


def add_route(host: str, translate: Callable[[Address], Address]) -> None:
    """Let connections to `host` go to the address that `translate` returns."""
    _guard_sockets()
    _routes[host] = translate


def remove_route(host: str) -> None:
    _routes.pop(host, None)


def routed(address: Address) -> Address:
    """Return the address to connect to instead of `address`; without a relay that is `address` itself."""
    translate = _routes.get(address[0])
    return translate(address) if translate else address


@contextmanager
def configuring_nodes() -> Generator[None, None, None]:
    """Mark a block whose addresses are meant for the nodes: there `Node.reach` returns no port of a relay."""
    token = _configuring.set(True)
    try:
        yield
    finally:
        _configuring.reset(token)


def is_configuring_nodes() -> bool:
    return _configuring.get()


@cache
def _guard_sockets() -> None:
    """Install the audit hook, once: Python cannot remove it."""

    def refuse_unrouted(event: str, arguments: tuple[Any, ...]) -> None:
        if event not in ("socket.connect", "socket.sendto"):
            return
        address = arguments[1]
        if isinstance(address, tuple) and address[0] in _routes:
            raise OSError(
                errno.EHOSTUNREACH,
                f"this machine has no route to the container at {address[0]}:{address[1]}, only a relay for TCP; "
                "use Stream or HttpClient, or what node.reach(port) returns outside install() and command()",
            )

    sys.addaudithook(refuse_unrouted)
