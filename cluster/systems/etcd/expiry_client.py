"""The client of the workload `etcd-expiry`."""

from collections.abc import Callable
from typing import Any

from capsize.cluster.node import Node
from capsize.cluster.systems.etcd.gateway import Gateway, encode
from capsize.cluster.systems.etcd.spec_clients import LeasesClient
from capsize.cluster.systems.etcd.watch import EtcdWatch
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

WAIT_S = 0.02
"""How long a watch waits for a change. One client watches many objects in turn."""
MAX_STREAMS = 32


class FirstRevisions:
    """For each object, a revision before its first change. etcd may have compacted earlier ones."""

    def __init__(self) -> None:
        self.newest = 0
        self.compacted = 0
        """The earliest revision that a watch can still begin with, as far as any client knows."""
        self._by_key: dict[Value, int] = {}

    def of(self, key: Value) -> int:
        """Return the revision from which to watch. Call it before each request about the object."""
        return self._by_key.setdefault(key, self.newest + 1)


class ExpiryClient(LeasesClient):
    """Keeps a stream open for each of the objects that it has watched last."""

    def __init__(self, node: Node, gateway: Gateway, opened: Callable[[], None], revisions: FirstRevisions) -> None:
        super().__init__(node, gateway, opened)
        self._revisions = revisions
        self._watches: dict[Value, tuple[EtcdWatch, int]] = {}
        """By object, its stream, and the revision after the last change that it has shown."""

    def invoke(self, op: Invocation) -> Reply:
        first = self._revisions.of(op.key)
        if op.f != "watch":
            return super().invoke(op)
        assert isinstance(op.value, int)
        self._prefix = f"{op.key}/"
        return Reply(freeze(self._watch(op.key, max(first, op.value))), {"served_by": self._node.name})

    def close(self) -> None:
        for watch, _ in self._watches.values():
            watch.close()

    def put(self, key: str, value: str, lease: int = 0) -> dict[str, int]:
        answer = self._post("kv/put", **self._range(key), value=encode(value), lease=str(lease))
        revision = int(answer["header"]["revision"])
        self._revisions.newest = max(self._revisions.newest, revision)
        return {"revision": revision}

    def keep_alive(self, lease: int) -> int:
        answer = self._post("lease/keepalive", ID=str(lease))
        if "result" not in answer:  # a stream reports its error in the body
            raise RuntimeError(f"the renewal ended with {answer}")
        return int(answer["result"].get("TTL", 0))

    def _watch(self, key: Value, start: int) -> list[tuple[int, dict[str, Value]]]:
        watch, following = self._watches.pop(key) if key in self._watches else (self._new_watch(), 0)
        self._watches[key] = watch, following
        if len(self._watches) > MAX_STREAMS:
            self._watches.pop(next(iter(self._watches)))[0].close()
        asked = watch.next if start == following else start
        if asked < self._revisions.compacted and not watch.continues_at(asked):
            raise DefiniteError(f"etcd has compacted revision {asked}")
        reply = watch.changes(asked, self.timeout_s)
        if isinstance(first := reply.meta["from"], int) and first != asked:
            self._revisions.compacted = max(self._revisions.compacted, first)
            raise DefiniteError(f"etcd has compacted revision {asked}")
        shown: Any = reply.result
        self._watches[key] = watch, max([start, *(revision + 1 for revision, _ in shown)])
        return [
            (revision, {name.removeprefix(self._prefix): value for name, value in changes})
            for revision, changes in shown
        ]

    def _new_watch(self) -> EtcdWatch:
        return EtcdWatch(self._node.reach("client"), self._range("*"), WAIT_S)
