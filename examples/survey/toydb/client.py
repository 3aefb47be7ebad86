"""A client of toyDB, which speaks Bincode: client.py HOST:PORT."""

import json
import socket
import sys
from typing import Any

ERRORS = ["aborted", "invalid data", "invalid input", "I/O error", "read-only", "write conflict"]
WITH_TEXT, ROLLED_BACK = ("invalid data", "invalid input", "I/O error"), ("invalid input", "write conflict")
CREATE_TABLE, SELECT = 4, 9


class RefusedError(Exception):
    """The request had no effect."""


class Connection:
    """A connection to one node."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.stream = socket.create_connection((host, int(port))).makefile("rwb")

    def number(self) -> int:
        """Read an integer."""
        first = self.stream.read(1)
        if not first:
            raise ConnectionError("the connection was closed")
        return first[0] if first[0] < 251 else int.from_bytes(self.stream.read(2 << (first[0] - 251)), "little")

    def text(self) -> str:
        """Read a string."""
        return self.stream.read(self.number()).decode()

    def send(self, message: bytes) -> None:
        """Send a request, and read the answer up to its contents."""
        self.stream.write(message)
        self.stream.flush()
        failed, kind = self.number(), self.number()
        if failed:
            reason = f"{ERRORS[kind]}: {self.text()}" if ERRORS[kind] in WITH_TEXT else ERRORS[kind]
            raise (RefusedError if ERRORS[kind] in ROLLED_BACK else RuntimeError)(reason)

    def sql(self, statement: str) -> Any:
        """Return the number of changed rows, or the first value that a SELECT found."""
        self.send(b"\0\xfc" + len(statement.encode()).to_bytes(4, "little") + statement.encode())
        kind = self.number()
        if kind != SELECT:
            return self.text() if kind == CREATE_TABLE else self.number()
        for _ in range(self.number()):
            for _ in range(self.number()):
                self.text()  # a part of a column's name
        values = [self.text() for _ in range(self.number()) for _ in range(self.number()) if self.number()]
        return json.loads(values[0]) if values else None

    def status(self) -> dict[str, Any]:
        """Return the node's role. The leader answers this, so a follower's own term is unknown."""
        self.send(b"\3")
        server, leader, term = self.number(), self.number(), self.number()
        for _ in range(2 * self.number() + 2):
            self.number()  # match indexes, commit index, applied index
        for skip in [self.text, *[self.number] * 6, self.text, *[self.number] * 4]:
            skip()  # the log's storage, transactions, the tables' storage
        return {"role": "leader", "term": term} if server == leader else {"role": "follower", "leader": f"n{leader}"}


def perform(node: Connection, f: str, key: Any, value: Any) -> Any:
    """Run one request, and return its result."""
    where = f"WHERE k = '{key}'"
    if f == "read":
        return node.sql(f"SELECT v FROM kv {where}")
    if f == "cas":
        if value[0] is None and not node.sql(f"SELECT '1' FROM kv {where}"):  # if it is there by now, INSERT fails
            return node.sql(f"INSERT INTO kv VALUES ('{key}', '{json.dumps(value[1])}')") == 1
        return node.sql(f"UPDATE kv SET v = '{json.dumps(value[1])}' {where} AND v = '{json.dumps(value[0])}'") == 1
    if f == "status":
        return node.status()
    if f == "write":
        if not node.sql(f"UPDATE kv SET v = '{json.dumps(value)}' {where}"):
            node.sql(f"INSERT INTO kv VALUES ('{key}', '{json.dumps(value)}')")
    elif f == "delete":
        node.sql(f"DELETE FROM kv {where}")
    elif f == "set_up_cluster":
        node.sql("CREATE TABLE kv (k STRING PRIMARY KEY, v STRING)")
    elif f != "open":
        raise RefusedError(f"there is no {f}")
    return None


connection = None
for line in sys.stdin:
    request = json.loads(line)
    try:
        connection = connection or Connection(sys.argv[1])
        answer = {"type": "ok", "result": perform(connection, request["f"], request["key"], request["value"])}
    except (RefusedError, ConnectionRefusedError) as error:
        answer = {"type": "fail", "error": str(error)}
    except (OSError, RuntimeError, ValueError) as error:
        answer = {"type": "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
