"""The trace: a record of what each server does, for the checks of Raft's invariants.

The core calls the methods of its `Tracer` for each event. A real node writes lines into a file (`runtime`), and the
simulator keeps objects. A test compares the lines with dictionaries.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from .configuration import Configuration, ConfigurationHistory
from .log import COMMAND, Entry, Log, Position, payload_hash
from .messages import Message

MAX_SHOWN = 40
"""The trace omits longer texts."""


class Traced(Protocol):
    """What the trace reads of a `Server`."""

    term: int
    role: str
    commit_index: int
    applied_index: int
    durable_index: int
    log: Log
    configurations: ConfigurationHistory

    @property
    def vote(self) -> str | None: ...

    @property
    def configuration(self) -> Configuration: ...


class State(NamedTuple):
    """A server's state in the trace. `last`, `base` and `dur` (the last durable entry) are (index, term)."""

    term: int
    vote: str | None
    role: str
    commit: int
    applied: int
    last: Position
    base: Position
    dur: tuple[int, int | None]
    voters: tuple[str, ...]
    learners: tuple[str, ...]


def seen_of(server: Traced) -> tuple[Any, ...]:
    """Return a tuple that is cheap to compare: if it has not changed, neither has the `State`."""
    return (
        server.term,
        server.vote,
        server.role,
        server.commit_index,
        server.applied_index,
        server.durable_index,
        server.log.version,
        server.configurations.current,
    )


def state_of(server: Traced) -> State:
    """Return the server's current state."""
    log, members = server.log, server.configuration
    durable = server.durable_index
    return State(
        server.term,
        server.vote,
        server.role,
        server.commit_index,
        server.applied_index,
        log.last,
        log.base,
        (durable, log.term_at(durable)),
        members.voters,
        members.learners,
    )


def state_changes(before: State | None, state: State) -> dict[str, Any]:
    """Return the fields that differ from `before`, or all of them if it is None."""
    changed: dict[str, Any] = {
        name: value
        for index, (name, value) in enumerate(zip(("term", "vote", "role", "commit", "applied"), state, strict=False))
        if before is None or before[index] != value
    }
    if before is None or state.last != before.last:
        changed["last"] = list(state.last)
    if before is None or state.base != before.base:
        changed["base"] = list(state.base)
    if before is None or state.dur != before.dur:
        changed["dur"] = list(state.dur)
    if before is None or state.voters != before.voters or state.learners != before.learners:
        changed["cfg"], changed["learners"] = list(state.voters), list(state.learners)
    return changed


def shown_entry(entry: Entry) -> dict[str, Any]:
    """Return an entry as the trace shows it: index, term, hash, kind (unless it is a command) and request."""
    shown: dict[str, Any] = {"i": entry.index, "t": entry.term, "h": payload_hash(entry)}
    if entry.kind != COMMAND:
        shown["k"] = entry.kind
    if entry.client:
        shown["cid"], shown["seq"] = entry.client, entry.seq
    return shown


def is_short(value: object) -> bool:
    """Return whether the trace contains a command's value: a number, a short text, or a pair of these.

    >>> is_short(42), is_short([1, "a"]), is_short("x" * 100), is_short(None)
    (True, True, False, False)
    """
    if value is None:
        return False
    if isinstance(value, str):
        return len(value) <= MAX_SHOWN
    if isinstance(value, _ARRAYS):
        return len(value) <= 2 and all(map(is_short, value))
    return isinstance(value, _NUMBERS)


_ARRAYS, _NUMBERS = (list, tuple), (int, float)


class Tracer(ABC):
    """Records the events of one server in order, each with the state after it.

    Entries that are applied together become one event.
    """

    server: Traced

    def __init__(self) -> None:
        self._applied: list[Entry] = []
        self._hashes: list[str] = []

    def attach(self, server: Traced) -> None:
        """Record the events of `server` from now on."""
        self.server = server

    @abstractmethod
    def note(
        self,
        event: str,
        message: Message | None = None,
        entries: Sequence[Entry] | None = None,
        digest: str | None = None,
        more: Mapping[str, Any] | None = None,
    ) -> None:
        """Record an event by its name, with a message, entries, a state hash or further fields.

        Entries that were applied before it are recorded first (`all_applied`).
        """

    # -- frequent events, each with its own method, so that a tracer can handle it faster ------------------------------
    def sent(self, message: Message) -> None:
        """The server sends a message."""
        self.note("send", message)

    def received(self, message: Message) -> None:
        """The server received a message."""
        self.note("recv", message)

    def appended(self, entries: Sequence[Entry], previous: Position) -> None:
        """The server appended entries after `previous`."""
        self.note("append", None, entries, None, {"prev": list(previous)})

    def applied(self, entry: Entry, digest: str) -> None:
        """The server applied an entry; `digest` is the state hash after it."""
        self._applied.append(entry)
        self._hashes.append(digest)

    def all_applied(self) -> None:
        """Record the entries applied since the last event as one event, with the state hash after each."""
        if self._applied:
            applied, hashes = self.take_applied()
            self.note("apply", None, applied, hashes[-1], {"hashes": hashes} if len(hashes) > 1 else None)

    def take_applied(self) -> tuple[list[Entry], list[str]]:
        """Return the entries applied since the last event and their hashes, and clear both."""
        taken = self._applied, self._hashes
        self._applied, self._hashes = [], []
        return taken

    def submitted(self, rid: str, client: str, seq: int, f: str, key: Any, value: Any) -> None:
        """A client sent a request. The trace omits a long value."""
        asked = {"rid": rid, "cid": client, "seq": seq, "f": f, "key": key}
        self.note("client_submit", None, None, None, {**asked, "value": value} if is_short(value) else asked)

    def replied(self, rid: str, outcome: str, index: int) -> None:
        """The server replied to a client. `index`: the log index of the command or read, or 0."""
        self.note("client_reply", None, None, None, {"rid": rid, "outcome": outcome, "index": index})

    def read_indexed(self, rid: str, origin: str | None, index: int, number: int) -> None:
        """The leader chose the read index of a read. Round `number` must confirm it; 0: the lease does."""
        sure = {"round": number} if number else {"lease": True}
        self.note("read_index", None, None, None, {"rid": rid, "origin": origin, "index": index, **sure})

    def read_served(self, rid: str, index: int, key: Any, applied: int) -> None:
        """The server served a read of `key` with the read index `index`, after applying the log up to `applied`."""
        self.note("read_served", None, None, None, {"rid": rid, "index": index, "key": key, "applied": applied})
