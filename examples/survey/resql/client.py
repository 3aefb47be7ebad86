"""A client of Resql: one table of JSON texts, and a new session for each connection."""

import json
import os
import socket
import struct
import sys
import uuid
from typing import Any

TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "5"))
CONNECT, REQUEST, NOT_LEADER, ROWS = 0, 4, 6, 8
STATEMENT, END = b"\x06\x02", b"\x02\x07\x09"


class NotLeaderError(OSError):
    """The node opens no session, because it does not lead."""


def text(value: str) -> bytes:
    return struct.pack("<I", len(value.encode())) + value.encode() + b"\0"


def literal(value: Any) -> str:
    return "'" + json.dumps(value).replace("'", "''") + "'"


class Session:
    def __init__(self) -> None:
        host, _, port = sys.argv[1].rpartition(":")
        self.stream = socket.create_connection((host, int(port)), TIMEOUT_S).makefile("rwb")
        answer = self.exchange(CONNECT, bytes(4) + text("resql") + text("cluster") + text(uuid.uuid4().hex))
        code, self.sequence = struct.unpack_from("<BQ", answer)
        if code:
            raise NotLeaderError("not the leader") if code == NOT_LEADER else OSError(f"no session: code {code}")
        self.execute("CREATE TABLE IF NOT EXISTS kv (k TEXT PRIMARY KEY, v TEXT)")

    def exchange(self, kind: int, body: bytes) -> bytes:
        self.stream.write(struct.pack("<IB", len(body) + 5, kind) + body)
        self.stream.flush()
        size, _ = struct.unpack("<IB", self.stream.read(5))
        return struct.unpack(f"{size - 5}s", self.stream.read(size - 5))[0]

    def execute(self, sql: str) -> Any:
        """Return the value in a query's only column `v`, or else the number of changed rows."""
        reads = sql.startswith("SELECT")
        self.sequence += not reads
        answer = self.exchange(REQUEST, struct.pack("<?Q", reads, self.sequence) + STATEMENT + text(sql) + END)
        if answer[0]:
            raise OSError(answer[5:].partition(b"\0")[0].decode(errors="replace"))
        changed, flag = struct.unpack_from("<6xI8xB", answer)
        if not reads:
            return changed
        if flag != ROWS or struct.unpack_from("<I", answer, 29) == (0,):
            return None
        return json.loads(answer[38:].partition(b"\0")[0])

    def perform(self, f: str, key: Any, value: Any) -> Any:
        row = f"k = {literal(key)}"
        match f:
            case "read" | "get":
                return self.execute(f"SELECT v FROM kv WHERE {row}")
            case "write" | "put":
                self.execute(f"REPLACE INTO kv VALUES ({literal(key)}, {literal(value)})")
            case "delete":
                self.execute(f"DELETE FROM kv WHERE {row}")
            case "cas" if value[0] is None:
                return self.execute(f"INSERT OR IGNORE INTO kv VALUES ({literal(key)}, {literal(value[1])})") == 1
            case "cas":
                old, new = map(literal, value)
                return self.execute(f"UPDATE kv SET v = {new} WHERE {row} AND v = {old}") == 1
            case "status":  # only a leader keeps a session
                self.execute("SELECT '1' AS v")
                return {"role": "leader"}
        return None


def main() -> None:
    session = None
    for line in sys.stdin:
        asked = json.loads(line)
        f = asked["f"]
        answer: dict[str, Any] = {"type": "ok"}
        try:
            if f in ("append", "incr"):
                answer = {"type": "fail", "error": f"the client has no {f}"}
            elif f != "open":  # a follower must answer `status` without a session
                session = session or Session()
                answer["result"] = session.perform(f, asked["key"], asked["value"])
        except NotLeaderError as error:
            refusal = {"type": "fail", "error": str(error), "not_leader": True}
            answer = {"type": "ok", "result": {"role": "follower"}} if f == "status" else refusal
        except (OSError, struct.error) as error:
            answer = {"type": "info" if session else "fail", "error": str(error)}
            session = None
        print(json.dumps({"id": asked["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
