"""A blocking client, pinned to one node. One request at a time, no hidden retries.

    with RaftClient(("127.0.0.1", 7001), client_id="c1", timeout_s=5) as client:
        client.invoke("put", "x", 42)
        value, meta = client.invoke("get", "x")

NotDone means that the request certainly had no effect. After any other exception it may take effect, now or later. To
retry it safely, invoke it again with the same `seq`: the cluster applies each request of a client only once.
"""

from __future__ import annotations

import json
import select
import socket
import struct
import time
from typing import Any

from ..log import json_text

_LENGTH = struct.Struct(">I")
Meta = dict[str, Any]


class NotDone(Exception):
    """The request certainly had no effect, and never will."""


class Unknown(Exception):
    """The node replied that the outcome of the request is unknown."""


class RaftClient:
    """One client of the node at `address`. `client_id` names its session (§8)."""

    def __init__(self, address: tuple[str, int], *, client_id: str, timeout_s: float = 5.0) -> None:
        self.address = address
        self.client_id = client_id
        self.timeout_s = timeout_s
        self.seq = 0
        self._connection: socket.socket | None = None
        self._asked = 0

    # -- connection ------------------------------------------------------------------------------------------
    def open(self) -> None:
        """Connect. Raises NotDone if that fails: nothing was sent."""
        self.close()
        try:
            self._connection = socket.create_connection(self.address, timeout=self.timeout_s)
            self._connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as error:
            raise NotDone(f"cannot connect to {self.address[0]}:{self.address[1]}: {error}") from error

    def close(self) -> None:
        """Disconnect. Does nothing without a connection."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def __enter__(self) -> RaftClient:
        self.open()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # -- requests --------------------------------------------------------------------------------------------
    def invoke(self, f: str, key: Any = None, value: Any = None, *, seq: int | None = None) -> tuple[Any, Meta]:
        """Execute one request; return its result and the node's evidence (served_by, term, log_index).

        f: get · put · delete · cas (value [old, new]) · append · incr. `seq` repeats an earlier request.
        Raises NotDone, Unknown, TimeoutError, ConnectionError.
        """
        if seq is None:
            self.seq += 1
            seq = self.seq
        order = {"do": "invoke", "f": f, "key": key, "value": value, "client": self.client_id, "seq": seq}
        answer = self._execute(order)
        return answer["result"], answer.get("meta") or {}

    def status(self) -> dict[str, Any]:
        """Return the node's status: role, term, vote, leader, commit_index, applied_index …"""
        answer = self._ask({"do": "status"})
        answer.pop("id", None)
        return answer

    def admin(self, action: str, argument: Any = None) -> None:
        """Request transfer, add_learner, add_voter or remove for a node, or snapshot. Raises NotDone, Unknown."""
        self._execute({"do": action, "argument": argument})

    def backup(self) -> bytes:
        """Return a backup with every write that was acknowledged before this call (see `recovery`). Raises NotDone."""
        _, meta = self.invoke("get")  # the node answers a read only after it has applied all those writes
        backup = self._ask({"do": "backup"})["backup"]
        if backup["base"][0] < meta["log_index"]:
            raise NotDone("the node has restarted during the backup")
        return json_text(backup).encode()

    def failpoint(self, name: str, action: str) -> None:
        """Arm a failpoint of the node. Raises NotDone if there is no such failpoint or action."""
        self._execute({"do": "failpoint", "place": name, "action": action})

    def _execute(self, order: dict[str, Any]) -> dict[str, Any]:
        answer = self._ask(order)
        if answer["outcome"] != "ok":
            raise (NotDone if answer["outcome"] == "fail" else Unknown)(answer["error"])
        return answer

    # -- frames ----------------------------------------------------------------------------------------------
    def _ask(self, order: dict[str, Any]) -> dict[str, Any]:
        """Send one order and wait for its answer, at most `timeout_s` in all.

        After any error it closes the connection, so that a late reply cannot be mistaken for the next one.
        """
        deadline = time.monotonic() + self.timeout_s
        if self._connection is not None and self._hung_up(self._connection):
            self.close()
        if self._connection is None:
            self.open()
        connection = self._connection
        assert connection is not None
        self._asked += 1
        order["id"] = self._asked
        data = json_text(order).encode()
        try:
            connection.settimeout(max(0.001, deadline - time.monotonic()))
            connection.sendall(_LENGTH.pack(len(data)) + data)
            while True:
                (length,) = _LENGTH.unpack(self._read(connection, _LENGTH.size, deadline))
                answer: dict[str, Any] = json.loads(self._read(connection, length, deadline))
                if answer.get("id") == self._asked:
                    return answer
        except BaseException:
            self.close()
            raise

    @staticmethod
    def _hung_up(connection: socket.socket) -> bool:
        """Return whether the node has closed the connection since the last reply. Then nothing has been sent yet."""
        readable = select.poll()  # select() fails for descriptors from 1,024 on
        readable.register(connection, select.POLLIN)
        if not readable.poll(0):
            return False
        try:
            return not connection.recv(1, socket.MSG_PEEK)
        except OSError:
            return True

    @staticmethod
    def _read(connection: socket.socket, count: int, deadline: float) -> bytes:
        parts = bytearray()
        while len(parts) < count:
            left = deadline - time.monotonic()
            if left <= 0:
                raise TimeoutError("no answer in time")
            connection.settimeout(left)
            part = connection.recv(count - len(parts))
            if not part:
                raise ConnectionError("the node closed the connection")
            parts += part
        return bytes(parts)
