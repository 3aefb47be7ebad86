"""A data disk as an ext4 file system on a loop device, frozen and killed by the kernel's own ioctls."""
# ruff: noqa: PTH103, PTH108, PTH110, PTH118, PTH119, PTH123, PTH208 (paths are strings here)

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import struct
import sys
import threading
import time
from typing import Any

from capsize.cluster.agent.disks.base import NO_DISK, UNMOUNTED_WITHIN_S, Disk
from capsize.cluster.agent.host import RequestError, libc, opened, run
from capsize.cluster.agent.process import Process

FIFREEZE = 0xC0045877
FITHAW = 0xC0045878
FS_IOC_SHUTDOWN = 0x8004587D
NOLOGFLUSH = 2
LOOP_SET_FD = 0x4C00
LOOP_CLR_FD = 0x4C01
LOOP_SET_STATUS64 = 0x4C04
LOOP_GET_STATUS64 = 0x4C05
LOOP_CTL_GET_FREE = 0x4C82
LOOP_INFO = "=5Q4I64s64s32s2Q"
LOOP_MARK = b"capsize:"
"""Our loop devices have a name in the kernel that begins with this; other devices have the path of their file."""
LO_FLAGS_AUTOCLEAR = 4
MS_NOATIME = 1024
DISK_MB = 256


def make_node(device: str) -> None:
    """Create the file of a loop device if it is missing: a container and its host have separate ones."""
    if not os.path.exists(device):
        with contextlib.suppress(FileExistsError):
            os.mknod(device, 0o660 | 0o060000, os.makedev(7, int(device[len("/dev/loop") :])))


class Ext4Disk(Disk):
    """An ext4 file system in an image file, on a loop device. Needs root."""

    def __init__(self, mount_point: str, system: Process, image: str) -> None:
        super().__init__(mount_point, system)
        self.image = image
        self.loop = ""
        self.end_slow: threading.Event | None = None
        self.slow_thread: threading.Thread | None = None
        self.lock = threading.RLock()

    @property
    def mounted(self) -> bool:
        return bool(self.loop)

    @property
    def full(self) -> bool:
        return os.path.exists(self.filler)

    def create(self) -> dict[str, str]:
        os.makedirs(self.mount_point, exist_ok=True)
        if not os.path.exists(self.image):
            with open(self.image, "wb") as file:
                file.truncate(DISK_MB << 20)
            run(["mkfs.ext4", "-q", "-F", "-m", "0", "-N", "8192", "-E", "nodiscard,lazy_itable_init=1", self.image])
        self.mount()
        return {"device": self.loop, "image": self.image}

    def attach(self) -> tuple[str, int]:
        """Return the path and the open descriptor of a new loop device; the kernel frees it after its last use.

        Several nodes may get the same free device from the kernel at once: all but the first try again.
        """
        try:
            with opened("/dev/loop-control", os.O_RDWR) as control, opened(self.image, os.O_RDWR) as image:
                for attempt in range(200):
                    path = f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}"
                    make_node(path)
                    loop = os.open(path, os.O_RDWR | os.O_CLOEXEC)
                    try:
                        fcntl.ioctl(loop, LOOP_SET_FD, image)
                    except OSError as error:
                        os.close(loop)
                        if error.errno != errno.EBUSY:
                            raise
                        time.sleep(0.002 * (attempt % 10))
                        continue
                    name = (LOOP_MARK + os.path.basename(self.image).encode())[:63]
                    info = struct.pack(LOOP_INFO, 0, 0, 0, 0, 0, 0, 0, 0, LO_FLAGS_AUTOCLEAR, name, b"", b"", 0, 0)
                    fcntl.ioctl(loop, LOOP_SET_STATUS64, info)
                    return path, loop
        except OSError as error:
            raise RequestError(f"no loop device for the data disk: {error}") from None
        raise RequestError("no loop device for the data disk: another process took each of 200 free ones first")

    def mount(self) -> None:
        with self.lock:
            if self.mounted:
                return
            path, loop = self.attach()
            try:
                libc("mount", path.encode(), self.mount_point.encode(), b"ext4", ctypes.c_ulong(MS_NOATIME), None)
            except OSError as error:
                raise RequestError(f"cannot mount the data disk: {error}") from None
            finally:
                os.close(loop)
            self.loop, self.frozen, self.dead = path, False, False
            os.makedirs(os.path.join(self.mount_point, "data"), exist_ok=True)
            for name in os.listdir(self.mount_point):  # left by a probe or a filler when the disk died
                if name.startswith(("capsize-probe-", "capsize-filler")):
                    os.unlink(os.path.join(self.mount_point, name))

    def unmount(self) -> None:
        self.thaw()
        with self.lock:
            deadline = time.monotonic() + UNMOUNTED_WITHIN_S
            while self.mounted:
                try:
                    libc("umount2", self.mount_point.encode(), 0)
                    self.loop = ""
                except OSError as error:
                    if error.errno == errno.EINVAL:
                        self.loop = ""
                    elif error.errno != errno.EBUSY or time.monotonic() > deadline:
                        raise RequestError(f"cannot unmount the data disk: {error}") from None
                    else:
                        time.sleep(0.01)

    def ioctl(self, request: int, argument: int = 0, *, done_before: int | None = None) -> None:
        """Send a request to the file system. The error number `done_before` means that nothing had to change."""
        if not self.mounted:
            raise RequestError(NO_DISK)
        try:
            with opened(self.mount_point, os.O_RDONLY | os.O_DIRECTORY) as root:
                fcntl.ioctl(root, request, struct.pack("=i", argument))
        except OSError as error:
            if error.errno != done_before:
                raise

    def freeze(self) -> None:
        with self.lock:
            self.ioctl(FIFREEZE, done_before=errno.EBUSY)
            self.frozen = True

    def thaw_now(self) -> None:
        with self.lock:
            self.ioctl(FITHAW, done_before=errno.EINVAL)
            self.frozen = False

    def thaw(self) -> None:
        if self.end_slow is not None:
            self.end_slow.set()
            if self.slow_thread is not None:
                self.slow_thread.join(5.0)
            self.end_slow, self.slowed = None, False
        if self.mounted:
            self.thaw_now()

    def slow(self, stall_ms: float, run_ms: float, operations: str = "") -> None:
        if operations:
            raise RequestError("slow writes or fsyncs need --disk fuse")
        self.thaw()
        self.end_slow, self.slowed = threading.Event(), True
        end = self.end_slow

        def beat() -> None:
            while not end.is_set():
                self.freeze()
                end.wait(stall_ms / 1000)
                self.thaw_now()
                end.wait(run_ms / 1000)

        self.freeze()
        self.slow_thread = threading.Thread(target=beat, daemon=True)
        self.slow_thread.start()

    def kill_writes(self) -> None:
        self.ioctl(FS_IOC_SHUTDOWN, NOLOGFLUSH)
        self.dead = True

    def lose_power(self, mode: str, seed: int) -> dict[str, Any]:
        if mode != "strict":
            raise RequestError(f"an ext4 disk has only the crash mode 'strict'; {mode!r} needs --disk fuse")
        return super().lose_power(mode, seed)

    def settle(self, since_ns: int = 0) -> None:
        with self.lock:
            if self.mounted and not self.dead and not self.frozen:  # a freeze has synced everything
                with opened(self.mount_point, os.O_RDONLY | os.O_DIRECTORY) as root:
                    libc("syncfs", root)

    def fill(self) -> int:
        """Use up all free space with one file."""
        if self.frozen:
            raise RequestError("a frozen disk cannot be filled")
        if sys.platform != "linux":
            raise RequestError("ext4 disks need Linux")
        with opened(self.filler, os.O_WRONLY | os.O_CREAT, 0o600) as filler:
            end = os.fstat(filler).st_size
            for step in (16 << 20, 1 << 20, 64 << 10, 4 << 10):
                while True:
                    try:
                        os.posix_fallocate(filler, end, step)
                    except OSError as error:
                        if error.errno != errno.ENOSPC:
                            raise
                        break
                    end += step
            os.fsync(filler)
        return end

    @property
    def filler(self) -> str:
        return os.path.join(self.mount_point, "capsize-filler")

    def drain(self) -> None:
        if self.mounted and not self.dead and not self.frozen and os.path.exists(self.filler):
            os.unlink(self.filler)
