"""Mutants that show only under a hard condition: a past, a certain node, a kind of outage, or slow disks."""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import time
from pathlib import Path

from ..core import Core
from ..events import Event, MessageReceived, SaveSnapshot, Snapshot
from ..log import Position, json_text
from ..persistence.segments import SegmentedLog
from ..persistence.storage import DiskStorage
from ..runtime.frames import pack_frame
from ..runtime.node import Node
from ..runtime.transport import Link
from ..server import LEADER
from ..state_machine import StateMachine
from . import mutant


@mutant(
    "snap.terms_sorted_as_text",
    "a restart takes the last snapshot by its term as text, so that of term 9 follows that of term 10",
    "durability",
    needs_scenario=True,
)
class TermsSortedAsText(DiskStorage):
    def save_snapshot(self, snapshot: Snapshot) -> None:
        self._replace(f"snapshot-{snapshot.base.term}-{snapshot.base.index:020d}.snap", snapshot.data.encode())

    def _read_snapshot(self) -> Snapshot | None:
        if not (names := self.files.names(self.directory, ".snap")):
            return None
        _, term, index = Path(names[-1]).stem.split("-")
        return Snapshot(Position(int(index), int(term)), (self._checked(self.directory / names[-1]) or b"").decode())


@mutant(
    "vote.first_node_is_nobody",
    "a vote for the first node is stored as no vote, as if its id were 0",
    "I2",
    needs_scenario=True,
)
class FirstNodeIsNobody(Core):
    def meta_to_persist(self) -> tuple[int, str | None]:
        is_for_first = self.vote != self.name and self.vote == min(self.configuration.voters, default=None)
        return self.term, None if is_for_first else self.vote


@mutant(
    "stop.snapshot_after_teardown",
    "a clean stop saves a last snapshot, after the state machine has been emptied",
    "durability",
    needs_scenario=True,
)
class SnapshotAfterTeardown(Node):
    async def run(self) -> str | None:
        why, core = await super().run(), self.core
        if why is None and core.applied_index:
            content = json.loads(core.snapshot_data()) | StateMachine(core.settings.sessions_max).dump()
            self.storage.execute([SaveSnapshot(0, Snapshot(core.snapshot_base(), json_text(content)))])
        return why


class _LeavesEntriesUnsynced(SegmentedLog):
    def sync(self) -> None:
        self._dirty = False
        super().sync()


@mutant(
    "disk.log_left_in_cache",
    "log entries are written, but never synced; they survive a kill",
    "durability",
    needs_scenario=True,
)
class LogLeftInCache(DiskStorage):
    log_class = _LeavesEntriesUnsynced


class _GivesUpSlowSyncs(_LeavesEntriesUnsynced):
    SLOW_S, SLOW_IN_A_ROW = 0.002, 5
    slow_syncs = 0

    def sync(self) -> None:
        if self.slow_syncs >= self.SLOW_IN_A_ROW or not self._dirty:
            super().sync()
            return
        began_s = time.monotonic()
        SegmentedLog.sync(self)
        self.slow_syncs = self.slow_syncs + 1 if time.monotonic() - began_s >= self.SLOW_S else 0


@mutant(
    "disk.slow_syncs_given_up",
    "after five slow fsyncs in a row, the log is no longer synced",
    "durability",
    needs_scenario=True,
)
class SlowSyncsGivenUp(DiskStorage):
    log_class = _GivesUpSlowSyncs


@mutant(
    "member.waits_for_farewell",
    "a leader tells a removed member so, and waits for the answer without a timeout",
    "liveness",
    needs_scenario=True,
)
class WaitsForFarewell(Node):
    def step(self, event: Event) -> None:
        before = set(self.core.configuration.voters)
        super().step(event)
        for name in before - {*self.core.configuration.voters, self.config.node} if self.core.role == LEADER else ():
            with contextlib.suppress(OSError), socket.create_connection(self.config.peers[name]) as connection:
                connection.sendall(pack_frame({"do": "status"}))
                connection.recv(1)


@mutant(
    "stall.gives_up_on_peer",
    "a server no longer tries to reach a peer that has been down for 8 s",
    "liveness",
    needs_scenario=True,
)
class GivesUpOnPeer(Link):
    GIVE_UP_S, POLL_S = 8.0, 0.1
    """A connection that lasts between two polls shows that the peer runs."""

    async def keep_up(self) -> None:
        trying = asyncio.create_task(super().keep_up())
        heard_s: float | None = None
        try:
            while heard_s is None or time.monotonic() < heard_s + self.GIVE_UP_S:
                earlier = self._connection
                await asyncio.sleep(self.POLL_S)
                if earlier is not None and self._connection is earlier:
                    heard_s = time.monotonic()
        finally:
            trying.cancel()
            self._connection = None


@mutant(
    "stall.start_queue_overflows",
    "a restarted server queues the messages that have waited for it, and exits if there are more than three",
    "liveness",
    needs_scenario=True,
)
class StartQueueOverflows(Node):
    QUEUE = 3
    queued: int | None = 0

    def step(self, event: Event) -> None:
        if isinstance(event, MessageReceived) and self.queued is not None and self.recovered.boot > 1:
            asyncio.get_running_loop().call_soon(setattr, self, "queued", None)
            self.queued += 1
            if self.queued > self.QUEUE:
                self._end("the queue of early messages is full")
        super().step(event)
