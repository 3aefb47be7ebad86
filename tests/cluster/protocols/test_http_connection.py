"""Answers as servers frame them, and what is raised for a broken one."""

import contextlib
import socket
import threading
import time
from http.client import HTTPException, IncompleteRead, InvalidURL

import pytest

from capsize.cluster.protocols.http_client import HttpClient

pytestmark = pytest.mark.realtime

OK = b"HTTP/1.1 200 OK\r\n"


@contextlib.contextmanager
def server(*parts, gap_s=0.0):
    """Yield a client, and the requests that arrived. Each connection gets the parts as its answer, and is closed."""
    requests = []
    listener = socket.create_server(("127.0.0.1", 0))

    def serve():
        with contextlib.suppress(OSError):
            for _ in range(3):
                with listener.accept()[0] as connection:
                    requests.append(connection.recv(65536))
                    for part in parts:
                        connection.sendall(part)
                        time.sleep(gap_s)

    threading.Thread(target=serve, daemon=True).start()
    with listener, contextlib.closing(HttpClient(listener.getsockname(), timeout_s=30)) as client:
        yield client, requests


@pytest.mark.parametrize(
    "parts",
    [
        [OK + b"content-LENGTH: 6\r\n\r\n[1, 2]"],
        [OK[:5], OK[5:] + b"Content-Length: 6\r\n\r\n[1,", b" 2]"],
        [OK + b"Transfer-Encoding: chunked\r\n\r\n3\r\n[1,\r\n", b"3\r\n 2]\r\n0\r\n\r\n"],
        [b"HTTP/1.0 200 OK\r\n\r\n[1,", b" 2]"],
        [b"HTTP/1.1 100 Continue\r\n\r\n", OK + b"Content-Length: 6\r\n\r\n[1, 2]"],
        [b"HTTP/1.1 200 OK\nContent-Length: 6\n\n[1, 2]"],
    ],
    ids=["length", "in pieces", "chunked", "until the end", "announced", "bare line feeds"],
)
def test_every_framing_gives_the_whole_body(parts):
    with server(*parts, gap_s=0.01) as (client, _):
        assert client.get("/") == [1, 2]


def test_a_request_names_its_host_and_length():
    with server(b"HTTP/1.1 204 No Content\r\n\r\n") as (client, requests):
        assert client.post("/kv?x=1", {"a": 1}) == ""
    head, body = requests[0].decode().split("\r\n\r\n")
    lines = head.split("\r\n")
    assert (lines[0], body) == ("POST /kv?x=1 HTTP/1.1", '{"a": 1}')
    assert {f"Host: 127.0.0.1:{client.address[1]}", "Content-Length: 8"} <= set(lines)


@pytest.mark.parametrize("rest", [b"\0", b"HT", b"HTTP/1.1 500 No\r\nContent-Length: 1\r\n\r\n8"])
@pytest.mark.parametrize(
    "answer", [b"Content-Length: 1\r\n\r\n7", b"Transfer-Encoding: chunked\r\n\r\n1\r\n7\r\n0\r\n\r\n"]
)
def test_what_follows_a_complete_answer_is_dropped_with_the_connection(answer, rest):
    with server(OK + answer + rest) as (client, requests):
        assert [client.get("/"), client.get("/")] == [7, 7]
    assert len(requests) == 2


def test_a_connection_that_the_server_closes_is_opened_again():
    with server(OK + b"Connection: close\r\nContent-Length: 1\r\n\r\n7") as (client, requests):
        assert [client.get("/"), client.get("/")] == [7, 7]
    assert len(requests) == 2


@pytest.mark.parametrize(
    ("answer", "error"),
    [(b"", ConnectionResetError), (OK + b"Content-Length: 6\r\n\r\n12", IncompleteRead), (b"SSH-2\r\n", HTTPException)],
)
def test_a_missing_or_cut_answer_is_no_answer(answer, error):
    with server(answer) as (client, _), pytest.raises(error):
        client.get("/")


def test_the_timeout_covers_an_answer_that_trickles():
    with server(OK + b"Content-Length: 999\r\n\r\n", *[b"1"] * 999, gap_s=0.02) as (client, _):
        client.timeout_s = 0.2
        with pytest.raises(TimeoutError):
            client.get("/")


def test_a_path_with_a_line_break_is_not_sent():
    with server(b"") as (client, _), pytest.raises(InvalidURL):
        client.get("/a\r\nb")


def test_a_request_larger_than_the_buffer_of_the_socket_is_sent_whole():
    body = bytes(range(256)) * 40_000
    arrived = bytearray()
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve():
            with listener.accept()[0] as connection:
                while not arrived.endswith(b"end") and (part := connection.recv(1 << 20)):
                    arrived.extend(part)
                connection.sendall(OK + b"Content-Length: 1\r\n\r\n7")

        threading.Thread(target=serve, daemon=True).start()
        with contextlib.closing(HttpClient(listener.getsockname(), timeout_s=30)) as client:
            assert client.exchange("PUT", "/", body + b"end") == 7
    assert arrived.partition(b"\r\n\r\n")[2] == body + b"end"
