"""The state of one server, and what all parts of the algorithm share: terms, roles, timers, durable writes, the trace.

The core is a chain of classes. Each adds one part of the algorithm to the class above it:

    Server        state, terms, roles, timers, writes, trace        §5.1
    Applying      commit index, apply, replies to clients           §5.3, §8
    Replication   AppendEntries on both sides, commit rule          §5.3, §5.4.2
    Snapshots     taking, compacting, installing                    §7
    Reading       ReadIndex rounds, leases                          thesis §6.4
    Requests      clients at any server, forwarding                 §8
    Membership    single-server changes, learners, transfer         thesis §3.10, §4
    Election      pre-vote, candidates, voters                      §5.2, §5.4.1
    Core          dispatch

Injected bugs (`mutants`) override one small method each.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from .configuration import Configuration, ConfigurationHistory
from .events import AppendLog, CompactLog, Effects, PersistMeta, Recovered, SaveSnapshot, Snapshot, TruncateLog, Write
from .log import Entry, Log, Position
from .messages import Message
from .settings import Settings
from .state_machine import StateMachine
from .trace import Tracer

FOLLOWER, PRE_CANDIDATE, CANDIDATE, LEADER = "F", "P", "C", "L"
ROLE_NAMES = {FOLLOWER: "follower", PRE_CANDIDATE: "pre-candidate", CANDIDATE: "candidate", LEADER: "leader"}
MS = 1_000_000


class Unrecoverable(Exception):
    """The recovered state contradicts itself."""


@dataclass(slots=True)
class PendingWrite:
    """A write that may not be durable yet. `log_index`: the last entry of the log after it."""

    number: int
    log_index: int
    asked_ns: int
    what: str
    detail: Any = None


class Server:
    """The state of one server. Use it through `Core`."""

    def __init__(
        self,
        name: str,
        initial: Configuration,
        settings: Settings,
        recovered: Recovered,
        *,
        rng: random.Random,
        state_machine: StateMachine | None = None,
    ) -> None:
        self.name = name
        self.settings = settings
        self.rng = rng
        self.recovered = recovered
        self.boot = recovered.boot
        self.machine = state_machine or StateMachine(settings.sessions_max)
        self.now_ns = 0
        self.effects = Effects()

        # Persistent state (Figure 2), including writes that are not durable yet.
        self.term = recovered.term
        self.vote: str | None = recovered.vote
        self.log = Log(recovered.entries, recovered.snapshot.base if recovered.snapshot else Position(0, 0))
        self.configurations = ConfigurationHistory(initial)

        # Volatile state.
        self.role = FOLLOWER
        self.leader: str | None = None
        self.commit_index = self.log.base.index
        self.applied_index = self.log.base.index
        self.durable_index = self.log.last_index
        """The last entry that is durable, that is, survives a power failure."""
        self.election_deadline_ns = 0
        self.leader_heard_ns = -(1 << 62)

        self.write_number = 0
        self.durable_write = 0
        self.meta_write = 0
        self.pending_writes: deque[PendingWrite] = deque()
        self._held: deque[tuple[int, int, Callable[[], None]]] = deque()
        self._messages_sent = 0
        self.tracer: Tracer | None = None
        """Records what this server does."""
        self.check_recovered()

    def check_recovered(self) -> None:
        """Raise Unrecoverable if the log has entries from later terms than the current one."""
        if self.log.last.term > self.term:
            raise Unrecoverable(f"the log has entries of term {self.log.last.term}, the stored term is {self.term}")

    # -- membership ------------------------------------------------------------------------------------------
    @property
    def configuration(self) -> Configuration:
        return self.configurations.current

    @property
    def peers(self) -> list[str]:
        """All other members: voters and learners."""
        return [name for name in self.configuration.members if name != self.name]

    def quorum_size(self, voters: int) -> int:
        """Return the size of a majority of `voters` servers."""
        return voters // 2 + 1

    def is_quorum(self, names: set[str]) -> bool:
        """Return whether these servers include a majority of the voters."""
        voters = self.configuration.voters
        return len(names.intersection(voters)) >= self.quorum_size(len(voters))

    # -- trace -----------------------------------------------------------------------------------------------
    def trace(self, event: str, *, h: str | None = None, x: Mapping[str, Any] | None = None) -> None:
        """Record a rare event, with a state hash and more fields. Frequent events have their own `Tracer` methods."""
        if self.tracer is not None:
            self.tracer.note(event, None, None, h, x)

    # -- messages --------------------------------------------------------------------------------------------
    def new_id(self) -> str:
        """Return a new message id, unique in the cluster."""
        self._messages_sent += 1
        return f"{self.name}.{self.boot}.{self._messages_sent}"

    def header(self, to: str) -> tuple[str, str, str, int]:
        """Return the first fields of a new message: its id, sender, receiver and term."""
        return self.new_id(), self.name, to, self.term

    def send(self, message: Message) -> None:
        """Add a message to the effects of this step."""
        if self.tracer is not None:
            self.tracer.sent(message)
        self.effects.sends.append(message)

    def halt(self, reason: str) -> None:
        """Stop this server, because it cannot continue safely. This step has no other effects."""
        self.trace("stop", x={"reason": reason})
        self.effects.stop = reason

    # -- stable storage --------------------------------------------------------------------------------------
    def _pend(self, what: str, detail: Any = None) -> int:
        self.write_number += 1
        self.pending_writes.append(PendingWrite(self.write_number, self.log.last_index, self.now_ns, what, detail))
        return self.write_number

    def persist_meta(self) -> None:
        """Write the current term and vote to the disk."""
        term, vote = self.meta_to_persist()
        self.meta_write = self._pend("meta", (term, vote))
        self.write(PersistMeta(self.meta_write, term, vote))

    def meta_to_persist(self) -> tuple[int, str | None]:
        """Return the persistent state besides the log: currentTerm and votedFor (Figure 2)."""
        return self.term, self.vote

    def after_meta(self, action: Callable[[], None]) -> None:
        """Run `action` once term and vote are durable: a server updates its storage before it replies (Figure 2)."""
        self.after_write(self.meta_write, action)

    def append_to_log(self, entries: list[Entry]) -> None:
        """Append entries to the log, and write them to the disk. A new configuration is used at once (thesis §4.1)."""
        previous = self.log.last
        self.log.append(entries)
        self.write(AppendLog(self._pend("log"), tuple(entries)))
        if self.tracer is not None:
            self.tracer.appended(entries, previous)
        self.note_configurations(entries)

    def truncate_log(self, last_index: int) -> None:
        """Delete the entries after `last_index`, in memory and on the disk."""
        self.log.truncate(last_index)
        self.lower_durable(last_index)
        self.write(TruncateLog(self._pend("truncate"), last_index))
        self.trace("truncate", x={"to": last_index})
        self.forget_configurations(last_index)

    def lower_durable(self, last_index: int) -> None:
        """Limit the durable index to `last_index`, also for writes that are not finished."""
        self.durable_index = min(self.durable_index, last_index)
        for pending in self.pending_writes:
            pending.log_index = min(pending.log_index, last_index)

    def save_snapshot(self, snapshot: Snapshot) -> int:
        """Write a snapshot to the disk; return the number of the write."""
        number = self._pend("snap", snapshot.base)
        self.write(SaveSnapshot(number, snapshot))
        return number

    def compact_log(self, base: Position) -> None:
        """Delete the entries up to `base`. The snapshot that covers them was written before."""
        follows = self.log.compact(base)
        # Without that entry, the disk holds a different log until the snapshot is durable: only committed entries match
        self.lower_durable(self.log.last_index if follows else self.commit_index)
        self.write(CompactLog(self._pend("compact"), base, not follows))

    def write(self, write: Write) -> None:
        """Add a write to the effects of this step."""
        self.effects.writes.append(write)

    def after_write(self, number: int, action: Callable[[], None]) -> None:
        """Run `action` once write `number` is durable, unless the term has changed by then."""
        if number <= self.durable_write:
            action()
        else:
            self._held.append((number, self.term, action))

    def writes_durable(self, number: int) -> None:
        """Note that all writes up to `number` are durable, and run the actions that waited for them."""
        if number <= self.durable_write:
            return
        self.durable_write = number
        while self.pending_writes and self.pending_writes[0].number <= number:
            pending = self.pending_writes.popleft()
            self.durable_index = self.durable_after(pending)
            follows = bool(self.pending_writes) and self.pending_writes[0].number <= number
            if pending.what == "log" and follows and self.pending_writes[0].what == "log":
                continue  # one trace event for each fsync
            if self.tracer is not None and pending.what in ("meta", "log", "snap"):
                extra: dict[str, Any] = {"what": pending.what}
                if pending.what == "meta":
                    extra["term"], extra["vote"] = pending.detail
                elif pending.what == "snap":
                    extra["base"] = list(pending.detail)
                self.trace("persist", x=extra)
        held, self._held = self._held, deque()
        for needed, term, action in held:
            if term != self.term:
                continue
            if needed <= number:
                action()
            else:
                self._held.append((needed, term, action))
        self.durable_advanced()

    def durable_after(self, pending: PendingWrite) -> int:
        """Return the durable index after the write `pending`."""
        return max(self.durable_index, min(pending.log_index, self.log.last_index))

    @property
    def safe_index(self) -> int:
        """The last entry that this server may acknowledge or commit: the last durable one."""
        return self.durable_index

    def oldest_write_ns(self) -> int | None:
        """Return when the oldest unfinished write began."""
        return self.pending_writes[0].asked_ns if self.pending_writes else None

    def disk_stalled(self) -> bool:
        """Return whether a write has taken longer than `disk_stall_ms`."""
        limit = self.settings.disk_stall_ms
        oldest = self.oldest_write_ns()
        return limit > 0 and oldest is not None and self.now_ns - oldest >= limit * MS

    # -- terms and roles (§5.1) ------------------------------------------------------------------------------
    def set_term(self, term: int, vote: str | None) -> None:
        """Enter a newer term, and write it to the disk."""
        assert term > self.term, f"term {self.term} to {term}"
        self.term = term
        self.vote = vote
        self.leader = None
        self.persist_meta()
        self.trace("term_changed")
        self.term_entered()

    def become_follower(self, leader: str | None = None) -> None:
        """Become a follower in the current term."""
        before = self.role
        self.role = FOLLOWER
        self.leader = leader
        if before != FOLLOWER:
            self.trace("become_follower", x={"leader": leader})
            self.reset_election_timer()
        if before == LEADER:
            self.leadership_lost()

    def observe_term(self, term: int) -> None:
        """Adopt a newer term and become a follower (§5.1)."""
        if term > self.term:
            self.set_term(term, None)
            self.become_follower()

    def observe_reply_term(self, term: int) -> None:
        """Do the same for the term of a reply (§5.1)."""
        self.observe_term(term)

    def reset_election_timer(self) -> None:
        """Choose a new random election timeout, so that split votes are rare (§5.2)."""
        low, high = self.settings.election_timeout_ms
        if self.term == 0 and self.settings.pre_vote and self.settings.first_election_ms:
            low, high = 0, self.settings.first_election_ms
        self.election_deadline_ns = self.now_ns + self.rng.randint(low * MS, high * MS)

    def leader_was_heard(self) -> bool:
        """Return whether a leader was heard within the lower election timeout (thesis §4.2.3)."""
        if self.role == LEADER:
            return True
        return self.now_ns - self.leader_heard_ns < self.settings.election_timeout_ms[0] * MS

    # -- hooks: later classes of the chain override them -----------------------------------------------------
    def term_entered(self) -> None:
        """Runs after this server has entered a newer term."""

    def leadership_lost(self) -> None:
        """Runs after this leader has stepped down."""

    def durable_advanced(self) -> None:
        """Runs after some writes have become durable."""

    def note_configurations(self, entries: list[Entry]) -> None:
        """Runs after entries were appended, which may contain configurations."""

    def forget_configurations(self, last_index: int) -> None:
        """Runs after the log was truncated."""
