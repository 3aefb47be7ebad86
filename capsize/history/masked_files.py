"""Removes secrets from the files that came from a node: its logs, its traces and its data."""

import gzip
import zlib
from collections.abc import Iterator
from pathlib import Path

from capsize.masking import Reach, has_secrets, masked_bytes

PART_BYTES = 1 << 20
OVERLAP_BYTES = 1 << 14
"""A secret may span two parts."""


def mask_files(path: Path) -> None:
    """Overwrite each secret with stars in a file, or in all files of a folder. Raises OSError."""
    if not has_secrets():
        return
    for file in list(path.rglob("*")) if path.is_dir() else [path]:
        if file.is_file() and not file.is_symlink():
            try:
                _mask_file(file, is_packed=file.suffix == ".gz")
            except EOFError, zlib.error, gzip.BadGzipFile:  # a log whose rotation was cut short cannot be searched
                file.unlink()


def _mask_file(path: Path, *, is_packed: bool) -> None:
    reach = Reach.EVERYWHERE if path.name.endswith((".jsonl", ".tar.gz")) else Reach.PROSE
    if not any(is_changed for _, is_changed in _parts(path, reach, is_packed=is_packed)):
        return
    new = path.with_name(f".{path.name}.new")
    try:
        with gzip.open(new, "wb", compresslevel=1) if is_packed else new.open("wb") as file:
            for part, _ in _parts(path, reach, is_packed=is_packed):
                file.write(part)
        new.replace(path)
    except OSError:  # no room for the copy
        new.unlink(missing_ok=True)
        path.unlink()
        raise


def _parts(path: Path, reach: Reach, *, is_packed: bool) -> Iterator[tuple[bytes, bool]]:
    """Yield the masked content in parts, each with whether a secret was found."""
    rest = b""
    with gzip.open(path) if is_packed else path.open("rb") as file:
        while part := file.read(PART_BYTES):
            data = masked_bytes(rest + part, reach)
            yield data[:-OVERLAP_BYTES], data != rest + part
            rest = data[-OVERLAP_BYTES:]
    yield rest, False
