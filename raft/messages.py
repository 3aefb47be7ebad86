"""The messages between servers. `wire` encodes them as JSON.

RV  RVR   RequestVote and its reply            §5.2, §5.4
PV  PVR   pre-vote and its reply               thesis §9.6
AE  AER   AppendEntries and its reply          §5.3
IS  ISR   InstallSnapshot and its reply        §7
TN        TimeoutNow, leadership transfer      thesis §3.10
RI  RIR   ReadIndex and its reply              thesis §6.4
FW  FWR   a client's command, forwarded to the leader, and its outcome
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from .log import Entry


class RequestVote(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    last_index: int
    last_term: int
    transfer: bool = False
    """The leader requested this election, so voters do not protect it (thesis §3.10, §4.2.3)."""


class VoteReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    granted: bool


class PreVote(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    """The term that the candidate would start: its current term plus one."""
    last_index: int
    last_term: int


class PreVoteReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    """If granted, the term of the request; otherwise the voter's current term."""
    granted: bool


class AppendEntries(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int
    round: int
    """The leader's latest ReadIndex round (thesis §6.4). The reply returns it."""


class AppendReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    ok: bool
    index: int  # type: ignore[assignment]  # hides tuple.index
    """ok: the log equals the leader's up to here and is durable. Not ok: the prev_index that did not match."""
    accepted: int
    """ok: the log equals the leader's up to here, but may not be durable yet."""
    conflict_term: int | None
    conflict_index: int
    """Not ok: the term of the conflicting entry (None: the log is too short), and its first index (§5.3)."""
    round: int


class InstallSnapshot(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    last_index: int
    last_term: int
    data: str
    round: int


class SnapshotReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    index: int  # type: ignore[assignment]  # hides tuple.index
    round: int


class TimeoutNow(NamedTuple):
    id: str
    frm: str
    to: str
    term: int


class ReadIndexRequest(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    rid: str


class ReadIndexReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    rid: str
    ok: bool
    index: int  # type: ignore[assignment]  # hides tuple.index


class Forward(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    """The term in which the sender believes that `to` is the leader. In any other term the command is refused."""
    rid: str
    kind: str
    client: str
    seq: int
    data: str


class ForwardReply(NamedTuple):
    id: str
    frm: str
    to: str
    term: int
    rid: str
    outcome: str
    result: Any
    error: str
    log_index: int


Message = (
    RequestVote
    | VoteReply
    | PreVote
    | PreVoteReply
    | AppendEntries
    | AppendReply
    | InstallSnapshot
    | SnapshotReply
    | TimeoutNow
    | ReadIndexRequest
    | ReadIndexReply
    | Forward
    | ForwardReply
)

TYPES: dict[str, Any] = {
    "RV": RequestVote,
    "RVR": VoteReply,
    "PV": PreVote,
    "PVR": PreVoteReply,
    "AE": AppendEntries,
    "AER": AppendReply,
    "IS": InstallSnapshot,
    "ISR": SnapshotReply,
    "TN": TimeoutNow,
    "RI": ReadIndexRequest,
    "RIR": ReadIndexReply,
    "FW": Forward,
    "FWR": ForwardReply,
}
NAMES: dict[type, str] = {kind: name for name, kind in TYPES.items()}


_DETAILS: dict[type, Callable[[Any], dict[str, Any]]] = {
    RequestVote: lambda m: {"last": [m.last_index, m.last_term], "transfer": m.transfer},
    VoteReply: lambda m: {"granted": m.granted},
    PreVote: lambda m: {"last": [m.last_index, m.last_term]},
    PreVoteReply: lambda m: {"granted": m.granted},
    AppendEntries: lambda m: {
        "prev": [m.prev_index, m.prev_term],
        "n": len(m.entries),
        "commit": m.commit,
        "round": m.round,
    },
    AppendReply: lambda m: (
        {"ok": True, "idx": m.index, "round": m.round}
        if m.ok
        else {"ok": False, "idx": m.index, "conflict": [m.conflict_term, m.conflict_index], "round": m.round}
    ),
    InstallSnapshot: lambda m: {"last": [m.last_index, m.last_term], "round": m.round},
    SnapshotReply: lambda m: {"ok": True, "idx": m.index, "round": m.round},
    TimeoutNow: lambda m: {},
    ReadIndexRequest: lambda m: {"rid": m.rid},
    ReadIndexReply: lambda m: {"rid": m.rid, "ok": m.ok, "idx": m.index},
    Forward: lambda m: {"rid": m.rid},
    ForwardReply: lambda m: {"rid": m.rid, "ok": m.outcome == "ok"},
}


def describe(m: Message) -> dict[str, Any]:
    """Return the message as traces show it: without payloads."""
    return {"type": NAMES[type(m)], "id": m.id, "from": m.frm, "to": m.to, "term": m.term, **_DETAILS[type(m)](m)}
