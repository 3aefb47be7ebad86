"""Over HTTP/2, the proxy withholds only answers, and takes only a further request for a retry."""

import socket
from contextlib import closing

import pytest

from capsize.test.clients.interception import HTTP2_PREFACE, InterceptingProxy


def frame(kind, stream, payload):
    return len(payload).to_bytes(3) + bytes([kind, 0]) + stream.to_bytes(4) + payload


PING = frame(6, 0, b"12345678")


def message(stream):
    return frame(1, stream, b"head") + frame(0, stream, b"body")


def passes(content, source, target):
    source.sendall(content)
    received = b""
    while len(received) < len(content) and (part := target.recv(len(content) - len(received))):
        received += part
    return received == content


@pytest.fixture
def ends():
    """The proxy, and the two ends of a connection on which one request was answered."""
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        closing(InterceptingProxy(listener.getsockname())) as proxy,
    ):
        client = socket.create_connection(proxy.address, 60)
        with client, listener.accept()[0] as server:
            server.settimeout(60)
            assert passes(HTTP2_PREFACE + message(1), client, server)
            assert passes(message(1), server, client)
            yield proxy, client, server


def test_a_late_ping_does_not_cut_the_connection_before_the_request(ends):
    """gRPC would send the request on a new connection, also without retries, because it has not left yet."""
    proxy, client, server = ends
    proxy.arm("cut")
    assert passes(PING, server, client)
    assert passes(PING, client, server)
    assert passes(message(3) + PING, client, server)
    server.sendall(message(3))
    assert client.recv(100) == b""
    assert not proxy.has_retried(succeeded=False)


def test_a_second_request_on_the_same_connection_is_a_retry(ends):
    proxy, client, server = ends
    proxy.arm("silent")
    assert passes(message(3), client, server)
    server.sendall(message(3)[:5])
    server.sendall(message(3)[5:] + PING)
    assert client.recv(100) == PING
    assert passes(message(5), client, server)
    assert proxy.has_retried(succeeded=False)
