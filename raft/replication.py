"""Log replication: AppendEntries at leader and follower, and the commit rule (§5.3, §5.4.2)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from .applying import Applying
from .log import Entry
from .messages import AppendEntries, AppendReply, SnapshotReply
from .server import LEADER, MS


@dataclass(slots=True)
class Progress:
    """What the leader knows about one follower (Figure 2: nextIndex, matchIndex)."""

    next_index: int
    match_index: int = 0
    """Up to here the follower's log equals the leader's, and is durable."""
    sent_index: int = 0
    """The last entry sent without a reply yet; 0: none."""
    sent_ns: int = 0
    heard_ns: int = 0
    round: int = 0
    """The latest ReadIndex round that this follower replied to."""
    since_round: int = 0
    """The first round after it joined. Earlier replies may come from a server that was wiped since."""


class Replication(Applying):
    """The leader copies its log to all servers. An entry on the disks of a majority is committed."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.progress: dict[str, Progress] = {}
        self.heartbeat_deadline_ns = 0
        self.read_round = 0
        self.verified_index = 0
        """At a follower: up to here the log equals that of the current leader."""
        self._acknowledged = 0
        self._owes_reply = False
        self._leader_round = 0

    # -- leader: sending -------------------------------------------------------------------------------------
    def start_leading(self) -> None:
        """Initialize nextIndex for all followers to the end of the leader's log (§5.3)."""
        self.progress = {peer: Progress(self.log.last_index + 1, heard_ns=self.now_ns) for peer in self.peers}
        self.read_round = 0

    def sendable_index(self) -> int:
        """Return the last entry that may be sent: the last durable one, unless `parallel_append` is on."""
        return self.log.last_index if self.settings.parallel_append else self.safe_index

    def broadcast_heartbeat(self) -> None:
        """Send AppendEntries to every server, with the entries that it lacks (§5.2)."""
        self.heartbeat_deadline_ns = self.now_ns + self.settings.heartbeat_ms * MS
        for peer in self.peers:
            self.send_append(peer, entries=self.takes_entries(peer))

    def is_waiting_for(self, peer: str) -> bool:
        """Return whether entries were sent to `peer`, and its reply is not overdue yet."""
        progress = self.progress[peer]
        return bool(progress.sent_index) and self.now_ns - progress.sent_ns < self.settings.resend_ms * MS

    def takes_entries(self, peer: str) -> bool:
        """Return whether `peer` may get more entries now."""
        progress = self.progress[peer]
        accepted = progress.next_index - 1 - progress.match_index if progress.match_index else 0
        return accepted < self.settings.unacknowledged_max and not self.is_waiting_for(peer)

    def replicate(self, peer: str) -> None:
        """Send `peer` the entries that it lacks, if it may get more now."""
        if self.progress[peer].next_index <= self.sendable_index() and self.takes_entries(peer):
            self.send_append(peer, entries=True)

    def replicate_all(self) -> None:
        for peer in self.peers:
            self.replicate(peer)

    def send_append(self, peer: str, *, entries: bool) -> None:
        """Send one AppendEntries. prev is the entry just before the new ones (§5.3)."""
        progress = self.progress[peer]
        if self.needs_snapshot(progress):
            self.send_snapshot(peer)
            return
        prev_index, prev_term = self.previous(progress)
        batch: tuple[Entry, ...] = ()
        last = min(self.sendable_index(), prev_index + self.settings.append_entries_max)
        if entries and last > prev_index:
            batch = tuple(self.log.between(prev_index + 1, last, bytes_max=self.settings.append_bytes_max))
            progress.sent_index = prev_index + len(batch)
            progress.sent_ns = self.now_ns
        self.send(AppendEntries(*self.header(peer), prev_index, prev_term, batch, self.commit_index, self.read_round))

    def previous(self, progress: Progress) -> tuple[int, int]:
        """Return prevLogIndex and prevLogTerm (Figure 2)."""
        index = progress.next_index - 1
        term = self.log.term_at(index)
        assert term is not None, f"no entry {index} to send after"
        return index, term

    def needs_snapshot(self, progress: Progress) -> bool:
        """Return whether the leader has already discarded the next entry to send (§7)."""
        return progress.next_index <= self.log.base.index

    def send_snapshot(self, peer: str) -> None:
        """Send the snapshot instead of entries; see `Snapshots`."""
        raise NotImplementedError

    # -- leader: replies -------------------------------------------------------------------------------------
    def reply_counts(self, message: AppendReply) -> bool:
        """Return whether a reply belongs to the current term of this leader."""
        return self.role == LEADER and message.term == self.term

    def on_append_reply(self, message: AppendReply) -> None:
        self.observe_reply_term(message.term)
        if not self.reply_counts(message) or (progress := self.note_reply(message)) is None:
            return
        if message.ok:
            self.note_match(progress, message)
        else:
            self.back_up(progress, message)
        self.go_on_with(message.frm, progress)

    def note_reply(self, message: AppendReply | SnapshotReply) -> Progress | None:
        """Note that a follower was heard, and return its progress; None if the reply is from before it joined."""
        progress = self.progress.get(message.frm)
        if progress is None or message.round < progress.since_round:
            return None
        progress.heard_ns = self.now_ns
        progress.round = max(progress.round, message.round)
        return progress

    def go_on_with(self, peer: str, progress: Progress) -> None:
        """Commit what a follower's reply allows, and send it what it still lacks."""
        if progress.next_index > progress.sent_index:
            progress.sent_index = 0
        self.advance_commit()
        if self.role == LEADER and peer in self.progress:
            self.replicate(peer)
            self.peer_answered(peer)

    def note_match(self, progress: Progress, message: AppendReply) -> None:
        """Raise nextIndex and matchIndex after a successful reply; a late reply never lowers them."""
        progress.match_index = max(progress.match_index, message.index)
        progress.next_index = max(progress.next_index, message.accepted + 1, progress.match_index + 1)

    def back_up(self, progress: Progress, message: AppendReply) -> None:
        """Lower nextIndex after a conflict, past all entries of the conflicting term at once (end of §5.3)."""
        if message.index <= progress.match_index or message.index >= progress.next_index:
            return  # a late reply
        upto = message.conflict_index
        if message.conflict_term is not None:
            own = self.log.last_index_of_term(message.conflict_term, message.index)
            if own is not None and own >= message.conflict_index:
                upto = own + 1
        progress.next_index = max(progress.match_index + 1, min(upto, message.index))
        progress.sent_index = 0

    # -- leader: commit (§5.4.2) -----------------------------------------------------------------------------
    def own_match(self) -> int:
        """Return the leader's own matchIndex: the last entry on its disk."""
        return self.safe_index

    def quorum_index(self) -> int:
        """Return the highest index that is durable at a majority of the voters."""
        held = [
            self.own_match() if name == self.name else self.progress[name].match_index
            for name in self.configuration.voters
        ]
        held.sort(reverse=True)
        return held[self.quorum_size(len(held)) - 1]

    def may_commit(self, index: int) -> bool:
        """Return whether the entry is from the current term: only such entries are committed by counting (§5.4.2)."""
        return self.log.term_at(index) == self.term

    def advance_commit(self) -> None:
        if self.role != LEADER or not self.configuration.voters:
            return
        index = self.quorum_index()
        if index > self.commit_target and self.may_commit(index):
            self.commit_to(index)

    def durable_advanced(self) -> None:
        super().durable_advanced()
        if self.role == LEADER:
            self.advance_commit()
            if self.role == LEADER:
                self.replicate_all()
        elif self.leader is not None and (self._owes_reply or self.acknowledged_index() > self._acknowledged):
            self.acknowledge()

    # -- follower --------------------------------------------------------------------------------------------
    def term_entered(self) -> None:
        super().term_entered()
        self.verified_index = 0
        self._acknowledged = 0
        self._owes_reply = False
        self._leader_round = 0

    def heard_leader(self, leader: str) -> None:
        """Follow the leader of this term, and restart the election timer (§5.2)."""
        self.become_follower(leader)
        self.leader_heard_ns = self.now_ns
        self.reset_election_timer()

    def accepts_term(self, term: int) -> bool:
        """Return whether a leader's term is current: requests with an older term are rejected (§5.1)."""
        return term >= self.term

    def on_append_entries(self, message: AppendEntries) -> None:
        if not self.accepts_term(message.term):
            self.refuse(message, None, self.log.last_index + 1)
            return
        self.observe_term(message.term)
        self.heard_leader(message.frm)
        self._leader_round = max(self._leader_round, message.round)
        conflict = self.conflict_with(message)
        if conflict is not None:
            self.refuse(message, *conflict)
            return
        self.take_entries(message)
        if self.effects.stop is not None:
            return
        self.verified_index = max(self.verified_index, self.verified_by(message))
        self.commit_to(self.commit_learnt(message))
        self.acknowledge_if_useful(message)

    def conflict_with(self, message: AppendEntries) -> tuple[int | None, int] | None:
        """Return None if the log matches at prev_index, else the conflicting term and its first index (§5.3)."""
        if message.prev_index < self.log.base.index:
            return None  # in the snapshot, so committed, so equal
        term = self.log.term_at(message.prev_index)
        if term is None:
            return None, self.log.last_index + 1
        if term != message.prev_term:
            return term, max(self.log.first_index_of_term(term, message.prev_index), self.commit_index + 1)
        return None

    def take_entries(self, message: AppendEntries) -> None:
        """Append the new entries. Truncate only at a conflict: a late message must not remove entries (§5.3)."""
        for offset, entry in enumerate(message.entries):
            if entry.index <= self.log.base.index:
                continue
            term = self.log.term_at(entry.index)
            if term == entry.term:
                continue
            if term is not None:
                if entry.index <= self.commit_index:
                    self.halt(f"entry {entry.index} of term {entry.term} would replace a committed one of term {term}")
                    return
                self.cut_conflict(entry.index)
            self.append_to_log(list(message.entries[offset:]))
            return

    def cut_conflict(self, index: int) -> None:
        """Delete the entry at `index` and all that follow it (§5.3)."""
        self.truncate_log(index - 1)

    def verified_by(self, message: AppendEntries) -> int:
        """Return the index of the last entry that this message has verified."""
        return message.prev_index + len(message.entries)

    def commit_learnt(self, message: AppendEntries) -> int:
        """Return min(leaderCommit, index of the last verified entry) (Figure 2)."""
        return min(message.commit, self.verified_by(message))

    def acknowledge_if_useful(self, message: AppendEntries) -> None:
        """Reply now, or if new entries are not durable yet, when the disk has them."""
        if message.entries and self.safe_index < self.verified_by(message):
            self._owes_reply = True
        else:
            self.acknowledge()

    def acknowledge(self) -> None:
        """Tell the leader how far this log matches its own. The current term must be durable first."""
        if self.durable_write < self.meta_write:
            self._owes_reply = True
            return
        assert self.leader is not None
        self._owes_reply = False
        self._acknowledged = self.acknowledged_index()
        header = self.header(self.leader)
        self.send(AppendReply(*header, True, self._acknowledged, self.verified_index, None, 0, self._leader_round))

    def acknowledged_index(self) -> int:
        """Return the last entry that matches the leader's log and is on this server's disk."""
        return min(self.verified_index, self.safe_index)

    def refuse(self, message: AppendEntries, term: int | None, index: int) -> None:
        """Reply that prev_index does not match, or that the message has an old term."""

        def reply() -> None:
            current = message.round if message.term == self.term else 0
            self.send(AppendReply(*self.header(message.frm), False, message.prev_index, 0, term, index, current))

        self.after_meta(reply)

    # -- hooks -----------------------------------------------------------------------------------------------
    def peer_answered(self, peer: str) -> None:
        """Runs after each reply of a follower in the current term."""
