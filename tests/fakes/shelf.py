"""A web server on loopback with files, and archives to put there."""

from __future__ import annotations

import contextlib
import io
import tarfile
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Shelf(ThreadingHTTPServer):
    """A web server with files: path -> (content type, what is sent, the length that is told)."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answers)
        self.files: dict[str, tuple[str, bytes, int]] = {}
        self.asked: list[str] = []
        self.logins: list[str | None] = []
        self.url = f"http://127.0.0.1:{self.server_address[1]}"

    def put(self, path: str, body: bytes, *, kind: str = "application/octet-stream", length: int | None = None) -> str:
        self.files[path] = kind, body, len(body) if length is None else length
        return self.url + path


class Answers(BaseHTTPRequestHandler):
    server: Shelf

    def do_GET(self) -> None:
        self.server.asked.append(self.path)
        self.server.logins.append(self.headers.get("Authorization"))
        if self.path not in self.server.files:
            self.send_error(404)
            return
        kind, body, length = self.server.files[self.path]
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(length))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        return


@contextlib.contextmanager
def serving() -> Iterator[Shelf]:
    server = Shelf()
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    try:
        yield server
    finally:
        server.shutdown()
        server.server_close()
        thread.join(10)


def packed(**files: bytes) -> bytes:
    whole = io.BytesIO()
    with tarfile.open(fileobj=whole, mode="w:gz") as tar:
        for name, body in files.items():
            about = tarfile.TarInfo(f"release-1/{name.replace('_', '-')}")
            about.size = len(body)
            tar.addfile(about, io.BytesIO(body))
    return whole.getvalue()
