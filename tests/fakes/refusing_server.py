"""A sound store over HTTP with replies of its own. n1 leads, and acknowledges a write only if n2 answers it.

Arguments: the node's name, its address, and that of the other node. The variable MISTAKE plants a bug.
"""

import http.client
import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

NAME, ADDRESS, PEER = sys.argv[1:]
values = {}
MISTAKE = os.environ.get("MISTAKE")


class Handler(BaseHTTPRequestHandler):
    def outcome(self, body):
        if NAME != "n1" and MISTAKE == "redirect":
            return 307, b""
        if self.path == "/lost":
            return 404, b"page not found"
        if NAME != "n1":
            return 400, b"ask n1"
        if self.command == "GET":
            return (200, values[self.path]) if self.path in values else (500, b"nothing there")
        values[self.path] = body
        if MISTAKE == "crash" and len(values) == 6:
            os.write(2, b"panic: index out of range\n")
            os._exit(2)
        try:
            peer = http.client.HTTPConnection(PEER, timeout=1.5)
            peer.request("GET", "/")
            peer.getresponse().read()
        except OSError:
            return 400, b"gave up"
        return 200, b"stored"

    def answer(self):
        status, text = self.outcome(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.send_header("Location", f"http://{PEER}/lost")
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = answer  # noqa: N815


host, _, port = ADDRESS.rpartition(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
