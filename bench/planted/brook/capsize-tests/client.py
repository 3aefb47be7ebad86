"""Passes capsize's requests to one Brook node, with a thread for each connection. It never retries."""

import http.client
import json
import os
import sys
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "5"))
STATUS_FIELDS = ("role", "term", "commit_index", "applied_index")
printing = threading.Lock()


def call(conn, method, path, body=None):
    conn.request(method, path, json.dumps(body).encode() if body else None)
    return json.loads(conn.getresponse().read())


def perform(conn, f, key, value):
    if f == "open":
        conn.close()
    if conn.sock is None:
        try:
            conn.connect()
        except OSError as error:
            return {"type": "fail", "error": repr(error)}
    if f == "open":
        return {"type": "ok"}
    if f == "status":
        node = call(conn, "GET", "/status")
        result = {field: node[field] for field in STATUS_FIELDS}
        result.update(leader=node["leader"] or None, base_index=node["snapshot_index"])
        return {"type": "ok", "result": result}
    if f == "snapshot":
        answer = call(conn, "POST", "/snapshot")
        return {"type": "info", **answer} if "error" in answer else {"type": "ok"}
    answer = call(conn, "POST", f"/streams/{key}/{f}", value)
    if answer["status"] in ("unavailable", "invalid"):
        return {"type": "fail", "error": answer["status"]}
    if answer["status"] == "unknown":
        return {"type": "info", "error": "unknown"}
    return {"type": "ok", "result": answer}


def serve(conn, request):
    conn.timeout = 0.9 * request.get("timeout_s", TIMEOUT_S)
    try:
        if conn.sock is not None:
            conn.sock.settimeout(conn.timeout)
        outcome = perform(conn, request["f"], request.get("key"), request.get("value"))
    except Exception as error:
        conn.close()
        outcome = {"type": "info", "error": repr(error)}
    with printing:
        print(json.dumps({"id": request["id"], "concurrent": True, **outcome}), flush=True)


def main():
    connections = defaultdict(lambda: (ThreadPoolExecutor(1), http.client.HTTPConnection(sys.argv[1])))
    for request in map(json.loads, sys.stdin):
        thread, conn = connections[request.get("connection", 0)]
        thread.submit(serve, conn, request)


if __name__ == "__main__":
    main()
