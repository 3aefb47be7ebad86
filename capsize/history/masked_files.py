"""Removes secrets from the files that came from a node: its logs, its traces and its data."""

import gzip
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from capsize.masking import Reach, has_secrets, masked, masked_bytes

PART_BYTES = 1 << 20
OVERLAP_BYTES = 1 << 14
"""A secret may span two parts."""

type File = IO[bytes] | gzip.GzipFile


def mask_files(path: Path) -> None:
    """Overwrite each secret with stars in a file, or in all files of a folder. Raises OSError."""
    if not has_secrets():
        return
    for file in list(path.rglob("*")) if path.is_dir() else [path]:
        if file.is_file() and not file.is_symlink():
            try:
                _mask_file(file, is_packed=file.suffix == ".gz")
            except EOFError, zlib.error, gzip.BadGzipFile, tarfile.TarError:
                file.unlink()  # a log whose rotation was cut short cannot be searched


def _mask_file(path: Path, *, is_packed: bool) -> None:
    is_archive = path.name.endswith(".tar.gz")
    # Traces have only the words of their format, and what the workload has sent.
    reach = Reach.WORD if is_archive else Reach.NAMED if path.suffix == ".jsonl" else Reach.PROSE
    with gzip.open(path) if is_packed else path.open("rb") as old:
        if not any(is_changed for _, is_changed in _parts(old, reach)):
            return
        old.seek(0)
        new = path.with_name(f".{path.name}.new")
        try:
            with gzip.open(new, "wb", compresslevel=1) if is_packed else new.open("wb") as file:
                (_copy_archive if is_archive else _copy)(old, file, reach)
            new.replace(path)
        except OSError:  # no room for the copy
            path.unlink()
            raise
        finally:
            new.unlink(missing_ok=True)


def _copy(source: File, target: File, reach: Reach) -> None:
    for part, _ in _parts(source, reach):
        target.write(part)


def _copy_archive(source: File, target: File, reach: Reach) -> None:
    """Copy a tar archive file by file: a mask in a header would spoil its checksum."""
    with tarfile.open(fileobj=source, mode="r:") as old, tarfile.open(fileobj=target, mode="w:") as new:
        for member in old:
            copy = member.replace(name=masked(member.name, reach), linkname=masked(member.linkname, reach))
            copy.pax_headers = {}
            with tempfile.TemporaryFile() as content:
                if member.isfile() and (stream := old.extractfile(member)):
                    _copy(stream, content, reach)
                    content.seek(0)
                new.addfile(copy, content)


def _parts(file: File, reach: Reach) -> Iterator[tuple[bytes, bool]]:
    """Yield the masked content in parts, each with whether a secret was found."""
    rest = b""
    while part := file.read(PART_BYTES):
        data = masked_bytes(rest + part, reach)
        yield data[:-OVERLAP_BYTES], data != rest + part
        rest = data[-OVERLAP_BYTES:]
    yield rest, False
