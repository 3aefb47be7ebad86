"""Carries many TCP connections over one stream of bytes. Both ends of the relay use it.

`relay.py` is the far end, in a container on the nodes' network; `backends/docker_relay.py` is the controller's end.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import socket
import struct
from collections.abc import Callable
from typing import cast

HEADER = struct.Struct(">BII")
"""The kind of a frame, the number of its connection or request, and the size of its data."""
WINDOW_BYTES = 1 << 20
"""A connection is not read while this many of its bytes wait at the other end. This bounds all buffers."""
BEAT_S = 1.0


class Frame(enum.IntEnum):
    """The kinds of frames. The data of OPEN, WATCH, UP, DOWN and CHECK is an address."""

    OPEN = 0
    DATA = 1
    TAKEN = 2
    """The receiver has passed on this many bytes."""
    END = 3
    """The sender writes no more."""
    RESET = 4
    WATCH = 5
    """Asks for UP or DOWN whenever this server starts or stops to accept connections."""
    UP = 6
    DOWN = 7
    CHECK = 8
    """Asks to try a connection now. CHECKED answers with its `Outcome`, after the UP or DOWN that follows from it."""
    CHECKED = 9
    BEAT = 10
    """The controller begins with this. From then on, the far end sends it every `BEAT_S` to show that it is alive."""
    RENEW = 11
    """The controller's last frame. The far end writes its data as its last bytes, and a new one takes its place."""


class Outcome(enum.IntEnum):
    """How an attempt to connect ended."""

    ACCEPTED = 0
    REFUSED = 1
    DROPPED = 2


def pack_address(address: tuple[str, int]) -> bytes:
    return f"{address[0]}:{address[1]}".encode()


def unpack_address(data: bytes) -> tuple[str, int]:
    host, _, port = data.decode().rpartition(":")
    return host, int(port)


class Channel(asyncio.Protocol):
    """One TCP connection at one end of the stream."""

    def __init__(self, stream: Multiplexer, number: int) -> None:
        self.stream = stream
        self.number = number
        self.transport: asyncio.Transport | None = None
        self.read_all = False
        self.wrote_all = False
        self._early: list[tuple[Frame, bytes]] = []
        """Frames that came before the connection was made."""
        self._in_flight_bytes = 0
        self._taken_bytes = 0
        self._congested = False
        stream.channels[number] = self

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        early, self._early = self._early, []
        for kind, data in early:
            self.take(kind, data)

    def data_received(self, data: bytes) -> None:
        assert self.transport is not None
        self.stream.send(Frame.DATA, self.number, data)
        self._in_flight_bytes += len(data)
        if self._in_flight_bytes >= WINDOW_BYTES:
            self.transport.pause_reading()

    def eof_received(self) -> bool:
        self.read_all = True
        self.report(Frame.END)
        return not self.wrote_all

    def connection_lost(self, exc: Exception | None) -> None:
        if self.stream.channels.pop(self.number, None) and not (self.read_all and self.wrote_all):
            self.report(Frame.RESET)

    def pause_writing(self) -> None:
        self._congested = True

    def resume_writing(self) -> None:
        self._congested = False
        self._acknowledge()

    def report(self, kind: Frame) -> None:
        """Send END or RESET to the other end."""
        self.stream.send(kind, self.number)

    def take(self, kind: Frame, data: bytes) -> None:
        """Apply a frame of the other end to the connection."""
        if kind is Frame.RESET:
            self.stream.channels.pop(self.number, None)
        if self.transport is None:
            self._early.append((kind, data))
        elif self.transport.is_closing():
            return
        elif kind is Frame.DATA:
            self.transport.write(data)
            self._taken_bytes += len(data)
            self._acknowledge()
        elif kind is Frame.TAKEN:
            self._in_flight_bytes -= int(data)
            if self._in_flight_bytes < WINDOW_BYTES and not self.read_all:
                self.transport.resume_reading()
        elif kind is Frame.END:
            self.wrote_all = True
            if self.read_all:
                self.transport.close()
            else:
                with contextlib.suppress(OSError):  # reset meanwhile: the next read reports it
                    self.transport.write_eof()
        elif kind is Frame.RESET:
            self.abort()

    def abort(self) -> None:
        """Reset the connection: a normal close would look like the end of an answer."""
        if self.transport is None or self.transport.is_closing():
            return
        with contextlib.suppress(OSError):
            no_lingering = struct.pack("ii", 1, 0)
            self.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, no_lingering)
        self.transport.abort()

    def _acknowledge(self) -> None:
        if self._taken_bytes >= WINDOW_BYTES // 4 and not self._congested:
            self.stream.send(Frame.TAKEN, self.number, str(self._taken_bytes).encode())
            self._taken_bytes = 0


class Multiplexer:
    """One end of the stream. It never waits for a single connection, so a paused server delays no other.

    `control` gets the frames that belong to no open connection.
    """

    def __init__(self, write: Callable[[bytes], None], control: Callable[[Frame, int, bytes], None]) -> None:
        self.channels: dict[int, Channel] = {}
        self._write = write
        self._control = control
        self._rest = bytearray()

    def send(self, kind: Frame, number: int = 0, data: bytes = b"") -> None:
        self._write(HEADER.pack(kind, number, len(data)) + data)

    def feed(self, received: bytes) -> None:
        """Handle the frames that these bytes complete."""
        self._rest += received
        while len(self._rest) >= HEADER.size:
            kind, number, size = HEADER.unpack_from(self._rest)
            end = HEADER.size + size
            if len(self._rest) < end:
                return
            data = bytes(self._rest[HEADER.size : end])
            del self._rest[:end]
            if number in self.channels:
                self.channels[number].take(Frame(kind), data)
            else:
                self._control(Frame(kind), number, data)
