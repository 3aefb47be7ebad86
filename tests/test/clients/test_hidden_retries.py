"""A client that repeats a write by itself is noticed at the end of a run."""

import socket
import socketserver
import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any, cast

import pytest
from answering import sender_of

from capsize.cluster.client import Client
from capsize.cluster.cluster import Cluster
from capsize.cluster.probe_requests import ProbeRequests
from capsize.history.operation import Invocation, Reply
from capsize.test.clients.hidden_retries import retries_writes

WAIT_S = 60.0
"""Only against a hang."""


class Acknowledges(socketserver.StreamRequestHandler):
    answered = threading.Semaphore(0)

    def handle(self) -> None:
        for _ in self.rfile:
            self.wfile.write(b"ok\n")
            self.answered.release()


class Once(Client):
    """Waits long for the two answers that are passed on. Later ones get 0.5 s from when the server has sent them."""

    def __init__(self, node: Any) -> None:
        self.address, self.sent = node.reach("client"), 0

    def invoke(self, op: Invocation) -> Reply:
        self.sent += 1
        with socket.create_connection(self.address, WAIT_S) as connection:
            connection.sendall(b"write this value\n")
            assert Acknowledges.answered.acquire(timeout=WAIT_S)
            connection.settimeout(WAIT_S if self.sent <= 2 else 0.5)
            connection.recv(16)
        return Reply(None)


class Twice(Once):
    def invoke(self, op: Invocation) -> Reply:
        try:
            return super().invoke(op)
        except TimeoutError:
            return super().invoke(op)


class Reconnects(Once):
    def invoke(self, op: Invocation) -> Reply:
        try:
            return super().invoke(op)
        except TimeoutError:
            with socket.create_connection(self.address, WAIT_S) as connection:
                connection.sendall(b"hello\n")
                assert Acknowledges.answered.acquire(timeout=WAIT_S)
            raise


class TwiceWithANewId(Reconnects):
    def invoke(self, op: Invocation) -> Reply:
        try:
            return super().invoke(op)
        except TimeoutError:
            return Reply(None)


class Refused(Once):
    def invoke(self, op: Invocation) -> Reply:
        raise ValueError("not the leader")


@pytest.fixture
def address() -> Iterator[tuple[str, int]]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Acknowledges) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield cast("tuple[str, int]", server.server_address)
        server.shutdown()


@pytest.mark.parametrize(
    ("client", "retries"),
    [(Once, False), (Twice, True), (Reconnects, False), (TwiceWithANewId, True), (Refused, False)],
)
def test_a_write_that_is_sent_again_without_an_answer_is_noticed(
    client: type[Once], retries: bool, address: tuple[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.test.clients.hidden_retries.CLIENT_TIMEOUT_S", WAIT_S)
    node = SimpleNamespace(name="n1", reach=lambda port, frm=None: address)
    system = SimpleNamespace(client=lambda node, process: client(node))
    assert (
        retries_writes(
            sender_of(),
            cast(
                Cluster,
                SimpleNamespace(
                    client_nodes=[node], system=system, probe_requests=ProbeRequests(SimpleNamespace(lacks=()))
                ),
            ),
        )
        is retries
    )
