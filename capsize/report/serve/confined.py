"""Access to the store for the server: only regular files and folders below one root.

Every part of a path is opened relative to its parent folder, without following links. So neither `..` nor a link can
lead out of the store, even if it appears during the access.
"""

import os
import shutil
import stat
from collections.abc import Collection, Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import BinaryIO
from urllib.parse import unquote_to_bytes

from capsize.history.formats.blocks import parse_object
from capsize.history.json_object import JsonObject
from capsize.history.versions import check_version

LONGEST_PATH = 32
"""Folders below the root."""


class Absent(FileNotFoundError):
    """The file or folder does not exist, or the server may not show it."""


@dataclass(frozen=True, slots=True)
class StoredFile:
    """One file or folder."""

    name: str
    folder: bool
    size: int


class Confined:
    """Opens files and folders below `root`; raises Absent for everything else."""

    def __init__(self, root: Path) -> None:
        self.root = root.resolve()

    @contextmanager
    def _folder(self, parts: tuple[str, ...]) -> Generator[int]:
        if len(parts) > LONGEST_PATH or not all(map(allowed, parts)):
            raise Absent
        flags = os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
        opened = -1
        try:
            opened = os.open(self.root, flags)
            for part in parts:
                inner = os.open(part, flags | os.O_NOFOLLOW, dir_fd=opened)
                os.close(opened)
                opened = inner
            yield opened
        except (OSError, ValueError) as error:
            raise Absent from error
        finally:
            if opened >= 0:
                os.close(opened)

    def open(self, *parts: str) -> BinaryIO:
        """Return the regular file at `parts`, opened for reading."""
        if not parts or not allowed(parts[-1]):
            raise Absent
        with self._folder(parts[:-1]) as folder:
            flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
            opened = os.open(parts[-1], flags, dir_fd=folder)
            if not stat.S_ISREG(os.fstat(opened).st_mode):
                os.close(opened)
                raise Absent
            return os.fdopen(opened, "rb")

    def read(self, *parts: str, most: int = 64 << 20) -> bytes:
        """Return up to `most` bytes of the file at `parts`."""
        with self.open(*parts) as file:
            return file.read(most)

    def object(self, *parts: str) -> JsonObject | None:
        """Return the JSON object in a file, or None. Raises StoreError if a newer capsize wrote it."""
        try:
            data = parse_object(self.read(*parts))
        except Absent:
            return None
        check_version(data or {}, "/".join(parts))
        return None if data is None else JsonObject(data)

    def names(self, *parts: str, folders: bool = True) -> list[str]:
        """Return the names of the folders, or else of the files, at `parts`; none if it is absent."""
        is_wanted = os.DirEntry[str].is_dir if folders else os.DirEntry[str].is_file
        try:
            with self._folder(parts) as folder, os.scandir(folder) as listing:  # unlike `entries`, without a stat each
                names = [item.name for item in listing if is_wanted(item, follow_symlinks=False)]
            return sorted(filter(allowed, names))
        except Absent:
            return []

    def mark(self, *parts: str) -> tuple[int, int]:
        """Return (size, mtime in ns) of the file at `parts`, or (-1, 0)."""
        try:
            with self.open(*parts) as file:
                seen = os.fstat(file.fileno())
                return seen.st_size, seen.st_mtime_ns
        except Absent:
            return -1, 0

    def entries(self, *parts: str) -> list[StoredFile]:
        """Return the files and folders at `parts`, by name, without links, devices and hidden names."""
        with self._folder(parts) as folder:
            return sorted(_entries(folder), key=lambda entry: (not entry.folder, entry.name))

    @contextmanager
    def copied(self, *parts: str, names: Collection[str] = ()) -> Generator[Path]:
        """Return a temporary copy of the folder at `parts`; with `names`, only of these files.

        For code that opens files by path: the copy has no links, so no path leads out of it.
        """
        with TemporaryDirectory(prefix="capsize-serve-") as made:
            folder = Path(made).joinpath(*parts[-2:])
            self._copy(parts, folder, names)
            yield folder

    def _copy(self, parts: tuple[str, ...], into: Path, names: Collection[str]) -> None:
        into.mkdir(parents=True)
        for entry in self.entries(*parts):
            if names and entry.name not in names:
                continue
            with suppress(Absent):  # deleted since it was listed
                if entry.folder:
                    self._copy((*parts, entry.name), into / entry.name, ())
                    continue
                with self.open(*parts, entry.name) as file, (into / entry.name).open("wb") as copy:
                    shutil.copyfileobj(file, copy, 1 << 20)


def allowed(part: str) -> bool:
    """Return whether `part` is an allowed name in a path."""
    return bool(part) and not part.startswith(".") and "/" not in part and "\0" not in part and len(part) < 256


def parts_of(raw_path: bytes) -> tuple[str, ...]:
    """Return the decoded parts of a request's path. Raises Absent for a name that is not allowed.

    >>> parts_of(b"/run/a%20b/c")
    ('run', 'a b', 'c')
    """
    parts = tuple(os.fsdecode(unquote_to_bytes(part)) for part in raw_path.split(b"?")[0].split(b"/")[1:])
    if parts and parts[-1] == "":
        parts = parts[:-1]
    if not all(map(allowed, parts)):
        raise Absent
    return parts


def _entries(folder: int) -> Iterator[StoredFile]:
    with os.scandir(folder) as listing:
        for item in listing:
            if item.is_symlink() or not allowed(item.name):
                continue
            seen = item.stat(follow_symlinks=False)
            if stat.S_ISDIR(seen.st_mode) or stat.S_ISREG(seen.st_mode):
                yield StoredFile(item.name, stat.S_ISDIR(seen.st_mode), seen.st_size)
