"""Names and counts the server's file operations, and tells when one of them is an armed crash point.

A crash point is "before" or "after" an operation on a kind of file: `after rename snapshot.*.tmp`.
"""

from __future__ import annotations

import os
import re
import struct
from collections import deque
from collections.abc import Sequence

from capsize.cluster.agent.results import ReachedPoint
from capsize.cluster.disk import fuse
from capsize.cluster.disk.file_kinds import FileKinds
from capsize.cluster.disk.file_requests import names_in
from capsize.cluster.disk.fuse import WRITE, WRITE_CACHE
from capsize.cluster.disk.inode import Inode
from capsize.cluster.disk.volume import Volume

ON_CONTENTS = {fuse.WRITE: "write", fuse.FALLOCATE: "write", fuse.FSYNC: "sync", fuse.FSYNCDIR: "sync"}
ON_NAMES = {
    fuse.CREATE: ("create", 16),
    fuse.MKNOD: ("create", 16),
    fuse.MKDIR: ("create", 8),
    fuse.LINK: ("create", 8),
    fuse.SYMLINK: ("create", 0),
    fuse.RENAME: ("rename", 8),
    fuse.RENAME2: ("rename", 16),
    fuse.UNLINK: ("delete", 0),
    fuse.RMDIR: ("delete", 0),
}
"""The verb of each request, and where its names begin."""
WRITE_FLAGS_AT, WRITE_DATA_AT = 20, 40
MAX_WRITTEN = 4 << 20
"""The most bytes that are recorded for one kind of file."""
MAX_RECENT = 6
ANY_TARGET = " to **"
"""Added to the recorded name of a rename, it matches any target."""


def point_regex(pattern: str) -> re.Pattern[str]:
    """Return what matches the points that a pattern names. Folders, and the target of a rename, may be left out.

    `*` stands for anything without a dot or a slash, `**` for anything.

    >>> points = ["after rename v-*/snapshot.*.tmp", "after rename v-*/snapshot.*", "after rename snapshot.* to old"]
    >>> [bool(point_regex("after rename snapshot.*").fullmatch(point)) for point in points]
    [False, True, True]
    """
    side, verb, file = (
        re.escape(part).replace(r"\*\*", ".*").replace(r"\*", "[^./]*") for part in pattern.split(" ", 2)
    )
    file = file.replace(re.escape(" to "), " to (.*/)?")
    return re.compile(f"{side} {verb} ((?:(?! to ).)*/)?{file}( to .*)?")


class FileOperation:
    """An operation on one file. `text` has the file's path, `name` its kind."""

    __slots__ = ("count", "is_armed", "name", "text", "with_target")

    def __init__(self, name: str, text: str) -> None:
        self.name, self.text = name, text
        self.with_target: tuple[str, ...] = ()
        """For a rename, `name` and `text` with the rename's target added."""
        self.count = 0
        self.is_armed = False


class Trap:
    """The points at which one fault waits. `points` decides for those that it lists, and `patterns` for the rest.

    `points` has recorded names, which must be equal. `patterns` are what users write.
    """

    def __init__(self, patterns: Sequence[str], points: dict[str, bool], nth: int) -> None:
        self._patterns = [point_regex(pattern) for pattern in patterns]
        self._with_target = [point_regex(pattern) for pattern in patterns if " to " in pattern]
        self._points = points
        self.left = nth

    def matches(self, side: str, operation: FileOperation) -> bool:
        point = f"{side} {operation.name}"
        for name in (point, point.partition(" to ")[0] + ANY_TARGET):
            if name in self._points:
                return self._points[name]
        if any(each.fullmatch(f"{side} {text}") for each in self._with_target for text in operation.with_target):
            return True
        return any(each.fullmatch(point) or each.fullmatch(f"{side} {operation.text}") for each in self._patterns)


class CrashPoints:
    """The operations on one volume. `note` is called for every change, so its usual path does very little."""

    def __init__(self, volume: Volume) -> None:
        self._volume = volume
        self._kinds = FileKinds()
        self._session = os.getsid(0)
        self._traps: dict[int, Trap] = {}
        self._counts: dict[str, int] = {}
        self._recent: deque[FileOperation] = deque(maxlen=8 * MAX_RECENT)
        self._cached: dict[tuple[int, int, object], FileOperation] = {}
        """By opcode, thread and file name. Their counts are not in `_counts` yet."""
        self.written: dict[str, bytearray] | None = None
        """While writes are recorded: the bytes that each kind of file has got, in their order."""

    def note(self, opcode: int, inode: Inode, body: memoryview, thread: int) -> FileOperation | None:
        """Count a change that is about to be executed; return its operation if a trap waits for it."""
        if self.written is not None and opcode == WRITE:
            self._keep_data(self.written, inode, body)
        if opcode == WRITE and body[WRITE_FLAGS_AT] & WRITE_CACHE:
            return None
        key = opcode, thread, inode.where if opcode in ON_CONTENTS else (inode.where, bytes(body))
        try:
            operation = self._cached[key]
        except KeyError:
            if (new := self._new_operation(opcode, inode, body, thread)) is None:
                return None
            operation = new
            if _moves_folder(opcode, inode, body):
                self.clear_cache()
                self._counts[operation.name] = self._counts.get(operation.name, 0) + 1
            else:
                self._cached[key] = operation
        operation.count += 1
        self._recent.append(operation)
        return operation if operation.is_armed else None

    def _keep_data(self, written: dict[str, bytearray], inode: Inode, body: memoryview) -> None:
        data = written.setdefault(self._kinds.of(_path(inode)), bytearray())
        if len(data) < MAX_WRITTEN:
            data += body[WRITE_DATA_AT:]

    def is_servers_call(self, opcode: int, body: memoryview, thread: int) -> bool:
        """Return whether a change is a system call of the server, and neither capsize's nor a mapped page's.

        The agent, its tools and this process share a session; the server has its own.
        """
        if opcode == WRITE and body[WRITE_FLAGS_AT] & WRITE_CACHE:
            return False
        try:
            return os.getsid(thread) != self._session
        except OSError:
            return False

    def _new_operation(self, opcode: int, inode: Inode, body: memoryview, thread: int) -> FileOperation | None:
        if not self.is_servers_call(opcode, body, thread):
            return None
        if opcode in ON_CONTENTS:
            operation = self._named(ON_CONTENTS[opcode], _path(inode))
        elif opcode in ON_NAMES:
            operation = self._on_name(opcode, inode, body)
        elif fuse.SETATTR_IN.unpack_from(body)[0] & fuse.SET_SIZE:
            operation = self._named("truncate", _path(inode))
        else:
            return None
        traps = self._traps.values()
        operation.is_armed = any(trap.matches(side, operation) for trap in traps for side in ("before", "after"))
        return operation

    def _named(self, verb: str, path: str) -> FileOperation:
        return FileOperation(f"{verb} {self._kinds.of(path)}", f"{verb} {path}")

    def _on_name(self, opcode: int, folder: Inode, body: memoryview) -> FileOperation:
        verb, names_at = ON_NAMES[opcode]
        names = names_in(body[names_at:])
        operation = self._named(verb, _path(folder, names[0]))
        if verb == "rename":
            target = _path(self._volume.inodes[struct.unpack_from("=Q", body)[0]], names[1])
            name, text = f"{operation.name} to {self._kinds.of(target)}", f"{operation.text} to {target}"
            if names[1] in names[0]:  # the old name shows what the file becomes
                operation.with_target = name, text
            else:
                operation.name, operation.text = name, text
        return operation

    def clear_cache(self) -> None:
        """Forget the names of files, because paths, threads or traps may have changed."""
        for operation in self._cached.values():
            self._counts[operation.name] = self._counts.get(operation.name, 0) + operation.count
        self._cached.clear()

    def take_counts(self) -> dict[str, int]:
        """Return how often each operation came since the last call."""
        self.clear_cache()
        counts, self._counts = self._counts, {}
        return counts

    def set_trap(self, fault: int, trap: Trap | None) -> None:
        """Replace or remove the trap of a fault."""
        self._traps.pop(fault, None)
        if trap is not None:
            self._traps[fault] = trap
        self.clear_cache()

    def reach(self, side: str, operation: FileOperation) -> ReachedPoint | None:
        """Return the point if a trap closes at this side of the operation that was noted last. It closes only once."""
        for fault, trap in self._traps.items():
            if trap.matches(side, operation):
                trap.left -= 1
                if trap.left <= 0:
                    self.set_trap(fault, None)
                    if side == "before":  # it has not happened yet
                        self._recent.pop()
                    return ReachedPoint(fault, f"{side} {operation.name}", self._last_operations())
        return None

    def _last_operations(self) -> list[str]:
        """Return the last different operations in their order: the writes of a log would push out all others."""
        latest_first = list(dict.fromkeys(operation.text for operation in reversed(self._recent)))
        return latest_first[:MAX_RECENT][::-1]


def _moves_folder(opcode: int, parent: Inode, body: memoryview) -> bool:
    if opcode not in (fuse.RENAME, fuse.RENAME2):
        return False
    moved = parent.names.get(names_in(body[ON_NAMES[opcode][1] :])[0])
    return moved is not None and moved.folder


def _path(inode: Inode, *name: str) -> str:
    """Return a path from the data folder, as valid UTF-8."""
    parts = [*(each.where[1] for each in reversed(inode.ancestry())), *name]
    path = "/".join(parts[1:] if parts[:1] == ["data"] else ["..", *parts]) or "."
    return os.fsencode(path).decode(errors="replace")
