"""A client of RedisRaft: client.py HOST:PORT. It follows no redirect."""

import json
import os
import socket
import sys
import time
from typing import Any

TIMEOUT_S = float(os.environ["CAPSIZE_TIMEOUT_S"])
NODES = list(json.loads(os.environ["CAPSIZE_NODES"]).values())
CAS = """if (redis.call('GET', KEYS[1]) or 'null') ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2]) return 1"""
BEFORE_APPEND = ("MOVED", "CLUSTERDOWN", "NOCLUSTER", "LOADING")
POSITIONS = {
    "term": "current_term",
    "commit_index": "commit_index",
    "applied_index": "last_applied_index",
    "last_index": "current_index",
    "base_index": "snapshot_last_idx",
}


class RefusedError(Exception):
    """The request had no effect."""


def connect(address: str) -> socket.socket:
    """Open a connection to a node."""
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), TIMEOUT_S)


def call(*words: object, at: str = sys.argv[1]) -> Any:
    """Send a command over a new connection, and return its answer."""
    with connect(at) as link, link.makefile("rb") as stream:
        link.sendall("".join([f"*{len(words)}\r\n", *(f"${len(str(word))}\r\n{word}\r\n" for word in words)]).encode())
        head = stream.readline().decode().strip()
        kind, text = head[:1], head[1:]
        if kind == "$":
            return None if text == "-1" else stream.read(int(text)).decode()
        if kind in ("+", ":"):
            return text
        raise (RefusedError if text.startswith(BEFORE_APPEND) else RuntimeError)(text or "the connection was closed")


def info(at: str = sys.argv[1]) -> dict[str, str]:
    """Return a node's state in Raft."""
    pairs = (line.split(":", 1) for line in call("INFO", "raft", at=at).splitlines() if ":" in line)
    return {name.removeprefix("raft_"): text for name, text in pairs}


def form_cluster() -> None:
    """Let the nodes join the first one in turn. capsize ends a client that takes too long."""
    for count, node in enumerate(NODES, 1):
        if info(node["reach"]["redis"])["state"] == "uninitialized":
            how = ["INIT"] if count == 1 else ["JOIN", NODES[0]["peer"]["redis"]]
            call("RAFT.CLUSTER", *how, at=node["reach"]["redis"])
        while int(info(NODES[0]["reach"]["redis"])["num_voting_nodes"]) < count:
            time.sleep(0.1)


def perform(f: str, key: Any, value: Any) -> Any:
    """Run one request, and return its result."""
    if f == "read":
        return json.loads(call("GET", key) or "null")
    if f == "cas":
        return call("EVAL", CAS, 1, key, *map(json.dumps, value)) == "1"
    if f == "status":
        raft = info()
        if raft["state"] != "up":
            raise RefusedError(raft["state"])
        role = raft["role"].removeprefix("pre-").replace("(none)", "follower")
        return {"role": role, **{ours: int(raft[theirs]) for ours, theirs in POSITIONS.items()}}
    if f == "open":
        connect(sys.argv[1]).close()
    elif f == "write":
        call("SET", key, json.dumps(value))
    elif f == "delete":
        call("DEL", key)
    elif f == "set_up_cluster":
        form_cluster()
    elif f == "transfer":
        call("RAFT.TRANSFER_LEADER", value.removeprefix("n"))
    else:
        raise RefusedError(f"there is no {f}")
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"type": "ok", "result": perform(request["f"], request["key"], request["value"])}
    except (RefusedError, ConnectionRefusedError) as error:
        answer = {"type": "fail", "error": str(error), "not_leader": str(error).startswith("MOVED")}
    except (OSError, RuntimeError, ValueError) as error:
        answer = {"type": "info", "error": str(error) or type(error).__name__}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
