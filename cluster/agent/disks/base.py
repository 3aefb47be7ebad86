"""The node's data folder, and what every kind of disk can do to it."""
# ruff: noqa: PTH118, PTH120 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Generator
from typing import Any

from capsize.cluster.agent.host import RequestError, tools_env
from capsize.cluster.agent.launch import Helper
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import DiskProbe, HeldOperation, PowerCut, ReachedPoint

UNMOUNTED_WITHIN_S = 5.0
STOPPED_WITHIN_S = 3.0
"""A thread stops when it leaves its system call; an fsync on a busy disk takes time."""
FILE_TIME_LAG_S = 0.02
"""The times of files come from a coarse clock."""
NO_DISK = "no data disk is mounted on this node"


class Disk:
    """The data folder of `system`. This class is a plain folder; subclasses mount a disk with faults.

    The agent never reads or writes there while the disk is frozen: a probe runs in its own process.
    """

    def __init__(self, mount_point: str, system: Process) -> None:
        self.mount_point = mount_point
        self.system = system
        self.frozen = False
        self.slowed = False
        self.holds = False
        self.dead = False
        self.uploads: set[str] = set()
        """The files that capsize has written."""
        self.probes: list[subprocess.Popen[bytes]] = []
        self.helper: Helper | None = None
        """The process that serves the file system, if it is ours (FUSE)."""

    @property
    def full(self) -> bool:
        return False

    def create(self) -> dict[str, str]:
        """Create and mount the disk; return what clean-up must know about its loop device, if it has one."""
        raise RequestError(NO_DISK)

    @request("disk", within_s=20.0)
    def mount(self) -> None:
        """Mount the disk, also after `power_off`: the file system then replays its journal."""
        raise RequestError(NO_DISK)

    @request("disk", within_s=30.0)
    def unmount(self) -> None:
        """Unmount the disk, frozen or not; waits a limited time for processes that still use it."""

    @request("disk")
    def freeze(self) -> None:
        """Block every write and fsync until `thaw`."""
        raise RequestError(NO_DISK)

    @request("disk", repeatable=True)
    def thaw(self) -> None:
        """End a freeze or a slow-down, if there is one."""

    @request("disk")
    def slow(self, stall_ms: float, run_ms: float, operations: str = "") -> None:
        """Alternate between frozen for `stall_ms` and running for `run_ms`, until `thaw`.

        With `operations` ("write" or "fsync"), each such operation takes `stall_ms` longer instead; needs FUSE.
        """
        raise RequestError(NO_DISK)

    @request("disk", repeatable=True)
    def set_fsync_delay(self, delay_ms: float) -> None:
        """Let every fsync take this much longer, also after `thaw` and a loss of power; needs FUSE."""
        raise RequestError(NO_DISK)

    @request()
    def arm(self, fault: int, patterns: list[str], points: dict[str, bool], nth: int = 1) -> None:
        """Stand still when the server reaches one of some crash points for the `nth` time, also after a restart.

        `points` says which are armed, and `patterns` decide for all others. A kill or `disarm` ends the halt.
        """
        raise RequestError("crash points need --disk fuse")

    @request(repeatable=True)
    def disarm(self, fault: int | None = None) -> None:
        """Undo `arm`, for one fault or for all."""

    @request(waits="wait_s", repeatable=True)
    def reached_point(self, fault: int, *, wait_s: float) -> ReachedPoint | None:
        """Return the crash point at which the disk stands still for this fault; wait for one while it is armed."""
        return None

    @request()
    def take_counts(self) -> dict[str, int]:
        """Return how often the server has made each file operation since the last call."""
        return {}

    @request(repeatable=True)
    def counts(self) -> dict[str, int]:
        """Return how often the server has made each file operation on this disk, such as "rename snapshot.*.tmp"."""
        return {}

    @request(repeatable=True)
    def can_tear(self) -> bool:
        """Return whether a power loss could keep only a part of some write now. Only capsize's own disk can tell."""
        return False

    @request(repeatable=True)
    def record_writes(self, is_on: bool) -> None:
        """Begin anew to record the bytes that the server writes, or end that. Only capsize's own disk can."""

    @request(repeatable=True)
    def written(self, kinds: list[str]) -> dict[str, str | None]:
        """Return the recorded bytes of these kinds of files in Base64; None where they were too many to keep."""
        return dict.fromkeys(kinds)

    @request("disk")
    def fail_operation(self, pattern: str | None) -> None:
        """Let the server's next file operation that matches, such as "rename *.tmp", fail with EIO; None ends that."""
        raise RequestError("failing a file operation needs --disk fuse")

    @request(repeatable=True)
    def failed_operation(self) -> str | None:
        """Probe: return the operation that has failed since `fail_operation`, if one has."""
        return None

    @request()
    def hold(self, patterns: list[str], hold_s: float, times: int = 1) -> None:
        """Delay the server's next `times` file operations that match, each for `hold_s`, also after a restart.

        Patterns name crash points: "before create **" is any new file or folder. Only the calling thread waits.
        A kill or a power loss ends its wait, and an operation that was held "before" then never happens.
        A new hold replaces the last one.
        """
        raise RequestError("holding a file operation needs --disk fuse")

    @request(repeatable=True)
    def release(self) -> None:
        """End the hold, if there is one; the operations that wait go on."""

    @request(waits="wait_s", repeatable=True)
    def held(self, count: int = 1, *, wait_s: float) -> list[HeldOperation]:
        """Probe: return what the last hold has delayed. Until its release, wait for `count` operations."""
        return []

    @request(repeatable=True)
    def refused_calls(self) -> dict[str, float]:
        """Return the kinds of calls that ext4 serves, but that this disk has refused since the system's last start.

        Each comes with the seconds since its first refusal.
        """
        return {}

    def kill_system(self, wait_s: float) -> bool:
        """Kill the system, also if it waits at a crash point or is held; return whether it is gone."""
        return self.system.kill(wait_s)

    @contextlib.contextmanager
    def halted_after(self, renames: int, others: int, within_s: float) -> Generator[None]:
        """Stand still after some renames and then other file operations; wait at most `within_s` for that."""
        yield

    def kill_writes(self) -> None:
        """Make every further write fail with EIO, and lose whatever was not synced."""
        raise RequestError(NO_DISK)

    @request("disk")
    def fail(self) -> None:
        """Call `kill_writes` while the process is stopped between two system calls. `power_off` and `mount` end it.

        Otherwise a running fsync could report success although the journal never committed its data. No real disk
        does that, and the system would be blamed for it.
        """
        before = self.system.state()
        running = before.alive and not before.stopped
        if running:
            self.system.send(signal.SIGSTOP)
            self.system.wait_stopped(STOPPED_WITHIN_S)
        try:
            self.kill_writes()
        finally:
            if running and not self.system.paused:  # another fault may have paused it meanwhile
                self.system.send(signal.SIGCONT)

    @request("disk", within_s=20.0)
    def power_off(self, mode: str = "strict", seed: int = 0) -> PowerCut:
        """Simulate a power failure: unsynced data is lost, or a part of it with another `mode`.

        See docs/explanation/disks.md.

        The process is stopped first. So it neither reacts to errors of the dead disk nor answers clients afterwards.
        Each step is confirmed before the next one begins: "stopped" (if it ran), "disk-cut", "killed", "unmounted".
        """
        steps: list[str] = []
        if self.system.state().alive:
            self.stop_system()
            steps.append("stopped")
        if not self.dead:
            self.kill_writes()
        steps.append("disk-cut")
        self.system.send(signal.SIGKILL)
        self.thaw()
        if not self.system.kill():
            raise RequestError(f"after {', '.join(steps)}: the process did not die within 5 s")
        return PowerCut((*steps, "killed", "unmounted"), self.lose_power(mode, seed))

    def stop_system(self) -> None:
        """Keep the system from running on, before the power fails."""
        self.system.send(signal.SIGSTOP)
        self.system.wait_stopped(0.2 if self.frozen else STOPPED_WITHIN_S, or_in_disk=True)

    def lose_power(self, mode: str, seed: int) -> dict[str, Any]:
        """Unmount the disk in a state that a power failure can leave; return what was lost, if known."""
        self.unmount()
        return {}

    @request("disk")
    def fail_fsyncs(self, count: int, files: str = "") -> None:
        """Make `count` fsyncs fail and lose their data, although later ones report success.

        Only fsyncs with unsynced data count, and only of files whose names match the shell pattern `files`.
        """
        raise RequestError("failing fsyncs need --disk fuse")

    @request()
    def failed_fsyncs(self) -> int:
        """Probe: return how many fsyncs have failed since `fail_fsyncs`."""
        return 0

    @request("disk", within_s=30.0)
    def fill(self) -> int:
        """Use up all free space, so that writes that need more fail with ENOSPC; return the number of bytes."""
        raise RequestError(NO_DISK)

    @request("disk", within_s=30.0)
    def drain(self) -> None:
        """Free the space that `fill` used up."""

    @request("disk", within_s=30.0)
    def settle(self, since_ns: int = 0) -> None:
        """Make durable what has changed since that time of the monotonic clock; a disk may sync more."""

    @contextlib.contextmanager
    def writing(self, path: str | None = None) -> Generator[None]:
        """Sync what capsize writes meanwhile: if a power loss took it, the system would be blamed.

        A command has no known `path`. Its writes can be told from the system's only while the system is down.
        """
        began_ns = time.monotonic_ns()
        yield
        if path is None:
            if not self.system.state().alive:
                self.settle(began_ns)
        elif os.path.normpath(path).startswith(self.mount_point):
            self.uploads.add(os.path.normpath(path))
            self.settle(began_ns)

    @request(repeatable=True)
    def was_written(self, within_s: float) -> bool:
        """Probe: return whether the system has changed a file in the last `within_s` seconds."""
        changed = {path for path, age_s in self.file_ages_s().items() if age_s < within_s + FILE_TIME_LAG_S}
        return any(os.path.dirname(path) != self.mount_point for path in changed - self.uploads)  # not capsize's probes

    def file_ages_s(self) -> dict[str, float]:
        """Return for each file on the disk how long ago it last changed."""
        ages_s: dict[str, float] = {}
        for folder, _, names in os.walk(self.mount_point):
            for path in (os.path.join(folder, name) for name in names):
                with contextlib.suppress(OSError):
                    ages_s[path] = time.time() - os.lstat(path).st_ctime
        return ages_s

    def appended_files(self) -> list[str] | None:
        """Return the paths of the files that the system extends like a log; None if the disk does not see writes."""
        return None

    @request(waits="wait_s")
    def probe(self, *, wait_s: float) -> DiskProbe:
        """Write and fsync a new file in a separate process; return its outcome "done", "stalled" or "failed".

        A stalled probe ends after the thaw and removes its file.
        """
        self.probes = [probe for probe in self.probes if probe.poll() is None]
        target = os.path.join(self.mount_point, f"capsize-probe-{time.monotonic_ns()}")
        script = 'dd if=/dev/zero of="$0" bs=4096 count=16 conv=fsync; code=$?; rm -f "$0"; exit $code'
        began = time.monotonic()
        probe = subprocess.Popen(
            ["sh", "-c", script, target],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            env=tools_env(),
            cwd="/",
        )
        try:
            _, stderr = probe.communicate(timeout=wait_s)
        except subprocess.TimeoutExpired:
            self.probes.append(probe)
            return DiskProbe("stalled", (time.monotonic() - began) * 1000)
        elapsed_ms = (time.monotonic() - began) * 1000
        if probe.returncode == 0:
            return DiskProbe("done", elapsed_ms)
        return DiskProbe("failed", elapsed_ms, stderr.decode(errors="replace").strip().partition("\n")[0])
