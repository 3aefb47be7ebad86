"""Each system's own error answers: a write that may have happened is never said to have failed."""

import json
import struct
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.systems.antietcd import AntietcdClient
from capsize.cluster.systems.dqlite import DqliteClient
from capsize.cluster.systems.nats.client import JetStreamClient, Message
from capsize.cluster.systems.zookeeper_client import ZooKeeperClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation

NODE = cast(Node, SimpleNamespace(name="n1", reach=lambda port: ("127.0.0.1", 1)))


class Answers:
    """A connection on which these bytes come, whatever is sent."""

    timeout_s = 1.0

    def __init__(self, data: bytes) -> None:
        self.data = data

    def send(self, data: bytes) -> None:
        pass

    def exactly(self, count: int) -> bytes:
        data, self.data = self.data[:count], self.data[count:]
        return data


def is_definite(client: Client) -> bool:
    """Have a write answered with an error, and say what the client concludes."""
    try:
        client.invoke(Invocation("write", "x", 1))
    except DefiniteError:
        return True
    except Exception:  # whatever else it is: not known
        return False
    raise AssertionError("the error was taken for a success")


@pytest.mark.parametrize(("code", "definite"), [
    (-112, True), (-118, True), (-125, True), (-127, True),  # session expired, moved; quota exceeded; throttled
    (-1, False), (-4, False), (-7, False), (-122, False),  # system error; connection lost; timeouts
])  # fmt: skip
def test_zookeeper(code: int, definite: bool) -> None:
    client = ZooKeeperClient(NODE)
    client.stream = cast(Any, Answers(struct.pack(">iiqi", 16, 1, 77, code)))
    assert is_definite(client) is definite


@pytest.mark.parametrize(("code", "message", "definite"), [
    (10250, b"not leader", True), (10506, b"disk I/O error", False), (10, b"disk I/O error", False),
])  # fmt: skip
def test_dqlite(code: int, message: bytes, definite: bool) -> None:
    client = DqliteClient(NODE, linearizable=True)
    client.has_database = True
    body = struct.pack("<Q", code) + message.ljust(len(message) // 8 * 8 + 8, b"\0")
    client.stream = cast(Any, Answers(struct.pack("<IB3x", len(body) // 8, 0) + body))
    assert is_definite(client) is definite


@pytest.mark.parametrize(("status", "code", "description", "definite"), [
    (429, 10167, "too many requests", True),
    (503, 10023, "insufficient resources", False),
    (503, 10077, "message size exceeds maximum allowed", False),
    (503, 10008, "JetStream system temporarily unavailable", False),
])  # fmt: skip
def test_jetstream(status: int, code: int, description: str, definite: bool) -> None:
    client = JetStreamClient(NODE, direct=False, replicas=3)
    error = {"code": status, "err_code": code, "description": description}
    payload = json.dumps({"error": error, "stream": "KV_capsize", "seq": 0}).encode()
    connection = SimpleNamespace(tcp=SimpleNamespace(), request=lambda *_: Message(0, {}, payload))
    client.connection = cast(Any, connection)
    assert is_definite(client) is definite


@pytest.mark.parametrize(("status", "text", "definite"), [
    (503, "Quorum not available", True), (503, "Leader is unavailable", True), (502, "Server is stopping", True),
    (400, "unknown lease: none", True), (503, "timeout", False), (500, "Internal error: BUG", False),
    (503, "Replication failed, please retry request", False),
    (503, "Peer connection is lost, please retry request", False),
])  # fmt: skip
def test_antietcd(status: int, text: str, definite: bool) -> None:
    def post(path: str, body: object) -> Any:
        raise HttpStatusError(status, text)

    client = AntietcdClient(NODE, by_value=False, refusals=False)
    client.http = cast(Any, SimpleNamespace(post=post))
    assert is_definite(client) is definite
