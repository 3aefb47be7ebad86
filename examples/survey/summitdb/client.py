"""A client of SummitDB, which speaks the Redis protocol."""

import json
import socket
import sys
from typing import Any

NOT_LEADER = ("TRY ", "leader not known")
CAS = "if ((sdb.call('get', KEYS[0]) || 'null') !== ARGV[0]) return 0; sdb.call('set', KEYS[0], ARGV[1]); return 1"


class ServerError(Exception):
    """The server answered with an error."""


class Connection:
    """A connection to one node."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.stream = socket.create_connection((host, int(port))).makefile("rwb")

    def call(self, *words: object) -> Any:
        """Send a command, and return its answer."""
        parts = [str(word).encode() for word in words]
        self.stream.write(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        self.stream.flush()
        return self.receive()

    def receive(self) -> Any:
        """Read one answer."""
        line = self.stream.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("the connection was closed")
        kind, text = line[0], line[1:-2]
        if kind == "-":
            raise ServerError(text.removeprefix("ERR "))
        if kind == "*":
            return [self.receive() for _ in range(int(text))]
        if kind == "$":
            return None if text == "-1" else self.stream.read(int(text) + 2)[:-2].decode()
        return int(text) if kind == ":" else text


def status(node: Connection) -> dict[str, Any]:
    """Return the node's role and its positions in the log."""
    words = node.call("RAFTSTATS")
    info = dict(zip(words[::2], words[1::2], strict=True))
    return {
        "role": info["state"].lower(),
        "term": int(info["term"]),
        "commit_index": int(info["commit_index"]),
        "base_index": int(info["last_snapshot_index"]),
    }


def perform(node: Connection, f: str, key: Any, value: Any) -> dict[str, Any]:
    """Run one request."""
    result = None
    if f in ("read", "get"):
        result = json.loads(node.call("GET", key) or "null")
    elif f in ("write", "put"):
        node.call("SET", key, json.dumps(value))
    elif f == "cas":
        result = int(node.call("EVAL", CAS, 1, key, *map(json.dumps, value))) == 1
    elif f == "incr":
        result = node.call("INCRBY", key, value)
    elif f == "delete":
        node.call("DEL", key)
    elif f == "status":
        result = status(node)
    elif f == "snapshot":
        node.call("RAFTSNAPSHOT")
    elif f != "open":
        return {"type": "fail", "error": f"there is no {f}"}
    return {"type": "ok", "result": result}


def main() -> None:
    """Answer the requests on stdin."""
    node = None
    for line in sys.stdin:
        request = json.loads(line)
        try:
            node = node or Connection(sys.argv[1])
            answer = perform(node, request["f"], request["key"], request["value"])
        except (ServerError, OSError) as error:
            refused = str(error).startswith(NOT_LEADER)
            answer = {"type": "fail", "not_leader": True} if refused else {"type": "info"}
            answer["error"] = str(error)
        print(json.dumps({"id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
