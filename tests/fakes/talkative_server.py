"""A server whose reads are wrong, and its client. Both repeat all that they know in logs, data and answers.

usage: talkative_server.py server PORT DATA … | client ADDRESS …
"""

# ruff: noqa: T201

import json
import os
import socket
import socketserver
import sys
from pathlib import Path


def all_that_it_knows():
    here = Path(__file__).parent
    files = [path.read_text() for path in sorted(here.glob("*")) if path.suffix in (".conf", ".key", ".txt", ".yaml")]
    marked = [value for value in os.environ.values() if "PLANTED" in value]
    return "\n".join([*sys.argv, *marked, *files])


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            result = all_that_it_knows() if json.loads(line)["f"] == "read" else None
            self.wfile.write(json.dumps({"type": "ok", "result": result}).encode() + b"\n")


def serve(port, data):
    print(all_that_it_knows(), json.dumps(all_that_it_knows()), flush=True)
    Path(data, "state").write_text(all_that_it_knows())
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("127.0.0.1", int(port)), Handler).serve_forever()


def ask(address):
    for line in sys.stdin:
        request, reply = json.loads(line), {"type": "ok"}
        if request["f"] == "cas":
            reply = {"type": "fail", "error": all_that_it_knows()}
        elif request["f"] in ("read", "write"):
            try:
                with socket.create_connection(address.rsplit(":", 1), 5) as link:
                    link.sendall(line.encode())
                    reply = json.loads(link.makefile().readline())
            except (OSError, ValueError):
                reply = {"type": "info", "error": all_that_it_knows()}
        elif request["f"] != "open":
            reply = {"type": "fail", "error": "unknown operation"}
        print(json.dumps({**reply, "id": request["id"]}), flush=True)


if __name__ == "__main__":
    serve(*sys.argv[2:4]) if sys.argv[1] == "server" else ask(sys.argv[2])
