"""The change and the query with which capsize tries a cluster outside the load. The workload chooses both."""

import copy
import logging
import time
from collections.abc import Iterator
from typing import ClassVar, Protocol

from capsize.cluster.client import Client
from capsize.cluster.system import System
from capsize.history.operation import Invocation, Value

log = logging.getLogger(__name__)

READY_KEY = "capsize-ready"
"""The spare object that probes change; no load uses it."""
REFUSED_QUERY_S = 3.0
"""How long a start waits for a query that a healthy server may refuse, too: its object does not exist yet."""


class ProbedWorkload(Protocol):
    """The part of a `Workload` that probes need."""

    answers_refusals: ClassVar[bool]

    def probe_change(self, key: str, number: int) -> Invocation | None: ...

    def recorded_change(self) -> Invocation | None: ...

    def probe_query(self, key: Value) -> Invocation | None: ...

    def requests(self, thread: int) -> Iterator[Invocation]: ...


class ProbeRequests:
    """Without a `workload`, the requests are those of a register. No history records them."""

    def __init__(self, system: System, workload: ProbedWorkload | None = None) -> None:
        self._system, self._workload = system, workload
        self.answers_refusals = workload is not None and workload.answers_refusals
        """Whether a healthy server answers every request of the workload with `ok`."""
        self.first_key: Value = None
        """The object that the first successful `check_ready` has changed."""
        self._first_refused_at: float | None = None

    def change(self, number: int, key: str = READY_KEY) -> Invocation | None:
        """Return a change of the spare object `key`; None if the load could notice every change."""
        workload = self._workload
        op = Invocation("write", key, number) if workload is None else workload.probe_change(key, number)
        return self._unless_lacking(op)

    def query(self, key: str = READY_KEY) -> Invocation | None:
        """Return a query of the object that `change` changes, or else of the load's first object; None if none."""
        if self._workload is None:
            return self._unless_lacking(Invocation("read", key))
        example = self.change(1, key) or self._workload.recorded_change() or _first_request(self._workload)
        return None if example is None else self._unless_lacking(self._workload.probe_query(example.key))

    def check_ready(self, client: Client) -> None:
        """Send the change, or else the query, through an open client; raises its error if the node is not ready."""
        if change := self.change(1):
            client.invoke(change)
            if self.first_key is None:
                self.first_key = change.key
        elif query := self.query():
            self._try_query(client, query)

    def _try_query(self, client: Client, query: Invocation) -> None:
        try:
            client.invoke(query)
        except Exception as error:  # a client may raise anything
            if self.answers_refusals:
                raise
            self._first_refused_at = self._first_refused_at or time.monotonic()
            if time.monotonic() < self._first_refused_at + REFUSED_QUERY_S:
                raise RuntimeError(f"{query.f} failed: {error}") from error  # an AdapterError would end the start

    def _unless_lacking(self, op: Invocation | None) -> Invocation | None:
        """`lacks` describes the system's map, so it says nothing about a workload's own `put` or `delete`."""
        return None if op is None or (op.f in ("read", "write") and op.f in self._system.lacks) else op


def _first_request(workload: ProbedWorkload) -> Invocation | None:
    try:
        return next(copy.deepcopy(workload).requests(0))  # a copy, so that the load still begins with this request
    except Exception:  # the user's workload may raise anything; the load reports that
        log.debug("the workload gave no first request", exc_info=True)
        return None
