"""A store of one node for the client that `init` writes. It says `None` for an absent key.

http_store.py HOST:PORT DATA_DIR HEX: after a restart, it answers these bytes for keys that were not written since.
"""

import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

address, data_dir, garbage = sys.argv[1:]
host, _, port = address.rpartition(":")
written, lock = set(), threading.Lock()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            if self.path == "/status":
                body = b'{"role": "leader"}'
            elif not self.file().exists():
                body = b"None"
            else:
                body = bytes.fromhex(garbage) if garbage and self.path not in written else self.file().read_bytes()
        self.send(body)

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        with lock:
            Path(data_dir, "new").write_bytes(value)
            Path(data_dir, "new").replace(self.file())
            written.add(self.path)
        self.send(b"")

    def file(self):
        return Path(data_dir, self.path.replace("/", "-"))

    def send(self, body):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


signal.alarm(300)
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
