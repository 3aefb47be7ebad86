"""The calls that a FUSE disk refuses although ext4 serves them. A server that crashes after one may be sound."""

from __future__ import annotations

import errno
import struct

from capsize.cluster.disk import fuse

LEFT_TO_THE_KERNEL = frozenset({
    fuse.FLUSH, fuse.ACCESS, fuse.POLL, fuse.COPY_FILE_RANGE, fuse.COPY_FILE_RANGE_64, fuse.SYNCFS, fuse.STATX,
})  # fmt: skip
"""After ENOSYS, the kernel serves these requests in another way."""
FILE_SYSTEM_IOCTLS = b"fvX"
"""The types of the ioctls that file systems serve. All others, such as those of terminals, fail on any disk."""


class Unsupported(OSError):
    """The error for such a call; `strerror` names the call."""


def refusal_of(opcode: int, body: memoryview) -> OSError:
    """Return the error for a request that has no answer."""
    if opcode == fuse.IOCTL:
        command = struct.unpack_from("=QII", body)[2]
        kind = Unsupported if command >> 8 & 0xFF in FILE_SYSTEM_IOCTLS else OSError
        return kind(errno.ENOTTY, f"ioctl {command:#x}")
    kind = OSError if opcode in LEFT_TO_THE_KERNEL else Unsupported
    return kind(errno.ENOSYS, f"the FUSE request {opcode}")
