"""The client for ZooKeeper: the part of its protocol that a map, a set and transactions need, without retries.

Every key is a znode. Each server answers reads from its local data. A read is linearizable if it follows a write of the
same session, and almost linearizable after `sync`, which a leader answers without checking that it still leads.
"""

import json
import struct
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from urllib.parse import quote, unquote

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.revisions import Versioned, change, create, execute
from capsize.cluster.protocols.stream import Stream
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

CREATE, GET, SET, SYNC, CHILDREN, CHECK, MULTI = 1, 4, 5, 9, 12, 13, 14
NO_NODE, BAD_VERSION, NODE_EXISTS, SESSION_EXPIRED, SESSION_MOVED = -101, -103, -110, -112, -118
QUOTA_EXCEEDED, THROTTLED = -125, -127
REFUSED = {NO_NODE, BAD_VERSION, NODE_EXISTS, SESSION_EXPIRED, SESSION_MOVED, QUOTA_EXCEEDED, THROTTLED}
"""Error codes that prove that a request had no effect.

The leader checks a write before it proposes it, and a throttled request is not processed. After a system error (-1 to
-99) or a request timeout (-122) the effect is unknown.
"""
ROLLED_BACK = {0, -2}
"""In a rejected transaction, the codes of the parts that did not cause the rejection."""
ANY_VERSION = -1
SESSION_MS = 600_000
"""The session timeout: long, because clients send no heartbeats, and have nothing that must end with the session."""
OPEN_TO_ALL = struct.pack(">ii", 1, 31) + b"\0\0\0\5world\0\0\0\6anyone"


@dataclass(frozen=True, slots=True)
class Stat:
    """The state of a znode: the last transactions that changed its data and its children, and its version."""

    changed: int
    version: int
    children_changed: int

    @classmethod
    def of(cls, data: bytes) -> Stat:
        """Parse the last 68 bytes of an answer."""
        fields = struct.unpack(">qqqqiiiqiiq", data[-68:])
        return cls(fields[1], fields[4], fields[10])


class ZooKeeperError(Exception):
    """An error after which the effect of the request is unknown."""


class Refusal(DefiniteError):
    """An error that proves that the request had no effect."""

    def __init__(self, code: int) -> None:
        super().__init__(f"ZooKeeper rejected the request (code {code})")
        self.code = code


@contextmanager
def _unless(*codes: int) -> Generator[None]:
    """Go on after the block if the server refuses it with one of these codes."""
    try:
        yield
    except Refusal as error:
        if error.code not in codes:
            raise


class ZooKeeperClient(Client):
    """One logical process: a session with one server. `reads` is "linearizable", "sync" or "local"."""

    def __init__(self, node: Node, reads: str = "linearizable") -> None:
        self.node = node
        self.reads = reads
        self.stream: Stream | None = None
        self.requests = 0

    def open(self) -> None:
        self.stream = Stream(self.node.reach("client"), self.timeout_s)
        self.send(struct.pack(">iqiqi16x?", 0, 0, SESSION_MS, 0, 16, False))
        self.receive()

    def close(self) -> None:
        if self.stream is not None:
            self.stream.close()

    # -- operations ----------------------------------------------------------------------------------------------
    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "read" | "get":
                newest = self.latest(op.key)
                return Reply(newest.value, self._meta(newest.revision))
            case "write" | "put":
                return Reply(None, self._meta(self._write(op.key, op.value).version + 1))
            case "delete":  # not a real delete: a new znode would restart its version numbers
                return Reply(None, self._meta(self._write(op.key, None).version + 1))
            case "cas" if isinstance(op.value, tuple) and op.value[0] is None:
                return create(self, op)
            case "cas" | "append" | "incr":
                return change(self, op)
            case "txn":
                return execute(self, op)
            case _:
                raise DefiniteError(f"the ZooKeeper client does not support the operation {op.f!r}")

    def latest(self, key: Value) -> Versioned:
        """Read a key. Its revision is the znode's version plus one, or 0 if there is no znode."""
        self.catch_up()
        with _unless(NO_NODE):
            return self._versioned(key)
        return Versioned(None, 0)

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the key still has this revision (0: does not exist); return None if not."""
        with _unless(BAD_VERSION, NODE_EXISTS):
            if revision == 0:
                self.create(_path(key), value)
                return self._meta(1)
            return self._meta(self.set(_path(key), value, revision - 1).version + 1)
        return None

    def catch_up(self) -> None:
        """Make sure that the server has all writes that were acknowledged until now, as `reads` demands."""
        if self.reads == "linearizable":
            self.set("/", None, ANY_VERSION)
        elif self.reads == "sync":
            self.ask(SYNC, _text("/"))

    def _write(self, key: Value, value: Value) -> Stat:
        with _unless(NO_NODE):
            return self.set(_path(key), value, ANY_VERSION)
        with _unless(NODE_EXISTS):
            self.create(_path(key), value)
            return Stat(0, 0, 0)
        return self.set(_path(key), value, ANY_VERSION)

    def latest_of(self, keys: Sequence[Value]) -> tuple[Sequence[Versioned], None]:
        """Read one key after the other; None: only the transaction that follows proves a common moment."""
        return [self._read_or_create(key) for key in keys], None

    def write_all_if(self, changed: Mapping[Value, Value], held: Mapping[Value, int]) -> Mapping[str, Value] | None:
        """Write all `changed` keys if every key in `held` still has its revision; return None if not."""
        parts = [
            (SET, _text(_path(key)) + _data(changed[key]) + _int(revision - 1))
            if key in changed
            else (CHECK, _text(_path(key)) + _int(revision - 1))
            for key, revision in held.items()
        ]
        last = self.multi(sorted(parts, reverse=True))  # writes last
        if last is None:
            return None
        return self._meta(last.changed) if changed else {"served_by": self.node.name}

    def _read_or_create(self, key: Value) -> Versioned:
        """Read a key; first create an empty znode if there is none, because transactions check existing versions."""
        with _unless(NO_NODE):
            return self._versioned(key)
        with _unless(NODE_EXISTS):
            self.create(_path(key), None)
        return self._versioned(key)

    def _versioned(self, key: Value) -> Versioned:
        value, stat = self.get(_path(key))
        return Versioned(value, stat.version + 1)

    def _meta(self, revision: int) -> Mapping[str, Value]:
        return {"revision": revision, "served_by": self.node.name}

    # -- requests ------------------------------------------------------------------------------------------------
    def get(self, path: str) -> tuple[Value, Stat]:
        """Return the value of a znode from the server's local data, and its Stat."""
        answer = self.ask(GET, _text(path) + b"\0")
        return freeze(json.loads(answer[4:-68] or "null")), Stat.of(answer)

    def set(self, path: str, value: Value, version: int) -> Stat:
        """Write a znode if it has this version."""
        return Stat.of(self.ask(SET, _text(path) + _data(value) + _int(version)))

    def create(self, path: str, value: Value) -> None:
        """Create a znode."""
        self.ask(CREATE, _text(path) + _data(value) + OPEN_TO_ALL + _int(0))

    def children(self, path: str) -> tuple[list[str], Stat]:
        """Return the names of a znode's children from the server's local data, and its Stat."""
        answer = self.ask(CHILDREN, _text(path) + b"\0")
        (count,), at = struct.unpack(">i", answer[:4]), 4
        names: list[str] = []
        for _ in range(count):
            (size,) = struct.unpack(">i", answer[at : at + 4])
            names.append(answer[at + 4 : at + 4 + size].decode())
            at += 4 + size
        return names, Stat.of(answer)

    def multi(self, parts: list[tuple[int, bytes]]) -> Stat | None:
        """Execute all parts in one transaction; return the Stat of the last write, or None if a version differs."""
        body = b"".join(struct.pack(">i?i", kind, False, -1) + part for kind, part in parts)
        answer = self.ask(MULTI, body + struct.pack(">i?i", -1, True, -1))
        if struct.unpack(">i", answer[:4]) != (-1,):
            return Stat.of(answer[:-9]) if parts[-1][0] == SET else Stat(0, 0, 0)
        codes = {code for (code,) in struct.iter_unpack(">9xi", answer[: 13 * len(parts)])} - ROLLED_BACK
        if codes == {BAD_VERSION}:
            return None
        raise Refusal(min(codes))

    def ask(self, kind: int, body: bytes) -> bytes:
        """Send a request and return its answer."""
        self.requests += 1
        self.send(struct.pack(">ii", self.requests, kind) + body)
        answer = self.receive()
        number, code = struct.unpack(">i8xi", answer[:16])
        if number != self.requests:
            raise ZooKeeperError(f"answer {number} to request {self.requests}")
        if code in REFUSED:
            raise Refusal(code)
        if code:
            raise ZooKeeperError(f"code {code}")
        return answer[16:]

    def send(self, body: bytes) -> None:
        """Send one frame."""
        assert self.stream is not None
        self.stream.timeout_s = self.timeout_s
        self.stream.send(_int(len(body)) + body)

    def receive(self) -> bytes:
        """Return the next frame."""
        assert self.stream is not None
        return self.stream.exactly(*struct.unpack(">i", self.stream.exactly(4)))


class SetClient(ZooKeeperClient):
    """A set: `add v`, `read`. Every element is a znode below the set's znode."""

    def invoke(self, op: Invocation) -> Reply:
        path = f"/set-{quote(json.dumps(op.key), safe='')}"
        if op.f == "add":
            self._add(path, f"{path}{_path(op.value)}")
            return Reply(None, {"served_by": self.node.name})
        if op.f != "read":
            return super().invoke(op)
        self.catch_up()
        names: list[str] = []
        with _unless(NO_NODE):
            names, _ = self.children(path)
        return Reply(tuple(freeze(json.loads(unquote(name))) for name in names), {"served_by": self.node.name})

    def _add(self, path: str, element: str) -> None:
        with _unless(NO_NODE):
            return self.create(element, None)
        with _unless(NODE_EXISTS):
            self.create(path, None)
        return self.create(element, None)


def _path(key: Value) -> str:
    return f"/{quote(json.dumps(key), safe='')}"


def _text(text: str) -> bytes:
    data = text.encode()
    return _int(len(data)) + data


def _data(value: Value) -> bytes:
    return _text(json.dumps(value))


def _int(number: int) -> bytes:
    return struct.pack(">i", number)
