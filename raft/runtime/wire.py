"""Encodes messages as JSON: a head, which is also written to the trace, and a payload, which only the network carries.

    {"type":"AE","id":"n2.1.9","from":"n2","to":"n1","term":5,"prev":[16,5],"n":1,"commit":12,"round":3   the head
    ,"payload":[[17,5,"cmd","[…]","c4",7]]                                                                the payload
    }

So each message is encoded once for both, and a received message goes into the trace as it came. Heads are formatted by
hand, because `json` took several times as long. That is safe: they contain only numbers, node names and ids made of
these, which need no escaping (see `config`), and never `"payload"`. `messages.describe` returns the same content as a
dictionary; a test compares the two.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..log import Entry, json_text
from ..messages import (
    NAMES,
    AppendEntries,
    AppendReply,
    Forward,
    ForwardReply,
    InstallSnapshot,
    Message,
    PreVote,
    PreVoteReply,
    ReadIndexReply,
    ReadIndexRequest,
    RequestVote,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
)

MARK = ',"payload":'


# -- out --------------------------------------------------------------------------------------------------------------
def head(message: Message) -> str:
    """Return the head of a message, without the closing brace."""
    m, kind = message, type(message)
    return f'{{"type":"{NAMES[kind]}","id":"{m.id}","from":"{m.frm}","to":"{m.to}","term":{m.term}{_DETAILS[kind](m)}'


def payload(message: Message) -> str:
    """Return the payload of a message with its key, or ""."""
    rest = _PAYLOADS.get(type(message))
    return "" if rest is None else MARK + json_text(rest(message))


def head_of(text: str) -> str:
    """Return the head of a received message, on one line."""
    return text[: text.find(MARK)].replace("\n", " ")  # without a payload: all but the last character, the brace


def _append_reply(m: AppendReply) -> str:
    conflict = ""
    if not m.ok:
        conflict = f',"conflict":[{"null" if m.conflict_term is None else m.conflict_term},{m.conflict_index}]'
    return f',"ok":{_bool(m.ok)},"idx":{m.index}{conflict},"round":{m.round}'


def _bool(value: bool) -> str:
    return "true" if value else "false"


_DETAILS: dict[type, Callable[[Any], str]] = {
    AppendEntries: lambda m: (
        f',"prev":[{m.prev_index},{m.prev_term}],"n":{len(m.entries)},"commit":{m.commit},"round":{m.round}'
    ),
    AppendReply: _append_reply,
    Forward: lambda m: f',"rid":"{m.rid}"',
    ForwardReply: lambda m: f',"rid":"{m.rid}","ok":{_bool(m.outcome == "ok")}',
    ReadIndexRequest: lambda m: f',"rid":"{m.rid}"',
    ReadIndexReply: lambda m: f',"rid":"{m.rid}","ok":{_bool(m.ok)},"idx":{m.index}',
    RequestVote: lambda m: f',"last":[{m.last_index},{m.last_term}],"transfer":{_bool(m.transfer)}',
    VoteReply: lambda m: f',"granted":{_bool(m.granted)}',
    PreVote: lambda m: f',"last":[{m.last_index},{m.last_term}]',
    PreVoteReply: lambda m: f',"granted":{_bool(m.granted)}',
    InstallSnapshot: lambda m: f',"last":[{m.last_index},{m.last_term}],"round":{m.round}',
    SnapshotReply: lambda m: f',"ok":true,"idx":{m.index},"round":{m.round}',
    TimeoutNow: lambda m: "",
}

_PAYLOADS: dict[type, Callable[[Any], Any]] = {
    AppendEntries: lambda m: m.entries,
    AppendReply: lambda m: m.accepted,
    InstallSnapshot: lambda m: m.data,
    Forward: lambda m: (m.kind, m.client, m.seq, m.data),
    ForwardReply: lambda m: (m.outcome, m.result, m.error, m.log_index),
}


# -- in ---------------------------------------------------------------------------------------------------------------
def decode(f: dict[str, Any]) -> Message:
    """Return the message in a received object. Raises ValueError if it is invalid."""
    try:
        message: Message = _DECODE[f["type"]](f)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"not a message: {error}") from error
    return message


def _pair(both: Any) -> tuple[int, int]:
    index, term = both
    return index, term


def _decode_append_reply(f: dict[str, Any]) -> AppendReply:
    term, index = (None, 0) if f["ok"] else f["conflict"]
    return AppendReply(f["id"], f["from"], f["to"], f["term"], f["ok"], f["idx"], f["payload"], term, index, f["round"])


_DECODE: dict[str, Callable[[dict[str, Any]], Message]] = {
    "AE": lambda f: AppendEntries(
        f["id"], f["from"], f["to"], f["term"], *_pair(f["prev"]), tuple([Entry(*entry) for entry in f["payload"]]),
        f["commit"], f["round"],
    ),
    "AER": _decode_append_reply,
    "FW": lambda f: Forward(f["id"], f["from"], f["to"], f["term"], f["rid"], *f["payload"]),
    "FWR": lambda f: ForwardReply(f["id"], f["from"], f["to"], f["term"], f["rid"], *f["payload"]),
    "RI": lambda f: ReadIndexRequest(f["id"], f["from"], f["to"], f["term"], f["rid"]),
    "RIR": lambda f: ReadIndexReply(f["id"], f["from"], f["to"], f["term"], f["rid"], f["ok"], f["idx"]),
    "RV": lambda f: RequestVote(f["id"], f["from"], f["to"], f["term"], *_pair(f["last"]), f["transfer"]),
    "RVR": lambda f: VoteReply(f["id"], f["from"], f["to"], f["term"], f["granted"]),
    "PV": lambda f: PreVote(f["id"], f["from"], f["to"], f["term"], *_pair(f["last"])),
    "PVR": lambda f: PreVoteReply(f["id"], f["from"], f["to"], f["term"], f["granted"]),
    "IS": lambda f: InstallSnapshot(
        f["id"], f["from"], f["to"], f["term"], *_pair(f["last"]), f["payload"], f["round"]
    ),
    "ISR": lambda f: SnapshotReply(f["id"], f["from"], f["to"], f["term"], f["idx"], f["round"]),
    "TN": lambda f: TimeoutNow(f["id"], f["from"], f["to"], f["term"]),
}  # fmt: skip
