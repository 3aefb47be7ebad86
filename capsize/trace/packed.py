"""Keeps the trace of a passed test small: all of it in `NAME.gz`, and only the lines with rare events in `NAME`."""

import gzip
import io
import re
import zlib
from functools import lru_cache
from pathlib import Path
from typing import BinaryIO

from capsize.errors import HistoryError

MAX_BYTES = 32 << 20
"""A larger trace stays as it is: a packed one is read into memory."""
_RARE = re.compile(rb'"(?:recover|term_changed|become_\w+|vote_granted|truncate|config|snapshot_\w+|stop)"')


def pack_trace(path: Path) -> None:
    """Pack a trace. Raises OSError; `open_trace` then still reads all of it."""
    if path.stat().st_size > MAX_BYTES or _packed(path).exists():
        return
    data, new = path.read_bytes(), path.with_name(f".{path.name}.new")
    starts = dict.fromkeys([0, *(data.rfind(b"\n", 0, match.start()) + 1 for match in _RARE.finditer(data))])
    rare = b"".join(data[start : data.find(b"\n", start) + 1 or None] for start in starts)
    packed = gzip.compress(data, compresslevel=1)
    if len(packed) + len(rare) >= len(data):
        return
    try:
        for target, content in ((_packed(path), packed), (path, rare)):
            new.write_bytes(content)
            new.replace(target)
    finally:
        new.unlink(missing_ok=True)


def open_trace(path: Path, buffering: int = -1) -> BinaryIO:
    """Open the whole trace that `path` names, packed or not. Raises OSError or HistoryError."""
    packed = _packed(path)
    if not packed.is_file():
        return path.open("rb", buffering=buffering)
    return io.BytesIO(_unpacked(packed.absolute(), packed.stat().st_mtime_ns))


def _packed(path: Path) -> Path:
    return path.with_name(f"{path.name}.gz")


@lru_cache(maxsize=8)
def _unpacked(path: Path, _modified_ns: int) -> bytes:
    try:
        with gzip.open(path) as file:
            data = file.read(MAX_BYTES + 1)
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise HistoryError(f"{path} is damaged: {error}") from None
    if len(data) > MAX_BYTES:
        raise HistoryError(f"{path} is larger than a trace that capsize packs")
    return data
