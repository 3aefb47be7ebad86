"""Several files that are one history, because each client wrote its own."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path, PosixPath
from typing import Any


class Joined(PosixPath):
    """The folder of some `files`. Opening it opens the first one, which shows their format."""

    files: Sequence[Path] = ()

    def open(self, *args: Any, **kwargs: Any) -> Any:
        """Open the first file."""
        return self.files[0].open(*args, **kwargs)

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        """Return the status of the first file."""
        return (self.files[0] if self.files else Path(self)).stat(follow_symlinks=follow_symlinks)

    def is_file(self, **_: Any) -> bool:
        """Return whether the first file exists."""
        return (self.files[0] if self.files else Path(self)).is_file()

    def is_dir(self, **_: Any) -> bool:
        """Return False: readers take it for a file."""
        return not self.files and Path(self).is_dir()


def joined(files: Sequence[Path]) -> Path:
    """Return the path that stands for these files as one history."""
    if len(files) == 1:
        return files[0]
    folders = [file.parent for file in files]
    if len({folder.is_absolute() for folder in folders}) > 1:
        folders = [folder.absolute() for folder in folders]
    path = Joined(os.path.commonpath(folders))
    path.files = tuple(files)
    return path


def files_of(path: Path) -> Sequence[Path]:
    """Return the files of a history."""
    return path.files if isinstance(path, Joined) else (path,)


def names_of(path: Path) -> list[str]:
    """Return the names of the files of a history, with the folders that tell them apart."""
    return [os.path.relpath(file, str(path)) for file in files_of(path)]
