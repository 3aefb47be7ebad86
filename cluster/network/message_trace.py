"""Logs the messages of a node as an event trace, for programs that write no trace themselves.

Raft messages contain terms and votes, so they reveal the node's state: only a leader sends AppendEntries, only a
candidate requests votes, and a granted vote is binding. So `checker/invariants/` can check Raft's rules on terms, votes
and leaders for unmodified programs.
"""

import json
import os
import time
from functools import cache
from typing import Any

MAX_SIZE = 1 << 30
"""The maximum size of a trace; later events are not logged."""
REPLY = ("res", "resp", "response", "reply", "result", "ack", "ok")
"""Suffixes of the types of answers."""
GRANTED = ("vote_granted", "voteGranted", "granted")

_quoted = cache(json.dumps)


@cache
def role_of(kind: str) -> str:
    """Return the role of the sender of such a message: L leader, C candidate, F follower, V voter; "" if unknown.

    >>> role_of("append_entries"), role_of("RequestVote"), role_of("request_vote_res"), role_of("gossip")
    ('L', 'C', 'V', '')
    """
    word = "".join(letter for letter in kind.lower() if letter.isalnum())
    reply = word.endswith(REPLY)
    if "appendentries" in word:
        return "F" if reply else "L"
    if "requestvote" in word or "voterequest" in word:
        return "V" if reply else "C"
    return "V" if word in ("vote", "votereply", "voteresponse", "votegranted") else ""


class MessageTrace:
    """The trace of one node: a line for each message, and for each state that a message reveals."""

    def __init__(self, node: str, path: str) -> None:
        self.node = node
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._size = 0
        self._lines: list[str] = []
        self._boot = self._count = 0
        self._term: int | None = None
        self._role = ""

    @property
    def state(self) -> tuple[str, int | None]:
        """Return the role (as `role_of`) and the term that the latest messages revealed; ("", None) if none did."""
        return self._role, self._term

    def boots(self, boot: int) -> None:
        """Log a start of the node."""
        self._boot, self._count, self._term, self._role = boot, 0, None, ""
        self._event("boot", "")

    def sent(self, number: int, kind: str, to: str, body: dict[str, Any]) -> None:
        """Log a sent message, and the state that it reveals."""
        term = body.get("term")
        if type(term) is int:
            self._log_state(kind, term, to, body)
        self._event("send", self._message(number, kind, self.node, to, body))

    def got(self, number: int, kind: str, frm: str, body: dict[str, Any]) -> None:
        """Log a received message."""
        self._event("recv", self._message(number, kind, frm, self.node, body))

    def _log_state(self, kind: str, term: int, to: str, body: dict[str, Any]) -> None:
        """Log role, term and vote if they differ from the last known ones."""
        role = role_of(kind)
        if role == "V" and any(body.get(word) is True for word in GRANTED):
            self._event("vote_granted", f',"st":{{"term":{term},"vote":"{to}","role":"F"}},"x":{{"to":"{to}"}}')
            self._term, self._role = term, "F"
            return
        if role == "F" and body.get("success") is not True:  # a leader also rejects entries of an earlier leader
            role = ""
        new = self._term is None or term > self._term
        if role in ("", "V"):
            role = "F" if new else self._role
        if (term, role) == (self._term, self._role) or (self._term is not None and term < self._term):
            return
        vote = ""
        if role == "C":
            vote = f',"vote":"{self.node}"'
        elif new and role == "F":
            vote = ',"vote":null'
        word = {"L": "become_leader", "C": "become_candidate"}.get(role, "term_changed" if new else "become_follower")
        self._event(word, f',"st":{{"term":{term},"role":"{role}"{vote}}}')
        self._term, self._role = term, role

    def _message(self, number: int, kind: str, frm: str, to: str, body: dict[str, Any]) -> str:
        encoded, more = _quoted(kind), ""
        term, key = body.get("term"), body.get("key")
        if type(term) is int:
            more = f',"term":{term}'
        if key is not None:
            more += f',"key":{json.dumps(key)}'
        for word in GRANTED:
            if word in body:
                more += f',"granted":{"true" if body[word] is True else "false"}'
        return f',"msg":{{"type":{encoded},"id":"m{number}","from":"{frm}","to":"{to}"{more}}}'

    def _event(self, word: str, more: str) -> None:
        self._count += 1
        self._lines.append(
            f'{{"v":1,"node":"{self.node}","inc":{self._boot},"mono":{time.monotonic_ns()},"lc":{self._count},'
            f'"ev":"{word}"{more}}}\n'
        )

    def flush(self) -> None:
        """Write new lines to the file."""
        if not self._lines:
            return
        data = "".join(self._lines).encode()
        self._lines = []
        if self._size < MAX_SIZE:
            self._size += os.write(self._file, data)
