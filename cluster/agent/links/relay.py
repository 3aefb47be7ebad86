"""The far end of the relay: connects to the nodes for a controller that has no route to them.

It runs in a container of its own on the nodes' network, and speaks the frames of `relay_stream` on stdin and stdout.
It learns whether a server accepts connections by opening an empty one: when it begins to watch the server, when the
controller asks, after the server has closed a connection, and repeatedly while the server is down.
Each cluster gets a new far end, as a fork of a parent that only waits.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import select
import socket
import sys
from collections.abc import Callable, Coroutine
from typing import Any

from capsize.cluster.agent.launch import fork_until_done
from capsize.cluster.agent.links.relay_stream import (
    BEAT_S,
    Channel,
    Frame,
    Multiplexer,
    Outcome,
    pack_address,
    unpack_address,
)
from capsize.cluster.agent.protocol import RENEW_CODE

CHECK_S = 0.3
"""If a connection is neither accepted nor refused within this time, its packets are dropped."""
CONNECT_S = 3.0
"""How long a client's connection may take; the kernel sends a lost SYN again after a second."""
RETRY_DELAY_S = 0.02


class Server:
    """A watched address. The controller learns each change of its state."""

    def __init__(self, far: FarEnd, address: tuple[str, int]) -> None:
        self.far = far
        self.address = address
        self.up = False
        self._checks = itertools.count(1)
        self._newest_check = 0
        self._polling = False

    async def check(self) -> Outcome:
        """Try a connection, and report a change. A slow check does not overrule one that began later."""
        number = next(self._checks)
        outcome = await check(self.address)
        if number > self._newest_check:
            self._newest_check = number
            if self.up != (outcome is Outcome.ACCEPTED):
                self.up = not self.up
                self.far.stream.send(Frame.UP if self.up else Frame.DOWN, data=pack_address(self.address))
        if not self.up and not self._polling:
            self._polling = True
            self.far.start(self._poll())
        return outcome

    async def _poll(self) -> None:
        while not self.up:
            await asyncio.sleep(RETRY_DELAY_S)
            await self.check()
        self._polling = False


class ServerChannel(Channel):
    """A client's connection to a server. If the server is gone, the controller learns that before the client does."""

    def __init__(self, server: Server, number: int) -> None:
        super().__init__(server.far.stream, number)
        self.server = server
        self._reporting = asyncio.Lock()
        """Keeps END before RESET."""

    async def connect(self) -> None:
        with tcp_socket() as connection:
            outcome = await connect(connection, self.server.address, CONNECT_S)
            if self.number not in self.stream.channels:  # the client has given up
                return
            if outcome is Outcome.ACCEPTED:
                await asyncio.get_running_loop().create_connection(lambda: self, sock=connection.dup())
            else:
                self.connection_lost(None)

    def report(self, kind: Frame) -> None:
        if self.wrote_all and self.transport is not None:  # the client closed first, which says nothing of the server
            super().report(kind)
        else:
            self.server.far.start(self._check_and_report(kind))

    async def _check_and_report(self, kind: Frame) -> None:
        async with self._reporting:
            if self.server.up:
                await self.server.check()
            super().report(kind)


class FarEnd:
    """Serves the controller's frames."""

    def __init__(self, write: Callable[[bytes], None]) -> None:
        self.stream = Multiplexer(write, self._control)
        self._write = write
        self._servers: dict[tuple[str, int], Server] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        """The event loop keeps only weak references."""

    def start(self, work: Coroutine[Any, Any, object]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _control(self, kind: Frame, number: int, data: bytes) -> None:
        if kind is Frame.OPEN:
            self.start(ServerChannel(self._servers[unpack_address(data)], number).connect())
        elif kind is Frame.WATCH:
            address = unpack_address(data)
            self._servers[address] = Server(self, address)
        elif kind is Frame.CHECK:
            self.start(self._answer_check(number, unpack_address(data)))
        elif kind is Frame.RENEW:
            self._write(data)
            os._exit(RENEW_CODE)

    async def _answer_check(self, number: int, address: tuple[str, int]) -> None:
        server = self._servers.get(address)
        outcome = await (server.check() if server else check(address))
        self.stream.send(Frame.CHECKED, number, bytes([outcome]))


def tcp_socket() -> socket.socket:
    """Return a socket for the event loop. asyncio sets TCP_NODELAY only if the protocol is named."""
    connection = socket.socket(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    connection.setblocking(False)
    return connection


async def connect(connection: socket.socket, address: tuple[str, int], within_s: float) -> Outcome:
    """Connect the socket. The kernel's state decides, so a late event loop does not make a connection look dropped."""
    attempt = asyncio.ensure_future(asyncio.get_running_loop().sock_connect(connection, address))
    await asyncio.wait([attempt], timeout=within_s)
    attempt.cancel()
    try:
        with contextlib.suppress(asyncio.CancelledError):
            await attempt
    except OSError:
        return Outcome.REFUSED
    try:
        connection.getpeername()
    except OSError:
        failed = not attempt.cancelled() or connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        return Outcome.REFUSED if failed else Outcome.DROPPED
    return Outcome.ACCEPTED


async def check(address: tuple[str, int]) -> Outcome:
    """Open an empty connection, and close it."""
    with tcp_socket() as connection:
        return await connect(connection, address, CHECK_S)


async def serve() -> None:
    """Serve the controller on stdin and stdout, until stdin ends."""

    def write(frame: bytes) -> None:
        rest = memoryview(frame)
        while rest:
            rest = rest[os.write(sys.stdout.fileno(), rest) :]

    def read() -> None:
        data = os.read(sys.stdin.fileno(), 1 << 18)
        if not data:
            os._exit(0)
        far.stream.feed(data)

    far = FarEnd(write)
    asyncio.get_running_loop().add_reader(sys.stdin.fileno(), read)
    while True:
        far.stream.send(Frame.BEAT)
        await asyncio.sleep(BEAT_S)


def await_controller() -> None:
    """Serve the next controller. Until it begins, write nothing: the last one may still be reading."""
    select.select([sys.stdin], [], [])
    asyncio.run(serve())


def main() -> None:
    fork_until_done(await_controller)
