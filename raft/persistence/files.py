"""The files of a server, as its storage uses them. The simulator has its own, which can lose what was not synced."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path


class Files:
    """The operating system's files. Errors are its OSErrors."""

    def make_folder(self, path: Path) -> None:
        """Make a folder, and those above it, unless it exists."""
        path.mkdir(parents=True, exist_ok=True)

    def names(self, folder: Path, ending: str) -> Sequence[str]:
        """Return the sorted names of the files in a folder that end like this."""
        return sorted(path.name for path in folder.iterdir() if path.name.endswith(ending))

    def read(self, path: Path) -> bytes:
        """Return the contents of a file."""
        return path.read_bytes()

    def create(self, path: Path) -> int:
        """Create an empty file, in place of an old one; return its descriptor."""
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o644)

    def open(self, path: Path) -> int:
        """Return a descriptor of a file."""
        return os.open(path, os.O_RDWR)

    def write(self, descriptor: int, data: bytes, offset: int) -> int:
        """Write to a file; return how many bytes were written."""
        return os.pwrite(descriptor, data, offset)

    def truncate(self, descriptor: int, size: int) -> None:
        """Cut a file off."""
        os.ftruncate(descriptor, size)

    def sync(self, descriptor: int) -> None:
        """Make the contents of a file durable."""
        os.fsync(descriptor)

    def close(self, descriptor: int) -> None:
        """Close a file."""
        os.close(descriptor)

    def rename(self, path: Path, new: Path) -> None:
        """Rename a file, and replace the one that had the new name."""
        path.rename(new)

    def remove(self, path: Path) -> None:
        """Remove a file."""
        path.unlink()

    def sync_folder(self, path: Path) -> None:
        """Make creations, renames and removals in a folder durable."""
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
