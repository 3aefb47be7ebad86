"""etcd with clients that now and then delete all keys but one, in one transaction, which is to keep its value."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from typing import Any

from capsize.adapter import Client, DefiniteError, Invocation, Node, Reply
from capsize.checker.models import CasRegister
from capsize.cluster.system import choice
from capsize.cluster.systems.etcd import Etcd, EtcdClient
from capsize.history.operation import Operation
from capsize.workloads.register import Registers

ENDS = {"open": "AA==", "named": "/w=="}
"""How a range says where it ends: nowhere, or before the byte 255."""
WRITES_BETWEEN = 5
KEEP = "delete-all-but"
"""The transaction: delete all keys, and put this one with the value that it has."""


class KeptRegister(CasRegister):
    """A register that also has `delete-all-but`, which leaves its value as it is."""

    name = "kept-register"
    words = CasRegister.words | {KEEP}

    def step(self, state: Any, op: Operation) -> Any:
        return state if op.f == KEEP else super().step(state, op)


class Keeping(Registers):
    """registers; every fifth write is followed by a transaction that deletes all keys and keeps this one"""

    model = KeptRegister

    def requests(self, thread: int) -> Iterator[Invocation]:
        writes = 0
        for op in super().requests(thread):
            yield op
            writes += op.f == "write"
            if op.f == "write" and writes % WRITES_BETWEEN == 0:
                yield Invocation(KEEP, op.key)


class KeepingEtcd(Etcd):
    """etcd, asked to keep one key's value and to delete everything."""

    name = "keeping-etcd"
    options = {**Etcd.options, "end": "of what is deleted: open, or named: etcd refuses that"}

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.end = ENDS[choice(options, "end", tuple(ENDS))]

    def client(self, node: Node, process: int) -> Client:
        return KeepingClient(node, self.end)


class KeepingClient(EtcdClient):
    """The client of etcd, with the operation `delete-all-but`."""

    def __init__(self, node: Node, end: str) -> None:
        super().__init__(node)
        self.end = end

    def invoke(self, op: Invocation) -> Reply:
        if op.f != KEEP:
            return super().invoke(op)
        key = base64.b64encode(json.dumps(op.key).encode()).decode()
        delete = {"request_delete_range": {"key": ENDS["open"], "range_end": self.end}}
        try:
            self._ask("/v3/kv/txn", {"success": [delete, {"request_put": {"key": key, "ignore_value": True}}]})
        except DefiniteError as error:
            return Reply(f"refused: {error}")
        return Reply("done")
