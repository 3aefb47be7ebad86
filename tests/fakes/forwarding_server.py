"""A store for runs without faults: n1 has the data, and the other nodes forward requests to it over HTTP.

forwarding_server.py NAME CLIENT_PORT PEER_PORT FIRST_NODE [watchdog] [wrong] [talkative]
"""
# ruff: noqa: T201

import json
import os
import socketserver
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler

name, client_port, peer_port, first_node, *habits = sys.argv[1:]
values = {}


def execute(request: bytes) -> bytes:
    if name != "n1":
        with urllib.request.urlopen(f"http://{first_node}/", request, timeout=30) as response:
            return response.read()
    op = json.loads(request)
    answer = {"id": op["id"], "type": "ok"}
    if op["f"] == "write":
        values[op["key"]] = -1 if "wrong" in habits else op["value"]
    elif op["f"] == "read":
        answer["result"] = values.get(op["key"])
    else:
        answer["type"] = "fail"
    return json.dumps(answer).encode() + b"\n"


class Peer(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        answer = execute(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(answer)


class Caller(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for request in self.rfile:
            self.wfile.write(execute(request))


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 128


if "talkative" in habits:
    print("a line of the log\n" * 400_000, flush=True)
for port, handler in ((peer_port, Peer), (client_port, Caller)):
    threading.Thread(target=Server(("127.0.0.1", int(port)), handler).serve_forever, daemon=True).start()
for _ in range(3000):
    before = time.monotonic()
    time.sleep(0.1)
    if "watchdog" in habits and name != "n1" and time.monotonic() - before > 3.5:
        print("fatal: missed its heartbeats", flush=True)
        os._exit(70)
