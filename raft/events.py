"""The events that the core handles, and the effects that it returns.

    node or simulator                                    core
      step(event, now_ns) ──────────────────────────────▶ changes its state
                                                          ◀── Effects
      1. write the trace of this step
      2. effects.writes   pass them to the storage, in this order
      3. effects.sends    send them; they may be reordered, lost, delayed or duplicated
      4. effects.replies  send them to the clients
      5. effects.stop     if not None, end the process
      Persisted(n) ────────────────────────────────────▶ all writes up to number n are durable

The core holds back every message that depends on durable state (votes, acknowledgements, RequestVote) until it gets
`Persisted`. So the node needs no knowledge of Raft, and may send everything in `sends` at once. After a crash, the
next boot starts from what the storage recovers (`Recovered`).

`now_ns` is the time of any monotonic clock. The core needs a `Tick` at `core.deadline_ns`; early, late or repeated
ticks do no harm.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .log import Entry, Position
from .messages import Message

# -- events --------------------------------------------------------------------------------------------------


class Tick(NamedTuple):
    """Time has passed: check the timers."""


class MessageReceived(NamedTuple):
    """A message from another server arrived."""

    message: Message


class ClientRequest(NamedTuple):
    """A request of a client. `rid` identifies it within this boot.

    The client chooses `client` and `seq`. A command that is retried with the same pair is applied once (§8).
    f: get (or read) · put (or write) · delete · cas [old, new] · append · incr.
    """

    rid: str
    client: str
    seq: int
    f: str
    key: Any
    value: Any


class AdminRequest(NamedTuple):
    """A request of an operator. Only the leader accepts it, except for snapshot.

    action: transfer (argument: node) · add_learner · add_voter · remove (argument: node) · snapshot.
    """

    rid: str
    action: str
    argument: Any


class Persisted(NamedTuple):
    """Every write numbered up to and including `write` is durable."""

    write: int


class WriteFailed(NamedTuple):
    """The disk could not make a write durable."""

    write: int
    error: str


class Undeliverable(NamedTuple):
    """A message of `sends` certainly never left this host. Reporting this is optional."""

    message: Message


Event = Tick | MessageReceived | ClientRequest | AdminRequest | Persisted | WriteFailed | Undeliverable

# -- writes: numbered 1, 2, 3 …, executed in this order ---------------------------------------------------


class PersistMeta(NamedTuple):
    """Replace the metadata: current term and vote (§5, Figure 2)."""

    write: int
    term: int
    vote: str | None


class AppendLog(NamedTuple):
    """Add entries at the end of the log."""

    write: int
    entries: tuple[Entry, ...]


class TruncateLog(NamedTuple):
    """Drop every entry after `last_index`."""

    write: int
    last_index: int


class SaveSnapshot(NamedTuple):
    """Replace the snapshot, atomically; the old one stays until the new one is durable."""

    write: int
    snapshot: Snapshot


class CompactLog(NamedTuple):
    """Drop the entries up to `base`, or all if `discard`: the log had no entry with this index and term (§7)."""

    write: int
    base: Position
    discard: bool


Write = PersistMeta | AppendLog | TruncateLog | SaveSnapshot | CompactLog


class Snapshot(NamedTuple):
    """The state after applying `base.index`; `data` is JSON text: state machine, sessions, configuration."""

    base: Position
    data: str


class Recovered(NamedTuple):
    """What the storage recovered at boot. `boot` counts boots from 1, and is durable before any message leaves."""

    boot: int = 1
    term: int = 0
    vote: str | None = None
    entries: tuple[Entry, ...] = ()
    snapshot: Snapshot | None = None
    reborn: bool = False
    """The first boot after a deliberate wipe: earlier votes and acknowledgements are unknown."""
    era: int = 0
    """How many forced recoveries and restores came before this boot. Only the trace uses it."""


# -- effects -------------------------------------------------------------------------------------------------


class ClientReply(NamedTuple):
    """The reply to a request. outcome: ok, fail (certainly not done) or info (unknown)."""

    rid: str
    outcome: str
    result: Any = None
    error: str = ""
    meta: dict[str, Any] = {}  # noqa: RUF012 (never changed)


@dataclass(slots=True)
class Effects:
    """The effects of one step, to be executed in the order above."""

    writes: list[Write] = field(default_factory=list[Write])
    sends: list[Message] = field(default_factory=list[Message])
    replies: list[ClientReply] = field(default_factory=list[ClientReply])
    stop: str | None = None
