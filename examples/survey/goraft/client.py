"""A client for the HTTP interface of goraft's kvapi."""

import json
import os
import sys
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlencode

NOT_LEADER = {"type": "fail", "error": "not the leader", "not_leader": True}
server = HTTPConnection(sys.argv[1], timeout=0.9 * float(os.environ["CAPSIZE_TIMEOUT_S"]))


def call(path: str, **query: Any) -> tuple[int, bytes]:
    server.request("GET", f"{path}?{urlencode(query)}")
    response = server.getresponse()
    return response.status, response.read()


def write(key: Any, value: Any) -> dict[str, Any]:
    status, _ = call("/set", key=key, value=json.dumps(value))
    if status == 400:  # Sent only before the entry is appended.
        return NOT_LEADER
    return {"type": "ok"} if status == 200 else {"type": "info", "error": f"HTTP {status}"}


def read(key: Any) -> dict[str, Any]:
    status, body = call("/get", key=key)
    if status == 500:
        # This means "not the leader" or "no such key". A write to another key tells them apart.
        # Once it is applied, the node's own copy has every earlier write.
        barrier = write("barrier", 0)
        if barrier["type"] != "ok":
            return barrier
        status, body = call("/get", key=key, relaxed="true")
        if status == 500:
            return {"type": "ok", "result": None}
    if status != 200:
        return {"type": "info", "error": f"HTTP {status}"}
    return {"type": "ok", "result": json.loads(body)}


def answer(f: str, key: Any, value: Any) -> dict[str, Any]:
    if f == "open":
        server.close()
        server.connect()
        return {"type": "ok"}
    if f in ("read", "get"):
        return read(key)
    if f in ("write", "put"):
        return write(key, value)
    return {"type": "fail", "error": f"no operation {f}"}


for line in sys.stdin:
    request = json.loads(line)
    try:
        reply = answer(request["f"], request["key"], request["value"])
    except Exception as error:
        reply = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **reply}), flush=True)
