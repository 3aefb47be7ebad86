"""How this process connects to nodes to which it has no route: through loopback ports of a relay.

Servers advertise their own addresses, in redirects and lists of members, and client libraries follow them. So while
there is such a route, `connect` of every Python socket takes it. Other programs, and libraries with sockets in C, can
only use what `Node.reach` returns.
"""

import errno
import socket
from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, wraps
from typing import Any

from capsize.errors import BackendError

Address = tuple[str, int]

_routes: dict[str, Callable[[Address], Address]] = {}
_configuring = ContextVar("configuring", default=False)


def add_route(host: str, translate: Callable[[Address], Address]) -> None:
    """Let connections to `host` go to the address that `translate` returns."""
    _route_sockets()
    _routes[host] = translate


def remove_route(host: str) -> None:
    _routes.pop(host, None)


def routed(address: Address) -> Address:
    """Return the address to connect to instead of `address`; without a relay that is `address` itself."""
    translate = _routes.get(address[0])
    return translate(address) if translate else address


@contextmanager
def configuring_nodes() -> Generator[None]:
    """Mark a block whose addresses are meant for the nodes: there `Node.reach` returns no port of a relay."""
    token = _configuring.set(True)
    try:
        yield
    finally:
        _configuring.reset(token)


def is_configuring_nodes() -> bool:
    return _configuring.get()


@cache
def _route_sockets[T]() -> None:
    """Wrap the two methods of sockets that connect, once. They treat all other addresses as before."""

    def routing(connect: Callable[[socket.socket, Any], T]) -> Callable[[socket.socket, Any], T]:
        @wraps(connect)
        def by_route(end: socket.socket, address: Any) -> T:
            if not (isinstance(address, tuple) and address and address[0] in _routes):
                return connect(end, address)
            if end.type != socket.SOCK_STREAM:
                raise OSError(errno.EHOSTUNREACH, f"no route to {address[0]}: the relay to containers carries only TCP")
            try:
                local = routed((address[0], address[1]))
            except BackendError as error:  # the relay has ended; nothing was sent
                raise ConnectionRefusedError(errno.ECONNREFUSED, str(error)) from None
            return connect(end, local)

        return by_route

    for name in ("connect", "connect_ex"):
        setattr(socket.socket, name, routing(getattr(socket.socket, name)))
