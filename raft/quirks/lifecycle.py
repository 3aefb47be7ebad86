"""Quirks of processes that have just started, or are about to stop."""

from __future__ import annotations

import asyncio
from typing import Any

from ..core import Core
from ..events import AdminRequest, Event
from ..runtime.config import Config
from ..runtime.frames import BadFrame, Frame, FrameProtocol
from ..runtime.node import ADMIN, Node, log
from ..server import LEADER
from . import quirk

CLIENT_REQUESTS = ADMIN | {"invoke", "status", "backup"}
QUIESCE = "quiesce"


@quirk(
    "start.waits_for_quorum",
    "after each start a node accepts connections, but answers nothing, not even 'status', until it has joined a quorum",
)
class WaitsForQuorum(Node):
    """After etcd 3.5 and CockroachDB (operational FAQs): a node that starts alone leaves its clients waiting."""

    def __init__(self, config: Config) -> None:
        super().__init__(config)
        self.has_joined = False
        self.unanswered: list[tuple[FrameProtocol, Frame, str]] = []

    def _on_frame(self, connection: FrameProtocol, frame: Frame, text: str) -> None:
        if not self.has_joined and str(frame.get("do")) in CLIENT_REQUESTS:
            self.unanswered.append((connection, frame, text))
        else:
            super()._on_frame(connection, frame, text)

    def _on_lost(self, connection: FrameProtocol) -> None:
        self.unanswered = [request for request in self.unanswered if request[0] is not connection]
        super()._on_lost(connection)

    def step(self, event: Event) -> None:
        super().step(event)
        if self.has_joined or self.core.leader is None or not self.core.own_term_committed():
            return
        self.has_joined = True
        log.info("%s has joined a quorum, and serves clients", self.config.node)
        requests, self.unanswered = self.unanswered, []
        for connection, frame, text in requests:
            try:
                self._on_frame(connection, frame, text)
            except BadFrame:
                connection.abort()


@quirk("start.listens_late", "after each start a node refuses all connections for 8 s")
class ListensLate(Node):
    """Like a server that loads its runtime and its data before it opens its port."""

    START_S = 8.0

    async def run(self) -> str | None:
        await asyncio.sleep(self.START_S)
        return await super().run()


class Retiring(Core):
    """A server that gives up its leadership for good when its process is about to stop."""

    is_retiring = False

    def on_admin_request(self, request: AdminRequest) -> None:
        if request.action != QUIESCE:
            super().on_admin_request(request)
            return
        self.is_retiring = True
        if self.role == LEADER:
            self.resign("the node shuts down")
        else:
            self.become_follower(self.leader)

    def may_campaign(self) -> bool:
        return not self.is_retiring and super().may_campaign()


@quirk(
    "stop.quiesces",
    "after SIGTERM a node steps down, and runs on for 15 s: it votes and serves requests, but refuses 'status'",
    also=(Retiring,),
    real_only="the simulator sends no signals",
)
class Quiesces(Node):
    """After MongoDB's quiesce period (manual, command `shutdown`). An error still stops the node at once."""

    QUIESCE_S = 15.0
    is_quiescing = False

    def _end(self, why: str | None) -> None:
        if why is not None:
            super()._end(why)
        elif not self.is_quiescing:
            self.is_quiescing = True
            log.info("%s shuts down in %.0f s", self.config.node, self.QUIESCE_S)
            asyncio.get_running_loop().call_later(self.QUIESCE_S, super()._end, None)
            self.step(AdminRequest("", QUIESCE, None))

    def status(self) -> dict[str, Any]:
        if self.is_quiescing:
            raise BadFrame("the node shuts down")
        return super().status()
