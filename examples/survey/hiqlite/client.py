"""A client for Hiqlite: SQL in bincode, over a WebSocket."""

import hashlib
import json
import os
import socket
import struct
import sys
from http.client import HTTPConnection
from typing import Any

SECRET = "only-for-this-test"
TIMEOUT = 0.9 * float(os.environ.get("CAPSIZE_TIMEOUT_S", 10))
EXECUTE, QUERY_CONSISTENT = 0, 3
FORWARD_TO_LEADER = struct.pack("<B3I", 1, 4, 0, 0)  # Err, CheckIsLeaderError, APIError, ForwardToLeader
UPGRADE = (
    b"GET /stream/sqlite HTTP/1.1\r\nHost: node\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


class NotLeader(Exception):
    pass


def sized(data: bytes) -> bytes:
    return struct.pack("<Q", len(data)) + data


def metrics() -> Any:
    server = HTTPConnection(sys.argv[1], timeout=TIMEOUT)
    server.request("GET", "/cluster/metrics/sqlite", headers={"X-API-SECRET": SECRET, "Accept": "application/json"})
    return json.load(server.getresponse())


class Client:
    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), TIMEOUT)
        self.stream = self.socket.makefile("rb")
        self.led = False
        self.socket.sendall(UPGRADE)
        if b" 101 " not in (status := self.stream.readline()):
            raise OSError(status)
        while self.stream.readline().strip():
            pass
        proof = hashlib.sha256(self.receive()[8:] + SECRET.encode()).digest()
        self.call(bytes(8) + sized(os.urandom(24)) + sized(proof))

    def receive(self) -> bytes:
        kind, size = self.stream.read(2)
        if size == 126:
            size = int.from_bytes(self.stream.read(2), "big")
        data = self.stream.read(size)
        if kind != 0x82 or len(data) != size:
            raise OSError(f"unexpected frame {data!r}")
        return data

    def call(self, data: bytes) -> bytes:
        size = bytes([128 | len(data)]) if len(data) < 126 else struct.pack(">BH", 254, len(data))
        self.socket.sendall(b"\x82" + size + bytes(4) + data)  # The mask is zero.
        return self.receive()

    def sql(self, kind: int, text: str, *values: Any) -> bytes:
        request = struct.pack("<QI", 0, kind) + sized(text.encode()) + struct.pack("<Q", len(values))
        reply = self.call(request + b"".join(struct.pack("<I", 3) + sized(json.dumps(v).encode()) for v in values))[12:]
        if reply.startswith(FORWARD_TO_LEADER):
            raise NotLeader
        if reply[0]:
            raise OSError(reply)
        self.led = True
        return reply[1:]

    def execute(self, text: str, *values: Any) -> bool:
        # A write can get "not the leader" after its entry was appended. So a read asks first.
        if not self.led:
            self.sql(QUERY_CONSISTENT, "SELECT 1")
        return any(self.sql(EXECUTE, text, *values))  # the number of changed rows

    def do(self, f: str, key: Any, value: Any) -> Any:
        if f in ("read", "get"):
            rows = self.sql(QUERY_CONSISTENT, "SELECT v FROM kv WHERE k = ?", key)
            return json.loads(rows[37:]) if rows[0] else None  # 37 bytes of counts, name and type
        if f == "cas" and value[0] is None:
            return self.execute("INSERT OR IGNORE INTO kv VALUES (?, ?)", key, value[1])
        if f == "cas":
            return self.execute("UPDATE kv SET v = ? WHERE k = ? AND v = ?", value[1], key, value[0])
        if f == "status":
            raft = metrics()
            role, leader = raft["state"].lower().replace("learner", "follower"), raft["current_leader"]
            return {"role": role, "term": raft["current_term"], "leader": f"n{leader}" if leader else None}
        if f in ("write", "put"):
            self.execute("REPLACE INTO kv VALUES (?, ?)", key, value)
        elif f == "delete":
            self.execute("DELETE FROM kv WHERE k = ?", key)
        elif f != "open":
            raise NotImplementedError(f"no operation {f}")
        return None


if sys.argv[2:] == ["setup"]:  # Creates the table, and succeeds once all nodes vote.
    nodes, raft = json.loads(os.environ["CAPSIZE_NODES"]), metrics()
    client = Client(nodes[f"n{raft['current_leader']}"]["reach"]["api"])
    client.execute("CREATE TABLE IF NOT EXISTS kv (k TEXT PRIMARY KEY, v TEXT)")
    sys.exit([len(voters) for voters in raft["membership_config"]["membership"]["configs"]] != [len(nodes)])

for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["f"] == "open":
            client = Client(sys.argv[1])
        answer = {"type": "ok", "result": client.do(request["f"], request["key"], request["value"])}
    except NotLeader:
        answer = {"type": "fail", "error": "not the leader", "not_leader": True}
    except NotImplementedError as error:
        answer = {"type": "fail", "error": str(error)}
    except Exception as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
