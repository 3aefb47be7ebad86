"""Client requests at any server (§8). Reads use ReadIndex; commands are forwarded to the leader.

The outcome is "fail" only if the command was certainly not appended: no leader is known, the leader refused it, or the
message never left. After any other problem the outcome is "info" (unknown).
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Any, NamedTuple

from .applying import Pending
from .events import ClientRequest, Undeliverable
from .log import COMMAND, Entry, json_text
from .messages import Forward, ForwardReply, ReadIndexRequest
from .reading import Reading
from .server import LEADER, MS
from .state_machine import READS, WRITES

MAX_SEEN = 20_000


class Awaited(NamedTuple):
    """A command that waits for its outcome: its deadline, and at the leader its log index."""

    deadline_ns: int
    index: int  # type: ignore[assignment]  # hides tuple.index


class Requests(Reading):
    """Accepts requests, and appends or forwards them."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.forwarded: dict[str, Awaited] = {}
        """By rid: commands of own clients that were forwarded to the leader, oldest first."""
        self._appended: dict[tuple[str | None, str], Awaited] = {}
        """At the leader: commands that wait for their commit, oldest first."""
        self._seen: OrderedDict[tuple[str, str], None] = OrderedDict()

    # -- own clients -----------------------------------------------------------------------------------------
    def on_client_request(self, request: ClientRequest) -> None:
        if self.tracer is not None:
            self.tracer.submitted(*request)
        if request.f in READS:
            self.submit_read(request.rid, request.key)
        elif request.f in WRITES:
            data = json_text([request.f, request.key, request.value])
            self.submit(request.rid, COMMAND, request.client, request.seq, data)
        else:
            self.reply(request.rid, "fail", None, f"unknown command {request.f!r}", 0)

    def submit(self, rid: str, kind: str, client: str, seq: int, data: str) -> None:
        """Append a command here, or forward it to the leader."""
        if self.role == LEADER:
            why_not = self.why_not_append()
            if why_not:
                self.reply(rid, "fail", None, why_not, 0)
            else:
                self.append_command(rid, None, kind, client, seq, data)
        elif self.leader is None:
            self.reply(rid, "fail", None, "no leader is known", 0)
        elif len(self.forwarded) >= self.settings.pending_max:
            self.reply(rid, "fail", None, "too many requests wait here", 0)
        else:
            self.forwarded[rid] = Awaited(self.now_ns + self.settings.request_timeout_ms * MS, 0)
            self.send(Forward(*self.header(self.leader), rid, kind, client, seq, data))

    def on_forward_reply(self, message: ForwardReply) -> None:
        if self.forwarded.pop(message.rid, None) is not None:
            self.reply(
                message.rid, message.outcome, message.result, message.error, message.log_index, term=message.term
            )

    def on_undeliverable(self, event: Undeliverable) -> None:
        """Reply "fail" to a request that never left this server."""
        message = event.message
        if isinstance(message, Forward):
            if self.forwarded.pop(message.rid, None) is not None:
                self.reply(message.rid, "fail", None, f"{message.to} cannot be reached", 0)
        elif isinstance(message, ReadIndexRequest):
            self.refuse_read(message.rid, f"{message.to} cannot be reached")

    def term_entered(self) -> None:
        """Shorten the wait for forwarded commands: the old leader may never reply."""
        super().term_entered()
        latest = self.now_ns + self.settings.election_timeout_ms[0] * MS
        for rid, awaited in self.forwarded.items():
            if awaited.deadline_ns > latest:
                self.forwarded[rid] = Awaited(latest, awaited.index)

    # -- the leader ------------------------------------------------------------------------------------------
    def why_not_append(self) -> str:
        """Return why the leader refuses commands now, or ""."""
        if len(self.pending) >= self.settings.pending_max:
            return "the leader has too many commands waiting"
        return ""

    def append_command(self, rid: str, origin: str | None, kind: str, client: str, seq: int, data: str) -> None:
        """Append a command to the leader's log (§5.3). The reply follows when it is applied."""
        entry = Entry(self.log.last_index + 1, self.term, kind, data, client, seq)
        self.pending[entry.index] = Pending(rid, origin, self.term)
        deadline = self.now_ns + self.settings.request_timeout_ms * MS
        self._appended[(origin, rid)] = Awaited(deadline, entry.index)
        self.append_to_log([entry])
        if self.sendable_index() >= entry.index:
            self.replicate_all()

    def on_forward(self, message: Forward) -> None:
        """Append a forwarded command once, if this server still leads the term in which the command was sent.

        A duplicate of the message is ignored. A refusal means "fail", unless this server may have accepted an earlier
        copy before its last restart; then the outcome is "info".
        """
        self.observe_term(message.term)
        if (message.frm, message.rid) in self._seen:
            return
        if self.role != LEADER or self.term != message.term:
            is_first_copy = message.term > self.recovered.term and not self.recovered.reborn
            outcome = "fail" if is_first_copy else "info"
            self.answer(message.frm, message.rid, outcome, None, f"{self.name} does not lead that term", 0)
            return
        why_not = self.why_not_append()
        self._seen[(message.frm, message.rid)] = None
        if len(self._seen) > MAX_SEEN:
            self._seen.popitem(last=False)
        if why_not:
            self.answer(message.frm, message.rid, "fail", None, why_not, 0)
        else:
            self.append_command(message.rid, message.frm, message.kind, message.client, message.seq, message.data)

    def answer(self, origin: str | None, rid: str, outcome: str, result: Any, error: str, log_index: int) -> None:
        self._appended.pop((origin, rid), None)
        super().answer(origin, rid, outcome, result, error, log_index)

    # -- timeouts --------------------------------------------------------------------------------------------
    def request_deadline_ns(self) -> int | None:
        """Return when the next command times out. Both tables are in order."""
        oldest: int | None = None
        for table in (self.forwarded, self._appended):
            if table:
                deadline = next(iter(table.values())).deadline_ns
                oldest = deadline if oldest is None else min(oldest, deadline)
        return oldest

    def expire_requests(self) -> None:
        """Reply "info" to commands that have timed out: they may still be committed."""
        while self.forwarded:
            rid, awaited = next(iter(self.forwarded.items()))
            if awaited.deadline_ns > self.now_ns:
                break
            del self.forwarded[rid]
            self.reply(rid, "info", None, "the leader did not answer in time", 0)
        while self._appended:
            (origin, rid), awaited = next(iter(self._appended.items()))
            if awaited.deadline_ns > self.now_ns:
                break
            self.pending.pop(awaited.index, None)
            self.answer(origin, rid, "info", None, "not committed in time", 0)

    # -- an operator (see Membership) ------------------------------------------------------------------------
    def answer_now(self, rid: str, outcome: str, error: str = "") -> None:
        """Reply to an operator."""
        self.reply(rid, outcome, None, error, 0)
