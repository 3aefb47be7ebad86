"""Reads a whole log in bounded memory, whatever the size of the log and of its lines."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

PART_BYTES = 1 << 20
"""A longer line is read as several lines."""


def read_lines(path: Path) -> Iterator[str]:
    """Yield the lines of a log, with their line ends. Raises OSError."""
    with path.open(encoding="utf-8", errors="replace") as file:
        yield from iter(partial(file.readline, PART_BYTES), "")


def read_parts(path: Path, newline: bytes = b"\n") -> Iterator[tuple[int, bytes]]:
    """Yield a log in parts of whole lines, each with its offset. Raises OSError."""
    offset = 0
    with path.open("rb") as file:
        while part := file.read(PART_BYTES):
            if len(part) == PART_BYTES and (last := part.rfind(newline)) >= 0:
                part = part[: last + len(newline)]
            yield offset, part
            offset = file.seek(offset + len(part))
