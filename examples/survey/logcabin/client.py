"""A client for LogCabin's RPC protocol: protocol buffers in frames. Each key is a file."""

import json
import os
import socket
import struct
import sys
from typing import Any

QUERY, COMMAND, GET_MEMBERS, SET_MEMBERS = (1, 1), (1, 2), (1, 4), (1, 5)  # service and operation
STATS, SNAPSHOT = (3, 8), (3, 9)
OK, LOOKUP_ERROR, CONDITION_NOT_MET = 0, 2, 4


class NotLeader(Exception):
    pass


def varint(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def encode(message: dict[int, Any]) -> bytes:
    out = b""
    for field, value in message.items():
        if isinstance(value, int):
            out += varint(field << 3) + varint(value)
        else:
            data = encode(value) if isinstance(value, dict) else value.encode()
            out += varint(field << 3 | 2) + varint(len(data)) + data
    return out


def decode(data: bytes) -> dict[int, Any]:
    rest, message = iter(data), {}

    def number(byte: int) -> int:
        return byte if byte < 128 else byte & 127 | number(next(rest)) << 7

    for byte in rest:
        tag, n = number(byte), number(next(rest))
        message[tag >> 3] = bytes(next(rest) for _ in range(n)) if tag & 7 == 2 else n
    return message


class Client:
    def __init__(self) -> None:
        host, port = sys.argv[1].rsplit(":", 1)
        timeout = 0.9 * float(os.environ.get("CAPSIZE_TIMEOUT_S", 10))
        self.socket = socket.create_connection((host, int(port)), timeout)
        self.stream = self.socket.makefile("rb")
        self.session = self.calls = 0

    def call(self, operation: tuple[int, int], request: bytes = b"") -> dict[int, Any]:
        self.calls += 1
        body = struct.pack(">BHBH", 1, operation[0], 1, operation[1]) + request
        self.socket.sendall(struct.pack(">HHIQ", 0xDAF4, 1, len(body), self.calls) + body)
        _, _, size, number = struct.unpack(">HHIQ", self.stream.read(16))
        reply = self.stream.read(size)
        if len(reply) != size or number != self.calls or reply[0] > 1:
            raise OSError(f"unexpected reply {reply!r}")
        if reply[0] == 1:
            raise NotLeader
        return decode(reply[1:])

    def change(self, change: dict[int, Any]) -> bool:
        self.session = self.session or decode(self.call(COMMAND, encode({1: {}}))[1])[1]
        once = {1: self.session, 2: self.calls, 3: self.calls}
        try:
            reply = decode(self.call(COMMAND, encode({2: {10: once, **change}}))[2])
        except NotLeader:  # A leader that steps down says so also after it has appended the entry.
            raise OSError("the node no longer leads") from None
        if reply[1] not in (OK, CONDITION_NOT_MET):
            raise OSError(reply)
        return reply[1] == OK

    def do(self, f: str, key: Any, value: Any) -> Any:
        path = f"/{key}"
        if f in ("read", "get"):
            reply = decode(self.call(QUERY, encode({1: {5: {1: path}}}))[1])
            return None if reply[1] == LOOKUP_ERROR else json.loads(decode(reply[4])[1])
        if f == "cas":  # An empty condition matches an absent file.
            old = "" if value[0] is None else json.dumps(value[0])
            return self.change({11: {1: path, 2: old}, 4: {1: path, 2: json.dumps(value[1])}})
        if f == "status":
            raft = decode(decode(self.call(STATS)[1])[11])
            role = {1: "follower", 2: "candidate", 3: "leader"}[raft[12]]
            indexes = {"commit_index": raft[13], "last_index": raft[14], "base_index": raft[33] - 1}
            return {"role": role, "term": raft[11], "leader": f"n{raft[15]}" if raft[15] else None, **indexes}
        if f in ("write", "put"):
            self.change({4: {1: path, 2: json.dumps(value)}})
        elif f == "delete":
            self.change({6: {1: path}})
        elif f == "snapshot":
            self.call(SNAPSHOT, encode({1: 1}))
        elif f != "open":
            raise NotImplementedError(f"no operation {f}")
        return None


if sys.argv[2:] == ["setup"]:
    client, nodes = Client(), json.loads(os.environ["CAPSIZE_NODES"])
    members = b"".join(encode({2: {1: int(name[1:]), 2: node["peer"]["rpc"]}}) for name, node in nodes.items())
    sys.exit(1 not in client.call(SET_MEMBERS, encode({1: client.call(GET_MEMBERS)[1]}) + members))

for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["f"] == "open":
            client = Client()
        answer = {"type": "ok", "result": client.do(request["f"], request["key"], request["value"])}
    except NotLeader:
        answer = {"type": "fail", "error": "not the leader", "not_leader": True}
    except NotImplementedError as error:
        answer = {"type": "fail", "error": str(error)}
    except Exception as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
