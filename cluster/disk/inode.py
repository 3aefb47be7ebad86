"""A file or folder of a FUSE disk, and the changes of contents and names that a crash may undo."""

from __future__ import annotations

import stat
import time
from collections.abc import Iterator
from typing import NamedTuple

PAGE = 4096
"""The kernel writes whole pages."""
ANY_ENTRY, OWN_NAME = "/", "."
"""Stand for all entries of a folder, and for its name in its parent. No entry can have these names."""


class Change:
    """A change of a file that a crash may undo: a write of `length` bytes at `offset`, or only a new size."""

    __slots__ = ("at_ns", "durable", "length", "lost", "offset", "old", "size_after", "size_before")

    def __init__(self, offset: int, length: int, old: bytes, size_before: int, size_after: int) -> None:
        self.at_ns = time.monotonic_ns()
        self.offset, self.length = offset, length
        self.old = old
        """The old bytes; fewer than `length` if only zeros or the end of the file followed."""
        self.size_before, self.size_after = size_before, size_after
        self.durable = False
        self.lost = False
        """Whether its fsync failed. Later fsyncs report success, but write it only if its page changes again."""

    def by_pages(self, written: set[int]) -> Iterator[Change]:
        """Split the change at page borders; the parts in `written` pages are durable, the others lost."""
        start, end = self.offset, self.offset + self.length
        for page in range(start // PAGE, -(-end // PAGE)):
            left, right = max(start, page * PAGE), min(end, (page + 1) * PAGE)
            old = self.old[left - start : right - start]
            part = Change(left, right - left, old, self.size_before, self.size_after)
            part.at_ns, part.durable, part.lost = self.at_ns, page in written, page not in written
            yield part


class Truncation(Change):
    """A file became shorter. A crash undoes all of that or nothing: file systems finish it from their journal."""

    __slots__ = ("removed", "reserved")

    def __init__(self, inode: Inode, size: int, removed: list[tuple[int, bytes]]) -> None:
        super().__init__(size, 0, b"", inode.size, size)
        self.removed = removed
        """The data that was cut off, with its offsets."""
        self.reserved = inode.reserved


class Zeroing(Change):
    """Data became a hole. Unlike a write of zeros it is never torn: file systems do that in their journal."""

    __slots__ = ()


class Inode:
    """A file, folder or link; `names` are the entries of a folder."""

    __slots__ = (
        "appended_at",
        "atime_ns",
        "attributes",
        "changes",
        "ctime_ns",
        "device",
        "edited_at",
        "fd",
        "gid",
        "journaled",
        "links",
        "lookups",
        "mode",
        "mtime_ns",
        "names",
        "number",
        "reserved",
        "size",
        "subfolders",
        "target",
        "touched",
        "uid",
        "where",
    )

    def __init__(self, number: int, mode: int, uid: int, gid: int) -> None:
        self.number, self.mode, self.uid, self.gid = number, mode, uid, gid
        self.size = 0
        self.reserved: list[tuple[int, int]] = []
        """The ranges that fallocate has reserved, in order. They can be written although the disk is full."""
        self.appended_at = -1
        """If it grows like a log: the last name change of the volume before its last append."""
        self.edited_at = 0
        """For a folder: the last name change in it."""
        self.touched = 0
        """The end of all that was ever read or written. After it are only zeros, also in the kernel's cache."""
        self.atime_ns = self.mtime_ns = self.ctime_ns = time.time_ns()
        self.journaled = 0
        """The last name change of the volume before its own last fsync."""
        self.links = 0
        self.subfolders = 0
        self.device = 0
        self.attributes: Attributes | None = None
        self.lookups = 0
        """The kernel's reference count for this inode."""
        self.names: dict[str, Inode] = {}
        self.target = b""
        self.changes: list[Change] = []
        self.fd = -1
        self.where: tuple[Inode | None, str] = (None, "")
        """Its folder and its name there: the oldest of its names, or the last one that it had."""

    @property
    def folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_where_it_was(self) -> bool:
        """Whether it still has the name in `where`."""
        folder, name = self.where
        return folder is not None and folder.names.get(name) is self

    def unsynced(self) -> list[Change]:
        """Return the changes that the next fsync writes."""
        return [change for change in self.changes if not change.durable and not change.lost]

    def ancestry(self) -> list[Inode]:
        """Return itself and the folders above it, without the root."""
        inodes: list[Inode] = []
        inode = self
        while inode.where[0] is not None and inode not in inodes:
            inodes.append(inode)
            inode = inode.where[0]
        return inodes

    def path(self) -> str:
        """Return its path below the root, as far as known."""
        return "/".join(inode.where[1] for inode in reversed(self.ancestry()))


class Attributes(Inode):
    """The extended attributes of `owner`, as a folder without a name. The `target` of each entry is its value."""

    __slots__ = ("owner",)

    def __init__(self, owner: Inode) -> None:
        super().__init__(-owner.number, stat.S_IFDIR, 0, 0)
        self.owner = owner


class Edit(NamedTuple):
    """A change of one entry of a folder, from `before` to `after`; None means no entry."""

    folder: Inode
    name: str
    before: Inode | None
    after: Inode | None


class NameChange:
    """All name changes of one system call; a crash undoes all of them or none.

    It survives only together with each earlier change that `touches` something that it `needs`.
    """

    __slots__ = ("at_ns", "edits", "needs", "number", "touches")

    def __init__(self, number: int, edits: tuple[Edit, ...]) -> None:
        self.at_ns = time.monotonic_ns()
        self.number = number
        self.edits = edits
        names = {(edit.folder.number, edit.name) for edit in edits}
        self.touches = names | {(edit.folder.number, ANY_ENTRY) for edit in edits}
        self.needs = names
        last = edits[-1]
        if last.before is not None and not self.exchanges:  # only an empty folder can be removed or replaced
            self.needs.add((last.before.number, ANY_ENTRY))
        for edit in edits:
            if edit.after is not None:
                self.touches.add((edit.after.number, OWN_NAME))
                if edits[0].folder is not last.folder:  # nothing can move into a folder that is not there
                    self.needs.update((folder.number, OWN_NAME) for folder in edit.folder.ancestry())

    @property
    def exchanges(self) -> bool:
        """Whether it swaps two names."""
        return self.moves and self.edits[0].after is not None

    @property
    def moves(self) -> bool:
        """Whether it is a rename."""
        return len(self.edits) > 1
