"""etcd's locks: each has a lease, which the client keeps alive while it holds the lock.

etcd's own clients lock in the same way. If the lease expires, etcd gives the lock to another client, but the first one
does not notice and believes that it still holds the lock. The workload `lock` checks whether two clients believe so at
the same time. A token is the revision that created the lock's key: a later holder has a larger token, so the protected
resource can reject the earlier one.

Some clients keep the lock for longer than its lease before they answer `acquire`. They answer only if the lease cannot
have expired: it lasts for at least its time after the last renewal was sent. Otherwise the outcome is unknown. So an
answer whose token another holder has already overtaken proves that the lease expired too early.

Half of these clients wait for the lock for longer than a lease lives, and do not renew it meanwhile, like a client that
hangs. etcd must then refuse them the lock. If it grants the lock, `meta["ended"]` is True.
"""

import contextlib
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NoReturn

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpClient, HttpStatusError, post_json
from capsize.cluster.protocols.revisions import nothing_written_yet
from capsize.cluster.systems.etcd.gateway import encode
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value

NOT_FOUND = 404
"""The HTTP status of etcd's answer about a lease that has ended."""
WAIT_SHARE = 0.6
"""The part of the client's timeout that it waits for a lock that another client holds."""
WAIT_LEASES = 2.5
"""How many leases a client waits for a lock if it lets its lease end meanwhile."""
LONGEST_S = 10.0
"""The longest time that a client keeps a lock before it answers."""
SPARE = 0.5
"""The part of a lease that must be left when such a client answers, so that it can still release the lock in time."""


@dataclass(slots=True)
class Lock:
    """A granted lock: its key in etcd, its lease, and the event that ends the keep-alive."""

    key: str
    lease: str
    released: threading.Event
    sure_until_s: float
    """Until this time of `Node.monotonic` the lease cannot expire."""
    lost_early: bool = False
    """Whether the lock's key disappeared before that time, which etcd promises not to do."""


class EtcdLockClient(Client):
    """Does `acquire`, `release` and `read` (the holder's token); passes other operations to `map_client`."""

    def __init__(self, node: Node, map_client: Client, *, ttl_s: int) -> None:
        self.node = node
        self.map_client = map_client
        self.ttl_s = ttl_s
        self.http = HttpClient(node.reach("client"))
        self.held: dict[Value, Lock] = {}
        self.keeps_s = LONGEST_S + WAIT_LEASES * ttl_s

    def open(self) -> None:
        self.map_client.timeout_s = self.http.timeout_s = self.timeout_s
        self.map_client.open()
        self.http.open()

    def close(self) -> None:
        """Disconnect, and end the keep-alives of held locks."""
        for lock in self.held.values():
            lock.released.set()
        self.http.close()
        self.map_client.close()

    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "acquire":
                return self._acquire(op.key, min(LONGEST_S, float(op.value or 0)))  # type: ignore[arg-type]
            case "release":
                return self._release(op.key)
            case "read":
                return self._holder(op.key)
            case _:
                return self.map_client.invoke(op)

    def _acquire(self, key: Value, keep_s: float) -> Reply:
        sure_until_s = self.node.monotonic() + self.ttl_s
        lease = self._lease()
        patient = round(10 * keep_s) % 2 == 1
        self.http.timeout_s = WAIT_LEASES * self.ttl_s if patient else self.timeout_s * WAIT_SHARE
        try:
            answer = self.http.post("/v3/lock/lock", {"name": encode(f"lock-{key}"), "lease": lease})
            owner = str(answer["key"])
            self.http.timeout_s = self.timeout_s
            granted = self.http.post("/v3/kv/range", {"key": owner, "revision": answer["header"]["revision"]})
        except Exception as error:  # any error: without its lease the lock is not held
            self._give_up(lease, error)
        ended = not granted.get("kvs")  # then the client believes that it holds the lock
        token: Value = None if ended else int(granted["kvs"][0]["create_revision"])
        lock = Lock(owner, lease, threading.Event(), sure_until_s)
        self.held[key] = lock
        name = f"keep-alive {self.node.name}"
        threading.Thread(target=self._keep_alive, args=(lock,), name=name, daemon=True).start()
        if keep_s and not ended:
            self._keep(lock, keep_s)
        meta = {**_meta(answer, self.node), "lease": lease, "ttl_s": self.ttl_s}
        return Reply(token, {**meta, "ended": True} if ended else meta)

    def _keep(self, lock: Lock, seconds: float) -> None:
        """Keep the lock for so long. Raises TimeoutError if its lease may have expired, or soon will."""
        lock.released.wait(seconds)
        if not lock.lost_early and self.node.monotonic() > lock.sure_until_s - SPARE * self.ttl_s:
            raise TimeoutError("the lease was not renewed in time, so the lock may be lost")

    def _lease(self) -> str:
        """Return the id of a new lease; raises DefiniteError on any error, because no lock uses the lease yet."""
        self.http.timeout_s = self.timeout_s
        with nothing_written_yet("could not get a lease"):
            return str(self.http.post("/v3/lease/grant", {"TTL": self.ttl_s})["ID"])

    def _give_up(self, lease: str, error: Exception) -> NoReturn:
        """Revoke the lease after an error: if it is gone then, the lock is certainly not held; else it is unknown."""
        try:
            post_json(self.node.reach("client"), "/v3/lease/revoke", {"ID": lease}, timeout_s=self.timeout_s / 2)
        except Exception as worse:
            if not isinstance(worse, HttpStatusError) or worse.status != NOT_FOUND:
                raise error from worse
        raise DefiniteError(f"the lock was not granted, and its lease is revoked: {error}") from error

    def _keep_alive(self, lock: Lock) -> None:
        left_s = lock.sure_until_s - self.node.monotonic()
        wait_s = max(0.0, min(self.ttl_s / 3, left_s - self.ttl_s / 2))
        while not lock.released.wait(wait_s):
            with contextlib.suppress(Exception):  # then the lease expires, which is what the workload tests
                self._renew(lock)
            wait_s = self.ttl_s / 3

    def _renew(self, lock: Lock) -> None:
        """Renew the lease of a lock; if etcd does not know the lease, look whether the lock is lost too early."""
        sent_s, address = self.node.monotonic(), self.node.reach("client")
        answer = post_json(address, "/v3/lease/keepalive", {"ID": lock.lease}, timeout_s=self.ttl_s / 3)
        if int(answer.get("result", {}).get("TTL", 0)) > 0:
            lock.sure_until_s = sent_s + self.ttl_s
            return
        kept = post_json(address, "/v3/kv/range", {"key": lock.key}, timeout_s=self.ttl_s / 3)
        released = lock.released.is_set()
        lock.lost_early |= not kept.get("kvs") and not released and self.node.monotonic() < lock.sure_until_s

    def _release(self, key: Value) -> Reply:
        lock = self.held.pop(key, None)
        if lock is None:
            raise DefiniteError("this client does not hold the lock")
        lock.released.set()
        self.http.timeout_s = self.timeout_s
        try:
            answer = self.http.post("/v3/lock/unlock", {"key": lock.key})
        except DefiniteError as error:
            # Not unlocked, but its lease is no longer kept alive: it will be unlocked when the lease expires.
            raise TimeoutError(f"the lock is released when its lease expires: {error}") from error
        with contextlib.suppress(Exception):  # the lock is released; an unrevoked lease expires by itself
            post_json(self.node.reach("client"), "/v3/lease/revoke", {"ID": lock.lease}, timeout_s=self.timeout_s / 2)
        return Reply(None, _meta(answer, self.node))

    def _holder(self, key: Value) -> Reply:
        """Return the token of the lock's holder: the client with the oldest key below the lock's name."""
        body = {
            "key": encode(f"lock-{key}/"),
            "range_end": encode(f"lock-{key}0"),  # "0" follows "/"
            "sort_target": "CREATE",
            "sort_order": "ASCEND",
            "limit": "1",
        }
        self.http.timeout_s = self.timeout_s
        answer = self.http.post("/v3/kv/range", body)
        token = int(answer["kvs"][0]["create_revision"]) if answer.get("kvs") else None
        return Reply(token, _meta(answer, self.node))


def _meta(answer: Any, node: Node) -> Mapping[str, Value]:
    header = answer.get("header", {})
    return {"revision": int(header.get("revision", 0)), "term": int(header.get("raft_term", 0)), "served_by": node.name}
