"""Answers the kernel's requests for extended attributes. A power loss treats their changes like those of names."""

from __future__ import annotations

import errno
import os
import struct

from capsize.cluster.disk.inode import Inode
from capsize.cluster.disk.refusals import Unsupported
from capsize.cluster.disk.volume import Volume

CREATE, REPLACE = 1, 2
"""The flags of setxattr(2)."""
PLAIN_ACL_BYTES = 28
"""An access control list of this size only repeats the mode. Programs that copy files then call chmod instead."""


class AttributeRequests:
    """One method for each operation of the protocol. It raises OSError to answer with that error."""

    def __init__(self, volume: Volume) -> None:
        self._volume = volume

    def set(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        size, flags = struct.unpack_from("=II", body)
        encoded, _, value = bytes(body[8:]).partition(b"\0")
        name = os.fsdecode(encoded)
        if name.startswith("system."):
            if size > PLAIN_ACL_BYTES:
                raise Unsupported(errno.EOPNOTSUPP, f"setxattr of {name}")
            raise OSError(errno.EOPNOTSUPP, name)
        if flags & CREATE and name in _entries(inode):
            raise OSError(errno.EEXIST, name)
        if flags & REPLACE:
            _value(inode, name)
        self._volume.set_attribute(inode, name, value[:size])
        return b""

    def get(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return _fitted(_value(inode, os.fsdecode(bytes(body[8:-1]))), body)

    def list(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        return _fitted(b"".join(os.fsencode(name) + b"\0" for name in _entries(inode)), body)

    def remove(self, inode: Inode, body: memoryview, uid: int, gid: int) -> bytes:
        name = os.fsdecode(bytes(body[:-1]))
        _value(inode, name)
        self._volume.set_attribute(inode, name, None)
        return b""


def _entries(inode: Inode) -> dict[str, Inode]:
    return {} if inode.attributes is None else inode.attributes.names


def _value(inode: Inode, name: str) -> bytes:
    entry = _entries(inode).get(name)
    if entry is None:
        raise OSError(errno.ENODATA, name)
    return entry.target


def _fitted(data: bytes, request: memoryview) -> bytes:
    """Return the data, or only its size if the caller has given no room for it."""
    room = struct.unpack_from("=I", request)[0]
    if not room:
        return struct.pack("=II", len(data), 0)
    if room < len(data):
        raise OSError(errno.ERANGE, "the buffer is too small")
    return data
