"""The adapter for dqlite, SQLite replicated with Raft. The server is Debian's `dqlite-demo`.

Only the leader answers. It serves reads without checking that it is still the leader, as dqlite documents. With
`reads=linearizable` the client therefore sends a write before each read.
"""

import json
import struct
import time
from collections.abc import Collection, Mapping
from contextlib import closing
from typing import Any

from capsize.cluster.backends.local import LocalNode
from capsize.cluster.client import Client
from capsize.cluster.fetch.debian import from_debian, libraries_from_debian
from capsize.cluster.fetch.sources import DebianPackage
from capsize.cluster.fetch.versions import version_option
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.node import Command, Node, address_text
from capsize.cluster.protocols.revisions import Versioned, change, nothing_written_yet
from capsize.cluster.protocols.stream import Stream
from capsize.cluster.simulated_libraries import canonical_raft
from capsize.cluster.system import MAP_WORKLOADS, NO_CLOCK_IN_GO, Library, NodeStatus, System, choice
from capsize.config import INFREQUENT_FAULTS
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply, Value, freeze

LEADER, OPEN, EXEC, QUERY = 0, 3, 8, 9
FAILURE = 0
BUSY, NOT_LEADER = 5, 10250
"""Definite errors: another client is writing, or the server is not the leader. After any other error the write may
have happened, for instance after 10506, "leadership lost": the next leader may commit it.
"""
RETRY_S = 0.005
WRAPPER = "libsocket-wrapper", "libsocket_wrapper.so"
"""A library that makes a C program listen on files instead of ports.

dqlite listens on the address that it advertises, but on the local backend that must be the proxy's. It listens in C,
where the library works, and connects in Go, where it does not.
"""
WAIT = """
connect='import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 1)'
[ -e "$0" ] || until "$1" -c "$connect" "$2" "$3" 2>/dev/null; do sleep 0.1; done
shift 3
exec "$@"
"""
"""Starts the servers one after the other, the first time: if two create their table at once, one of them exits."""
TABLE = "CREATE TABLE IF NOT EXISTS map (key TEXT PRIMARY KEY, value TEXT, revision INTEGER)"


class Dqlite(System):
    """dqlite, from Debian."""

    name = "dqlite"
    default_faults = INFREQUENT_FAULTS
    moves_votes = True  # three nodes vote, and the others stand by
    options = {  # noqa: RUF012
        "version": "the required version of Debian's package, e.g. 1.11; default: any",
        "reads": "linearizable: each read follows a write by the same client, or leader: its local data, maybe stale",
    }
    known_bugs = (
        KnownBug(
            "dqlite-leader-reads",
            "a leader that was paused and is then cut off answers reads with old values",
            "https://github.com/canonical/go-dqlite/issues/207",
            ("stale-read",),
            faults=("pause-process",),
            options={"reads": "leader"},
        ),
    )

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.linearizable = choice(options, "reads", ("linearizable", "leader")) == "linearizable"
        self.version = version_option(options, "")
        self._complete = False

    def prepare(self) -> None:
        self.provenance = DebianPackage(self.version, "go-dqlite", "bin/dqlite-demo").get()
        libraries_from_debian("go-dqlite")
        from_debian(*WRAPPER)

    def _workloads_without_timeouts(self) -> Collection[str]:
        return (*MAP_WORKLOADS, "queue", "txn-append", "txn-register", "bank")

    def refuses(self, backend: str) -> Mapping[str, str]:
        return NO_CLOCK_IN_GO

    def install(self, node: Node) -> None:
        node.upload(from_debian("go-dqlite", "bin/dqlite-demo"), f"{node.install_dir}/dqlite-demo", mode=0o755)
        node.upload(libraries_from_debian("go-dqlite"), f"{node.install_dir}/lib")
        if isinstance(node, LocalNode):
            node.upload(from_debian(*WRAPPER), f"{node.install_dir}/{WRAPPER[1]}")
            host, port = node.listen("db")
            node.stand_before(f"{node.sockets}/T01{port:04X}", (host, port))

    def command(self, node: Node) -> Command:
        argv = [f"{node.install_dir}/dqlite-demo", "--verbose", "--dir", node.data_dir, "--db", _address(node)]
        argv += ["--api", address_text(node.listen("api"))]
        env = {"LD_LIBRARY_PATH": f"{node.install_dir}/lib"}
        if isinstance(node, LocalNode):  # only for the server: the wait script connects to ports
            wrapped = f"LD_PRELOAD={node.install_dir}/{WRAPPER[1]}", f"SOCKET_WRAPPER_DIR={node.sockets}"
            argv = ["env", *wrapped, *argv]
        if node is self.nodes[0]:
            return Command(tuple(argv), env).as_service()
        before, port = self.nodes[self.nodes.index(node) - 1].reach("api")
        wait = ("sh", "-c", WAIT, f"{node.data_dir}/{_address(node)}", node.python, before, str(port))
        return Command((*wait, *argv, "--join", _address(self.nodes[0])), env).as_service()

    def library(self) -> Library:
        return Library(canonical_raft())

    def client(self, node: Node, process: int) -> Client:
        return DqliteClient(node, linearizable=self.linearizable)

    def status(self, node: Node) -> NodeStatus:
        if not self._complete:
            for peer in self.nodes:
                Stream(peer.reach("api"), 1.0).close()
            self._complete = True
        with closing(DqliteClient(node, linearizable=False)) as client:
            client.timeout_s = 1.0
            client.open()
            answer = client.ask(LEADER, struct.pack("<Q", 0))
        address = answer[8:].partition(b"\0")[0].decode()
        leader = next((peer.name for peer in self.nodes if _address(peer) == address), None)
        return NodeStatus(node.name, role="leader" if leader == node.name else "follower", leader=leader)


class DqliteClient(Client):
    """One logical process, connected to one node."""

    def __init__(self, node: Node, *, linearizable: bool) -> None:
        self.node = node
        self.linearizable = linearizable
        self.stream: Stream | None = None
        self.has_database = False

    def open(self) -> None:
        self.stream = Stream(self.node.reach("db"), self.timeout_s)
        self.stream.send(struct.pack("<Q", 1))  # the protocol's version

    def close(self) -> None:
        if self.stream is not None:
            self.stream.close()

    def invoke(self, op: Invocation) -> Reply:
        if not self.has_database:
            with nothing_written_yet("could not open the database"):
                self.ask(OPEN, _text("capsize") + struct.pack("<Q", 0) + _text(""))
                self.execute(TABLE)
            self.has_database = True
        match op.f:
            case "read" | "get":
                row = self.latest(op.key)
                return Reply(row.value, self._meta(row.revision))
            case "write" | "put" | "delete":
                self._write(op.key, None if op.f == "delete" else op.value)
                return Reply(None, {"served_by": self.node.name})
            case "cas" | "append" | "incr":
                return change(self, op)
            case _:
                raise DefiniteError(f"the dqlite client does not support the operation {op.f!r}")

    def latest(self, key: Value) -> Versioned:
        """Read a key, linearizably or from the leader's local data."""
        if self.linearizable:
            self._write("capsize-read", None)
        answer = self.ask(QUERY, self._sql(f"SELECT revision, value FROM map WHERE key = {_quoted(key)}"))
        row = answer.partition(b"value\0\0\0")[2]
        if row[:1] == b"\xff":
            return Versioned(None, 0)
        (revision,) = struct.unpack("<Q", row[8:16])
        return Versioned(freeze(json.loads(row[16:].partition(b"\0")[0])), revision)

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the row still has this revision (0: does not exist); return None if not."""
        changed = (
            f"UPDATE map SET value = {_quoted(value)}, revision = {revision + 1} "
            f"WHERE key = {_quoted(key)} AND revision = {revision}"
        )
        made = f"INSERT OR IGNORE INTO map VALUES ({_quoted(key)}, {_quoted(value)}, 1)"
        return self._meta(revision + 1) if self.execute(changed if revision else made) else None

    def _write(self, key: Value, value: Value) -> None:
        self.execute(
            f"INSERT INTO map VALUES ({_quoted(key)}, {_quoted(value)}, 1) ON CONFLICT (key) DO UPDATE "
            f"SET value = excluded.value, revision = revision + 1"
        )

    def execute(self, sql: str) -> int:
        """Execute a statement; return the number of changed rows.

        dqlite rejects it, without effect, while another client writes: then try again until the timeout.
        """
        deadline = time.monotonic() + self.timeout_s
        while True:
            try:
                return int(struct.unpack("<QQ", self.ask(EXEC, self._sql(sql)))[1])
            except BusyError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(RETRY_S)

    def ask(self, kind: int, body: bytes) -> bytes:
        """Send a request and return the body of the answer."""
        assert self.stream is not None
        self.stream.timeout_s = self.timeout_s
        self.stream.send(struct.pack("<IBBH", len(body) // 8, kind, 0, 0) + body)
        words, answered = struct.unpack("<IB3x", self.stream.exactly(8))
        answer = self.stream.exactly(8 * words)
        if answered != FAILURE:
            return answer
        (code,), message = struct.unpack("<Q", answer[:8]), answer[8:].partition(b"\0")[0].decode()
        if code == BUSY:
            raise BusyError(message)
        if code == NOT_LEADER:
            raise NotLeader(message)
        raise OSError(f"{message} (code {code})")

    def _sql(self, sql: str) -> bytes:
        return struct.pack("<Q", 0) + _text(sql)

    def _meta(self, revision: int) -> Mapping[str, Value]:
        return {"revision": revision, "served_by": self.node.name}


class BusyError(DefiniteError):
    """Another client is writing; the request had no effect."""


def _address(node: Node) -> str:
    return address_text(node.listen("db"))


def _quoted(value: Value) -> str:
    text = json.dumps(value).replace("'", "''")
    return f"'{text}'"


def _text(text: str) -> bytes:
    data = text.encode() + b"\0"
    return data + bytes(-len(data) % 8)
