"""Read files that gzip, xz, bzip2 or zstd compressed. The first bytes say which one did, whatever the file's name."""

import io
import re
from collections.abc import Callable
from functools import lru_cache
from importlib import import_module
from pathlib import Path
from typing import Any, BinaryIO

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
    re.compile(rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18"): "compression.zstd",
}


def open_bytes(path: Path) -> BinaryIO:
    """Open a file, and unpack it if it is compressed. Raises OSError, or HistoryError if it is damaged or too large."""
    module = _module_of(path)
    if module is None:
        return path.open("rb")
    size_of(path)
    packed = path.open("rb")  # not by its name: that may be the name of a pipe
    file = _unpacking(packed, module)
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


def _unpacking(packed: BinaryIO, module: str) -> BinaryIO:
    """Return a file with the unpacked bytes of all streams in `packed`."""
    library = import_module(module)
    file: BinaryIO
    if module == "gzip":
        file = library.open(packed)
    elif module == "lzma":
        file = io.BufferedReader(_Streams(packed, lambda: library.LZMADecompressor(library.FORMAT_XZ)))
    elif module == "bz2":
        file = io.BufferedReader(_Streams(packed, library.BZ2Decompressor))
    else:
        window = library.DecompressionParameter.window_log_max  # `zstd --long` exceeds the default
        file = library.open(packed, options={window: window.bounds()[1]})
    return file


class _Streams(io.RawIOBase):
    """The unpacked bytes of xz or bzip2 streams that follow each other, with or without zeros as padding.

    `lzma.open` and `bz2.open` end silently at padding or at a damaged later stream, which would hide the rest.
    """

    def __init__(self, packed: BinaryIO, new_decompressor: Callable[[], Any]) -> None:
        self._packed, self._new_decompressor = packed, new_decompressor
        self._decompressor = new_decompressor()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any, /) -> int:
        """Fill the beginning of `buffer`. Raises EOFError for a cut stream, or the error of the decompressor."""
        while (packed := self._next_input()) is not None:
            if unpacked := self._decompressor.decompress(packed, len(buffer)):
                buffer[: len(unpacked)] = unpacked
                return len(unpacked)
        return 0

    def _next_input(self) -> bytes | None:
        """Return the next bytes for the decompressor, which is new at each stream; None after the last stream."""
        if self._decompressor.eof:
            packed: bytes = self._decompressor.unused_data
            while not (packed := packed.lstrip(b"\0")):
                if not (packed := self._packed.read(io.DEFAULT_BUFFER_SIZE)):
                    return None
            self._decompressor = self._new_decompressor()
            return packed
        if not self._decompressor.needs_input:
            return b""
        if not (packed := self._packed.read(io.DEFAULT_BUFFER_SIZE)):
            raise EOFError
        return packed


@lru_cache(64)
def _unpacked_size(path: Path, module: str, packed_bytes: int, _version: tuple[int, int]) -> int:
    """Unpack a file without keeping it. If its beginning shows that it is far too large, the rest is not unpacked."""
    size = 0
    with path.open("rb") as packed:
        try:
            with _unpacking(packed, module) as file:
                while block := file.read(_BLOCK_BYTES):
                    size += len(block)
                    estimate = size * packed_bytes // packed.tell() if size >= _ESTIMATE_FROM_BYTES else 0
                    if size > MAX_UNPACKED_BYTES or estimate > 2 * MAX_UNPACKED_BYTES:
                        break
                else:
                    return size
        except MemoryError:
            raise
        except ImportError:  # Python builds each of these modules only if the machine has its library
            problem = f"this Python has no module {module}, which reads such files"
            raise HistoryError(f"{problem}; unpack the file yourself", where=str(path)) from None
        except Exception as reason:  # each library has its own exceptions
            problem = "is cut" if isinstance(reason, EOFError) else f"is damaged ({reason})"
            raise HistoryError(f"the compressed file {problem}; expected a complete one", where=str(path)) from None
    raise HistoryError(
        f"too large: it unpacks to more than {MAX_UNPACKED_BYTES >> 20:,} MiB, the limit for compressed files; "
        "expected a shorter history, or the unpacked file",
        where=str(path),
    )
