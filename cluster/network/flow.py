"""The streams between two nodes: a cut or shaped flow holds, delays or ends what travels over its connections."""

import asyncio
import contextlib
import os
import socket
import struct
from collections import deque
from collections.abc import Callable
from typing import Any, cast

from capsize.cluster.network.shaper import LossyLink
from capsize.cluster.network.shortcut import forwards

RESENT_S = 0.2
"""The delay of lost data: after this time, TCP sends it again (Linux's minimum retransmission timeout)."""
MAX_HELD_BYTES = 1 << 20
"""With this much unsent data, a side stops reading from its sender."""
PACKET_BYTES = 4096
"""A link with a limited rate passes a stream in parts of this size."""
READ_BYTES = 1 << 16


def reset_at_close(connection: socket.socket) -> None:
    """Let the peer see a reset. A regular end would tell it that the stream is complete (RFC 9293, 3.6)."""
    with contextlib.suppress(OSError):  # it is closed already
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class Flow:
    """Everything that travels from one node to another, over all their connections."""

    def __init__(self, frm: str, to: str) -> None:
        self.frm = frm
        self.to = to
        self.cut = False
        self.severed = False
        self.quality: dict[str, Any] | None = None
        self.shape: LossyLink | None = None
        self.sides: set[Side] = set()
        self.waiting: list[Callable[[], None]] = []
        self.passed_bytes = 0

    def sever(self, severed: bool) -> None:
        """End every connection that uses this flow, and allow no new ones; or allow them again."""
        self.severed = severed
        if not severed:
            return
        for side in list(self.sides):
            side.drop_connection()
        self._resume_waiting()

    def _resume_waiting(self) -> None:
        waiting, self.waiting = self.waiting, []
        for resume in waiting:
            resume()

    def set_quality(self, quality: dict[str, Any] | None, seed: int = 0) -> None:
        """Shape the flow, or stop that. Data that is already under way follows the new rules."""
        if quality == self.quality:
            return
        self.quality = quality
        self.shape = None if quality is None else LossyLink(seed=seed, **quality)
        for side in list(self.sides):
            side.recall()
            side.adjust()

    def set_cut(self, cut: bool) -> None:
        """Cut or heal the flow, on all its connections."""
        if cut == self.cut:
            return
        self.cut = cut
        for side in list(self.sides):
            side.adjust()
        if not cut:
            self._resume_waiting()


class Side(asyncio.Protocol):
    """One end of a proxied connection: it passes what its node sends to the other end."""

    def __init__(self, flow: Flow) -> None:
        self.flow = flow
        self.other: Side | None = None
        self.transport: asyncio.Transport | None = None
        self.descriptor = -1
        """Of its socket, while `forward` may read from it and write to it."""
        self.was_reset = False
        self.held = bytearray()
        self.travelling: deque[tuple[float, bytes | Callable[[Side], None]]] = deque()
        """Data on its way through a shaped flow: (arrival time, the bytes or how the connection ends)."""
        self.travelling_bytes = 0
        self.next: asyncio.TimerHandle | None = None
        """The timer for the next arrival."""
        self.end: Callable[[Side], None] | None = None
        """How this end was closed; the other end is closed in the same way when the flow allows it."""
        self.full = False
        self.reading = True
        self.read_all = False
        self.written_all = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(high=MAX_HELD_BYTES)
        self.flow.sides.add(self)
        self.descriptor = transport.get_extra_info("socket").fileno()
        forwards[self.descriptor] = self.forward
        # Not now: before Python 3.11.3, a transport that is paused here is read nevertheless.
        asyncio.get_running_loop().call_soon(self.adjust)

    def adjust(self) -> None:
        """Pass on or hold data, and read or pause, depending on the flow and the other end's buffer."""
        passes = not self.flow.cut and self.other is not None
        if passes:
            self.pass_on()
        if self.transport is None or self.transport.is_closing():
            return
        wanted = passes and self.other is not None and not self.other.full and self.travelling_bytes < MAX_HELD_BYTES
        if wanted and not self.reading:
            self.transport.resume_reading()
        elif not wanted and self.reading:
            self.transport.pause_reading()
        self.reading = wanted

    def pass_on(self) -> None:
        """Send held data to the other end, then the end of the connection, if there is one."""
        if self.other is None or self.other.transport is None:
            return
        if self.held:
            # Clear it first: sending into a full buffer calls this method again.
            held, self.held = bytes(self.held), bytearray()
            size = PACKET_BYTES if self.flow.shape is not None and self.flow.shape.rate else len(held)
            for at in range(0, len(held), size):
                self.send(held[at : at + size])
        if self.end is not None:
            end, self.end = self.end, None
            self.send(end)
        if self.travelling:
            self.arrive()

    def send(self, what: bytes | Callable[[Side], None]) -> None:
        """Deliver data or the end of the connection, now or after the flow's delay."""
        shape = self.flow.shape
        if shape is None and not self.travelling:
            self.deliver(what)
            return
        now = asyncio.get_running_loop().time()
        size = len(what) if isinstance(what, bytes) else 0
        due = shape.due(now, size) if shape is not None else now
        if shape is not None and (shape.lost() or shape.corrupted()):
            due += RESENT_S
        due = max(due, self.travelling[-1][0] if self.travelling else 0.0)
        self.travelling.append((due, what))
        self.travelling_bytes += size

    def recall(self) -> None:
        """Take back data that is under way, because on a slow link it might arrive minutes later."""
        ends = [what for _, what in self.travelling if not isinstance(what, bytes)]
        if self.end is None and ends:
            self.end = ends[-1]
        self.held[:0] = b"".join(what for _, what in self.travelling if isinstance(what, bytes))
        self.travelling.clear()
        self.travelling_bytes = 0

    def arrive(self) -> None:
        """Deliver what is due, and set a timer for the rest; do nothing while the flow is cut."""
        loop = asyncio.get_running_loop()
        while self.travelling and not self.flow.cut and self.travelling[0][0] <= loop.time():
            what = self.travelling.popleft()[1]
            self.travelling_bytes -= len(what) if isinstance(what, bytes) else 0
            self.deliver(what)
        if self.next is not None:
            self.next.cancel()
        if self.travelling and not self.flow.cut:
            self.next = loop.call_at(self.travelling[0][0], self.arrive)
        if not self.reading:
            asyncio.get_running_loop().call_soon(self.adjust)

    def deliver(self, what: bytes | Callable[[Side], None]) -> None:
        other = self.other
        if other is None or other.transport is None:
            return
        if isinstance(what, bytes):
            self.flow.passed_bytes += len(what)
            other.transport.write(what)
            return
        what(other)
        if what is not Side.half_close:
            self.flow.sides.discard(self)

    def forward(self) -> bool:
        """Pass new data on without the transports, if nothing delays it; return False if the event loop must run."""
        flow, other = self.flow, self.other
        if flow.cut or flow.shape is not None or self.held or self.travelling or other is None or other.descriptor < 0:
            return False
        assert other.transport is not None
        if other.transport.get_write_buffer_size() or other.transport.is_closing():
            return False
        try:
            data = os.read(self.descriptor, READ_BYTES)
        except BlockingIOError:
            return True
        except OSError:  # the kernel reports it only once, so the transport would see a regular end
            self.was_reset = True
            self.abort()
            return False
        if not data:  # the transport reads the end again
            return False
        flow.passed_bytes += len(data)
        try:
            sent = os.write(other.descriptor, data)
        except BlockingIOError:
            sent = 0
        except OSError:
            other.was_reset = True
            other.abort()
            return False
        if sent == len(data):
            return True
        other.transport.write(data[sent:])
        return False

    def data_received(self, data: bytes) -> None:
        self.held += data
        if not self.flow.cut:
            self.pass_on()

    def eof_received(self) -> bool:
        self.read_all = True
        self.ended(Side.half_close)
        return not self.written_all

    def connection_lost(self, exc: Exception | None) -> None:
        forwards.pop(self.descriptor, None)
        self.descriptor = -1
        self.ended(Side.abort if exc or self.was_reset else Side.close)

    def ended(self, end: Callable[[Side], None]) -> None:
        self.end = end
        if not self.flow.cut:
            self.pass_on()

    def half_close(self) -> None:
        """Signal the end of one direction; close the connection after both have ended."""
        self.written_all = True
        if self.read_all:
            self.close()
        elif self.transport is not None and not self.transport.is_closing() and self.transport.can_write_eof():
            self.transport.write_eof()

    def drop_connection(self) -> None:
        """End the connection on both ends, and discard data that was under way."""
        self.held.clear()
        self.travelling.clear()
        self.end = None
        self.flow.sides.discard(self)
        self.abort()
        if self.other is not None:
            self.other.held.clear()
            self.other.travelling.clear()
            self.other.abort()

    def close(self) -> None:
        if self.transport is not None:
            self.transport.close()

    def abort(self) -> None:
        if self.transport is not None:
            reset_at_close(self.transport.get_extra_info("socket"))
            self.transport.abort()

    def pause_writing(self) -> None:
        self.full = True
        if self.other is not None:
            self.other.adjust()

    def resume_writing(self) -> None:
        self.full = False
        if self.other is not None:
            self.other.adjust()
