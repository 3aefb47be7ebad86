"""Read files that gzip, xz, bzip2 or zstd compressed. The first bytes say which one did, whatever the file's name."""

from __future__ import annotations

import re
import sys
from functools import lru_cache
from importlib import import_module
from pathlib import Path
from typing import BinaryIO

from capsize.errors import HistoryError

SUFFIXES = (".gz", ".xz", ".bz2", ".zst")
MAX_UNPACKED_BYTES = 1 << 30
"""About ten million operations. A few kilobytes can unpack to terabytes, so capsize counts before it reads."""
_BLOCK_BYTES = 1 << 20
_ESTIMATE_FROM_BYTES = 32 << 20
_MODULES = {
    re.compile(rb"\x1f\x8b"): "gzip",
    re.compile(rb"\xfd7zXZ\0"): "lzma",
    re.compile(rb"BZh[1-9](?:1AY&SY|\x17rE8P\x90)"): "bz2",
    re.compile(rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18"): (
        "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
    ),
}


def open_bytes(path: Path) -> BinaryIO:
    """Open a file, and unpack it if it is compressed. Raises OSError, or HistoryError if it is damaged or too large."""
    module = _module_of(path)
    if module is None:
        return path.open("rb")
    size_of(path)
    packed = path.open("rb")  # not by its name: that may be the name of a pipe
    file: BinaryIO = import_module(module).open(packed)
    close = file.close

    def close_both() -> None:
        close()
        packed.close()

    file.close = close_both  # type: ignore[method-assign]
    return file


def size_of(path: Path) -> int:
    """Return the number of bytes that `open_bytes` gives. Raises its errors."""
    module, status = _module_of(path), path.stat()
    if module is None:
        return status.st_size
    return _unpacked_size(path, module, status.st_size, (status.st_ino, status.st_mtime_ns))


def plain_name(name: str) -> str:
    """Return the name of a file without the ending for its compression.

    >>> plain_name("log.csv.GZ"), plain_name("log.csv")
    ('log.csv', 'log.csv')
    """
    return name.rpartition(".")[0] if name.lower().endswith(SUFFIXES) else name


def _module_of(path: Path) -> str | None:
    with path.open("rb") as file:
        head = file.read(10)
    return next((module for magic, module in _MODULES.items() if magic.match(head)), None)


@lru_cache(64)
def _unpacked_size(path: Path, module: str, packed_bytes: int, _version: tuple[int, int]) -> int:
    """Unpack a file without keeping it. If its beginning shows that it is far too large, the rest is not unpacked."""
    size, decompressor = 0, import_module(module)
    with path.open("rb") as packed:
        try:
            with decompressor.open(packed) as file:
                while block := file.read(_BLOCK_BYTES):
                    size += len(block)
                    estimate = size * packed_bytes // packed.tell() if size >= _ESTIMATE_FROM_BYTES else 0
                    if size > MAX_UNPACKED_BYTES or estimate > 2 * MAX_UNPACKED_BYTES:
                        break
                else:
                    return size
        except MemoryError:
            raise
        except Exception as reason:  # each library has its own exceptions
            problem = "is cut" if isinstance(reason, EOFError) else f"is damaged ({reason})"
            raise HistoryError(f"the compressed file {problem}; expected a complete one", where=str(path)) from None
    raise HistoryError(
        f"too large: it unpacks to more than {MAX_UNPACKED_BYTES >> 20:,} MiB, the limit for compressed files; "
        "expected a shorter history, or the unpacked file",
        where=str(path),
    )
