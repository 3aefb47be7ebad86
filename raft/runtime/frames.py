"""Frames for peers and clients: a length of 4 bytes, big-endian, then that many bytes of JSON."""

from __future__ import annotations

import asyncio
import json
import socket
import struct
from collections.abc import Callable
from typing import Any

from ..log import json_text

LENGTH = struct.Struct(">I")
MAX_FRAME = 64 << 20
RECEIVE_BYTES = 64 << 10

Frame = dict[str, Any]


class BadFrame(Exception):
    """The connection delivered something else than a valid frame."""


def pack_frame(content: Any) -> bytes:
    """Return `content` framed."""
    return frame_text(json_text(content))


def frame_text(text: str) -> bytes:
    """Return an object's JSON text framed."""
    data = text.encode()
    return LENGTH.pack(len(data)) + data


def unpack_frame(data: bytes | bytearray) -> tuple[Frame, str]:
    """Return the object in a frame, and its text. Raises BadFrame."""
    try:
        text = data.decode()
        content = json.loads(text)
    except ValueError as error:
        raise BadFrame(f"not JSON in UTF-8: {error}") from error
    if not isinstance(content, dict):
        raise BadFrame(f"expected an object, found {type(content).__name__}")
    return content, text  # pyright: ignore[reportUnknownVariableType]


class FrameProtocol(asyncio.BufferedProtocol):
    """One connection as frames; `on_frame` (with the frame's own text) and `on_lost` are called in the event loop.

    It receives into its own buffer. asyncio's simpler `Protocol` allocates 256 KiB for each read and returns most of
    it; on a fragmented heap that caused two of three page faults of a node that traces.
    """

    def __init__(
        self,
        on_frame: Callable[[FrameProtocol, Frame, str], None],
        on_lost: Callable[[FrameProtocol], None],
    ) -> None:
        self._on_frame = on_frame
        self._on_lost = on_lost
        self._arrived = memoryview(bytearray(RECEIVE_BYTES))
        self._buffer = bytearray()
        self.transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        harden(transport.get_extra_info("socket"))

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._arrived

    def buffer_updated(self, nbytes: int) -> None:
        """Pass every complete frame to `on_frame`."""
        buffer = self._buffer
        buffer += self._arrived[:nbytes]
        start = 0
        try:
            while len(buffer) - start >= LENGTH.size:
                (length,) = LENGTH.unpack_from(buffer, start)
                if length > MAX_FRAME:
                    raise BadFrame(f"a frame of {length} bytes")
                end = start + LENGTH.size + length
                if len(buffer) < end:
                    break
                self._on_frame(self, *unpack_frame(buffer[start + LENGTH.size : end]))
                start = end
        except BadFrame:
            self.abort()
            return
        del buffer[:start]

    def connection_lost(self, exc: Exception | None) -> None:
        self.transport = None
        self._on_lost(self)

    # -- sending -------------------------------------------------------------------------------------------
    @property
    def waiting_bytes(self) -> int:
        """How many bytes given to `send` have not left yet."""
        return self.transport.get_write_buffer_size() if self.transport is not None else 0

    def send(self, frame: bytes) -> bool:
        """Queue a packed frame; return False if the connection is gone."""
        if self.transport is None or self.transport.is_closing():
            return False
        self.transport.write(frame)
        return True

    def abort(self) -> None:
        if self.transport is not None:
            self.transport.abort()


def harden(connection: socket.socket | None) -> None:
    """Send without delay, and let the kernel close a connection whose other side no longer responds."""
    if connection is None:
        return
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    options = {"TCP_USER_TIMEOUT": 2000, "TCP_KEEPIDLE": 2, "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 3}
    for name, value in options.items():
        option = getattr(socket, name, None)
        if option is not None:
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
