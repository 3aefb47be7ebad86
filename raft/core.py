"""The core of a Raft server: it turns events into effects. It has no sockets, files, clock or randomness of its own.

    core = Core("n1", Configuration(("n1", "n2", "n3")), Settings(), Recovered(), rng=random.Random(7))
    effects = core.start(now_ns)                     # once
    effects = core.step(Tick(), now_ns)              # at core.deadline_ns; other times do no harm
    effects = core.step(MessageReceived(m), now_ns)  # and ClientRequest, AdminRequest, Persisted, WriteFailed

`events` defines the effects and the order in which they must be executed. `mutants.with_mutants` returns
subclasses with injected bugs.
"""

from __future__ import annotations

from typing import Any

from .election import Election
from .events import (
    AdminRequest,
    ClientRequest,
    Effects,
    Event,
    MessageReceived,
    Persisted,
    Tick,
    Undeliverable,
    WriteFailed,
)
from .messages import NAMES, Message
from .server import CANDIDATE, LEADER, MS, ROLE_NAMES
from .trace import Tracer


class Core(Election):
    """One server. After `start`, call only `step`; read `status` and `deadline_ns`."""

    def start(self, now_ns: int, tracer: Tracer | None = None) -> Effects:
        """Start as a follower with the recovered state. A single voter starts its election at once."""
        self.now_ns = now_ns
        if tracer is not None:
            tracer.attach(self)
            self.tracer = tracer
        self.effects = Effects()
        self.reset_election_timer()
        if self.uses_lease() and self.term:  # it may have heard a leader just before the crash
            self.leader_heard_ns = now_ns
        if self.configuration.voters == (self.name,):
            self.election_deadline_ns = now_ns
        self.trace(
            "recover",
            x={
                "term": self.term,
                "vote": self.vote,
                "last": list(self.log.last),
                "base": list(self.log.base),
                "commit": self.commit_index,
                **({"reborn": True} if self.recovered.reborn else {}),
                **({"era": self.recovered.era} if self.recovered.era else {}),
                **({"lease_ms": self.settings.election_timeout_ms[0]} if self.uses_lease() else {}),
            },
            h=self.machine.state_hash,
        )
        return self.effects

    def step(self, event: Event, now_ns: int) -> Effects:
        """Handle one event at `now_ns`, and return its effects. Time never runs backwards."""
        self.now_ns = max(self.now_ns, now_ns)
        effects = self.effects = Effects()
        if isinstance(event, MessageReceived):
            self._on_message(event.message)
        elif isinstance(event, Persisted):
            self.writes_durable(event.write)
        elif isinstance(event, ClientRequest):
            self.on_client_request(event)
        elif isinstance(event, AdminRequest):
            self.on_admin_request(event)
        elif isinstance(event, WriteFailed):
            self.on_write_failed(event)
        elif isinstance(event, Undeliverable):
            self.on_undeliverable(event)
        else:
            assert isinstance(event, Tick)
        self._check_timers()
        if effects.stop is not None:
            effects.sends.clear()
            effects.writes.clear()
        return effects

    # -- messages --------------------------------------------------------------------------------------------
    def _on_message(self, message: Message) -> None:
        if message.to != self.name:
            return
        if self.tracer is not None:
            self.tracer.received(message)
        handler = getattr(self, _HANDLERS[NAMES[type(message)]])
        handler(message)

    def on_write_failed(self, event: WriteFailed) -> None:
        """Stop: after a failed write the contents of the disk are unknown (Rebello et al., ATC 2020)."""
        self.halt(f"the disk failed: {event.error}")

    # -- time ------------------------------------------------------------------------------------------------
    @property
    def deadline_ns(self) -> int:
        """When the core needs its next Tick."""
        leads = self.role == LEADER
        deadline = self.heartbeat_deadline_ns if leads else self.election_deadline_ns
        if leads and self.transfer_to is not None:
            deadline = min(deadline, self.transfer_deadline_ns)
        for other in (self.apply_due_ns(), self.request_deadline_ns(), self.read_deadline_ns()):
            if other is not None and other < deadline:
                deadline = other
        return deadline

    def _check_timers(self) -> None:
        if self.effects.stop is not None:
            return
        self.apply_what_is_due()
        self.expire_requests()
        self.expire_reads()
        if self.role == LEADER:
            self.expire_transfer()
            if self.now_ns >= self.heartbeat_deadline_ns or self._missed_disk_stall():
                self.heartbeat_due()
        elif self.now_ns >= self.election_deadline_ns:
            self.election_timed_out()

    def _missed_disk_stall(self) -> bool:
        """Return whether a stall is two heartbeats old: reads send heartbeats, too, and so postpone the check."""
        oldest = self.oldest_write_ns()
        limit_ms = self.settings.disk_stall_ms + 2 * self.settings.heartbeat_ms
        return oldest is not None and self.now_ns - oldest >= limit_ms * MS and self.disk_stalled()

    # -- status ----------------------------------------------------------------------------------------------
    def status(self) -> dict[str, Any]:
        """Return this server's status, which clients and capsize may read."""
        return {
            "node": self.name,
            "role": ROLE_NAMES[self.role],
            "term": self.term,
            "vote": self.vote,
            "leader": self.leader,
            "commit_index": self.commit_index,
            "applied_index": self.applied_index,
            "last_index": self.log.last_index,
            "base_index": self.log.base.index,
            "durable_index": self.durable_index,
            "state_hash": self.machine.state_hash,
            "voters": list(self.configuration.voters),
            "learners": list(self.configuration.learners),
            "disk_stalled": self.disk_stalled(),
            "campaigns": self.role == CANDIDATE,
            "election_timeout_ms": list(self.settings.election_timeout_ms),
            "waiting": len(self.pending) + len(self.forwarded) + len(self.local_reads),
            "uptime_ms": self.now_ns // MS,
        }


_HANDLERS = {
    "RV": "on_request_vote",
    "RVR": "on_vote_reply",
    "PV": "on_pre_vote",
    "PVR": "on_pre_vote_reply",
    "AE": "on_append_entries",
    "AER": "on_append_reply",
    "IS": "on_install_snapshot",
    "ISR": "on_snapshot_reply",
    "TN": "on_timeout_now",
    "RI": "on_read_index_request",
    "RIR": "on_read_index_reply",
    "FW": "on_forward",
    "FWR": "on_forward_reply",
}
