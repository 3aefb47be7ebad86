"""Snapshots: take, send and install them, and discard the entries that they cover (§7).

A snapshot contains the state machine with its client sessions, and the configuration at its last entry. One message
carries the whole snapshot, so it has no `offset` and `done` (Figure 13).
"""

from __future__ import annotations

import json
from typing import Any

from .configuration import Configuration
from .events import Snapshot
from .log import CONFIGURATION, Entry, Position, json_text
from .messages import InstallSnapshot, SnapshotReply
from .replication import Replication
from .server import LEADER


class Snapshots(Replication):
    """Takes, sends and installs snapshots."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.snapshot = self.recovered.snapshot
        """The latest snapshot."""
        self._taking = False
        self._under_way: list[tuple[int, Snapshot]] = []
        if self.snapshot is not None:
            self.load_snapshot(self.snapshot)
        self.note_recovered_configurations()

    # -- content ---------------------------------------------------------------------------------------------
    def snapshot_data(self) -> str:
        """Return the content of a snapshot at the applied index, as JSON text."""
        content = self.snapshot_content()
        configuration = self.snapshot_configuration()
        content["configuration"] = [self.configurations.index_at(self.applied_index), configuration.to_json()]
        return json_text(content)

    def snapshot_content(self) -> dict[str, Any]:
        """Return the state machine's part: values and sessions."""
        return self.machine.dump()

    def snapshot_configuration(self) -> Configuration:
        """Return the configuration at the applied index. It is committed, but may not be the latest."""
        return self.configurations.at(self.applied_index)

    def load_snapshot(self, snapshot: Snapshot) -> None:
        """Load the state machine and the configuration from a snapshot."""
        content = json.loads(snapshot.data)
        self.machine.load(content)
        index, configuration = content["configuration"]
        self.configurations.restart_from(index, Configuration.from_json(configuration))
        self.commit_index = self.commit_target = self.applied_index = snapshot.base.index

    def note_recovered_configurations(self) -> None:
        """Use the configurations that the log has after the snapshot."""
        if self.log.last_index > self.log.base.index:
            self.note_configurations(list(self.log.between(self.log.base.index + 1, self.log.last_index)))

    def note_configurations(self, entries: list[Entry]) -> None:
        super().note_configurations(entries)
        for entry in entries:
            if entry.kind == CONFIGURATION:
                self.configurations.add(entry.index, Configuration.from_json(entry.data))
                self.configuration_changed()

    def forget_configurations(self, last_index: int) -> None:
        """Return to the previous configuration if the latest one was deleted from the log (§6)."""
        super().forget_configurations(last_index)
        if self.configurations.truncate(last_index):
            self.configuration_changed()

    def configuration_changed(self) -> None:
        """Runs after this server has switched to another configuration."""
        self.trace("config", x={"index": self.configurations.index})

    # -- taking ----------------------------------------------------------------------------------------------
    def applied_advanced(self) -> None:
        super().applied_advanced()
        every = self.settings.snapshot_every
        if every and self.applied_index - self.log.base.index >= every:
            self.take_snapshot()

    def take_snapshot(self) -> bool:
        """Write a snapshot; return False if there is nothing new, or one is being written."""
        index = self.applied_index
        if self._taking or index <= self.log.base.index:
            return False
        snapshot = Snapshot(self.snapshot_base(), self.snapshot_data())
        self._taking = True
        held = {"base": list(snapshot.base), "cfg": list(self.snapshot_configuration().voters)}
        self.trace("snapshot_taken", x=held, h=self.machine.state_hash)
        self._under_way.append((self.save_snapshot(snapshot), snapshot))
        return True

    def snapshot_base(self) -> Position:
        """Return lastIncludedIndex and lastIncludedTerm: the last applied entry (Figure 13)."""
        term = self.log.term_at(self.applied_index)
        assert term is not None
        return Position(self.applied_index, term)

    def durable_advanced(self) -> None:
        """Discard the entries that a snapshot covers, now that the snapshot is durable."""
        while self._under_way and self._under_way[0][0] <= self.durable_write:
            _, snapshot = self._under_way.pop(0)
            self._taking = False
            if self.snapshot is None or snapshot.base.index > self.snapshot.base.index:
                self.snapshot = snapshot
            if snapshot.base.index > self.log.base.index:
                self.compact_log(snapshot.base)
        super().durable_advanced()

    # -- sending ---------------------------------------------------------------------------------------------
    def send_snapshot(self, peer: str) -> None:
        """Send the latest snapshot, at most once in `resend_ms`."""
        progress = self.progress[peer]
        snapshot = self.snapshot
        assert snapshot is not None, "the log was compacted without a snapshot"
        if self.is_waiting_for(peer):
            return
        progress.sent_index = snapshot.base.index
        progress.sent_ns = self.now_ns
        self.send(InstallSnapshot(*self.header(peer), *snapshot.base, snapshot.data, self.read_round))

    def on_snapshot_reply(self, message: SnapshotReply) -> None:
        self.observe_reply_term(message.term)
        if self.role != LEADER or message.term != self.term or (progress := self.note_reply(message)) is None:
            return
        progress.match_index = max(progress.match_index, message.index)
        progress.next_index = max(progress.next_index, progress.match_index + 1)
        self.go_on_with(message.frm, progress)

    # -- installing ------------------------------------------------------------------------------------------
    def on_install_snapshot(self, message: InstallSnapshot) -> None:
        if not self.accepts_term(message.term):
            self.after_meta(lambda: self.answer_snapshot(message, 0))
            return
        self.observe_term(message.term)
        self.heard_leader(message.frm)
        self._leader_round = max(self._leader_round, message.round)
        if message.last_index > self.commit_index:
            self.install(Snapshot(Position(message.last_index, message.last_term), message.data))
        number = max(self.meta_write, self._under_way[-1][0] if self._under_way else 0)
        base = message.last_index
        self.after_write(number, lambda: self.answer_snapshot(message, base))

    def install(self, snapshot: Snapshot) -> None:
        """Replace the state by the snapshot. Keep the entries after it if the log matches its last entry (§7)."""
        number = self.save_snapshot(snapshot)
        self.snapshot = snapshot
        self.compact_log(snapshot.base)
        self.load_snapshot(snapshot)
        self.note_recovered_configurations()
        self.configuration_changed()
        self._under_way.append((number, snapshot))
        self.trace("snapshot_installed", x={"base": list(snapshot.base)}, h=self.machine.state_hash)
        self.verified_index = max(self.verified_index, snapshot.base.index)
        self.applied_advanced()

    def answer_snapshot(self, message: InstallSnapshot, index: int) -> None:
        """Tell the leader that the log up to `index` is durable here; 0: its term is old."""
        current = message.round if message.term == self.term else 0
        self.send(SnapshotReply(*self.header(message.frm), index, current))
