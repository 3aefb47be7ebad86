"""A key-value store on one node, with a log and a checkpoint. docs/how-to/crash-at-every-step.md finds its bug.

server.py HOST:PORT DATA_DIR
"""

import json
import os
import socketserver
import sys
import threading
from pathlib import Path

CHECKPOINT_EVERY = 50


def save(name, value):
    """Replace a file atomically."""
    with Path(f"{name}.tmp").open("w") as file:
        json.dump(value, file)
        file.flush()
        os.fsync(file.fileno())
    Path(f"{name}.tmp").replace(name)
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def load(name, default):
    return json.loads(Path(name).read_text()) if Path(name).exists() else default


class Store:
    def __init__(self):
        self.applied, self.values = load("applied", 0), load("values", {})
        self.log = Path("log").open("a+b", buffering=0)  # noqa: SIM115 (open as long as the process)
        *entries, torn = Path("log").read_bytes().split(b"\n")
        if torn:
            self.log.truncate(self.log.tell() - len(torn))
        os.fsync(self.log.fileno())
        self.values.update(map(json.loads, entries[self.applied :]))
        self.applied = len(entries)

    def checkpoint(self):
        save("applied", self.applied)
        save("values", self.values)

    def put(self, key, value):
        self.log.write(json.dumps([key, value]).encode() + b"\n")
        os.fsync(self.log.fileno())
        self.values[key] = value
        self.applied += 1
        if self.applied % CHECKPOINT_EVERY == 0:
            self.checkpoint()

    def answer(self, f, key, value):
        if f == "read":
            return {"type": "ok", "result": self.values.get(key)}
        if f == "write":
            self.put(key, value)
            return {"type": "ok"}
        if f == "cas":
            matches = self.values.get(key) == value[0]
            if matches:
                self.put(key, value[1])
            return {"type": "ok", "result": matches}
        return {"type": "fail", "error": f"unknown operation {f}"}


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for request in map(json.loads, self.rfile):
            with lock:
                answer = store.answer(request["f"], str(request["key"]), request["value"])
            self.wfile.write(json.dumps({"id": request["id"], **answer}).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 128


host, _, port = sys.argv[1].rpartition(":")
os.chdir(sys.argv[2])
store, lock = Store(), threading.Lock()
Server((host, int(port)), Connection).serve_forever()
