"""A client for xraft-kvstore: protocol buffers, each after its type and length."""

import json
import os
import socket
import struct
import sys
from typing import Any

SUCCESS, REDIRECT, GET, GOT, SET = 0, 2, 100, 101, 102


class NotLeader(Exception):
    pass


def varint(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def field(number: int, value: Any) -> bytes:
    data = json.dumps(value).encode()
    return bytes([number << 3 | 2]) + varint(len(data)) + data


class Client:
    def __init__(self) -> None:
        host, port = sys.argv[1].rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), 0.9 * float(os.environ["CAPSIZE_TIMEOUT_S"]))
        self.stream = self.socket.makefile("rb")

    def call(self, kind: int, request: bytes, expected: int) -> bytes:
        self.socket.sendall(struct.pack(">II", kind, len(request)) + request)
        kind, size = struct.unpack(">II", self.stream.read(8))
        reply = self.stream.read(size)
        if kind == REDIRECT:  # Sent only before the entry is appended.
            raise NotLeader
        if kind != expected or len(reply) != size:
            raise OSError(f"unexpected reply {kind}: {reply!r}")
        return reply

    def write(self, key: Any, value: Any) -> None:
        self.call(SET, field(2, key) + field(3, value), SUCCESS)

    def read(self, key: Any) -> Any:
        # xraft reads the node's own copy, and documents that it can be stale. So write another key first:
        # once this node has applied that, its copy has every earlier write.
        self.write("barrier", 0)
        reply = self.call(GET, field(1, key), GOT)
        if not reply:
            return None
        rest = reply[3:]  # after `found` and the tag of `value`
        start = next(i for i, byte in enumerate(rest, 1) if byte < 128)  # after its length
        return json.loads(rest[start:])


for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"type": "ok"}
    try:
        if request["f"] == "open":
            client = Client()
        elif request["f"] in ("read", "get"):
            answer["result"] = client.read(request["key"])
        elif request["f"] in ("write", "put"):
            client.write(request["key"], request["value"])
        else:
            answer = {"type": "fail", "error": f"no operation {request['f']}"}
    except NotLeader:
        answer = {"type": "fail", "error": "not the leader", "not_leader": True}
    except Exception as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
