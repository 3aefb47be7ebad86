"""The counters of a source file, in one form for all languages."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple


class Position(NamedTuple):
    """Both count from 1; the column counts bytes."""

    line: int
    column: int


@dataclass(frozen=True, slots=True)
class Block:
    """Code without a branch. `end` is the position behind it."""

    start: Position
    end: Position
    statements: int
    reached: bool


@dataclass(frozen=True, slots=True)
class FileProfile:
    """A file of the library. Its blocks are in order, and do not overlap."""

    path: str
    blocks: Sequence[Block]
    functions: Mapping[int, str]
    """Their names, by first line."""
    source: bytes | None


def read_source(path: Path) -> bytes | None:
    """Return the contents of a file, or None if it cannot be read."""
    try:
        return path.read_bytes()
    except OSError:
        return None
