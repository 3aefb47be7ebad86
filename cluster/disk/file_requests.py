"""Answers the kernel's requests for the files of a disk."""

from __future__ import annotations

import contextlib
import errno
import json
import os
import stat
import struct
import sys
import time
from collections.abc import Callable

from capsize.cluster.disk import fuse
from capsize.cluster.disk.attributes import AttributeRequests
from capsize.cluster.disk.inode import Inode
from capsize.cluster.disk.refusals import Unsupported
from capsize.cluster.disk.volume import NAME_MAX, OURS, Synced, Volume

WRITE_DATA_AT = fuse.WRITE_IN.size
SYNC_LINE = b'{"at_ns": %d, "first_ns": %d, "last_ns": %d, "bytes": %d, "file": %b}\n'


class FileRequests:
    """One method for each operation of the protocol. It raises OSError to answer with that error."""

    def __init__(self, volume: Volume, log: str) -> None:
        self.volume = volume
        # Each line is written before its fsync returns: a write whose line is missing counts as not synced.
        self.log = open(log, "a", buffering=1)  # noqa: SIM115, PTH123 (open as long as the process)
        self.log_fd = self.log.fileno()
        self.quoted_paths: dict[int, bytes] = {}
        """Inode -> its path as JSON; valid until a name changes, that is for `quoted_at`."""
        self.quoted_at = 0
        self.folders: dict[int, list[tuple[str, Inode]]] = {}
        """The number of an open folder -> its entries when the listing began."""
        self.opened = 0
        """The newest handle of an open file or folder."""
        self.failures: dict[int, tuple[int, set[int]]] = {}
        """Inode -> the newest handle at its last failed fsync, and the handles that have reported this failure."""
        self.refused: dict[str, float] = {}
        """The calls that this disk refused although ext4 serves them, each with the monotonic time of its first use."""
        attributes = AttributeRequests(volume)
        self.names_valid_s = fuse.VALID_S
        self.answers: dict[int, Callable[[Inode, memoryview, int, int], bytes]] = {
            fuse.LOOKUP: self.lookup,
            fuse.GETATTR: self.getattr,
            fuse.SETATTR: self.setattr,
            fuse.READLINK: self.readlink,
            fuse.SYMLINK: self.symlink,
            fuse.MKNOD: self.mknod,
            fuse.MKDIR: self.mkdir,
            fuse.UNLINK: self.unlink,
            fuse.RMDIR: self.rmdir,
            fuse.RENAME: self.rename,
            fuse.RENAME2: self.rename2,
            fuse.LINK: self.link,
            fuse.OPEN: self.open,
            fuse.READ: self.read,
            fuse.WRITE: self.write,
            fuse.STATFS: self.statfs,
            fuse.RELEASE: self.nothing,
            fuse.FSYNC: self.fsync,
            fuse.FSYNCDIR: self.fsync,
            fuse.INIT: self.init,
            fuse.OPENDIR: self.opendir,
            fuse.READDIR: self.readdir,
            fuse.RELEASEDIR: self.releasedir,
            fuse.CREATE: self.create,
            fuse.TMPFILE: self.tmpfile,
            fuse.SETXATTR: attributes.set,
            fuse.GETXATTR: attributes.get,
            fuse.LISTXATTR: attributes.list,
            fuse.REMOVEXATTR: attributes.remove,
            fuse.FALLOCATE: self.fallocate,
            fuse.LSEEK: self.lseek,
            fuse.DESTROY: self.nothing,
        }

    def error_number(self, error: OSError) -> int:
        """Return the answer to a request that has failed. Record its call if only this disk lacks it."""
        if isinstance(error, Unsupported) and error.strerror not in self.refused:
            self.refused[str(error.strerror)] = time.monotonic()
            with contextlib.suppress(OSError):  # the host's disk may be full
                self.log.write(json.dumps({"at_ns": time.monotonic_ns(), "refused": error.strerror}) + "\n")
        return error.errno or errno.EIO

    def init(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.quoted_paths.clear()  # a crash before this mount may have undone changes of names
        _, minor, ahead, flags = struct.unpack_from("=4I", body)
        wanted = flags & (
            fuse.ASYNC_READ | fuse.BIG_WRITES | fuse.PARALLEL_DIROPS | fuse.MAX_PAGES | fuse.HANDLE_KILLPRIV_V2
        )
        most = fuse.MAX_WRITE if flags & fuse.MAX_PAGES else 1 << 17
        return fuse.INIT_OUT.pack(
            7, min(minor, fuse.MINOR), ahead, wanted, 64, 48, most, 1, fuse.MAX_WRITE >> 12, 0, *[0] * 8
        )

    def attr(self, inode: Inode) -> bytes:
        times = (divmod(time_ns, 10**9) for time_ns in (inode.atime_ns, inode.mtime_ns, inode.ctime_ns))
        seconds, nanoseconds = zip(*times)  # noqa: B905 (Python 3.8)
        reserved = inode.reserved[-1][1] if inode.reserved else 0
        return fuse.ATTR.pack(
            inode.number,
            inode.size,
            (max(inode.size, reserved) + 511) >> 9,
            *seconds,
            *nanoseconds,
            inode.mode,
            max(inode.links, 0) + inode.subfolders,
            inode.uid,
            inode.gid,
            inode.device,
            4096,
            0,
        )

    def entry(self, inode: Inode) -> bytes:
        inode.lookups += 1
        return fuse.ENTRY.pack(inode.number, 0, self.names_valid_s, fuse.VALID_S, 0, 0) + self.attr(inode)

    def lookup(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return self.entry(self.volume.find(inode, names_in(body)[0]))

    def getattr(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return struct.pack("=QII", fuse.VALID_S, 0, 0) + self.attr(inode)

    def setattr(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        given = fuse.SETATTR_IN.unpack_from(body)
        valid, size, mtime, mtime_ns = given[0], given[3], given[6], given[9]
        if valid & fuse.SET_SIZE:
            self.volume.resize(inode, size)
        self.volume.check()
        now_ns = inode.ctime_ns = self.volume.now_ns()
        if valid & fuse.SET_KILL_SUIDGID:
            drop_privileges(inode)
        if valid & fuse.SET_MODE:
            inode.mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(given[11])
        inode.uid = given[13] if valid & fuse.SET_UID else inode.uid
        inode.gid = given[14] if valid & fuse.SET_GID else inode.gid
        if valid & fuse.SET_MTIME_NOW:
            inode.mtime_ns = now_ns
        elif valid & fuse.SET_MTIME:
            inode.mtime_ns = mtime * 10**9 + mtime_ns
        if valid & fuse.SET_ATIME_NOW:
            inode.atime_ns = now_ns
        elif valid & fuse.SET_ATIME:
            inode.atime_ns = given[5] * 10**9 + given[8]
        return self.getattr(inode, body, uid, gid)

    def readlink(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return inode.target

    def symlink(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        name, target = names_in(body)
        return self.entry(self.volume.make(inode, name, stat.S_IFLNK | 0o777, uid, gid, os.fsencode(target)))

    def mknod(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        mode, device = struct.unpack_from("=II", body)
        made = self.volume.make(inode, names_in(body[16:])[0], mode, uid, gid)
        made.device = device
        return self.entry(made)

    def mkdir(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        mode = struct.unpack_from("=I", body)[0]
        return self.entry(self.volume.make(inode, names_in(body[8:])[0], stat.S_IFDIR | mode, uid, gid))

    def create(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        mode = struct.unpack_from("=II", body)[1]
        made = self.volume.make(inode, names_in(body[16:])[0], stat.S_IFREG | stat.S_IMODE(mode), uid, gid)
        return self.entry(made) + self.open(made, body, uid, gid)

    def tmpfile(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        mode = struct.unpack_from("=II", body)[1]
        made = self.volume.make_unnamed(inode, stat.S_IFREG | stat.S_IMODE(mode), uid, gid)
        return self.entry(made) + self.open(made, body, uid, gid)

    def unlink(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.volume.remove(inode, names_in(body)[0], a_folder=False)
        return b""

    def rmdir(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.volume.remove(inode, names_in(body)[0], a_folder=True)
        return b""

    def rename(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        old, new = names_in(body[8:])
        self.volume.rename(inode, old, self.volume.inodes[struct.unpack_from("=Q", body)[0]], new)
        return b""

    def rename2(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        number, flags = struct.unpack_from("=QI", body)
        if flags & ~(fuse.NOREPLACE | fuse.EXCHANGE):
            raise Unsupported(errno.EINVAL, f"renameat2 with the flags {flags:#x}")
        old, new = names_in(body[16:])
        if flags & fuse.EXCHANGE:
            self.volume.exchange(inode, old, self.volume.inodes[number], new)
        else:
            self.volume.rename(inode, old, self.volume.inodes[number], new, replace=not flags)
        return b""

    def link(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        linked = self.volume.inodes[struct.unpack_from("=Q", body)[0]]
        self.volume.link(linked, inode, names_in(body[8:])[0])
        return self.entry(linked)

    def open(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.opened += 1
        return struct.pack("=QII", self.opened, fuse.KEEP_CACHE, 0)

    def read(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        _, offset, size = struct.unpack_from("=QQI", body)
        return self.volume.read(inode, size, offset)

    def write(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        written = self.write_unsynced(inode, body)
        if is_synchronous(body):
            self.fsync(inode, body, uid, gid)
        return fuse.WRITE_OUT.pack(written, 0)

    def write_unsynced(self, inode: Inode, body: memoryview) -> int:
        _, offset, size, kind, _, _, _ = fuse.WRITE_IN.unpack_from(body)
        data = body[WRITE_DATA_AT : WRITE_DATA_AT + size]
        if kind & fuse.WRITE_KILL_SUIDGID:
            drop_privileges(inode)
        return self.volume.write(inode, data, offset, mapped=bool(kind & fuse.WRITE_CACHE))

    def lseek(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        _, offset, whence = struct.unpack_from("=QQI", body)
        return struct.pack("=Q", self.volume.seek(inode, offset, hole=whence == os.SEEK_HOLE))

    def fallocate(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        _, offset, length, mode, _ = struct.unpack_from("=3Q2I", body)
        if mode & ~(fuse.KEEP_SIZE | fuse.PUNCH_HOLE | fuse.ZERO_RANGE):
            raise Unsupported(errno.EOPNOTSUPP, f"fallocate with the mode {mode:#x}")
        if mode & fuse.PUNCH_HOLE:
            self.volume.punch(inode, offset, offset + length)
        elif mode & fuse.ZERO_RANGE:
            self.volume.zero(inode, offset, offset + length, grow=not mode & fuse.KEEP_SIZE)
        else:
            self.volume.reserve(inode, offset, offset + length, grow=not mode)
        return b""

    def fsync(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        """Sync a file. As in Linux, each handle that was open during a failed fsync reports the failure once."""
        try:
            synced = self.volume.sync(inode)
        except OSError:
            self.note_failure(inode, body)
            raise
        if synced is not None:
            self.log_sync(inode, synced)
        if inode.number in self.failures:
            newest, reported = self.failures[inode.number]
            if 0 < (handle := handle_in(body)) <= newest and handle not in reported:
                reported.add(handle)
                raise OSError(errno.EIO, "an fsync through another handle has failed")
        return b""

    def note_failure(self, inode: Inode, body: memoryview) -> None:
        """Remember that this request to sync a file has failed."""
        self.failures[inode.number] = self.opened, {handle_in(body)}

    def log_sync(self, inode: Inode, synced: Synced) -> None:
        if inode.where[1].startswith(OURS):
            return
        if self.quoted_at != self.volume.name_count:
            self.quoted_at = self.volume.name_count
            self.quoted_paths.clear()
        path = self.quoted_paths.get(inode.number)
        if path is None:
            path = self.quoted_paths[inode.number] = json.dumps(inode.path()).encode()
        line = SYNC_LINE % (time.monotonic_ns(), *synced, path)
        while line:  # a full disk may take a part of it, and then raises
            line = line[os.write(self.log_fd, line) :]

    def statfs(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        host = os.statvfs(self.volume.store)
        free, available = (0, 0) if self.volume.full else (host.f_bfree, host.f_bavail)
        return struct.pack(
            "=5Q10I", host.f_blocks, free, available, 1 << 20, 1 << 20, host.f_bsize, NAME_MAX, host.f_frsize, *[0] * 7
        )

    def opendir(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.opened += 1
        return struct.pack("=QII", self.opened, 0, 0)

    def readdir(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        opening, offset, size = struct.unpack_from("=QQI", body)
        if offset == 0 or opening not in self.folders:  # also after rewinddir
            self.folders[opening] = [(".", inode), ("..", inode.where[0] or inode), *inode.names.items()]
        answer = b""
        for at, (name, entry) in enumerate(self.folders[opening][offset:], start=offset + 1):
            encoded = os.fsencode(name)
            line = struct.pack("=QQII", entry.number, at, len(encoded), stat.S_IFMT(entry.mode) >> 12) + encoded
            line += bytes(-len(line) % 8)
            if len(answer) + len(line) > size:
                break
            answer += line
        return answer

    def releasedir(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        self.folders.pop(handle_in(body), None)
        return b""

    def nothing(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return b""


def drop_privileges(inode: Inode) -> None:
    """Clear the setuid and setgid bits of a file that changes."""
    inode.mode &= ~(stat.S_ISUID | (stat.S_ISGID if inode.mode & stat.S_IXGRP else 0))


def is_synchronous(write: memoryview) -> bool:
    """Return whether the file was opened so that each write is also an fsync."""
    return bool(fuse.WRITE_IN.unpack_from(write)[5] & os.O_DSYNC)


def handle_in(body: memoryview) -> int:
    """Return the handle with which a request about an open file or folder begins; 0 for a sync of the whole disk."""
    return int.from_bytes(body[:8], sys.byteorder)


def names_in(body: memoryview) -> list[str]:
    """Return the zero-terminated names in a request."""
    return [os.fsdecode(name) for name in bytes(body).split(b"\0")[:-1]]
