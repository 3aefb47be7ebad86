"""The part of AMQP 0-9-1 that a queue needs: declare, publish with confirmation, get, acknowledge.

It uses one channel on one connection, one request at a time, and no retries. Constants for methods are their class and
method numbers in the specification.
"""

import struct

from capsize.cluster.protocols.stream import Stream
from capsize.errors import DefiniteError

Method = tuple[int, int]
CONNECTION_START, CONNECTION_START_OK, CONNECTION_TUNE, CONNECTION_TUNE_OK = (10, 10), (10, 11), (10, 30), (10, 31)
CONNECTION_OPEN, CONNECTION_OPEN_OK, CONNECTION_CLOSE = (10, 40), (10, 41), (10, 50)
CHANNEL_OPEN, CHANNEL_OPEN_OK, CHANNEL_CLOSE = (20, 10), (20, 11), (20, 40)
QUEUE_DECLARE, QUEUE_DECLARE_OK = (50, 10), (50, 11)
PUBLISH, RETURN, GET, GET_OK, GET_EMPTY, ACK, NACK = (
    (60, 40),
    (60, 50),
    (60, 70),
    (60, 71),
    (60, 72),
    (60, 80),
    (60, 120),
)
CONFIRM_SELECT, CONFIRM_SELECT_OK = (85, 10), (85, 11)
METHOD, HEADER, BODY = 1, 2, 3
GUEST = b"\0guest\0guest"
"""The default user and password."""
END = b"\xce"
PERSISTENT = struct.pack(">HB", 0x1000, 2)
"""The only property of our messages: delivery-mode."""


class AmqpError(OSError):
    """The server closed the connection or the channel with an error."""


class AmqpConnection:
    """Connects and logs in. After a timeout, the outcome of the last request is unknown: close the connection."""

    def __init__(self, address: tuple[str, int], timeout_s: float) -> None:
        self._stream = Stream(address, timeout_s)
        self._stream.send(b"AMQP\x00\x00\x09\x01")
        self._answer(CONNECTION_START)
        self._send(0, CONNECTION_START_OK, _table({}) + _short("PLAIN") + _long(GUEST) + _short("en_US"))
        channels, frame_max, _ = struct.unpack(">HIH", self._answer(CONNECTION_TUNE)[1])
        self._frame_max = frame_max or 1 << 17
        self._send(0, CONNECTION_TUNE_OK, struct.pack(">HIH", channels, self._frame_max, 0))  # no heartbeats
        self._send(0, CONNECTION_OPEN, _short("/") + _short("") + b"\0")
        self._answer(CONNECTION_OPEN_OK)
        self.ask(CHANNEL_OPEN, _short(""), CHANNEL_OPEN_OK)
        self.ask(CONFIRM_SELECT, b"\0", CONFIRM_SELECT_OK)

    def declare(self, queue: str, **arguments: str | int) -> None:
        """Create a durable queue, unless it exists with the same arguments."""
        self.ask(QUEUE_DECLARE, struct.pack(">H", 0) + _short(queue) + b"\x02" + _table(arguments), QUEUE_DECLARE_OK)

    def publish(self, queue: str, body: bytes, *, confirmed: bool = True) -> None:
        """Send a message to the queue and, if `confirmed`, wait for the server's confirmation.

        Raises DefiniteError if the queue does not exist, OSError if the server does not confirm the message.
        """
        self._send(1, PUBLISH, struct.pack(">H", 0) + _short("") + _short(queue) + b"\x01")  # mandatory
        self._frame(HEADER, 1, struct.pack(">HHQ", PUBLISH[0], 0, len(body)) + PERSISTENT)
        size = self._frame_max - 8
        for start in range(0, len(body), size):
            self._frame(BODY, 1, body[start : start + size])
        if not confirmed:
            return
        method, _ = self._answer(ACK, NACK, RETURN)
        if method == RETURN:
            raise DefiniteError(f"there is no queue {queue}")
        if method == NACK:
            raise AmqpError(f"{queue}: the server did not confirm the message")

    def get(self, queue: str) -> tuple[int, bytes] | None:
        """Return the next message and its number for `acknowledge`; None if the queue is empty."""
        method, arguments = self.ask(GET, struct.pack(">H", 0) + _short(queue) + b"\0", GET_OK, GET_EMPTY)
        if method == GET_EMPTY:
            return None
        _, header = self._read()
        (size,) = struct.unpack_from(">Q", header, 4)
        body = b""
        while len(body) < size:
            body += self._read()[1]
        return struct.unpack_from(">Q", arguments)[0], body

    def acknowledge(self, number: int) -> None:
        """Acknowledge a message; the server does not answer."""
        self._send(1, ACK, struct.pack(">QB", number, 0))

    def close(self) -> None:
        """Disconnect; never raises. Messages without acknowledgement return to their queue."""
        self._stream.close()

    def ask(self, method: Method, arguments: bytes, *answers: Method) -> tuple[Method, bytes]:
        """Send a request; return the method of the answer, which must be one of `answers`, and its arguments."""
        self._send(1, method, arguments)
        return self._answer(*answers)

    def _answer(self, *expected: Method) -> tuple[Method, bytes]:
        while True:
            kind, data = self._read()
            if kind != METHOD:
                continue
            method: Method = struct.unpack_from(">HH", data)
            if method in expected:
                return method, data[4:]
            if method in (CONNECTION_CLOSE, CHANNEL_CLOSE):
                code, length = struct.unpack_from(">HB", data, 4)
                raise AmqpError(f"{code} {data[7 : 7 + length].decode(errors='replace')}")

    def _read(self) -> tuple[int, bytes]:
        kind, _, size = struct.unpack(">BHI", self._stream.exactly(7))
        return kind, self._stream.exactly(size + 1)[:-1]

    def _send(self, channel: int, method: Method, arguments: bytes) -> None:
        self._frame(METHOD, channel, struct.pack(">HH", *method) + arguments)

    def _frame(self, kind: int, channel: int, data: bytes) -> None:
        self._stream.send(struct.pack(">BHI", kind, channel, len(data)) + data + END)


def _short(text: str) -> bytes:
    data = text.encode()
    return struct.pack(">B", len(data)) + data


def _long(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def _table(fields: dict[str, str | int]) -> bytes:
    """Encode a table of texts and integers.

    >>> _table({"x-queue-type": "quorum"}).hex(" ", -4)
    '00000018 0c782d71 75657565 2d747970 65530000 00067175 6f72756d'
    >>> _table({"limit": -1}).hex(" ", -4)
    '0000000f 056c696d 69746cff ffffffff ffffff'
    """
    return _long(b"".join(_short(name) + _value(value) for name, value in fields.items()))


def _value(value: str | int) -> bytes:
    return b"l" + struct.pack(">q", value) if isinstance(value, int) else b"S" + _long(value.encode())
