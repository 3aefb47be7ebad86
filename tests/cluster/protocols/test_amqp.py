"""What AMQP's answers mean: a message is in the queue only when the server has confirmed it."""

import socket
import struct
import threading
from collections.abc import Iterator

import pytest

from capsize.cluster.protocols import amqp
from capsize.cluster.protocols.amqp import AmqpConnection, AmqpError
from capsize.errors import DefiniteError


def frame(kind: int, data: bytes) -> bytes:
    return struct.pack(">BHI", kind, 1, len(data)) + data + b"\xce"


def method(name: amqp.Method, arguments: bytes = b"") -> bytes:
    return frame(amqp.METHOD, struct.pack(">HH", *name) + arguments)


GREETING = (
    method(amqp.CONNECTION_START)
    + method(amqp.CONNECTION_TUNE, struct.pack(">HIH", 0, 0, 60))
    + b"".join(map(method, (amqp.CONNECTION_OPEN_OK, amqp.CHANNEL_OPEN_OK, amqp.CONFIRM_SELECT_OK)))
)


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        yield listening


def connected(server: socket.socket, *answers: bytes) -> AmqpConnection:
    """A connection to a server that says all it will ever say at once."""

    def answer() -> None:
        client, _ = server.accept()
        with client:
            client.sendall(GREETING + b"".join(answers))
            while client.recv(65536):
                pass

    threading.Thread(target=answer, daemon=True).start()
    return AmqpConnection(server.getsockname(), 60.0)


def test_a_message_is_published_when_it_is_confirmed(server: socket.socket) -> None:
    connection = connected(server, method(amqp.ACK, struct.pack(">QB", 1, 0)))
    connection.publish("q", b"7")
    connection._stream.timeout_s = 0.2
    with pytest.raises(TimeoutError):  # one confirmation is for one message
        connection.publish("q", b"8")


def test_a_message_without_a_confirmation_is_not_known_to_be_there(server: socket.socket) -> None:
    connection = connected(server)
    connection._stream.timeout_s = 0.2
    with pytest.raises(TimeoutError):
        connection.publish("q", b"7")


def test_a_message_that_is_refused_is_not_known_to_be_lost(server: socket.socket) -> None:
    with pytest.raises(AmqpError, match="did not confirm"):
        connected(server, method(amqp.NACK, struct.pack(">QB", 1, 0))).publish("q", b"7")


def test_a_message_for_no_queue_is_certainly_in_none(server: socket.socket) -> None:
    returned = method(amqp.RETURN) + frame(amqp.HEADER, bytes(14)) + method(amqp.ACK, struct.pack(">QB", 1, 0))
    with pytest.raises(DefiniteError, match="no queue q"):
        connected(server, returned).publish("q", b"7")


def test_a_message_comes_in_as_many_parts_as_the_server_likes(server: socket.socket) -> None:
    header = frame(amqp.HEADER, struct.pack(">HHQH", 60, 0, 5, 0))
    parts = frame(amqp.BODY, b"[1,") + frame(amqp.BODY, b"2]")
    connection = connected(
        server, method(amqp.GET_OK, struct.pack(">Q", 4) + b"rest"), header, parts, method(amqp.GET_EMPTY)
    )
    assert connection.get("q") == (4, b"[1,2]")
    assert connection.get("q") is None


def test_what_the_server_says_when_it_closes_is_the_error(server: socket.socket) -> None:
    closed = method(amqp.CHANNEL_CLOSE, struct.pack(">HB", 404, 8) + b"no queue" + bytes(4))
    with pytest.raises(AmqpError, match="404 no queue"):
        connected(server, closed).get("q")
