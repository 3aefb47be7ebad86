"""What ovsdb-server's clients conclude when the server carried out a transaction twice."""

import json
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, cast
from uuid import uuid4

import pytest

from capsize.cluster.node import Node
from capsize.cluster.systems.ovsdb_client import TABLES, OvsdbClient
from capsize.history.operation import Invocation, Value

Row = dict[str, Any]
NODE = cast(Node, SimpleNamespace(name="n1", reach=lambda port: ("127.0.0.1", 1)))


class Forgetful(OvsdbClient):
    """Asks a server in memory, which lost its leader after each commit: it tries every transaction again."""

    def __init__(self) -> None:
        super().__init__(NODE, local_reads=False)
        self.tables: dict[str, list[Row]] = {name: [] for name in TABLES}

    def transact(self, *ops: Mapping[str, Any]) -> list[Any]:
        self.requests += 1
        self._commit(ops)
        return self._commit(ops)

    def _commit(self, ops: tuple[Mapping[str, Any], ...]) -> list[Any]:
        tables = {name: list(rows) for name, rows in self.tables.items()}
        results: list[Any] = []
        for op in ops:
            rows = tables[op["table"]]
            chosen = [row for row in rows if all(row[column] == value for column, _, value in op.get("where", ()))]
            if op["op"] == "wait":
                held = [{column: row[column] for column in op["columns"]} for row in chosen]
                if (held == op["rows"]) != (op["until"] == "=="):
                    failed = {"error": "timed out", "details": '"wait" timed out after 2007 ms'}
                    return [*results, failed, *[None] * (len(ops) - len(results) - 1)]
            elif op["op"] == "insert":
                rows.append({"_uuid": ["uuid", str(uuid4())], **op["row"]})
            elif op["op"] == "delete":
                tables[op["table"]] = [row for row in rows if row not in chosen]
            results.append({"rows": chosen} if op["op"] == "select" else {})
        self.tables = tables
        return results


def ask(client: OvsdbClient, f: str, value: Value = None) -> Value:
    return client.invoke(Invocation(f, "x", value)).result


def test_a_transaction_that_is_carried_out_again_counts_once() -> None:
    client = Forgetful()
    assert ask(client, "cas", (None, 1)) is True
    assert ask(client, "cas", (1, 2)) is True
    assert ask(client, "cas", (1, 3)) is False
    assert ask(client, "incr", 5) == 7
    ask(client, "write", (4,))
    ask(client, "append", 5)
    assert ask(client, "read") == (4, 5)
    ask(client, "delete")
    assert ask(client, "read") is None


def test_a_write_that_another_client_forestalled_was_not_made() -> None:
    client = Forgetful()
    client.invoke(Invocation("write", "x", 1))
    assert client.write_if("x", 2, revision=7) is None
    assert [json.loads(row["value"]) for row in client.tables["kv"]] == [1]


@pytest.mark.parametrize("f", ["write", "delete"])
def test_a_write_that_is_tried_again_does_not_undo_what_came_in_between(f: str) -> None:
    client = Forgetful()
    first_try, tries = client._commit, [0]

    def interrupted(ops: tuple[Mapping[str, Any], ...]) -> list[Any]:
        done = first_try(ops)
        tries[0] += 1
        if tries[0] == 1:
            client.tables["kv"] = [{"_uuid": ["uuid", str(uuid4())], "key": '"x"', "value": "9"}]
        return done

    client._commit = interrupted  # type: ignore[method-assign]
    ask(client, f, 1 if f == "write" else None)
    client._commit = first_try  # type: ignore[method-assign]
    assert ask(client, "read") == 9
