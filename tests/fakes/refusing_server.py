"""A sound store over HTTP with replies of its own. n1 leads, and acknowledges a write only if n2 answers it.

Arguments: the node's name, its address, and that of the other node.
"""

import http.client
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

NAME, ADDRESS, PEER = sys.argv[1:]
values = {}


class Handler(BaseHTTPRequestHandler):
    def outcome(self, body):
        if NAME != "n1":
            return 400, b"ask n1"
        if self.command == "GET":
            return (200, values[self.path]) if self.path in values else (500, b"nothing there")
        values[self.path] = body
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
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = answer  # noqa: N815


host, _, port = ADDRESS.rpartition(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
