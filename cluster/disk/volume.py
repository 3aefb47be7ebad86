"""The files and names of a FUSE disk, with all changes that are not synced yet.

The current contents of a file are in a host file below `store`, named by the inode's number. Overwritten data is kept
in memory until the next fsync, so that `crash` can restore any moment since the last one. Names are kept in memory,
with every change that a crash may still undo.

Nothing is synced to the host's own disk: "durable" means that the system has asked for it.
"""
# ruff: noqa: PTH103, PTH108, PTH110, PTH118, PTH119

from __future__ import annotations

import ctypes
import errno
import os
import stat
import time
from collections.abc import Iterator
from fnmatch import fnmatch
from typing import NamedTuple

from capsize.cluster.agent.host import libc
from capsize.cluster.disk.fuse import KEEP_SIZE, PUNCH_HOLE
from capsize.cluster.disk.inode import PAGE, Attributes, Change, Edit, Inode, NameChange, Truncation, Zeroing

WRITEBACK_NS = 30 * 10**9
"""The kernel writes older changes to disk by itself (`vm.dirty_expire_centisecs`)."""
NAME_MAX = 255
OPEN_FILES = 800
ROOT = 1
OURS = ("capsize-probe-", "capsize-filler")
"""Prefixes of the agent's own files, which say nothing about the system."""
UNNAMED = "O_TMPFILE"
"""Stands for the name of a file that was made without one."""


class Synced(NamedTuple):
    """What an fsync has made durable: the number of bytes, and when the first and the last were written."""

    first_ns: int
    last_ns: int
    bytes: int

    @classmethod
    def of(cls, changes: list[Change]) -> Synced:
        return cls(changes[0].at_ns, changes[-1].at_ns, sum(change.length for change in changes))


class Volume:
    """The files of one disk. Its methods raise OSError like the corresponding system calls."""

    def __init__(self, store: str) -> None:
        self.store = store
        os.makedirs(store, exist_ok=True)
        self.root = Inode(ROOT, stat.S_IFDIR | 0o755, os.getuid(), os.getgid())
        self.root.links = 2
        self.inodes: dict[int, Inode] = {ROOT: self.root}
        self.newest = ROOT
        self.name_changes: list[NameChange] = []
        self.name_count = 0
        self.journaled = 0
        """The last name change that is in the journal on disk: any fsync writes all earlier ones."""
        self.skipped_ns = 0
        """How far skips have moved the node's clocks."""
        self.full = False
        self.dead = False
        self.failing = 0
        """How many of the next fsyncs will fail."""
        self.failing_files = "*"
        """A pattern for the names of the files whose fsyncs fail."""
        self.failed = 0
        self.opened: list[Inode] = []
        self.orphans: dict[int, Inode] = {}

    def now_ns(self) -> int:
        """Return the time for a file that changes."""
        return time.time_ns() + self.skipped_ns

    # -- host files ------------------------------------------------------------------------------------------
    def path_of(self, inode: Inode) -> str:
        return os.path.join(self.store, str(inode.number))

    def open(self, inode: Inode) -> int:
        """Return a descriptor of the host file with its contents."""
        if inode.fd < 0:
            if len(self.opened) >= OPEN_FILES:
                for other in self.opened:
                    self.close(other)
                self.opened.clear()
            inode.fd = os.open(self.path_of(inode), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            self.opened.append(inode)
        return inode.fd

    @staticmethod
    def close(inode: Inode) -> None:
        if inode.fd >= 0:
            os.close(inode.fd)
            inode.fd = -1

    # -- contents --------------------------------------------------------------------------------------------
    def check(self, *, more: bool = False) -> None:
        """Raise an error if the disk is dead or, for a change that needs `more` space, full."""
        if self.dead:
            raise OSError(errno.EIO, "the disk is dead")
        if more and self.full:
            raise OSError(errno.ENOSPC, "the disk is full")

    def read(self, inode: Inode, size: int, offset: int) -> bytes:
        inode.touched = max(inode.touched, offset + size)
        return os.pread(self.open(inode), size, offset)

    @staticmethod
    def seek(inode: Inode, offset: int, *, hole: bool) -> int:
        """Return where the next hole or the next data begins, as lseek does.

        Only the untouched end of a file counts as a hole: any page that was read may have been changed through mmap.
        """
        data_end = min(inode.size, -(-inode.touched // PAGE) * PAGE)
        if offset >= (inode.size if hole else data_end):
            raise OSError(errno.ENXIO, "no more data")
        return max(offset, data_end) if hole else offset

    def needs_space(self, inode: Inode, start: int, end: int) -> bool:
        """Return whether a part of this range is neither written nor reserved."""
        allocated = merged([*inode.reserved, *extents(self.open(inode), start, end)])
        return not any(left <= start and end <= right for left, right in allocated)

    def write(self, inode: Inode, data: memoryview, offset: int, *, mapped: bool = False) -> int:
        """Write data. A `mapped` page is never refused for lack of space: Linux reserves that before it changes."""
        length, before = len(data), inode.size
        end = offset + length
        if self.dead or self.full:
            self.check(more=not mapped and self.needs_space(inode, offset, end))
        inode.appended_at = self.name_count if 0 < offset == before else -1
        fd = inode.fd if inode.fd >= 0 else self.open(inode)
        old = os.pread(fd, length, offset) if offset < before and offset < inode.touched else b""
        if end > inode.touched:
            inode.touched = end
        os.pwrite(fd, data, offset)
        if end > before:
            inode.size = end
        inode.changes.append(Change(offset, length, old, before, inode.size))
        inode.mtime_ns = inode.ctime_ns = self.now_ns()
        return length

    def resize(self, inode: Inode, size: int) -> None:
        """Truncate or extend the file."""
        before = inode.size
        if size == before:
            return
        self.check()
        fd = self.open(inode)
        if size < before:
            removed = [(start, os.pread(fd, end - start, start)) for start, end in extents(fd, size, before)]
            inode.changes.append(Truncation(inode, size, removed))
            inode.reserved = [(start, min(end, size)) for start, end in inode.reserved if start < size]
        else:
            inode.changes.append(Change(size, 0, b"", before, size))
            inode.appended_at = -1
        os.ftruncate(fd, size)
        inode.size = size
        inode.mtime_ns = inode.ctime_ns = self.now_ns()

    def reserve(self, inode: Inode, start: int, end: int, *, grow: bool) -> None:
        """Reserve space, as fallocate does."""
        self.check(more=self.needs_space(inode, start, end))
        inode.reserved = merged([*inode.reserved, (start, end)])
        if grow and end > inode.size:
            self.resize(inode, end)

    def punch(self, inode: Inode, start: int, end: int) -> None:
        """Make a hole: the range reads as zeros, and its whole pages are no longer reserved."""
        self.check()
        fd = self.open(inode)
        for left, right in extents(fd, start, min(end, inode.size)):
            old = os.pread(fd, right - left, left)
            punch_hole(fd, left, right)
            inode.changes.append(Zeroing(left, right - left, old, inode.size, inode.size))
        first, last = -(-start // PAGE) * PAGE, end // PAGE * PAGE
        if first < last:
            before = [(left, min(right, first)) for left, right in inode.reserved if left < first]
            inode.reserved = before + [(max(left, last), right) for left, right in inode.reserved if right > last]
        inode.mtime_ns = inode.ctime_ns = self.now_ns()

    def zero(self, inode: Inode, start: int, end: int, *, grow: bool) -> None:
        """Let a range read as zeros, and reserve it."""
        self.check(more=self.needs_space(inode, start, end))
        self.punch(inode, start, end)
        inode.reserved = merged([*inode.reserved, (start, end)])
        self.reserve(inode, start, end, grow=grow)

    def sync(self, inode: Inode) -> Synced | None:
        """Make a file's contents or a folder's names durable; return what was not durable before."""
        if self.dead:
            self.check()
        if inode.attributes is not None:
            self.sync_names(inode.attributes)
        if stat.S_ISDIR(inode.mode):
            self.journaled = inode.journaled = self.name_count
            return self.sync_names(inode)
        changes, count = inode.changes, 0
        for change in changes:
            if change.offset == 0:  # a file that is written in one go, or whose header changes, is no log
                inode.appended_at = -1
            if change.durable or change.lost or self.failing:
                return self.sync_with_failures(inode)
            count += change.length
        self.journaled = inode.journaled = self.name_count
        inode.changes = []
        return Synced(changes[0].at_ns, changes[-1].at_ns, count) if changes else None

    def sync_with_failures(self, inode: Inode) -> Synced | None:
        """Sync a file if this fsync may fail, or an earlier one has failed."""
        fresh = inode.unsynced()
        name = inode.where[1]
        if fresh and self.failing and fnmatch(name, self.failing_files) and not name.startswith(OURS):
            self.failing -= 1
            self.failed += 1
            self.lose_pages(inode)
            raise OSError(errno.EIO, "injected fsync failure")
        self.journaled = inode.journaled = self.name_count
        return self.make_durable(inode, fresh)

    @staticmethod
    def lose_pages(inode: Inode) -> None:
        """Let a file's unsynced pages count as clean, as Linux does after a failed fsync. No later one writes them."""
        for change in inode.unsynced():
            change.lost = change.length > 0  # a new size is in the journal, not in the failed pages

    def make_durable(self, inode: Inode, fresh: list[Change]) -> Synced | None:
        """Bring the oldest unsynced changes of a file to the disk."""
        for change in fresh:
            change.durable = True
        if any(change.lost for change in inode.changes):
            self.write_pages(inode, fresh)
        self.settle(inode)
        return Synced.of(fresh) if fresh else None

    @staticmethod
    def write_pages(inode: Inode, fresh: list[Change]) -> None:
        """Make lost changes of an earlier failed fsync durable if this fsync writes the same pages."""
        written = {
            page
            for change in fresh
            if change.length
            for page in range(change.offset // PAGE, -(-(change.offset + change.length) // PAGE))
        }
        inode.changes = [
            part
            for change in inode.changes
            for part in (change.by_pages(written) if change.lost and change.length else (change,))
        ]

    @staticmethod
    def settle(inode: Inode) -> None:
        """Discard the changes that a crash cannot undo: the durable ones before the first unsynced or lost one."""
        keep = next((at for at, change in enumerate(inode.changes) if not change.durable), len(inode.changes))
        del inode.changes[:keep]

    # -- names -----------------------------------------------------------------------------------------------
    def sync_names(self, folder: Inode) -> Synced | None:
        synced = self.bound([change for change in self.name_changes if any(e.folder is folder for e in change.edits)])
        self.name_changes = [change for change in self.name_changes if change.number not in synced]
        times = [change.at_ns for change in synced.values()]
        return Synced(min(times), max(times), 0) if times else None

    def bound(self, durable: list[NameChange]) -> dict[int, NameChange]:
        """Return these changes and all earlier ones on which they depend."""
        bound = {change.number: change for change in durable}
        needed: set[tuple[int, str]] = set()
        for change in reversed(self.name_changes):
            if change.number in bound or not needed.isdisjoint(change.touches):
                bound[change.number] = change
                needed |= change.needs
        return bound

    def edit(self, *edits: Edit) -> None:
        """Change names. An inode without a name is kept as long as a crash may restore its name."""
        self.name_count += 1
        now_ns = self.now_ns()
        for folder, name, before, after in edits:
            if before is not None:
                before.links -= 2 if before.folder else 1
                before.ctime_ns = now_ns
                folder.subfolders -= before.folder
                self.orphans[before.number] = before
            if after is None:
                folder.names.pop(name, None)
            else:
                folder.names[name] = after
                after.links += 2 if after.folder else 1
                after.ctime_ns = now_ns
                folder.subfolders += after.folder
            folder.mtime_ns = folder.ctime_ns = now_ns
            folder.edited_at = self.name_count
        self.locate(edits)
        self.name_changes.append(NameChange(self.name_count, edits))

    def locate(self, edits: tuple[Edit, ...]) -> None:
        """After these edits, let `where` of each inode be a name that it has."""
        for folder, name, _, after in edits:
            if after is not None and not after.is_where_it_was:
                after.where = (folder, name)
        for _, _, before, _ in edits:
            if before is not None and before.links > 0 and not before.is_where_it_was:  # it has another hard link
                names = ((folder, os.path.basename(path)) for path, folder, inode in self.files() if inode is before)
                before.where = next(names, before.where)

    def set_attribute(self, inode: Inode, name: str, value: bytes | None) -> None:
        """Set an extended attribute, or with None remove it."""
        self.check()
        attributes = inode.attributes = inode.attributes or Attributes(inode)
        before, after = attributes.names.pop(name, None), None
        if value is not None:
            after = attributes.names[name] = Inode(0, 0, 0, 0)
            after.target = value
        inode.ctime_ns = self.now_ns()
        self.name_count += 1
        self.name_changes.append(NameChange(self.name_count, (Edit(attributes, name, before, after),)))

    def find(self, folder: Inode, name: str) -> Inode:
        inode = folder.names.get(name)
        if inode is None:
            raise OSError(errno.ENAMETOOLONG if len(os.fsencode(name)) > NAME_MAX else errno.ENOENT, name)
        return inode

    def files(self) -> Iterator[tuple[str, Inode, Inode]]:
        """Yield the path, the folder and the inode for each name of a regular file."""
        folders = [("", self.root)]
        while folders:
            path, folder = folders.pop()
            for name, inode in folder.names.items():
                if inode.folder:
                    folders.append((f"{path}{name}/", inode))
                elif stat.S_ISREG(inode.mode):
                    yield path + name, folder, inode

    def make(self, folder: Inode, name: str, mode: int, uid: int, gid: int, target: bytes = b"") -> Inode:
        """Create a file, folder, pipe or symbolic link."""
        self.check(more=True)
        if name in folder.names:
            raise OSError(errno.EEXIST, name)
        inode = self.new_inode(mode, uid, gid)
        inode.target, inode.size = target, len(target)
        self.edit(Edit(folder, name, None, inode))
        return inode

    def make_unnamed(self, folder: Inode, mode: int, uid: int, gid: int) -> Inode:
        """Create a file as O_TMPFILE does. It ends with its last descriptor or in a crash, unless it gets a name."""
        self.check(more=True)
        inode = self.new_inode(mode, uid, gid)
        inode.where = (folder, UNNAMED)
        self.orphans[inode.number] = inode
        return inode

    def new_inode(self, mode: int, uid: int, gid: int) -> Inode:
        self.newest += 1
        inode = self.inodes[self.newest] = Inode(self.newest, mode, uid, gid)
        inode.atime_ns = inode.mtime_ns = inode.ctime_ns = self.now_ns()
        return inode

    def link(self, inode: Inode, folder: Inode, name: str) -> None:
        self.check(more=True)
        if name in folder.names:
            raise OSError(errno.EEXIST, name)
        self.edit(Edit(folder, name, None, inode))

    def remove(self, folder: Inode, name: str, *, a_folder: bool) -> None:
        inode = self.find(folder, name)
        self.check()
        if a_folder and not inode.folder:
            raise OSError(errno.ENOTDIR, name)
        if not a_folder and inode.folder:
            raise OSError(errno.EISDIR, name)
        if inode.names:
            raise OSError(errno.ENOTEMPTY, name)
        self.edit(Edit(folder, name, inode, None))

    def rename(self, folder: Inode, name: str, into: Inode, new: str, *, replace: bool = True) -> None:
        inode, there = self.find(folder, name), into.names.get(new)
        self.check()
        if there is inode:
            return
        if there is not None:
            if not replace:
                raise OSError(errno.EEXIST, new)
            if there.folder != inode.folder:
                raise OSError(errno.EISDIR if there.folder else errno.ENOTDIR, new)
            if there.names:
                raise OSError(errno.ENOTEMPTY, new)
        self.edit(Edit(folder, name, inode, None), Edit(into, new, there, inode))

    def exchange(self, folder: Inode, name: str, other_folder: Inode, other_name: str) -> None:
        """Swap two names in one step."""
        inode, other = self.find(folder, name), self.find(other_folder, other_name)
        self.check()
        if inode is not other:
            self.edit(Edit(folder, name, inode, other), Edit(other_folder, other_name, other, inode))

    # -- time ------------------------------------------------------------------------------------------------
    def write_back(self) -> None:
        """Mark old changes as durable, as the kernel would write them, and discard unreachable files."""
        before = time.monotonic_ns() - WRITEBACK_NS
        old = self.bound([change for change in self.name_changes if change.at_ns < before])
        if old:
            self.name_changes = [change for change in self.name_changes if change.number not in old]
        for inode in self.inodes.values():
            if inode.changes and inode.changes[0].at_ns < before:
                self.make_durable(inode, [change for change in inode.unsynced() if change.at_ns < before])
        self.forget()

    def flush(self, since_ns: int) -> list[tuple[Inode, Synced]]:
        """Make the files and names durable that have changed since that time; return what was written."""
        if self.name_changes and self.name_changes[-1].at_ns >= since_ns:
            self.name_changes.clear()
        self.forget()
        changed = [inode for inode in self.inodes.values() if inode.changes and inode.changes[-1].at_ns >= since_ns]
        return [(inode, synced) for inode in changed if (synced := self.make_durable(inode, inode.unsynced()))]

    def forget(self) -> None:
        """Discard files that have no name, are not open, and cannot return after a crash."""
        if not self.orphans:
            return
        named = {edit.before.number for change in self.name_changes for edit in change.edits if edit.before}
        for number, inode in list(self.orphans.items()):
            if inode.links > 0:
                del self.orphans[number]
            elif inode.lookups <= 0 and number not in named:
                del self.orphans[number]
                self.discard(inode)

    def discard(self, inode: Inode) -> None:
        self.inodes.pop(inode.number, None)
        if inode.fd >= 0:
            self.close(inode)
            self.opened.remove(inode)
        if stat.S_ISREG(inode.mode) and os.path.exists(self.path_of(inode)):
            os.unlink(self.path_of(inode))


def punch_hole(fd: int, start: int, end: int) -> None:
    """Let a range of a host file read as zeros."""
    try:
        libc("fallocate", fd, PUNCH_HOLE | KEEP_SIZE, ctypes.c_int64(start), ctypes.c_int64(end - start))
    except OSError:  # the host's file system has no holes
        os.pwrite(fd, bytes(end - start), start)


def extents(fd: int, start: int, end: int) -> list[tuple[int, int]]:
    """Return the ranges between `start` and `end` that contain data; reserved space is a hole, and may be large."""
    ranges: list[tuple[int, int]] = []
    while start < end:
        try:
            start = os.lseek(fd, start, os.SEEK_DATA)
        except OSError:  # only a hole up to the end
            break
        if start >= end:
            break
        hole = min(os.lseek(fd, start, os.SEEK_HOLE), end)
        ranges.append((start, hole))
        start = hole
    return ranges


def merged(ranges: list[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return the ranges in order, with those joined that touch.

    >>> merged([(8, 9), (0, 4), (4, 6), (1, 2)])
    [(0, 6), (8, 9)]
    """
    joined: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if joined and start <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(joined[-1][1], end)
        else:
            joined.append((start, end))
    return joined
