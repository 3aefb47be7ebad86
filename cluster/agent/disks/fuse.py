"""A data disk as capsize's own file system: the agent's side of the process that serves it."""
# ruff: noqa: PTH103, PTH116, PTH118 (paths are strings here)

from __future__ import annotations

import contextlib
import errno
import os
import signal
import threading
import time
from collections.abc import Generator
from functools import partial
from typing import Any

from capsize.cluster.agent.disks.base import NO_DISK, UNMOUNTED_WITHIN_S, Disk
from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.launch import Helper, fork, wait_for
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.results import HeldOperation, ReachedPoint
from capsize.cluster.agent.unexpected_ends import STORAGE
from capsize.cluster.disk import fuse, mount, sync_calls
from capsize.cluster.disk.mapped_files import mapped_inodes, sync_files
from capsize.cluster.disk.mount import FileSystem

OWN_KILL = -1
"""Stands for the fault when the agent itself arms crash points."""


class FuseDisk(Disk):
    """Our own file system, in a separate process (`cluster/disk/mount.py`); for any user who may open /dev/fuse."""

    def __init__(self, mount_point: str, system: Process, root: str, source: str) -> None:
        super().__init__(mount_point, system)
        self.config = {
            "mount_point": mount_point,
            "store": os.path.join(root, "store"),
            "source": source,
            "log": os.path.join(root, "log", "disk.jsonl"),
        }
        self.filled = False
        self.armed: set[int] = set()
        """The faults that wait for crash points."""
        self.halts = threading.Condition()
        """Notified when the disk halts at a crash point or holds an operation, and when that is called off."""
        self.intercepted: set[int] = set()
        """The threads whose child processes have their sync() and syncfs() calls intercepted."""

    @property
    def mounted(self) -> bool:
        return self.helper is not None and self.helper.code is None

    @property
    def full(self) -> bool:
        return self.filled

    @property
    def file_system(self) -> FileSystem:
        """The file system in the other process."""
        if self.helper is None:
            raise RequestError(NO_DISK)
        remote: FileSystem = self.helper.remote
        return remote

    def intercept_syncs(self) -> None:
        """Execute sync() and syncfs() of processes that this thread starts: the kernel does not pass them on."""
        if threading.get_ident() in self.intercepted:
            return
        number = sync_calls.install()
        self.intercepted.add(threading.get_ident())
        threading.Thread(target=sync_calls.listen, args=(number, self.mount_point, self.sync), daemon=True).start()

    def sync(self, *callers: int) -> int:
        """Sync the whole disk, after a freeze has ended; return an error number, or 0."""
        try:
            if delay_s := self.file_system.fsync_delay_s():
                wait_until(lambda: self.file_system.fsync_delay_s() < delay_s, delay_s, 0.01)
            of_mapped = self.sync_mapped_files([*callers, *self.system.members()])
            while (problem := self.file_system.sync()) is None:
                time.sleep(0.01)
        except (OSError, RequestError):
            return errno.EIO
        return problem or of_mapped

    def sync_mapped_files(self, pids: list[int]) -> int:
        """Sync the files that these processes have mapped; return an error number, or 0."""
        inodes = mapped_inodes(pids, os.stat(self.mount_point).st_dev)
        if not inodes:
            return 0
        paths = [os.path.join(self.mount_point, path) for path in self.file_system.paths(inodes)]
        return wait_for(fork(partial(sync_files, paths)))

    def create(self) -> dict[str, str]:
        if why := sync_calls.why_not():  # a server that uses them would be blamed for losing data that it had synced
            raise RequestError(f"sync() and syncfs() cannot be intercepted here: {why}")
        ringing, bell = os.pipe()
        main = partial(mount.serve, **self.config)
        self.helper = Helper("the process behind the data disk", main, (bell,), part=STORAGE)
        os.close(bell)
        threading.Thread(target=self.watch, args=(self.helper, ringing), daemon=True).start()
        self.mount()
        return {}

    def watch(self, helper: Helper, ringing: int) -> None:
        """Announce each halt until the disk's process ends. If it was killed, remove the dead mount."""
        while os.read(ringing, 64):
            with self.halts:
                self.halts.notify_all()
        os.close(ringing)
        if helper.wait():
            fuse.unmount(self.mount_point)

    def mount(self) -> None:
        try:
            self.file_system.mount()
        except RequestError as error:
            raise RequestError(f"cannot mount the data disk: {error}") from None
        os.makedirs(os.path.join(self.mount_point, "data"), exist_ok=True)

    def unmount(self) -> None:
        """End the process that serves the disk; it unmounts, and system calls that wait for the disk fail."""
        if self.helper is not None:
            self.helper.end(UNMOUNTED_WITHIN_S)
            self.helper = None

    def freeze(self) -> None:
        self.file_system.freeze()
        self.frozen = True

    def thaw(self) -> None:
        if self.mounted:
            self.file_system.thaw()
        self.frozen = self.slowed = False

    def slow(self, stall_ms: float, run_ms: float, operations: str = "") -> None:
        self.file_system.slow(stall_ms, run_ms, operations)
        self.slowed = True

    def set_fsync_delay(self, delay_ms: float) -> None:
        self.file_system.set_fsync_delay(delay_ms)

    def arm(self, fault: int, patterns: list[str], points: dict[str, bool], nth: int = 1) -> None:
        self.armed.add(fault)
        self.file_system.arm(fault, patterns, points, nth)

    def disarm(self, fault: int | None = None) -> None:
        with self.halts:
            for each in list(self.armed) if fault is None else [fault]:
                if self.mounted:
                    self.file_system.disarm(each)
                self.armed.discard(each)
            self.halts.notify_all()

    def reached_point(self, fault: int, *, wait_s: float) -> ReachedPoint | None:
        deadline = time.monotonic() + wait_s
        with self.halts:
            while fault in self.armed:
                reached = self.file_system.reached_point()
                if reached is not None and reached.fault == fault:
                    return reached
                if not self.halts.wait(deadline - time.monotonic()):
                    break
        return None

    def take_counts(self) -> dict[str, int]:
        return self.file_system.take_counts()

    def counts(self) -> dict[str, int]:
        return self.file_system.counts()

    def can_tear(self) -> bool:
        return self.file_system.can_tear()

    def record_writes(self, is_on: bool) -> None:
        self.file_system.record_writes(is_on)

    def written(self, kinds: list[str]) -> dict[str, str | None]:
        return self.file_system.written(kinds)

    def fail_operation(self, pattern: str | None) -> None:
        self.file_system.fail_operation(pattern)

    def failed_operation(self) -> str | None:
        return self.file_system.failed_operation()

    def hold(self, patterns: list[str], hold_s: float, times: int = 1) -> None:
        self.holds = True
        self.file_system.hold(patterns, hold_s, times)

    def release(self) -> None:
        with self.halts:
            if self.holds and self.mounted:
                self.file_system.release()
            self.holds = False
            self.halts.notify_all()

    def held(self, count: int = 1, *, wait_s: float) -> list[HeldOperation]:
        with self.halts:
            self.halts.wait_for(lambda: not self.holds or len(self.file_system.held()) >= count, wait_s)
        return self.file_system.held()

    def refused_calls(self) -> dict[str, float]:
        return self.file_system.refused_calls()

    def kill_system(self, wait_s: float) -> bool:
        def is_gone() -> bool:
            if (self.armed or self.holds) and self.mounted:  # a process that waits for the disk cannot end
                self.file_system.abandon()
            return self.system.is_gone()

        self.system.send(signal.SIGKILL)
        return wait_until(is_gone, wait_s, 0.002)

    @contextlib.contextmanager
    def halted_after(self, renames: int, others: int, within_s: float) -> Generator[None]:
        deadline = time.monotonic() + within_s
        try:
            for pattern, nth in (("after rename **", renames), ("after * **", others)):
                if nth and not self.frozen and not self.slowed:
                    self.arm(OWN_KILL, [pattern], {}, nth)
                    self.file_system.pass_point(OWN_KILL)
                    if self.reached_point(OWN_KILL, wait_s=deadline - time.monotonic()) is None:
                        break
            yield
        finally:
            self.disarm(OWN_KILL)

    def stop_system(self) -> None:
        """Halt the disk and send SIGKILL. SIGSTOP would wait for a hanging fsync, and then nothing is left to lose."""
        if not self.dead:
            self.file_system.halt()
        self.system.send(signal.SIGKILL)

    def kill_writes(self) -> None:
        self.file_system.die()
        self.dead = True

    def lose_power(self, mode: str, seed: int) -> dict[str, Any]:
        lost = self.file_system.crash(mode, seed)
        self.dead = False
        return lost

    def fail_fsyncs(self, count: int, files: str = "") -> None:
        self.file_system.fail_fsyncs(count, files)

    def failed_fsyncs(self) -> int:
        return self.file_system.failed_fsyncs()

    def fill(self) -> int:
        self.filled = True
        return self.file_system.fill(full=True)

    def drain(self) -> None:
        if self.filled:
            self.file_system.fill(full=False)
            self.filled = False

    def settle(self, since_ns: int = 0) -> None:
        if self.mounted and not self.dead:
            self.file_system.flush(since_ns)

    def file_ages_s(self) -> dict[str, float]:
        """Ask the file system itself: at a crash point, it would not answer a system call."""
        return {os.path.join(self.mount_point, path): age_s for path, age_s in self.file_system.file_ages_s().items()}

    def appended_files(self) -> list[str]:
        return [os.path.join(self.mount_point, path) for path in self.file_system.appended_files()]
