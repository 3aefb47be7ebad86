"""The quirk of a server that works in rounds."""

from __future__ import annotations

import asyncio

from ..runtime.config import Config
from ..runtime.frames import Frame, FrameProtocol
from ..runtime.node import Node
from . import quirk

ROUND_S = 0.005


@quirk(
    "messages.batched",
    "a node collects messages for 5 ms, and handles all before it writes or replies; it cannot transfer leadership",
    without=("transfer_leadership",),
)
class BatchedMessages(Node):
    """Like a server around the `Ready` loop of etcd's library: one batch may span several terms."""

    def __init__(self, config: Config) -> None:
        super().__init__(config)
        self.batch: list[tuple[FrameProtocol, Frame, str]] = []

    def _on_frame(self, connection: FrameProtocol, frame: Frame, text: str) -> None:
        if "type" not in frame:
            super()._on_frame(connection, frame, text)
            return
        if not self.batch:
            asyncio.get_running_loop().call_later(ROUND_S, self.handle_batch)
        self.batch.append((connection, frame, text))

    def handle_batch(self) -> None:
        batch, self.batch = self.batch, []
        for arrived in batch:
            super()._on_frame(*arrived)
