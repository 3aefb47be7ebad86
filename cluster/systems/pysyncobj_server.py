"""A small server around PySyncObj: a replicated map with a JSON-lines protocol. Runs on the node, next to the package.

It imports only the standard library and pysyncobj. `python3 pysyncobj_server.py config.json` starts it; with a second
argument `dump`, it prints the journal of a stopped node as one JSON array. The configuration:
{"node": "n1", "listen_peer": ["host", port], "listen_client": [...], "peers": {"n2": ["host", port]}, "data_dir": …,
 "journal": true, "local_reads": false, "batch": false, "compaction": 5000}
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import queue
import signal
import socketserver
import sys
from pathlib import Path
from typing import Any

OPERATIONS = ("read", "get", "write", "put", "delete", "cas", "append", "incr", "txn")
DEFINITE = ("QUEUE_FULL", "MISSING_LEADER", "NOT_LEADER", "REQUEST_DENIED")
"""Errors from before the command was logged. After DISCARDED, LEADER_CHANGED or UNKNOWN_OUTCOME it may have been."""
PORT = ":1"
"""PySyncObj uses addresses as node names. We use real names with this suffix, and `where` has their addresses."""
ROLES = ("follower", "candidate", "leader")
APPLY_S = 60.0
JOURNAL = "/journal"
ACTIONS = {"crash": signal.SIGKILL, "pause": signal.SIGSTOP}


def replicated_map(config: dict[str, Any]) -> Any:
    """Return this node's replica. It imports pysyncobj here, because the package only exists on nodes."""
    from pysyncobj import SyncObj, SyncObjConf, replicated  # type: ignore # pyright: ignore
    from pysyncobj.config import SERIALIZER_STATE  # type: ignore # pyright: ignore
    from pysyncobj.node import TCPNode  # type: ignore # pyright: ignore

    where: dict[str, tuple[str, int]] = {name + PORT: tuple(address) for name, address in config["peers"].items()}

    class NamedNode(TCPNode):  # type: ignore
        @property
        def ip(self) -> str:
            return where[self.id][0]

        @property
        def port(self) -> int:
            return where[self.id][1]

        def __reduce__(self) -> tuple[type, tuple[str]]:
            return TCPNode, (self.id,)  # snapshots contain members, and pickle needs a global class

    class Map(SyncObj):  # type: ignore
        data: dict[str, Any]

        def __init__(self, me: Any, others: list[Any], conf: Any) -> None:
            super().__init__(me, others, conf, nodeClass=NamedNode)
            self.__dict__.setdefault("data", {})  # unless a snapshot was loaded
            self._SyncObj__properies.add("snapshots")  # not part of the replicated state
            self.snapshots = Snapshots(self._SyncObj__serializer, SERIALIZER_STATE.SUCCESS)

        @replicated  # type: ignore
        def change(self, f: str, key: str, value: Any) -> Any:
            return execute(self.data, f, key, value)

        def status(self) -> dict[str, Any]:
            first = self._SyncObj__raftLog[0][1]  # a snapshot leaves its last two entries in the log
            status = self.getStatus()
            return {
                "role": ROLES[status["state"]],
                "term": status["raft_term"],
                "leader": name_of(status["leader"]),
                "vote": name_of(self._SyncObj__votedForNodeId),
                "commit_index": status["commit_idx"],
                "applied_index": status["last_applied"],
                "last_index": self._SyncObj__raftLog[-1][1],
                "base_index": first + 1 if first > 1 else 0,
            }

        def replica(self) -> dict[str, Any]:
            """Return the last applied index, and a digest of the map at that index."""
            while True:
                applied = self.getStatus()["last_applied"]
                text = json.dumps(sorted(self.data.copy().items()))
                if self.getStatus()["last_applied"] == applied:
                    return {"applied": applied, "digest": hashlib.sha256(text.encode()).hexdigest()[:16]}

    data = config["data_dir"]
    Path(data).mkdir(parents=True, exist_ok=True)
    kept = {"journalFile": data + JOURNAL, "fullDumpFile": data + "/dump"} if config["journal"] else {}

    def log_role(old: int, new: int) -> None:
        logging.info("role %s -> %s", ROLES[old], ROLES[new])

    conf = SyncObjConf(
        bindAddress="{}:{}".format(*config["listen_peer"]),
        commandsWaitLeader=False,
        onStateChanged=log_role,
        appendEntriesUseBatch=config["batch"],
        connectionRetryTime=0.5,
        logCompactionMinEntries=config["compaction"],
        **kept,
    )
    return Map(NamedNode(config["node"] + PORT), [NamedNode(name) for name in sorted(where)], conf)


class Snapshots:
    """The failpoints: kills or stops the process at an exact step of saving a snapshot."""

    def __init__(self, serializer: Any, saved: int) -> None:
        self.poll, self.saved = serializer.checkSerializing, saved
        self.cut = False
        self.armed: dict[str, tuple[int, int]] = {}
        serializer.checkSerializing = self.check

    def check(self) -> Any:
        """Replaces a method that the library calls at each tick. It truncates the log when this reports a snapshot."""
        if self.cut:
            self.reach("after_compact")
        state = self.poll()
        self.cut = state[0] == self.saved
        if self.cut:
            self.reach("after_snapshot")
        return state

    def arm(self, address: str, action: str) -> None:
        """Set the action for a failpoint: `crash@2` acts when it is reached for the second time from now."""
        what, _, count = action.partition("@")
        self.armed = {address: (ACTIONS[what], int(count or 1))} if what in ACTIONS else {}

    def reach(self, address: str) -> None:
        number, left = self.armed.pop(address, (0, 0))
        if left > 1:
            self.armed[address] = number, left - 1
        elif left:
            os.kill(os.getpid(), number)


def execute(data: dict[str, Any], f: str, key: str, value: Any) -> Any:
    """Apply one operation to the replicated state; it must be deterministic."""
    if f in ("read", "get"):
        value = data.get(key)
        return list(value) if isinstance(value, list) else value
    if f in ("write", "put"):
        data[key] = value
    elif f == "delete":
        data.pop(key, None)
    elif f == "cas":
        old, new = value
        if data.get(key) != old:
            return False
        data[key] = new
        return True
    elif f == "append":
        data[key] = joined(data.get(key), value)
    elif f == "incr":
        data[key] = data.get(key, 0) + value
        return data[key]
    elif f == "txn":
        return transact(data, value)
    return None


def transact(data: dict[str, Any], operations: list[list[Any]]) -> list[list[Any]]:
    """Apply a transaction of `r`, `w`, `append` and `add`; return it with the results of its reads."""
    changed: dict[str, Any] = {}
    done: list[list[Any]] = []
    for f, key, value in operations:
        name = json.dumps(key)
        old = changed.get(name, data.get(name))
        if f == "w":
            changed[name] = value
        elif f == "add":
            changed[name] = (old or 0) + value
        elif f != "r":
            changed[name] = [*(old or []), value]
        done.append([f, key, old if f == "r" else value])
    data.update(changed)
    return done


def joined(old: Any, item: Any) -> Any:
    """Append `item` to a text or a list; return `old` unchanged if that is impossible."""
    if old is None or item is None:
        return item if old is None else old
    if isinstance(old, str) and isinstance(item, str):
        return old + item
    if isinstance(old, list):
        return old + item if isinstance(item, list) else [*old, item]
    return old


def name_of(node: Any) -> str | None:
    """Return the name of a PySyncObj node or node id, without the suffix."""
    return None if node is None else str(getattr(node, "id", node))[: -len(PORT)]


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, config: dict[str, Any]) -> None:
        super().__init__(tuple(config["listen_client"]), Session)
        from pysyncobj import FAIL_REASON  # pyright: ignore

        self.config = config
        self.reasons = {number: name for name, number in vars(FAIL_REASON).items() if isinstance(number, int)}
        self.map = replicated_map(config)

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        f, key = request["f"], json.dumps(request["key"])
        if f == "status":
            return {"type": "ok", "result": self.map.status()}
        if f == "replica":
            return {"type": "ok", "result": self.map.replica()}
        if f.startswith("arm "):
            self.map.snapshots.arm(*f.split()[1:])
            return {"type": "ok", "result": {}}
        if f not in OPERATIONS:
            return {"type": "fail", "error": f"this server does not support the operation {f!r}"}
        reads = f in ("read", "get") or (f == "txn" and all(part[0] == "r" for part in request["value"]))
        if self.config["local_reads"] and reads:
            return self.ok(execute(self.map.data.copy(), f, key, request["value"]))
        outcome: queue.SimpleQueue[tuple[Any, int]] = queue.SimpleQueue()

        def changed(result: Any, reason: int) -> None:
            outcome.put((result, reason))

        self.map.change(f, key, request["value"], callback=changed)
        try:
            result, reason = outcome.get(timeout=APPLY_S)
        except queue.Empty:
            return {"type": "info", "error": f"not applied within {APPLY_S:g} s"}
        why = self.reasons.get(reason, str(reason))
        return self.ok(result) if why == "SUCCESS" else {"type": "fail" if why in DEFINITE else "info", "error": why}

    def ok(self, result: Any) -> dict[str, Any]:
        status = self.map.getStatus()
        meta = {"term": status["raft_term"], "applied_index": status["last_applied"], "served_by": self.config["node"]}
        return {"type": "ok", "result": result, "meta": meta}


class Session(socketserver.StreamRequestHandler):
    """One client's connection: each line is a request, and gets a line as answer."""

    disable_nagle_algorithm = True
    server: Server  # pyright: ignore

    def handle(self) -> None:
        for line in self.rfile:
            request = json.loads(line)
            answer = {"id": request["id"], **self.server.answer(request)}
            try:
                self.wfile.write(json.dumps(answer).encode() + b"\n")
            except OSError:
                return


def dump(config: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the journal's entries with digests."""
    from pysyncobj.journal import FileJournal  # type: ignore # pyright: ignore

    path = config["data_dir"] + JOURNAL
    return [
        {"index": index, "term": term, "digest": hashlib.sha256(bytes(command)).hexdigest()[:16]}
        for command, index, term in (FileJournal(path)[:] if Path(path).exists() else ())
    ]


def main() -> None:
    sys.path.insert(0, str(Path(__file__).resolve().parent))
    if sys.argv[2:] == ["dump"]:
        sys.stdout.write(json.dumps(dump(json.loads(Path(sys.argv[1]).read_text())), default=str) + "\n")
        return
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s %(message)s")
    logging.info("started: %s", Path(sys.argv[1]).read_text())
    Server(json.loads(Path(sys.argv[1]).read_text())).serve_forever()


if __name__ == "__main__":
    main()
