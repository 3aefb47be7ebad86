"""WebAssembly's file calls (WASI, preview 1) on the files of a simulated node.

So a library's own storage code meets torn writes and lost names. An fsync stops the whole node until it is complete:
the module has one thread. There are no links, owners or times.
"""

import ctypes
import posixpath
import struct
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.simulator.files import ROOT, SimulatedFiles

CALLS = (
    "fd_read", "fd_write", "fd_pread", "fd_pwrite", "fd_seek", "fd_sync", "fd_close", "fd_readdir", "fd_filestat_get",
    "fd_filestat_set_size", "path_open", "path_filestat_get", "path_create_directory", "path_remove_directory",
    "path_unlink_file", "path_rename", "path_readlink",
)  # fmt: skip
"""The calls that come here, by their number. wasi.wat knows that `fd_read` is the first."""
BADF, EXIST, FAULT, FBIG, INVAL, ISDIR, NOENT, NOTDIR, NOTEMPTY = 8, 20, 21, 22, 28, 31, 44, 54, 55
CREATE, ONLY_FOLDER, EXCLUSIVE, TRUNCATE = 1, 2, 4, 8
APPEND, SYNC = 1, 2 | 16
MAY_WRITE = 1 << 6
FOLDER, FILE = 3, 4
ROOT_FD = 3
"""wasi.wat names it "/"."""
TEMPORARY = Path("/tmp")
"""Made when the first name in it is created, so that other programs see an empty disk."""
LARGEST = 64 << 20
"""Bytes of one file: it stays in memory."""


class Refused(Exception):
    """A call fails; the argument is WASI's number of the error."""


class Memory:
    """The memory of an instance."""

    def __init__(self, base: int, size: Callable[[], int]) -> None:
        self._base, self._size = base, size

    def read(self, at: int, size: int) -> bytes:
        """Return bytes of it."""
        return ctypes.string_at(self._address(at, size), size)

    def write(self, at: int, data: bytes) -> None:
        """Write bytes into it."""
        ctypes.memmove(self._address(at, len(data)), data, len(data))

    def _address(self, at: int, size: int) -> int:
        if at + size > self._size():
            raise Refused(FAULT)
        return self._base + at


@dataclass(slots=True)
class Open:
    """An open file or folder."""

    path: Path
    number: int
    flags: int = 0
    writes: bool = False
    offset: int = 0
    listing: Sequence[str] = ()
    """Of a folder: its names when the listing began. A later page goes on in them, whatever was deleted meanwhile."""


class FileCalls:
    """The open files of one incarnation of a node. Each method is the call of that name."""

    def __init__(self, disk: Mapping[str, Any], memory: Memory, show: Callable[[bytes], None]) -> None:
        """Read what survived on the disk. `show` gets what is written to stdout and stderr."""
        self._files = SimulatedFiles(
            {key: b64decode(data) if key.startswith("file ") else data for key, data in disk.items()}
        )
        self._memory, self._show = memory, show
        self._open = {ROOT_FD: Open(Path("/"), ROOT)}

    def call(self, name: str, arguments: Sequence[int]) -> int:
        """Execute a call; return WASI's number of its error, or 0. Arguments past its last are ignored."""
        method = getattr(self, name)
        try:
            method(*arguments[: method.__code__.co_argcount - 1])
        except Refused as refused:
            return int(refused.args[0])
        return 0

    def take(self) -> list[list[Any]]:
        """Return what happened since the last time, as steps of the protocol."""
        return [
            ["sync", None, what] if step == "order" else [step, {key: _text(data) for key, data in what.items()}]
            for step, what in self._files.take()
        ]

    # -- contents ----------------------------------------------------------------------------------------------------
    def fd_read(self, fd: int, parts: int, count: int, size_to: int) -> None:
        file = self._file(fd)
        file.offset += self.fd_pread(fd, parts, count, file.offset, size_to)

    def fd_pread(self, fd: int, parts: int, count: int, offset: int, size_to: int) -> int:
        contents, end = self._files.contents(self._file(fd).number), offset
        for at, size in self._parts(parts, count):
            data = bytes(contents[end : end + size])
            self._memory.write(at, data)
            end += len(data)
        self._put(size_to, "I", end - offset)
        return end - offset

    def fd_write(self, fd: int, parts: int, count: int, size_to: int) -> None:
        if fd in (1, 2):
            self._show(self._gather(parts, count, size_to))
            return
        file = self._file(fd)
        if file.flags & APPEND:
            file.offset = len(self._files.contents(file.number))
        file.offset += self.fd_pwrite(fd, parts, count, file.offset, size_to)

    def fd_pwrite(self, fd: int, parts: int, count: int, offset: int, size_to: int) -> int:
        data = self._gather(parts, count, size_to)
        file = self._written(fd, offset + len(data))
        if data:
            self._files.write(file.number, data, offset)
        if file.flags & SYNC:
            self._files.sync(file.number)
        return len(data)

    def fd_seek(self, fd: int, distance: int, whence: int, offset_to: int) -> None:
        file = self._opened(fd)
        if whence > 2 or (offset := (0, file.offset, self._size(file.number))[whence] + distance) < 0:
            raise Refused(INVAL)
        file.offset = offset
        self._put(offset_to, "Q", offset)

    def fd_filestat_set_size(self, fd: int, size: int) -> None:
        number = self._written(fd, size).number
        if size > self._size(number):
            self._files.write(number, b"\0", size - 1)
        else:
            self._files.truncate(number, size)

    def fd_sync(self, fd: int) -> None:
        self._files.sync(self._opened(fd).number)

    def fd_close(self, fd: int) -> None:
        self._opened(fd)
        del self._open[fd]

    def fd_filestat_get(self, fd: int, to: int) -> None:
        self._describe(self._opened(fd).number if fd >= ROOT_FD else ROOT, to)

    # -- names -------------------------------------------------------------------------------------------------------
    def path_open(
        self, fd: int, _: int, at: int, size: int, how: int, rights: int, __: int, flags: int, fd_to: int
    ) -> None:
        path = self._path(fd, at, size, creates=bool(how & CREATE))
        number, writes = self._files.find(path), bool(rights & MAY_WRITE)
        if number is None:
            if not how & CREATE:
                raise Refused(NOENT)
            number = self._files.create(path)
        elif how & CREATE and how & EXCLUSIVE:
            raise Refused(EXIST)
        elif number <= ROOT and (writes or how & (CREATE | TRUNCATE)):
            raise Refused(ISDIR)
        elif number > ROOT and how & ONLY_FOLDER:
            raise Refused(NOTDIR)
        elif how & TRUNCATE and self._size(number):
            self._files.truncate(number, 0)
        new = max(ROOT_FD, *self._open) + 1
        self._open[new] = Open(path, number, flags, writes)
        self._put(fd_to, "I", new)

    def path_filestat_get(self, fd: int, _: int, at: int, size: int, to: int) -> None:
        self._describe(self._existing(self._path(fd, at, size)), to)

    def path_readlink(self, fd: int, at: int, size: int) -> None:
        self._existing(self._path(fd, at, size))
        raise Refused(INVAL)

    def path_create_directory(self, fd: int, at: int, size: int) -> None:
        path = self._path(fd, at, size, creates=True)
        if self._files.find(path) is not None:
            raise Refused(EXIST)
        self._files.make_folder(path)

    def path_remove_directory(self, fd: int, at: int, size: int) -> None:
        path = self._path(fd, at, size)
        self._check_removal(self._existing(path), folder=True)
        self._files.remove(path)

    def path_unlink_file(self, fd: int, at: int, size: int) -> None:
        path = self._path(fd, at, size)
        self._check_removal(self._existing(path), folder=False)
        self._files.remove(path)

    def path_rename(self, fd: int, at: int, size: int, new_fd: int, new_at: int, new_size: int) -> None:
        path, new = self._path(fd, at, size), self._path(new_fd, new_at, new_size, creates=True)
        number, replaced = self._existing(path), self._files.find(new)
        if path in new.parents:
            raise Refused(INVAL)
        if replaced != number:
            if replaced is not None:
                self._check_removal(replaced, folder=number <= ROOT)
            self._files.rename(path, new)

    def fd_readdir(self, fd: int, to: int, room: int, after: int, size_to: int) -> None:
        folder = self._opened(fd)
        if folder.number > ROOT:
            raise Refused(NOTDIR)
        entries = self._files.entries(folder.number)
        if after == 0:
            folder.listing = sorted(entries)
        listing = b""
        for index, name in enumerate(folder.listing[after:], after + 1):
            if name in entries:
                encoded, inside = name.encode(), entries[name]
                listing += struct.pack("<QQIB3x", index, _inode(inside), len(encoded), _kind(inside)) + encoded
        self._memory.write(to, listing[:room])
        self._put(size_to, "I", min(room, len(listing)))

    # -- arguments and results ---------------------------------------------------------------------------------------
    def _opened(self, fd: int) -> Open:
        if fd not in self._open:
            raise Refused(BADF)
        return self._open[fd]

    def _file(self, fd: int) -> Open:
        file = self._opened(fd)
        if file.number <= ROOT:
            raise Refused(ISDIR)
        return file

    def _written(self, fd: int, end: int) -> Open:
        """Return an open file that may be written up to this offset."""
        file = self._file(fd)
        if not file.writes:
            raise Refused(BADF)
        if not 0 <= end <= LARGEST:
            raise Refused(FBIG)
        return file

    def _path(self, fd: int, at: int, size: int, *, creates: bool = False) -> Path:
        """Return the path that a call names. Its folder exists."""
        try:
            path = Path(posixpath.normpath(self._opened(fd).path / self._memory.read(at, size).decode()))
        except UnicodeDecodeError:
            raise Refused(INVAL) from None
        if creates and path.parent == TEMPORARY and self._files.find(TEMPORARY) is None:
            self._files.make_folder(TEMPORARY)
        if self._existing(path.parent) > ROOT:
            raise Refused(NOTDIR)
        return path

    def _existing(self, path: Path) -> int:
        number = self._files.find(path)
        if number is None:
            raise Refused(NOENT)
        return number

    def _check_removal(self, number: int, *, folder: bool) -> None:
        if folder != (number <= ROOT):
            raise Refused(NOTDIR if folder else ISDIR)
        if folder and (number == ROOT or self._files.entries(number)):
            raise Refused(NOTEMPTY)

    def _size(self, number: int) -> int:
        return len(self._files.contents(number)) if number > ROOT else 0

    def _describe(self, number: int, to: int) -> None:
        self._put(to, "QQB7xQQ24x", 1, _inode(number), _kind(number), 1, self._size(number))

    def _parts(self, parts: int, count: int) -> list[tuple[int, int]]:
        return list(struct.iter_unpack("<II", self._memory.read(parts, 8 * count)))

    def _gather(self, parts: int, count: int, size_to: int) -> bytes:
        data = b"".join(self._memory.read(at, size) for at, size in self._parts(parts, count))
        self._put(size_to, "I", len(data))
        return data

    def _put(self, to: int, form: str, *numbers: int) -> None:
        self._memory.write(to, struct.pack(f"<{form}", *numbers))


def _inode(number: int) -> int:
    """Return a number above 0: Go leaves out entries with 0."""
    return 2 * number if number > ROOT else 1 - 2 * number


def _kind(number: int) -> int:
    return FILE if number > ROOT else FOLDER


def _text(data: Any) -> Any:
    return b64encode(data).decode() if isinstance(data, bytes) else data
