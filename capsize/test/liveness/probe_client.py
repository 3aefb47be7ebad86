"""How the request of a probe is sent, and how it gets into the history."""

from collections.abc import Callable
from typing import Any

from capsize.history.operation import Invocation
from capsize.test.clients.answer import Answer
from capsize.test.clients.pool import ClientPool
from capsize.test.clients.worker import MakeClient, Worker
from capsize.test.liveness.probe_choice import ProbeRequest, Record

REPEATED = "repeated"
"""The line of a change that no checker sees."""


class ProbeClient:
    """A new client of one node. `record` writes a line into the history.

    The `unrecorded` worker sends all but the operations of the history. Those need a process of the `pool`.
    """

    def __init__(
        self,
        unrecorded: Worker,
        *,
        make: MakeClient,
        pool: ClientPool | None,
        record: Callable[[str, dict[str, Any]], object],
    ) -> None:
        self._unrecorded, self._make, self._pool, self._record = unrecorded, make, pool, record
        self._recorded: Worker | None = None

    def send(self, request: ProbeRequest) -> Answer | None:
        """Send a request; return None if the history takes no more operations of probes."""
        if request.record is Record.OPERATION:
            return self._send_as_operation(request.op)
        for preparation in request.preparations:
            sent = self._send_unrecorded(preparation, request.record)
            if sent.asked_ns is None or not (sent.outcome == "ok" or sent.is_definite):
                return sent
        return self._send_unrecorded(request.op, request.record)

    def _send_unrecorded(self, op: Invocation, record: Record) -> Answer:
        if record is Record.LINE:
            request = {"f": op.f, "key": op.key, "value": op.value}
            self._record(REPEATED, {"node": self._unrecorded.node, "request": request})
        return self._unrecorded.send(op)

    def _send_as_operation(self, op: Invocation) -> Answer | None:
        if self._pool is None:
            return None
        if self._recorded is None:
            self._recorded = self._pool.new_worker(self._unrecorded.node, self._unrecorded.timeout_s, self._make)
        return self._pool.send_probe(self._recorded, op)

    def close(self) -> None:
        """Disconnect, also while a request waits. Safe from any thread."""
        self._unrecorded.retire()
        self._unrecorded.close()
        if self._recorded is not None:
            self._recorded.close()
