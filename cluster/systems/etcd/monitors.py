"""What is kept open through each node for the whole run, whatever the clients do: a lease, and a watch of all keys.

Locks, elections and caches rest on them. A lease lasts for at least its time after the last renewal was sent that etcd
confirmed. A watch shows each revision once, in order.
"""

from __future__ import annotations

import base64
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable
from http.client import HTTPException
from typing import Any

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError, post_json
from capsize.cluster.systems.etcd.watch import KEPT, EtcdWatch
from capsize.errors import DefiniteError, in_words

TTL_S = 2
"""What is asked for. It is well above an election timeout: a leader that is cut off must step down before it would end
its leases, because etcd sends such requests to the next leader later."""
RENEWALS = 4
"""Renewals in the time of a lease."""
ASKED_WITHIN_S = 3.0
"""Everything is given up when nobody has asked for so long: the run is over."""
ARRIVED_S = 0.0003
"""The watch takes the changes that have arrived, and does not wake up for each further one."""
NO_SERVICE = (OSError, HTTPException, HttpStatusError, DefiniteError)
"""The errors of a node that a fault keeps from serving."""


class Kept(ABC):
    """Call `look` often: it returns what etcd did wrong since the last call, as `name: sentence`, or ""."""

    check: str
    """What it checks, in words that follow "not checked:"."""
    pause_s: float = 0.05

    def __init__(self, node: Node) -> None:
        self.node = node
        self.wrong: list[str] = []
        self.has_checked = False
        self.error: Exception | None = None
        """Why the last step failed, if it did."""
        self._asked_s = 0.0
        self._thread: threading.Thread | None = None

    def look(self) -> str:
        """Return what etcd did wrong, and go on for some more seconds."""
        self._asked_s = time.monotonic()
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._keep, name=f"kept {self.node.name}", daemon=True)
            self._thread.start()
        return self.wrong.pop(0) if self.wrong else ""

    def _keep(self) -> None:
        while time.monotonic() - self._asked_s < ASKED_WITHIN_S:
            self.step()
            time.sleep(self.pause_s)
        self.end()

    def step(self) -> None:
        """Take the next step; never raises."""
        try:
            self.go_on()
        except Exception as error:  # faults may keep the node from answering; then nothing is sure
            self.error = error
        else:
            self.error = None

    @abstractmethod
    def go_on(self) -> None:
        """Take the next step; may raise anything."""

    @abstractmethod
    def end(self) -> None:
        """Give up, so that the next step begins anew."""


class KeptLease(Kept):
    """A lease that is renewed in time. It must not end, nor may the key that belongs to it."""

    check = "that leases last"

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._key = base64.b64encode(KEPT + node.name.encode()).decode()
        self._lease = ""
        self._ttl_s = float(TTL_S)
        self._sure_until_s = 0.0

    def go_on(self) -> None:
        self.pause_s = self._ttl_s / RENEWALS
        self._renew() if self._lease else self._grant()

    def end(self) -> None:
        self._lease = ""

    def _grant(self) -> None:
        sent_s = time.monotonic()
        answer = self._ask("lease/grant", {"TTL": TTL_S})
        self._ttl_s = float(answer["TTL"])
        self._ask("kv/put", {"key": self._key, "lease": answer["ID"]})
        self._lease, self._sure_until_s = str(answer["ID"]), sent_s + self._ttl_s

    def _renew(self) -> None:
        sent_s = time.monotonic()
        answer = self._ask("lease/keepalive", {"ID": self._lease})
        self.has_checked = self.has_checked or "result" in answer
        if int(answer.get("result", {}).get("TTL", 0)) > 0:
            self._sure_until_s = sent_s + self._ttl_s
            return
        lease, self._lease = self._lease, ""
        kept = self._ask("kv/range", {"key": self._key}).get("kvs")
        left_s = self._sure_until_s - time.monotonic()
        if not kept and left_s > 0:
            self.wrong.append(
                f"lease-ended-early: etcd ended the lease {int(lease):x} {left_s:.2f} s too early. It lasts for "
                f"{self._ttl_s:g} s, and {self.node.name} had confirmed a renewal {self._ttl_s - left_s:.2f} s before."
            )

    def _ask(self, path: str, body: dict[str, Any]) -> Any:
        return post_json(self.node.reach("client"), f"/v3/{path}", body, timeout_s=self._ttl_s)


class KeptWatch(Kept):
    """A watch that continues after the last revision that it showed."""

    check = "that watches repeat no change"
    pause_s = 0.1

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._watch = EtcdWatch(node.reach("client"))
        self._last = 0

    def go_on(self) -> None:
        try:
            reply = self._watch.changes(max(1, self._watch.next), 1.0, more_s=ARRIVED_S)
        except BaseException:
            self._watch.close()
            raise
        changes: Any = reply.result
        for revision, _ in changes:
            if revision <= self._last:
                self.wrong.append(
                    f"duplicate-event: A watch through {self.node.name} showed revision {revision:,} again after "
                    f"revision {self._last:,}."
                )
                return
            self._last, self.has_checked = revision, True

    def end(self) -> None:
        self._watch.close()


def unchecked(kept: Iterable[Kept]) -> dict[str, str]:
    """Return the checks that worked through no node, or that are stuck at an answer: check -> why."""
    by_check: dict[str, list[Kept]] = {}
    for each in kept:
        by_check.setdefault(each.check, []).append(each)
    reasons: dict[str, str] = {}
    for check, alike in by_check.items():
        errors = [(each.node.name, each.error) for each in alike if each.error is not None]
        stuck = [(name, error) for name, error in errors if not isinstance(error, NO_SERVICE)]
        if stuck:
            name, error = stuck[0]
            reasons[check] = f"capsize could not read an answer of {name} ({in_words(error)})"
        elif not any(each.has_checked for each in alike):
            reasons[check] = "no node served it" + "".join(f" ({in_words(error)})" for _, error in errors[:1])
    return reasons
