"""Linearizable reads without log entries, on any server (ReadIndex, thesis §6.4).

1. The leader waits until it has committed an entry of its own term.
2. It saves its commit index as the read index.
3. It sends a round of heartbeats, and waits until a majority has replied to this round.
4. The server that received the read waits until it has applied the read index.
5. It replies with the value in its state machine.

Rounds are numbered, so that a late reply cannot confirm a newer round. Reads that arrive during a round wait for the
next one, which then confirms all of them.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from .messages import ReadIndexReply, ReadIndexRequest
from .server import LEADER, MS
from .snapshots import Snapshots


class Read(NamedTuple):
    """A read that the leader must confirm. `origin`: the server that asked, None for an own client."""

    rid: str
    origin: str | None


class LocalRead(NamedTuple):
    """A read of an own client: the key, and when it times out."""

    key: Any
    deadline_ns: int


class Reading(Snapshots):
    """Serves reads."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.local_reads: dict[str, LocalRead] = {}
        """By rid: the reads of own clients that have no reply yet."""
        self.waiting_reads: list[Read] = []
        """At the leader: reads that wait for the next round."""
        self.in_round: list[Read] = []
        self._round_index = 0
        self.round_began_ns = 0
        self._indexed: list[tuple[int, str, int]] = []
        """Confirmed reads that wait for step 4: (read index, rid, term)."""
        self.lease_until_ns = 0

    # -- every server ----------------------------------------------------------------------------------------
    def submit_read(self, rid: str, key: Any) -> None:
        """Handle a read of an own client."""
        deadline = self.now_ns + self.settings.request_timeout_ms * MS
        if self.role == LEADER:
            self.local_reads[rid] = LocalRead(key, deadline)
            self.lead_read(Read(rid, None))
        elif self.leader is not None:
            self.local_reads[rid] = LocalRead(key, deadline)
            self.send(ReadIndexRequest(*self.header(self.leader), rid))
        else:
            self.reply(rid, "fail", None, "no leader is known", 0)

    def on_read_index_reply(self, message: ReadIndexReply) -> None:
        if message.rid not in self.local_reads:
            return
        if message.ok:
            self.read_confirmed(message.rid, message.index, message.term)
        else:
            self.refuse_read(message.rid, "the leader could not confirm the read")

    def read_confirmed(self, rid: str, index: int, term: int) -> None:
        """Note the read index of a confirmed read."""
        if rid in self.local_reads:
            self._indexed.append((index, rid, term))
            self.serve_reads()

    def may_serve(self, index: int) -> bool:
        """Return whether the read index is applied here (step 4)."""
        return self.applied_index >= index

    def serve_reads(self) -> None:
        """Reply to every confirmed read whose index is applied (step 5)."""
        rest: list[tuple[int, str, int]] = []
        for index, rid, term in self._indexed:
            if self.may_serve(index):
                self.serve_read(rid, index, term)
            else:
                rest.append((index, rid, term))
        self._indexed = rest

    def serve_read(self, rid: str, index: int, term: int) -> None:
        read = self.local_reads.pop(rid, None)
        if read is None:
            return
        value = self.machine.read(read.key)
        if self.tracer is not None:
            self.tracer.read_served(rid, index, read.key, self.applied_index)
        self.reply(rid, "ok", value, "", self.applied_index, term=term)

    def refuse_read(self, rid: str, why: str) -> None:
        """Reply "fail" to a read: it certainly had no effect."""
        if self.local_reads.pop(rid, None) is not None:
            self.reply(rid, "fail", None, why, 0)

    def applied_advanced(self) -> None:
        super().applied_advanced()
        self.serve_reads()

    def term_entered(self) -> None:
        """Refuse the reads that wait for the leader of the old term: it may never reply."""
        super().term_entered()
        confirmed = {rid for _, rid, _ in self._indexed}
        for rid in [rid for rid in self.local_reads if rid not in confirmed]:
            self.refuse_read(rid, "the term changed")

    def expire_reads(self) -> None:
        """Refuse the reads that have timed out."""
        late = [rid for rid, read in self.local_reads.items() if read.deadline_ns <= self.now_ns]
        for rid in late:
            self.refuse_read(rid, "the read was not confirmed in time")

    def read_deadline_ns(self) -> int | None:
        """Return when the next read times out. The reads are in order."""
        return next(iter(self.local_reads.values())).deadline_ns if self.local_reads else None

    # -- leader ----------------------------------------------------------------------------------------------
    def on_read_index_request(self, message: ReadIndexRequest) -> None:
        self.observe_term(message.term)
        if self.role == LEADER:
            self.lead_read(Read(message.rid, message.frm))
        else:
            self.send(ReadIndexReply(*self.header(message.frm), message.rid, False, 0))

    def lead_read(self, read: Read) -> None:
        """Add a read to the next round, or confirm it with the lease."""
        leased = self.uses_lease() and self.lease_holds() and self.may_take_index()
        if self.tracer is not None:
            self.tracer.read_indexed(read.rid, read.origin, self.commit_index, 0 if leased else self.read_round + 1)
        if leased:
            self.confirm(read, self.commit_index)
            return
        self.waiting_reads.append(read)
        self.begin_round()

    def own_term_committed(self) -> bool:
        """Return whether the leader has committed an entry of its own term."""
        return self.log.term_at(self.commit_index) == self.term

    def may_take_index(self) -> bool:
        """Return whether the commit index is certainly up-to-date (step 1)."""
        return self.own_term_committed()

    def begin_round(self) -> None:
        """Start a round for all waiting reads (steps 2 and 3), unless the last one is still running."""
        if self.in_round or not self.waiting_reads or not self.may_take_index():
            return
        self.in_round, self.waiting_reads = self.waiting_reads, []
        self._round_index = self.commit_index
        self.next_round()
        self.check_round()

    def next_round(self) -> None:
        """Send the heartbeats of a new round."""
        self.read_round += 1
        self.round_began_ns = self.now_ns
        self.broadcast_heartbeat()

    def round_confirmed(self) -> bool:
        """Return whether a majority has replied to this round (step 3)."""
        answered = {name for name, progress in self.progress.items() if progress.round >= self.read_round}
        return self.is_quorum(answered | {self.name})

    def check_round(self) -> None:
        if not self.round_confirmed():
            return
        self.lease_until_ns = max(self.lease_until_ns, self.lease_end_ns())
        if self.in_round:
            reads, self.in_round = self.in_round, []
            for read in reads:
                self.confirm(read, self._round_index)
            self.begin_round()

    def confirm(self, read: Read, index: int) -> None:
        """Tell the server that asked that the read is confirmed at `index`."""
        if read.origin is None:
            self.read_confirmed(read.rid, index, self.term)
        else:
            self.send(ReadIndexReply(*self.header(read.origin), read.rid, True, index))

    def peer_answered(self, peer: str) -> None:
        super().peer_answered(peer)
        self.check_round()

    def commit_advanced(self) -> None:
        super().commit_advanced()
        if self.role == LEADER:
            self.begin_round()

    def leadership_lost(self) -> None:
        """Refuse the reads that are not confirmed."""
        super().leadership_lost()
        reads = self.waiting_reads + self.in_round
        self.waiting_reads, self.in_round = [], []
        self.lease_until_ns = 0
        for read in reads:
            if read.origin is None:
                self.refuse_read(read.rid, "leadership was lost")
            else:
                self.send(ReadIndexReply(*self.header(read.origin), read.rid, False, 0))

    # -- lease (thesis §6.4.1) -------------------------------------------------------------------------------
    def uses_lease(self) -> bool:
        return self.settings.lease_reads

    def lease_end_ns(self) -> int:
        """Return until when the voters that replied to the round will elect no other leader.

        The time counts from the start of the round, because no voter received its heartbeat earlier. It is shorter than
        the election timeout, because clocks may run at different speeds.
        """
        low = self.settings.election_timeout_ms[0] * MS
        return self.round_began_ns + int(low * (1 - self.settings.clock_drift))

    def lease_holds(self) -> bool:
        """Return whether no other leader can have been elected yet."""
        return self.settings.protect_leader and self.now_ns < self.lease_until_ns
