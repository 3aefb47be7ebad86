"""Copies files between the controller and a node, in parts that fit a request to its agent."""

import io
import secrets
import sys
import tarfile
import tempfile
import threading
from collections import deque
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from typing import IO, TYPE_CHECKING

from capsize.cluster.agent.protocol import begin
from capsize.cluster.fetch.unpacking import unpack

if TYPE_CHECKING:
    from capsize.cluster.agent.agent import Agent

PART_BYTES = 256 << 10
PARTS_IN_FLIGHT = 4
MAX_TAIL_BYTES = 4 << 20

KEPT_BYTES = 1 << 20
"""Packed folders up to this size are kept for the next node."""

WriteFile = Callable[[str, bytes], bool]
"""Writes a new file on the node without its agent: (path, content) -> whether the backend has done that."""


def upload(agent: Agent, source: Path | bytes, target: str, *, mode: int, work_dir: str, write_file: WriteFile) -> None:
    """Write `source` (a file, a folder or these bytes) to `target` on the node.

    Archives and the files of `write_file` pass through `work_dir`.
    """

    def send(data: bytes, target: str, mode: int) -> None:
        passing = f"{work_dir}/upload-{secrets.token_hex(4)}"
        if len(data) > PART_BYTES and write_file(passing, data):
            agent.files.move(passing, target, mode)
        else:
            _send(agent, data, target, mode)

    if isinstance(source, bytes):
        send(source, target, mode)
    elif source.is_dir():
        archive = f"{work_dir}/upload-{secrets.token_hex(4)}.tar"
        send(packed(source), archive, 0o600)
        agent.files.unpack(archive, target)
    else:
        send(source.read_bytes(), target, mode)


def download(agent: Agent, source: str, target: Path) -> None:
    """Copy a file or folder of the node to `target`."""
    path, size = agent.files.pack(source)
    if path == source:
        target.parent.mkdir(parents=True, exist_ok=True)
        with target.open("wb") as file:
            _receive(agent, path, size, file)
        return
    with tempfile.TemporaryFile() as archive:
        _receive(agent, path, size, archive)
        agent.files.remove(path)
        archive.seek(0)
        target.mkdir(parents=True, exist_ok=True)
        with tarfile.open(fileobj=archive) as tar:
            unpack(tar, target, leave_out=True)  # loggers make links to other folders; servers make pipes


def read_tail(agent: Agent, source: str, offset: int) -> tuple[bytes, int]:
    """Return what the file `source` has after byte `offset`, up to `MAX_TAIL_BYTES`, and the new offset."""
    data = bytearray()
    while True:
        part = agent.files.read(source, offset + len(data), PART_BYTES)
        data += part
        if len(part) < PART_BYTES or len(data) >= MAX_TAIL_BYTES:
            return bytes(data), offset + len(data)


def _send(agent: Agent, data: bytes, target: str, mode: int) -> None:
    """Send a file in parts, several at once. The first creates it and the last moves it into place: both go alone."""
    in_flight: deque[Callable[[], None]] = deque()
    for offset in range(0, max(len(data), 1), PART_BYTES):
        last = offset + PART_BYTES >= len(data)
        while in_flight and (last or offset == PART_BYTES or len(in_flight) >= PARTS_IN_FLIGHT):
            in_flight.popleft()()
        part = data[offset : offset + PART_BYTES]
        in_flight.append(begin(agent.files.put, target, part, offset, mode if last else None))
    in_flight.popleft()()


def _receive(agent: Agent, source: str, size: int, into: IO[bytes]) -> None:
    offset = 0
    while offset < size and (part := agent.files.read(source, offset, min(PART_BYTES, size - offset))):
        offset += into.write(part)


def packed(folder: Path) -> bytes:
    """Return the contents of a folder as a tar archive, including the bytecode for this version of Python."""
    compiled = f".{sys.implementation.cache_tag}.pyc"
    files: list[tuple[Path, int, int]] = []
    for path in sorted(folder.rglob("*")):
        if path.parent.name != "__pycache__" or path.name.endswith(compiled):
            status = path.lstat()
            files.append((path, status.st_size, status.st_mtime_ns))
    if sum(size for _, size, _ in files) > KEPT_BYTES:
        return _archive_of(folder, *files)
    with _packing:  # all nodes get the same folder at the same time
        return _small_archive_of(folder, *files)


def _archive_of(folder: Path, *files: tuple[Path, int, int]) -> bytes:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for path, _, _ in files:
            tar.add(path, arcname=str(path.relative_to(folder)), recursive=False)
    return data.getvalue()


_packing = threading.Lock()
_small_archive_of = lru_cache(maxsize=1)(_archive_of)
"""By the sizes and times of its files."""
