"""The client for etcd, over its JSON gateway: a map, transactions, and a watch.

`EtcdClient.invoke` translates each operation of a workload into requests. The most important decision is which errors
prove that nothing was written: see `DEFINITE_CODES`.
"""

import base64
import binascii
import contextlib
import itertools
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import FastHttpClient, HttpStatusError
from capsize.cluster.protocols.revisions import TRIES, Versioned, change, execute, nothing_written_yet
from capsize.cluster.systems.etcd.watch import EtcdWatch
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

DEFINITE_CODES = frozenset({3, 5, 6, 7, 9, 11, 12, 16})
"""gRPC codes that prove that a request had no effect: etcd rejected all of it.

After any other code the write may have happened, or may still happen:
UNAVAILABLE (14): the proposal may still commit, or the leader changed meanwhile.
DATA_LOSS (15): this member has an alarm, but the others apply the write.
RESOURCE_EXHAUSTED (8): "database space exceeded" comes from a member that could not apply a committed write. Only
`TOO_MANY_REQUESTS`, which has the same code, is definite.
"""
TOO_MANY_REQUESTS = "etcdserver: too many requests"
"""The answer of a member that is too slow in applying entries; it has not proposed the request."""

ALL_KEYS = {"key": base64.b64encode(b'"').decode(), "range_end": "AA=="}
"""The range of all keys of clients, which are JSON texts. etcd refuses a rewrite of a range that has an end."""
MAX_REWRITTEN_KEYS = 126
"""etcd allows 128 operations in a transaction; the deletion and the written key are two of them."""
MAX_REWRITTEN_BYTES = 1_000_000
"""Of keys and values in base64; etcd allows requests of 1.5 MB."""


class EtcdClient(Client):
    """One logical process, connected to one member.

    `cas`, `append` and `incr` are transactions that compare the value or the revision, and write. Reads are
    linearizable (ReadIndex), unless `reads` is "serializable": then they return the member's local data, which etcd
    documents as possibly stale. With "compared", a transaction confirms the local data; etcd promises that transactions
    are linearizable.

    Users read and write with plain requests and in transactions, which take different ways through etcd. So this client
    alternates between the two.
    """

    alternates = True
    """Whether every second request that is a linearizable read or a plain write becomes a transaction."""

    def __init__(
        self,
        node: Node,
        *,
        reads: str = "linearizable",
        refusals: bool = False,
        rewrites: bool = False,
        turns: Iterator[int] | None = None,
        value_kb: int = 0,
    ) -> None:
        """Connect to `node`. `turns` counts the requests, also those of earlier clients of the same process."""
        self.node = node
        self.serializable = reads == "serializable"
        self.compared = reads == "compared"
        self.refusals = refusals
        self.rewrites = rewrites
        self.value_bytes = value_kb << 10
        self.writes = itertools.count(1)
        self.turns = itertools.count() if turns is None else turns
        self.http = FastHttpClient(node.reach("client"))
        self.watch = EtcdWatch(node.reach("client"))

    def open(self) -> None:
        self.http.timeout_s = self.timeout_s
        self.http.open()

    def close(self) -> None:
        self.http.close()
        self.watch.close()

    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "read" | "get" if self.compared and not op.value:
                return self._confirmed(op.key)
            case "read" | "get":
                answer = self._read(op.key, at=op.value or 0)
                held = _versioned(answer)
                return Reply(held.value, self._meta(answer, held.revision))
            case "write" | "put":
                put = self._entry(op.key, op.value)
                number = next(self.writes)
                if self.refusals and number % 3 == 0:
                    return Reply(None, self._meta(self.refused(put)))
                if self.rewrites and number % 2 == 0:
                    return Reply(None, self._meta(self._rewritten(put)))
                return Reply(None, self._meta(self._put(put)))
            case "delete":
                answer = self._ask("/v3/kv/deleterange", {"key": _text(op.key)})
                return Reply(None, {**self._meta(answer), "deleted": int(answer.get("deleted", 0))})
            case "cas":
                return self._cas(op)
            case "append" | "incr":
                return change(self, op)
            case "txn":
                return execute(self, op)
            case "watch":
                assert isinstance(op.value, int)
                return self.watch.changes(op.value, self.timeout_s)
            case _:
                raise DefiniteError(f"the etcd client does not support the operation {op.f!r}")

    def _read(self, key: Value, *, at: Value) -> Any:
        """Read a key as `reads` demands: in a transaction that only reads if that is its turn."""
        if at or self.serializable or not self.alternates or next(self.turns) % 2 == 0:
            return self._range(key, serializable=self.serializable, at=at)
        answer = self._ask("/v3/kv/txn", {"success": [{"request_range": {"key": _text(key)}}]})
        return {**answer["responses"][0]["response_range"], "header": answer["header"]}

    def _put(self, put: Mapping[str, str]) -> Any:
        """Write a key; in a transaction if that is its turn."""
        if not self.alternates or next(self.turns) % 2 == 0:
            return self._ask("/v3/kv/put", put)
        return self._ask("/v3/kv/txn", {"success": [{"request_put": put}]})

    def refused(self, put: Mapping[str, str]) -> Any:
        """Write in a transaction that also reads a compacted revision: etcd must reject both parts."""
        with nothing_written_yet():
            revision = self._range(None, serializable=False)["header"]["revision"]
            with contextlib.suppress(DefiniteError):  # another client has compacted more
                self._ask("/v3/kv/compaction", {"revision": revision})
        old = {"request_range": {"key": put["key"], "revision": "1"}}
        return self._ask("/v3/kv/txn", {"success": [old, {"request_put": put}]})

    def _rewritten(self, put: Mapping[str, str]) -> Any:
        """Write by deleting all keys and writing them again, in one transaction that fails if any key changed.

        If they do not fit into one transaction, it takes the last keys that do.
        """
        for _ in range(TRIES):
            with nothing_written_yet():
                current = self._ask("/v3/kv/range", ALL_KEYS)
            rewritten, entries = _last_keys(current.get("kvs", []))
            values = {entry["key"]: entry["value"] for entry in entries} | {put["key"]: put["value"]}
            next_revision = str(int(current["header"]["revision"]) + 1)
            unchanged = {**rewritten, "target": "MOD", "result": "LESS", "mod_revision": next_revision}
            # The comparison of a range does not see a key that was deleted meanwhile, and it would be written again.
            exist = [
                {"key": entry["key"], "target": "VERSION", "result": "GREATER", "version": "0"} for entry in entries
            ]
            puts = [{"request_put": {"key": key, "value": value}} for key, value in values.items()]
            everything = [{"request_delete_range": rewritten}, *puts]
            answer = self._ask("/v3/kv/txn", {"compare": [unchanged, *exist], "success": everything})
            if answer.get("succeeded"):
                return answer
        raise DefiniteError(f"other clients changed a key first, {TRIES} times; nothing was written")

    def _confirmed(self, key: Value) -> Reply:
        """Read the member's local data, then confirm in a transaction that the key still has that revision."""
        for _ in range(TRIES):
            local = _versioned(self._range(key, serializable=True))
            answer = self._ask("/v3/kv/txn", {"compare": [_has_revision(key, local.revision)]})
            if answer.get("succeeded"):
                return Reply(local.value, self._meta(answer, local.revision))
        raise DefiniteError(f"the key changed {TRIES} times before its value could be confirmed")

    def latest(self, key: Value) -> Versioned:
        """Read linearizably, even with `--opt reads=serializable`."""
        return _versioned(self._range(key, serializable=False))

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the key still has this revision; return None if it does not."""
        return self.write_all_if({key: value}, {key: revision})

    def latest_of(self, keys: Sequence[Value]) -> tuple[Sequence[Versioned], Mapping[str, Value]]:
        """Read all keys at the same revision."""
        ranges = [{"request_range": {"key": _text(key), "serializable": self.serializable}} for key in keys]
        answer = self._ask("/v3/kv/txn", {"compare": [], "success": ranges, "failure": []})
        return [_versioned(response["response_range"]) for response in answer["responses"]], self._meta(answer)

    def write_all_if(self, changed: Mapping[Value, Value], held: Mapping[Value, int]) -> Mapping[str, Value] | None:
        """Write all `changed` keys if every key in `held` still has its revision; return None if not."""
        answer = self._put_if([_has_revision(key, revision) for key, revision in held.items()], changed)
        return self._meta(answer) if answer.get("succeeded") else None

    def _cas(self, op: Invocation) -> Reply:
        assert isinstance(op.value, tuple)
        old, new = op.value
        compare = {"key": _text(op.key), "target": "VALUE", "value": _text(old, self.value_bytes)}
        if old is None:
            compare = {"key": _text(op.key), "target": "CREATE", "create_revision": "0"}
        answer = self._put_if([compare], {op.key: new})
        return Reply(bool(answer.get("succeeded", False)), self._meta(answer))

    def _put_if(self, comparisons: Sequence[Mapping[str, str]], values: Mapping[Value, Value]) -> Any:
        puts = [{"request_put": self._entry(key, value)} for key, value in values.items()]
        return self._ask("/v3/kv/txn", {"compare": comparisons, "success": puts, "failure": []})

    def _entry(self, key: Value, value: Value) -> dict[str, str]:
        return {"key": _text(key), "value": _text(value, self.value_bytes)}

    def _range(self, key: Value, *, serializable: bool, at: Value = 0) -> Any:
        """Read a key, now or at an earlier revision `at`."""
        body = {"key": _text(key), "serializable": serializable}
        return self._ask("/v3/kv/range", {**body, "revision": str(at)} if at else body)

    def _ask(self, path: str, body: object) -> Any:
        self.http.timeout_s = self.timeout_s
        try:
            return self.http.post(path, body)
        except HttpStatusError as error:
            raise_if_definite(error)
            raise

    def _meta(self, answer: Any, revision: int | None = None) -> Mapping[str, Value]:
        header = answer["header"]
        return {
            "revision": int(header.get("revision", 0)) if revision is None else revision,
            "term": int(header.get("raft_term", 0)),
            "served_by": self.node.name,
        }


def raise_if_definite(error: HttpStatusError) -> None:
    """Raise DefiniteError if etcd's error proves that the request had no effect."""
    body = error.body if isinstance(error.body, dict) else {}
    message = body.get("message", error.body)
    if body.get("code") in DEFINITE_CODES or message == TOO_MANY_REQUESTS:
        raise DefiniteError(str(message)) from error


def _last_keys(entries: Sequence[Mapping[str, str]]) -> tuple[Mapping[str, str], Sequence[Mapping[str, str]]]:
    """Return the range and the entries of the last keys that one transaction can rewrite; `entries` are sorted."""
    sizes = itertools.accumulate(len(entry["key"]) + len(entry["value"]) for entry in reversed(entries))
    fitting = min(MAX_REWRITTEN_KEYS, max(1, sum(size <= MAX_REWRITTEN_BYTES for size in sizes)))
    if fitting >= len(entries):
        return ALL_KEYS, entries
    return {**ALL_KEYS, "key": entries[-fitting]["key"]}, entries[-fitting:]


def _has_revision(key: Value, revision: int) -> dict[str, str]:
    return {"key": _text(key), "target": "MOD", "mod_revision": str(revision)}


def _versioned(answer: Any) -> Versioned:
    if not answer.get("kvs"):
        return Versioned(None, 0)
    (entry,) = answer["kvs"]
    text = binascii.a2b_base64(entry.get("value", ""))
    value = int(text) if text.isdigit() else freeze(json.loads(text))
    return Versioned(value, int(entry["mod_revision"]))


def _text(value: Value, size: int = 0) -> str:
    """Return the JSON of a key or value in base64. Most are integers, for which `json` takes ten times as long.

    Spaces pad the JSON to `size` bytes.
    """
    text = str(value) if type(value) is int else json.dumps(value)
    return binascii.b2a_base64(text.encode().ljust(size), newline=False).decode()
