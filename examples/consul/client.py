"""capsize's client for Consul's key-value store: client.py HOST:PORT consistent|stale"""

import base64
import contextlib
import http.client
import json
import os
import socket
import sys
import time

SERVER, READS = sys.argv[1:]
TIMEOUT_S = float(os.environ["CAPSIZE_TIMEOUT_S"])
NODES = json.loads(os.environ["CAPSIZE_NODES"])
NAMES = {addresses["peer"]["rpc"]: name for name, addresses in NODES.items()}


class RefusedError(Exception):
    """The request certainly had no effect."""


def ask(method, path, body=None, server=SERVER):
    with contextlib.closing(http.client.HTTPConnection(server, timeout=TIMEOUT_S)) as connection:
        connection.request(method, f"/v1/{path}", body)
        reply = connection.getresponse()
        text = reply.read()
    if reply.status == 404:
        return None
    if reply.status != 200:
        raise OSError(f"{reply.status} {text.decode()}")
    return json.loads(text) if reply.headers.get_content_type() == "application/json" else text


def read(key, mode):
    """Return the value of a key, and the index of its last change."""
    entries = ask("GET", f"kv/{key}?{mode}")
    if not entries:
        return None, 0
    return json.loads(base64.b64decode(entries[0]["Value"])), entries[0]["ModifyIndex"]


def change(method, key, body=None):
    if ask(method, f"kv/{key}", body) is not True:
        raise OSError("the change was not confirmed")


def cas(key, old, new):
    """Consul compares indexes. That equals comparing values, because capsize writes no value twice."""
    try:
        value, index = read(key, "consistent")
    except OSError as error:
        raise RefusedError(f"before the write: {error}") from error
    return value == old and ask("PUT", f"kv/{key}?cas={index}", json.dumps(new))


def status():
    raft = ask("GET", "agent/self")["Stats"]["raft"]
    numbers = {name: int(raft[name]) for name in ("term", "commit_index", "applied_index")}
    log = {"last_index": int(raft["last_log_index"]), "base_index": int(raft["last_snapshot_index"])}
    return {"role": raft["state"], **numbers, **log}


def members(mode="stale"):
    servers = ask("GET", f"operator/raft/configuration?{mode}")["Servers"]
    return [NAMES[server["Address"]] for server in servers if server["Voter"]]


def remove_member(name):
    """As `consul leave` does; the agent then exits. A later write proves that the removal is committed."""
    with contextlib.suppress(OSError):  # it may have left already
        ask("PUT", "agent/leave", server=NODES[name]["reach"]["http"])
    for _ in range(25):
        with contextlib.suppress(OSError):  # the others may need an election
            if name not in members("consistent"):
                return change("PUT", "removed", name)
        time.sleep(0.2)
    raise OSError(f"{name} is still a voter")


def snapshot():
    ask("GET", "snapshot?stale")  # as `consul snapshot save -stale`: this server takes one


REQUESTS = {
    "open": lambda key, value: socket.create_connection(tuple(SERVER.rsplit(":", 1)), TIMEOUT_S).close(),
    "read": lambda key, value: read(key, READS)[0],
    "write": lambda key, value: change("PUT", key, json.dumps(value)),
    "delete": lambda key, value: change("DELETE", key),
    "cas": lambda key, value: cas(key, *value),
    "status": lambda key, value: status(),
    "release": lambda key, value: ask("GET", "agent/self")["Config"]["Version"],
    "members": lambda key, value: members(),
    "add_member": lambda key, value: None,  # an agent joins when it starts, and autopilot lets it vote
    "remove_member": lambda key, value: remove_member(value),
    "snapshot": lambda key, value: snapshot(),
}

for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["f"] not in REQUESTS:
            raise RefusedError(f"unknown request {request['f']}")
        answer = {"type": "ok", "result": REQUESTS[request["f"]](request["key"], request["value"])}
    except (RefusedError, ConnectionRefusedError) as error:
        answer = {"type": "fail", "error": str(error)}
    except Exception as error:
        answer = {"type": "info", "error": f"{type(error).__name__}: {error}"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
