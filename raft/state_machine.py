"""The replicated state machine: a key-value map with client sessions (§8, thesis §6.3).

It is deterministic: the result of `apply` depends only on the state and the entry. `state_hash` is a sum over all keys,
values and sessions, so servers with the same contents have the same hash.
"""

from __future__ import annotations

import hashlib
import json
from typing import Any, NamedTuple

from .log import COMMAND, Entry, json_text

READS = frozenset({"get", "read"})
WRITES = frozenset({"put", "write", "delete", "cas", "append", "incr", "txn"})
_MODULUS = 1 << 64


class Result(NamedTuple):
    """The result of an entry: "ok" with a value, or "fail" with the reason; then nothing has changed."""

    outcome: str
    value: Any = None
    error: str = ""


class Session(NamedTuple):
    """The last applied request of one client, and its result."""

    seq: int
    result: Result


def _digest(kind: str, name: str, content: Any) -> int:
    text = f"{kind}{name}\0{json_text(content)}"
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "big")


class StateMachine:
    """A map from JSON keys to JSON values. A missing key reads as None."""

    def __init__(self, sessions_max: int = 100_000) -> None:
        self.sessions_max = sessions_max
        self.values: dict[str, Any] = {}
        self.sessions: dict[str, Session] = {}
        """By client, least recently used first."""
        self._sum = 0
        self._value_digests: dict[str, int] = {}
        self._session_digests: dict[str, int] = {}

    # -- entries and reads -----------------------------------------------------------------------------------
    def apply(self, entry: Entry) -> Result:
        """Apply a committed entry. A request that is in the log several times is executed once (§8)."""
        if entry.kind != COMMAND:
            return Result("ok")
        known = self.sessions.get(entry.client) if entry.client else None
        if known is not None and entry.seq <= known.seq:
            return self.repeated(entry, known)
        f, key, value = json.loads(entry.data)
        result = self.execute(f, key, value)
        if entry.client:
            self.remember(entry.client, Session(entry.seq, result))
        return result

    def read(self, key: Any) -> Any:
        """Return the value of `key`, or None."""
        return self.values.get(json_text(key))

    @property
    def state_hash(self) -> str:
        return hex(self._sum)

    # -- commands --------------------------------------------------------------------------------------------
    def execute(self, f: str, key: Any, value: Any) -> Result:
        """Execute one command. An invalid command fails and changes nothing."""
        if f == "txn":
            return self.transact(value)
        name = json_text(key)
        old = self.values.get(name)
        if f in ("put", "write"):
            self.set(name, value)
            return Result("ok")
        if f == "delete":
            self.set(name, None)
            return Result("ok")
        if f == "cas":
            if not isinstance(value, list) or len(value) != 2:  # pyright: ignore[reportUnknownArgumentType]
                return Result("fail", None, "cas needs [old, new]")
            expected, new = value
            if not _same(old, expected):
                return Result("ok", False)
            self.set(name, new)
            return Result("ok", True)
        if f == "append":
            return self._append(name, old, value)
        if f == "incr":
            amount = 1 if value is None else value
            if not _is_int(amount) or not (old is None or _is_int(old)):
                return Result("fail", None, "incr needs numbers")
            self.set(name, (old or 0) + amount)
            return Result("ok", (old or 0) + amount)
        return Result("fail", None, f"unknown command {f!r}")

    def transact(self, operations: Any) -> Result:
        """Execute `r`, `w`, `append` and `add` on several keys, all or none; return them with the read values."""
        if not isinstance(operations, list) or not all(
            isinstance(item, list) and len(item) == 3 for item in operations
        ):
            return Result("fail", None, "txn needs a list of [f, key, value]")
        changed: dict[str, Any] = {}
        done: list[list[Any]] = []
        for f, key, value in operations:
            name = json_text(key)
            old = changed[name] if name in changed else self.values.get(name)
            if f == "r":
                done.append([f, key, old])
                continue
            if f == "append" and (old is None or isinstance(old, list)):
                changed[name] = [*(old or []), value]  # pyright: ignore[reportUnknownArgumentType]
            elif f == "add" and _is_int(value) and (old is None or _is_int(old)):
                changed[name] = (old or 0) + value
            elif f == "w":
                changed[name] = value
            else:
                return Result("fail", None, f"a transaction cannot apply {f!r} to the value of {key!r}")
            done.append([f, key, value])
        for name, value in changed.items():
            self.set(name, value)
        return Result("ok", done)

    def _append(self, name: str, old: Any, item: Any) -> Result:
        """Append a string to a string, and an array or a single item to an array. A missing value becomes the item."""
        if old is None or item is None:
            self.set(name, item if old is None else old)
        elif isinstance(old, str) and isinstance(item, str):
            self.set(name, old + item)
        elif isinstance(old, list):
            self.set(name, old + item if isinstance(item, list) else [*old, item])
        else:
            return Result("fail", None, f"cannot append {type(item).__name__} to {type(old).__name__}")
        return Result("ok")

    def set(self, name: str, value: Any) -> None:
        """Store `value`, or remove the key if it is None, and update the hash."""
        self._sum -= self._value_digests.pop(name, 0)
        if value is None:
            self.values.pop(name, None)
        else:
            self.values[name] = value
            digest = self._value_digests[name] = _digest("v", name, value)
            self._sum += digest
        self._sum %= _MODULUS

    # -- sessions --------------------------------------------------------------------------------------------
    def repeated(self, entry: Entry, session: Session) -> Result:
        """Return the result of a request that was applied before; only the client's last result is still known."""
        if entry.seq == session.seq:
            return session.result
        return Result("info", None, f"request {entry.seq} is older than the client's newest, {session.seq}")

    def remember(self, client: str, session: Session) -> None:
        """Store a client's last request, and drop the least recently used session if there are too many.

        Known limit: if a client retries a request after its session was dropped, the request is executed twice. That
        takes `sessions_max` other clients between a request and its retry.
        """
        if self.sessions.pop(client, None) is not None:
            self._sum -= self._session_digests.pop(client)
        self.sessions[client] = session
        digest = self._session_digests[client] = _digest("s", client, session)
        self._sum = (self._sum + digest) % _MODULUS
        while len(self.sessions) > self.sessions_max:
            oldest = next(iter(self.sessions))
            del self.sessions[oldest]
            self._sum = (self._sum - self._session_digests.pop(oldest)) % _MODULUS

    # -- snapshots (§7) --------------------------------------------------------------------------------------
    def dump(self) -> dict[str, Any]:
        """Return the whole state as a JSON object."""
        return {"values": dict(self.values), "sessions": [[name, *entry] for name, entry in self.sessions.items()]}

    def load(self, state: dict[str, Any]) -> None:
        """Replace the whole state by a result of `dump`."""
        self.values, self.sessions = {}, {}
        self._value_digests, self._session_digests, self._sum = {}, {}, 0
        for name, value in state["values"].items():
            self.set(name, value)
        for client, seq, result in state["sessions"]:
            self.remember(client, Session(seq, Result(*result)))


def _same(value: Any, other: Any) -> bool:
    """Return whether two JSON values are equal: 1 equals 1.0, but not true."""
    if isinstance(value, list) and isinstance(other, list):
        return len(value) == len(other) and all(map(_same, value, other))  # pyright: ignore[reportUnknownArgumentType]
    if isinstance(value, dict) and isinstance(other, dict):
        return value == other and all(_same(value[name], other[name]) for name in value)  # pyright: ignore[reportUnknownArgumentType, reportUnknownVariableType]
    return value == other and isinstance(value, bool) == isinstance(other, bool)


def _is_int(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)
