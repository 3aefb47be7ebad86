"""A store in the memory of one node. It notes its writes in the file `journal`. After a restart, reads find nothing.

memory_server.py HOST:PORT DATA_DIR [daemon] [deadlock]
"""

import faulthandler
import json
import os
import signal
import socketserver
import sys
import threading
from pathlib import Path

address, data_dir, *habits = sys.argv[1:]
host, _, port = address.rpartition(":")
values, journal, lock = {}, [], threading.Lock()
is_restarted = Path(data_dir, "journal").exists()


def compact_journal():
    with lock:
        journal.clear()


class Caller(socketserver.StreamRequestHandler):
    def handle(self):
        for op in map(json.loads, self.rfile):
            answer = {"id": op["id"], "type": "ok" if op["f"] in ("read", "write") else "fail"}
            with lock:
                if op["f"] == "read":
                    answer["result"] = None if is_restarted else values.get(op["key"])
                elif op["f"] == "write":
                    values[op["key"]] = op["value"]
                    journal.append(op)
                    Path(data_dir, "journal").write_text(json.dumps(journal))
                if "deadlock" in habits and len(journal) > 10:
                    compact_journal()
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 128


if "daemon" in habits:
    if os.fork():
        sys.exit()
    os.setsid()
    if os.fork():
        sys.exit()
signal.alarm(300)
faulthandler.register(signal.SIGUSR1)
Server((host, int(port)), Caller).serve_forever()
