"""Quirks of servers that say little about themselves, or say it late."""

from __future__ import annotations

import asyncio
import time
import zlib
from typing import Any

from ..runtime.frames import BadFrame, Frame, FrameProtocol
from ..runtime.node import Node, log
from . import quirk

LATE_S = 2.0


@quirk(
    "logs.late",
    "a node logs a new role 2 s late, in the words of etcd's Raft library; its status is up to 2 s old",
    declares={"election_log": "node.log", "moments": ("became leader at term",)},
    without=("traces",),
)
class LateLogs(Node):
    published: dict[str, Any] | None = None
    published_s = 0.0

    def log_role(self, role: str, term: int) -> None:
        member = zlib.crc32(self.config.node.encode())
        asyncio.get_running_loop().call_later(LATE_S, log.info, "raft: %x became %s at term %d", member, role, term)

    def status(self) -> dict[str, Any]:
        status = super().status()
        if self.published is None or time.monotonic() - self.published_s >= LATE_S:
            self.published = {key: status[key] for key in ("role", "term", "vote", "leader")}
            self.published_s = time.monotonic()
        return status | self.published


@quirk("status.slow", "a node needs 0.5 s to answer 'status'", real_only="the simulator does not poll")
class SlowStatus(Node):
    """Like a status that comes from a command-line tool, which has to start first."""

    STATUS_S = 0.5

    def _on_frame(self, connection: FrameProtocol, frame: Frame, text: str) -> None:
        if frame.get("do") == "status":
            asyncio.get_running_loop().call_later(self.STATUS_S, self._answer_status, connection, frame, text)
        else:
            super()._on_frame(connection, frame, text)

    def _answer_status(self, connection: FrameProtocol, frame: Frame, text: str) -> None:
        try:
            super()._on_frame(connection, frame, text)
        except BadFrame:
            connection.abort()


@quirk(
    "status.none",
    "a node reports neither its role nor its term nor its members",
    without=("status", "traces"),
    real_only="the simulator does not poll",
)
class NoStatus(Node):
    def status(self) -> dict[str, Any]:
        raise BadFrame("unknown request 'status'")
