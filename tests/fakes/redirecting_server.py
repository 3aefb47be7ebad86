"""A sound store over HTTP: n1 keeps the data, and the others redirect to it. Its URLs are /kv?key=7.

Arguments: the node's name, its address, that of n1, and the only Content-Type that it takes.
"""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

NAME, ADDRESS, HOLDER, CONTENT_TYPE = sys.argv[1:]
values = {}


class Handler(BaseHTTPRequestHandler):
    def outcome(self, key, body):
        if NAME != "n1":
            return 307, b""
        if self.command == "GET":
            return (200, values[key]) if key in values else (404, b"")
        if self.headers.get("Content-Type") != CONTENT_TYPE:
            return 415, b"unsupported media type"
        values[key] = body
        return 200, b""

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, text = self.outcome(self.path.partition("?key=")[2], body)
        self.send_response(status)
        self.send_header("Location", f"http://{HOLDER}{self.path}")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = answer  # noqa: N815

    def log_message(self, *_):
        pass


sys.stderr.write(f"serving on {ADDRESS}\n")
host, _, port = ADDRESS.rpartition(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
