"""The client that sends the requests of a probe. Every change of a tested object gets into the history here."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any, NamedTuple

from capsize.cluster.client import BoundedClient, Client
from capsize.cluster.cluster import READY_PROCESS
from capsize.errors import DefiniteError
from capsize.history.clock import Clock
from capsize.history.operation import Invocation
from capsize.run.clients.pool import ClientPool
from capsize.run.clients.worker import MakeClient, Worker
from capsize.run.liveness.probe_choice import ProbeRequest, Record
from capsize.run.machine_watch import note_error

REPEATED = "repeated"
"""The line of a change that no checker sees."""


class Sent(NamedTuple):
    """How the request of a probe ended."""

    asked_ns: int | None
    """None if its client did not open."""
    error: BaseException | None


class ProbeClient:
    """A new client of one node; it connects for its first request. `record` writes a line into the history."""

    def __init__(
        self,
        node: str,
        timeout_s: float,
        *,
        make: MakeClient,
        number: int,
        pool: ClientPool | None,
        clock: Clock,
        record: Callable[[str, dict[str, Any]], object],
    ) -> None:
        self._node, self._timeout_s, self._make, self._number = node, timeout_s, make, number
        self._pool, self._clock, self._record = pool, clock, record
        self._client: Client | None = None
        self._worker: Worker | None = None

    def send(self, request: ProbeRequest) -> Sent | None:
        """Send a request; return None if the history takes no more operations of probes."""
        if request.record is Record.OPERATION:
            return self._send_as_operation(request.op)
        asked_ns = None
        try:
            if self._client is None:
                self._client = BoundedClient(self._make(self._node, READY_PROCESS + self._number), self._timeout_s)
                self._client.open()
            client, asked_ns = self._client, self._clock.now_ns()
            for preparation in request.preparations:
                with contextlib.suppress(DefiniteError):
                    self._invoke(client, preparation, request.record)
            self._invoke(client, request.op, request.record)
        except Exception as error:  # a client may raise anything
            note_error(error)
            return Sent(asked_ns, error)
        return Sent(asked_ns, None)

    def _invoke(self, client: Client, op: Invocation, record: Record) -> None:
        if record is Record.LINE:
            self._record(REPEATED, {"node": self._node, "request": {"f": op.f, "key": op.key, "value": op.value}})
        client.invoke(op)

    def _send_as_operation(self, op: Invocation) -> Sent | None:
        if self._pool is None:
            return None
        worker = self._worker = self._worker or self._pool.new_probe_client(self._node, self._timeout_s, self._make)
        call_ns = self._clock.now_ns()
        if not self._pool.perform_probe(worker, op):
            return None
        return Sent(call_ns + worker.open_ns if worker.was_sent else None, worker.raised)

    def close(self) -> None:
        """Disconnect. Safe from any thread."""
        for each in (self._client, self._worker):
            if each is not None:
                each.close()
