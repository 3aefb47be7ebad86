"""Several files that are one history, because each client wrote its own."""

import os
from collections.abc import Sequence
from pathlib import Path, PosixPath
from typing import Any


class StandIn(PosixPath):
    """A name for other `files`. Readers take it for the first one, which shows their format."""

    files: Sequence[Path] = ()

    @property
    def _first(self) -> Path:
        return self.files[0] if self.files else Path(self)

    def open(self, *args: Any, **kwargs: Any) -> Any:
        return self._first.open(*args, **kwargs)

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return self._first.stat(follow_symlinks=follow_symlinks)

    def exists(self, **_: Any) -> bool:
        return self._first.exists()

    def is_file(self, **_: Any) -> bool:
        return self._first.is_file()

    def is_dir(self, **_: Any) -> bool:
        return self._first.is_dir()


class Joined(StandIn):
    """The folder of several files that are one history."""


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
