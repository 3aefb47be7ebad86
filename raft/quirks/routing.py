"""Quirks of the way that a request takes through the cluster."""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from ..core import Core
from ..events import ClientRequest, Effects, Event
from ..log import COMMAND, Entry, json_text
from ..messages import ForwardReply
from ..server import MS
from ..state_machine import READS, Result
from . import quirk


@quirk("requests.held", "a node without a leader holds a request for up to 7 s, and then passes it on", slowdown=3)
class HeldRequests(Core):
    """After Consul's `rpc_hold_timeout`. A write may take effect after its client has stopped waiting."""

    HOLD_NS = 7_000 * MS

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.on_hold: deque[tuple[int, Callable[[], None]]] = deque()
        """The deadline of each request and the call that submits it, oldest first."""

    def submit(self, rid: str, kind: str, client: str, seq: int, data: str) -> None:
        self.hold(partial(super().submit, rid, kind, client, seq, data))

    def submit_read(self, rid: str, key: Any) -> None:
        self.hold(partial(super().submit_read, rid, key))

    def hold(self, submit: Callable[[], None]) -> None:
        if self.leader is None:
            self.on_hold.append((self.now_ns + self.HOLD_NS, submit))
        else:
            submit()

    @property
    def deadline_ns(self) -> int:
        deadline = super().deadline_ns
        return min(deadline, self.on_hold[0][0]) if self.on_hold else deadline

    def step(self, event: Event, now_ns: int) -> Effects:
        effects = super().step(event, now_ns)
        while effects.stop is None and self.on_hold and (self.leader is not None or self.on_hold[0][0] <= self.now_ns):
            _, submit = self.on_hold.popleft()
            submit()  # without a leader, this refuses the request
        return effects


@quirk("reads.through_log", "a read is a log entry: it is replicated, committed and applied like a write")
class LoggedReads(Core):
    """After rqlite's read consistency level "strong". A read changes no state, so it needs no session."""

    PREFIX = '["get",'

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.logged_reads: dict[str, ForwardReply | None] = {}
        """By rid: the open reads of own clients, with the leader's reply once it has arrived."""

    def on_client_request(self, request: ClientRequest) -> None:
        if request.f not in READS:
            super().on_client_request(request)
            return
        if self.tracer is not None:
            self.tracer.submitted(*request)
        self.logged_reads[request.rid] = None
        self.submit(request.rid, COMMAND, request.client, request.seq, json_text(["get", request.key, None]))

    def execute(self, entry: Entry) -> Result:
        if entry.kind == COMMAND and entry.data.startswith(self.PREFIX):
            return Result("ok", self.machine.read(json.loads(entry.data)[1]))
        return super().execute(entry)

    def on_forward_reply(self, message: ForwardReply) -> None:
        """Answer a read only after this node has applied it, too: `RaftClient.backup` relies on that."""
        if message.rid in self.logged_reads and message.outcome == "ok" and message.log_index > self.applied_index:
            self.logged_reads[message.rid] = message
        else:
            super().on_forward_reply(message)

    def applied_advanced(self) -> None:
        super().applied_advanced()
        for message in list(self.logged_reads.values()):
            if message is not None:
                self.on_forward_reply(message)

    def reply(
        self, rid: str, outcome: str, result: Any, error: str, log_index: int, *, term: int | None = None
    ) -> None:
        self.logged_reads.pop(rid, None)
        super().reply(rid, outcome, result, error, log_index, term=term)
