"""Passes capsize's requests to one Brook node, with a thread for each connection. It never retries."""

import json
import os
import socket
import sys
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

HOST, _, PORT = sys.argv[1].rpartition(":")
TIMEOUT_S = float(os.environ.get("CAPSIZE_TIMEOUT_S", "5"))
STATUS_FIELDS = ("role", "term", "commit_index", "applied_index")
printing = threading.Lock()


class Connection:
    """HTTP/1.0 on a kept socket. `http.client` would take most of this program's CPU time."""

    sock = replies = timeout = None

    def connect(self):
        self.sock = socket.create_connection((HOST, int(PORT)), self.timeout)
        self.replies = self.sock.makefile("rb")

    def close(self):
        if self.sock is not None:
            self.replies.close()
            self.sock.close()
        self.sock = None


def call(conn, method, path, body=None):
    content = json.dumps(body) if body else ""
    head = f"{method} {path} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: {len(content)}\r\n\r\n"
    conn.sock.sendall((head + content).encode())
    length = None
    while (line := conn.replies.readline()) != b"\r\n":
        if not line:
            raise ConnectionResetError("the node closed the connection")
        if line.startswith(b"Content-Length:"):
            length = int(line.split()[1])
    reply = conn.replies.read(length)
    if length is None:  # a long reply ends with its connection
        conn.close()
    return json.loads(reply)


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
    connections = defaultdict(lambda: (ThreadPoolExecutor(1), Connection()))
    for request in map(json.loads, sys.stdin):
        thread, conn = connections[request.get("connection", 0)]
        thread.submit(serve, conn, request)


if __name__ == "__main__":
    main()
