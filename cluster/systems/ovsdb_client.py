"""The client for ovsdb-server, over JSON-RPC: registers are rows, and every operation is one transaction."""

import json
import secrets
from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.revisions import Versioned, change, execute
from capsize.cluster.protocols.stream import Stream
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

TEXTS = {"columns": {"key": {"type": "string"}, "value": {"type": "string"}}}
TABLES = {"kv": TEXTS, "tick": TEXTS, "done": TEXTS}
ROWS = {"columns": ["_uuid", "key", "value"]}
"""The columns that are equal on all replicas; `_version` differs between servers."""
TICK = ({"op": "delete", "table": "tick", "where": []}, {"op": "insert", "table": "tick", "row": {"key": "now"}})
"""A write that always changes something: its transaction, with all its reads, then goes through the Raft log."""


class OvsdbClient(Client):
    """One logical process, connected to one server.

    If a server does not learn the outcome of a transaction, it executes it again ("at least once", ovsdb(7)). So each
    write also inserts a mark into the table `done`, and only takes effect if that mark does not exist yet.
    """

    def __init__(self, node: Node, *, local_reads: bool) -> None:
        self.address, self.local_reads = node.reach("client"), local_reads
        self.requests = 0
        self.name = secrets.token_hex(8)

    def open(self) -> None:
        self.stream = Stream(self.address, self.timeout_s)

    def close(self) -> None:
        self.stream.close()

    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "read" | "get":
                return Reply(self._read(op.key)[0].value)
            case "write" | "put":
                self._put({op.key: op.value})
                return Reply(None)
            case "delete":
                self._once([], [{"op": "delete", **_row(op.key)}])
                return Reply(None)
            case "cas" | "append" | "incr":
                return change(self, op)
            case "txn":
                return execute(self, op)
            case _:
                raise DefiniteError(f"the ovsdb client does not support the operation {op.f!r}")

    def latest(self, key: Value) -> Versioned:
        """Read committed data; the revision is the row's UUID, which changes with every write."""
        return self._read(key, local=False)[0]

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the key still has this revision; return None if not."""
        return self.write_all_if({key: value}, {key: revision})

    def latest_of(self, keys: Sequence[Value]) -> tuple[Sequence[Versioned], Mapping[str, Value]]:
        """Read all keys in one transaction."""
        return self._read(*keys), {}

    def write_all_if(self, changed: Mapping[Value, Value], held: Mapping[Value, int]) -> Mapping[str, Value] | None:
        """Write all `changed` keys if every key in `held` still has its revision; return None if not."""
        return {} if self._put(changed, held) else None

    def _read(self, *keys: Value, local: bool | None = None) -> list[Versioned]:
        """Read all keys in one transaction; `local` overrides `reads`."""
        tick = () if (self.local_reads if local is None else local) else TICK
        results = self.transact(*tick, *({"op": "select", **_row(key)} for key in keys))[len(tick) :]
        return [_versioned(result["rows"]) for result in results]

    def _put(self, changed: Mapping[Value, Value], held: Mapping[Value, int] | None = None) -> bool:
        """Write all `changed` keys if the rows in `held` still exist; return whether they were written."""
        conditions: list[Mapping[str, Any]] = []
        for key, revision in (held or {}).items():
            rows = [{"_uuid": ["uuid", str(UUID(int=revision))]}] if revision else []
            conditions.append(
                {"op": "wait", "timeout": 0, "until": "==", "columns": ["_uuid"], "rows": rows, **_row(key)}
            )
        written = [
            do
            for key, value in changed.items()
            for do in (
                {"op": "delete", **_row(key)},
                {"op": "insert", "table": "kv", "row": {"key": json.dumps(key), "value": json.dumps(value)}},
            )
        ]
        return self._once(conditions, written)

    def _once(self, conditions: Sequence[Mapping[str, Any]], written: Sequence[Mapping[str, Any]]) -> bool:
        """Write if the conditions hold, but only once if the server repeats it; return whether it was written."""
        mark = {"key": self.name, "value": str(self.requests)}
        own_mark = {"table": "done", "where": [["key", "==", self.name]]}
        absent = {"op": "wait", "timeout": 0, "until": "!=", "columns": list(mark), "rows": [mark], **own_mark}
        marked = {"op": "delete", **own_mark}, {"op": "insert", "table": "done", "row": mark}
        earlier, *results = self.transact(absent, *conditions, *marked, *written)
        return "error" in earlier or not any("error" in (result or {}) for result in results)

    def transact(self, *ops: Mapping[str, Any]) -> list[Any]:
        """Execute a transaction; return one result for each operation. After a failed "wait", nothing was written.

        Raises DefiniteError if the server does not have the database. Any other error is an OSError, because its effect
        is unknown: "I/O error", for instance, can come after the transaction was sent to the cluster.
        """
        self.stream.timeout_s = self.timeout_s
        self.requests += 1
        self.stream.send(json.dumps({"method": "transact", "params": ["kv", *ops], "id": self.requests}).encode())
        while (answer := self.stream.json()).get("id") != self.requests:  # skip late answers to requests that timed out
            if answer.get("method") == "echo":  # the server checks the connection
                self.stream.send(json.dumps({"result": [], "error": None, "id": answer["id"]}).encode())
        if answer.get("result") is None:
            no_database = "unknown database" in str(answer["error"])  # the server has left, or not joined yet
            raise (DefiniteError if no_database else OSError)(str(answer["error"]))
        results: list[Any] = answer["result"]
        errors = [result for result in results if result and result.get("error", MISMATCH) != MISMATCH]
        if errors:
            raise OSError(str(errors[0]))
        return results


MISMATCH = "timed out"
"""The error of a "wait" operation whose condition is false."""


def _row(key: Value) -> Mapping[str, Any]:
    return {"table": "kv", "where": [["key", "==", json.dumps(key)]]}


def _versioned(rows: list[Any]) -> Versioned:
    return (
        Versioned(freeze(json.loads(rows[0]["value"])), UUID(rows[0]["_uuid"][1]).int) if rows else Versioned(None, 0)
    )
