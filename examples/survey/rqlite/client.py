"""A client of rqlite's HTTP API: client.py HOST:PORT yes|no (whether followers may forward)."""

import contextlib
import http.client
import json
import os
import sys
from typing import Any

ADDRESS = sys.argv[1]
FLAGS = "raft_index" if sys.argv[2] == "yes" else "raft_index&redirect"
TIMEOUT_S = float(os.environ["CAPSIZE_TIMEOUT_S"])
TABLE = "CREATE TABLE IF NOT EXISTS kv (k TEXT PRIMARY KEY, v TEXT)"
CAS_OF_NULL = "INSERT INTO kv VALUES (?, ?) ON CONFLICT DO UPDATE SET v = excluded.v WHERE v = 'null'"
POSITIONS = {
    "term": "term",
    "commit_index": "commit_index",
    "applied_index": "applied_index",
    "last_index": "last_log_index",
    "base_index": "last_snapshot_index",
}


class RedirectError(Exception):
    """A follower refused the request."""


def call(method: str, path: str, body: object = None) -> Any:
    """Send a request over a new connection, and return its answer."""
    with contextlib.closing(http.client.HTTPConnection(ADDRESS, timeout=TIMEOUT_S)) as link:
        link.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
        response = link.getresponse()
        text = response.read().decode()
    if response.status == 301:
        raise RedirectError("not the leader")
    if response.status >= 300:
        raise RuntimeError(f"HTTP {response.status}: {text.strip()}")
    return json.loads(text) if text.startswith("{") else None


def sql(path: str, *statements: list[str]) -> tuple[dict[str, Any], dict[str, int]]:
    """Send the statements in one request; return the last result and its index in the log."""
    reply = call("POST", f"{path}&{FLAGS}", statements)
    last = reply if "error" in reply else reply["results"][-1]
    if "error" in last and "no such table" not in last["error"]:
        raise RuntimeError(last["error"])
    return last, {"log_index": reply["raft_index"]} if reply.get("raft_index") else {}


def perform(f: str, key: str, value: Any) -> dict[str, Any]:
    """Run one request."""
    if f == "read":
        last, _ = sql("/db/query?level=linearizable", ["SELECT v FROM kv WHERE k = ?", key])
        return {"type": "ok", "result": json.loads(last["values"][0][0]) if last.get("values") else None}
    if f in ("write", "delete", "cas"):
        if f == "write":
            statement = ["INSERT OR REPLACE INTO kv VALUES (?, ?)", key, json.dumps(value)]
        elif f == "delete":
            statement = ["DELETE FROM kv WHERE k = ?", key]
        elif value[0] is None:
            statement = [CAS_OF_NULL, key, json.dumps(value[1])]
        else:
            statement = ["UPDATE kv SET v = ? WHERE k = ? AND v = ?", json.dumps(value[1]), key, json.dumps(value[0])]
        last, meta = sql("/db/execute?transaction", [TABLE], statement)
        return {"type": "ok", "result": last.get("rows_affected") == 1 if f == "cas" else None, "meta": meta}
    if f == "status":
        raft = call("GET", "/status")["store"]["raft"]
        positions = {ours: int(raft[theirs]) for ours, theirs in POSITIONS.items()}
        return {"type": "ok", "result": {"role": raft["state"].lower(), **positions}}
    if f == "open":
        http.client.HTTPConnection(ADDRESS, timeout=TIMEOUT_S).connect()
    elif f == "snapshot":
        call("POST", "/snapshot?trailing_logs=10")
    elif f == "transfer":
        call("POST", "/leader?wait", {"id": value})
    else:
        return {"type": "fail", "error": f"there is no {f}"}
    return {"type": "ok"}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request["f"], str(request["key"]), request["value"])
    except (RedirectError, ConnectionRefusedError) as error:
        answer = {"type": "fail", "error": str(error), "not_leader": isinstance(error, RedirectError)}
    except (OSError, RuntimeError, http.client.HTTPException) as error:
        answer = {"type": "info", "error": str(error) or type(error).__name__}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
