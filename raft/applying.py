"""The commit index, applying committed entries, and the replies to clients (§5.3, §8)."""

from __future__ import annotations

from collections import deque
from typing import Any, NamedTuple

from .events import ClientReply
from .log import CONFIGURATION, Entry
from .messages import ForwardReply
from .server import LEADER, MS, Server
from .state_machine import Result


class Pending(NamedTuple):
    """A command that waits for its commit. `origin`: the server that forwarded it, None for an own client."""

    rid: str
    origin: str | None
    term: int


class Applying(Server):
    """Applies each committed entry once, in order, and replies to the client."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.commit_target = self.commit_index
        """Committed, and equal to the leader's log up to here. The commit index follows when the disk has it, too."""
        self.pending: dict[int, Pending] = {}
        self._apply_due: deque[tuple[int, int]] = deque()

    # -- commit ----------------------------------------------------------------------------------------------
    def commit_to(self, index: int) -> None:
        """Note that `index` is committed, and raise the commit index as far as this server's disk holds the log."""
        self.commit_target = max(self.commit_target, index)
        reached = min(self.commit_target, self.commit_limit())
        if reached > self.commit_index:
            self.commit_index = reached
            self.trace("commit")
            self.commit_advanced()

    def commit_limit(self) -> int:
        """Return the highest commit index that this server's disk allows."""
        return self.safe_index

    def durable_advanced(self) -> None:
        super().durable_advanced()
        self.commit_to(self.commit_target)

    def commit_advanced(self) -> None:
        """Apply the committed entries now, or after `apply_delay_ms`."""
        delay = self.settings.apply_delay_ms
        if delay:
            self._apply_due.append((self.now_ns + delay * MS, self.commit_index))
        else:
            self.apply_to(self.commit_index)

    def apply_due_ns(self) -> int | None:
        return self._apply_due[0][0] if self._apply_due else None

    def apply_what_is_due(self) -> None:
        """Apply the entries whose delay is over."""
        while self._apply_due and self._apply_due[0][0] <= self.now_ns:
            self.apply_to(self._apply_due.popleft()[1])

    # -- apply -----------------------------------------------------------------------------------------------
    def apply_to(self, index: int) -> None:
        """Apply every entry up to `index`, in order (§5.3)."""
        applied = False
        while self.applied_index < index:
            self.apply_entry(self.log.entry(self.applied_index + 1))
            applied = True
        if applied:
            if self.tracer is not None:
                self.tracer.all_applied()
            self.applied_advanced()

    def apply_entry(self, entry: Entry) -> None:
        """Apply one entry, and reply to the client that waits for it."""
        result = self.execute(entry)
        self.applied_index = entry.index
        if self.tracer is not None:
            self.tracer.applied(entry, self.machine.state_hash)
        waiting = self.pending.pop(entry.index, None)
        if waiting is not None:
            self.answer_applied(waiting, entry, result)
        if entry.kind == CONFIGURATION:
            self.configuration_committed(entry)

    def execute(self, entry: Entry) -> Result:
        """Apply an entry to the state machine. The result depends only on the entry and the state."""
        return self.machine.apply(entry)

    def answer_applied(self, waiting: Pending, entry: Entry, result: Result) -> None:
        """Reply to the command at an applied index. If the term differs, another entry has replaced the command."""
        if waiting.term == entry.term:
            self.answer(waiting.origin, waiting.rid, result.outcome, result.value, result.error, entry.index)
        else:
            self.answer(waiting.origin, waiting.rid, "info", None, "another entry was committed in its place", 0)

    # -- answers ---------------------------------------------------------------------------------------------
    def answer(self, origin: str | None, rid: str, outcome: str, result: Any, error: str, log_index: int) -> None:
        """Reply to a command: to this server's own client, or to the server that forwarded the command."""
        if origin is None:
            self.reply(rid, outcome, result, error, log_index)
        else:
            self.send(ForwardReply(*self.header(origin), rid, outcome, result, error, log_index))

    def reply(
        self, rid: str, outcome: str, result: Any, error: str, log_index: int, *, term: int | None = None
    ) -> None:
        """Reply to an own client. outcome: ok, fail (certainly not done), info (unknown)."""
        if self.tracer is not None:
            self.tracer.replied(rid, outcome, log_index)
        meta = {"served_by": self.name, "term": self.term if term is None else term, "log_index": log_index}
        self.effects.replies.append(ClientReply(rid, outcome, result, error, meta))

    def leadership_lost(self) -> None:
        """Reply "info" to every waiting command: the next leader may still commit its entry."""
        super().leadership_lost()
        self.give_up_pending()

    def give_up_pending(self) -> None:
        waiting, self.pending = self.pending, {}
        for pending in waiting.values():
            self.answer(pending.origin, pending.rid, self.outcome_of_lost(), None, "leadership was lost", 0)

    def outcome_of_lost(self) -> str:
        """Return the outcome of a command whose leader stepped down before the commit."""
        return "info"

    def is_leader(self) -> bool:
        return self.role == LEADER

    # -- hooks -----------------------------------------------------------------------------------------------
    def applied_advanced(self) -> None:
        """The applied index rose."""

    def configuration_committed(self, entry: Entry) -> None:
        """A configuration entry was applied."""
