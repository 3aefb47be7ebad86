"""Uploads, downloads and removals on a node, in parts that fit a JSON line."""
# ruff: noqa: PTH101, PTH103, PTH105, PTH108, PTH110, PTH112, PTH114, PTH118, PTH120, PTH123, PTH202, PTH208

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import tarfile
import tempfile
import threading
from collections.abc import Callable

from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.protocol import request

EXPECTED_S = 10.0
"""How long the agent waits for an announced file, and for each part of it."""


class Files:
    """The files of the host. Temporary archives are made in `work_dir`; `writing` is `Disk.writing`."""

    def __init__(
        self,
        work_dir: str,
        writing: Callable[[str], contextlib.AbstractContextManager[object]] = contextlib.nullcontext,
    ) -> None:
        self.work_dir = work_dir
        self.writing = writing

    @request(within_s=30.0)
    def put(self, target: str, data: bytes, offset: int, mode: int | None = None) -> None:
        """Write one part of an upload; the last part has the file's mode and moves the file into place."""
        os.makedirs(os.path.dirname(target) or "/", exist_ok=True)
        part = target + ".capsize-part"
        with self.writing(target):
            with open(part, "r+b" if offset else "wb") as file:
                file.seek(offset)
                file.write(data)
            if mode is not None:
                os.chmod(part, mode)
                os.replace(part, target)

    @request()
    def expect(self, path: str) -> tuple[int, bytes]:
        """Return the port, and the token to send first, at which the controller can send the content of a file next.

        The sender gets the number of bytes written.
        """
        token = os.urandom(16)
        listener = socket.create_server(("", 0))
        listener.settimeout(EXPECTED_S)
        threading.Thread(target=_receive, args=(listener, token, path), daemon=True).start()
        return listener.getsockname()[1], token

    @request(within_s=60.0)
    def move(self, source: str, target: str, mode: int) -> None:
        """Move a file into place, also to another disk."""
        os.makedirs(os.path.dirname(target) or "/", exist_ok=True)
        part = target + ".capsize-part"
        with self.writing(target):
            shutil.move(source, part)
            os.chmod(part, mode)
            os.replace(part, target)

    @request(within_s=60.0)
    def unpack(self, archive: str, target: str) -> None:
        os.makedirs(target, exist_ok=True)
        with self.writing(target), tarfile.open(archive) as tar:
            for member in tar.getmembers():
                path = os.path.join(target, member.name)
                if not member.isdir() and os.path.lexists(path) and not os.path.isdir(path):
                    os.unlink(path)  # a running program cannot be overwritten, but it can be replaced
            tar.extraction_filter = lambda member, path: member  # the user's own folder: its links may lead anywhere
            tar.extractall(target)
        os.unlink(archive)

    @request(within_s=120.0)
    def pack(self, source: str) -> tuple[str, int]:
        """Return the path and size of the file `source`, or of a temporary archive of that folder."""
        if not os.path.isdir(source):
            if not os.path.exists(source):
                raise RequestError(f"there is no {source} on this node")
            return source, os.path.getsize(source)
        handle, path = tempfile.mkstemp(suffix=".tar.gz", dir=self.work_dir)
        with os.fdopen(handle, "wb") as file, tarfile.open(fileobj=file, mode="w:gz", compresslevel=1) as tar:
            for name in sorted(os.listdir(source)):
                with contextlib.suppress(FileNotFoundError):  # removed by the system meanwhile
                    tar.add(os.path.join(source, name), arcname=name)
        return path, os.path.getsize(path)

    @request(within_s=30.0, repeatable=True)
    def read(self, source: str, offset: int, limit: int) -> bytes:
        """Return up to `limit` bytes from `offset` on."""
        try:
            with open(source, "rb") as file:
                file.seek(offset)
                return file.read(limit)
        except FileNotFoundError:
            raise RequestError(f"there is no {source} on this node") from None

    @request()
    def remove(self, path: str) -> None:
        with self.writing(path):
            remove(path)


def _receive(listener: socket.socket, token: bytes, path: str) -> None:
    with listener, contextlib.suppress(OSError):  # the controller then sends the file in parts
        while True:
            connection = listener.accept()[0]
            with connection, connection.makefile("rb") as content:
                connection.settimeout(EXPECTED_S)
                if content.read(len(token)) != token:
                    continue
                with open(path, "wb") as file:
                    shutil.copyfileobj(content, file, 1 << 18)
                    size = file.tell()
                connection.sendall(str(size).encode())
                return


def remove(path: str) -> None:
    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.unlink(path)


def empty(folder: str) -> None:
    for name in os.listdir(folder):
        remove(os.path.join(folder, name))
