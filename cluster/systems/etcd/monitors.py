"""Monitors that run through one node for the whole run, whatever the clients do: a lease, and a watch of all keys.

Locks, elections and caches rest on them. The monitors only observe when a lease ends and where a watch jumps;
`checker/cluster/observations.py` decides whether that was allowed.
"""

import base64
import itertools
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from http.client import HTTPException
from typing import Any

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError, post_json
from capsize.cluster.systems.etcd.watch import KEPT, EtcdWatch
from capsize.errors import DefiniteError, in_words

TTL_S = 2
"""What is asked for. It is well above an election timeout: a leader that is cut off must step down before it would end
its leases, because etcd sends such requests to the next leader later."""
RENEWALS_PER_TTL = 4
"""Renewals in the time of a lease."""
IDLE_TIMEOUT_S = 3.0
"""A monitor stops if it is not polled for this long: the run is over."""
MAX_OBSERVATIONS = 64
"""How many observations a monitor keeps. The run records them several times a second."""
ARRIVED_S = 0.0003
"""The watch takes the changes that have arrived, and does not wake up for each further one."""
NO_SERVICE = (OSError, HTTPException, HttpStatusError, DefiniteError)
"""The errors of a node that a fault keeps from serving."""


class Monitor(ABC):
    """Runs in a thread of its own for as long as `poll` is called every few seconds."""

    check: str
    """What it checks, in words that follow "not checked:"."""
    pause_s: float = 0.05

    def __init__(self, node: Node) -> None:
        self.node = node
        self.observations: tuple[Mapping[str, Any], ...] = ()
        self._numbers = itertools.count(1)
        self.has_checked = False
        self.error: Exception | None = None
        """Why the last step failed, if it did."""
        self._polled_s = 0.0
        self._thread: threading.Thread | None = None
        self._starting = threading.Lock()
        """Several threads poll. A second thread of the monitor would share its stream, and see changes out of order."""

    def poll(self) -> tuple[Mapping[str, Any], ...]:
        """Return the latest observations, and keep running. Polling does not use them up: faults read statuses, too."""
        self._polled_s = time.monotonic()
        with self._starting:
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._run, name=f"monitor {self.node.name}", daemon=True)
                self._thread.start()
        return self.observations

    def stop(self) -> None:
        """End after the current step."""
        self._polled_s = -IDLE_TIMEOUT_S

    def observe(self, kind: str, **values: Any) -> None:
        """Add an observation. Its number distinguishes it from an equal earlier one."""
        observation = {"kind": kind, "number": next(self._numbers), **values}
        self.observations = (*self.observations, observation)[-MAX_OBSERVATIONS:]

    def _run(self) -> None:
        while time.monotonic() - self._polled_s < IDLE_TIMEOUT_S:
            self.step()
            time.sleep(self.pause_s)
        self.end()

    def step(self) -> None:
        """Take the next step; never raises."""
        try:
            self.advance()
        except Exception as error:  # faults may keep the node from answering; then nothing is sure
            self.error = error
        else:
            self.error = None

    @abstractmethod
    def advance(self) -> None:
        """Take the next step; may raise anything."""

    @abstractmethod
    def end(self) -> None:
        """Give up, so that the next step begins anew."""


class LeaseMonitor(Monitor):
    """A lease with a key, renewed in time. Observes when both are gone."""

    check = "that leases last"

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._key = base64.b64encode(KEPT + node.name.encode()).decode()
        self._lease = ""
        self._ttl_s = float(TTL_S)
        self._renewed_s = 0.0
        """When the last request was sent that etcd confirmed."""

    def advance(self) -> None:
        self.pause_s = self._ttl_s / RENEWALS_PER_TTL
        if self._lease:
            self._renew()
        else:
            self._grant()

    def end(self) -> None:
        self._lease = ""

    def _grant(self) -> None:
        sent_s = self.node.monotonic()
        answer = self._ask("lease/grant", {"TTL": TTL_S})
        self._ttl_s = float(answer["TTL"])
        self._ask("kv/put", {"key": self._key, "lease": answer["ID"]})
        self._lease, self._renewed_s = str(answer["ID"]), sent_s

    def _renew(self) -> None:
        sent_s = self.node.monotonic()
        answer = self._ask("lease/keepalive", {"ID": self._lease})
        self.has_checked = self.has_checked or "result" in answer
        if int(answer.get("result", {}).get("TTL", 0)) > 0:
            self._renewed_s = sent_s
            return
        lease, self._lease = self._lease, ""
        if not self._ask("kv/range", {"key": self._key}).get("kvs"):
            after_s = self.node.monotonic() - self._renewed_s
            self.observe("lease-ended", lease=f"{int(lease):x}", ttl_s=self._ttl_s, after_s=round(after_s, 6))

    def _ask(self, path: str, body: dict[str, Any]) -> Any:
        return post_json(self.node.reach("client"), f"/v3/{path}", body, timeout_s=self._ttl_s)


class WatchMonitor(Monitor):
    """A watch that continues after the last revision that it showed. Observes each revision that is not the next."""

    check = "that watches repeat no change"
    pause_s = 0.1

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._watch = EtcdWatch(node.reach("client"))
        self._last = 0

    def advance(self) -> None:
        try:
            reply = self._watch.changes(max(1, self._watch.next), 1.0, more_s=ARRIVED_S)
        except BaseException:
            self._watch.close()
            raise
        changes: Any = reply.result
        for revision, _ in changes:
            if self._last and revision != self._last + 1:
                self.observe("watch-jumped", previous=self._last, revision=revision)
            self._last, self.has_checked = revision, True

    def end(self) -> None:
        self._watch.close()


def list_unchecked(monitors: Iterable[Monitor]) -> dict[str, str]:
    """Return the checks that worked through no node, or that are stuck at an answer: check -> why."""
    by_check: dict[str, list[Monitor]] = {}
    for monitor in monitors:
        by_check.setdefault(monitor.check, []).append(monitor)
    reasons: dict[str, str] = {}
    for check, alike in by_check.items():
        errors = [(monitor.node.name, monitor.error) for monitor in alike if monitor.error is not None]
        stuck = [(name, error) for name, error in errors if not isinstance(error, NO_SERVICE)]
        if stuck:
            name, error = stuck[0]
            reasons[check] = f"capsize could not read an answer of {name} ({in_words(error)})"
        elif not any(monitor.has_checked for monitor in alike):
            reasons[check] = "no node served it" + "".join(f" ({in_words(error)})" for _, error in errors[:1])
    return reasons
