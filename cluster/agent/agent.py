"""One node as the controller sees it: its parts, each in its own file, and the requests that need several of them.

The controller calls every method with `@request` by its name, such as `agent.disk.freeze()` (see `protocol`).
"""
# ruff: noqa: PTH103, PTH112, PTH118, PTH208 (paths are strings here)

from __future__ import annotations

import contextlib
import glob
import hashlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, ClassVar

from capsize.cluster.agent.clocks.node_clock import Clock
from capsize.cluster.agent.data_archive import pack_data
from capsize.cluster.agent.disks.base import FILE_TIME_LAG_S, Disk
from capsize.cluster.agent.disks.damage import damage, repair
from capsize.cluster.agent.disks.ext4 import Ext4Disk
from capsize.cluster.agent.disks.fuse import FuseDisk
from capsize.cluster.agent.files import Files, empty
from capsize.cluster.agent.host import RequestError, read_text, run, tools_env
from capsize.cluster.agent.host_lock import HostLock
from capsize.cluster.agent.limits import ControlGroup
from capsize.cluster.agent.links.firewall import Firewall, chain_of
from capsize.cluster.agent.links.probes import LinkProbes
from capsize.cluster.agent.listeners import all_listeners, held_by
from capsize.cluster.agent.log_files import FOUND_SUFFIX, files_below, paths_named_in, read_new_logs
from capsize.cluster.agent.log_times import SUFFIX, LogTimes
from capsize.cluster.agent.no_proxy import no_proxy_for
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.process_table import all_processes, boot_id, live_family, open_paths, runs
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import ClockReading, Damage, Listener
from capsize.cluster.agent.stacks import Stacks

KILLED_WITHIN_S = 2.5
"""How long a kill waits for a file to be renamed."""
PACKED_WITHIN_S = 20.0


class Agent:
    """One node: its process, disk, links, clock and limits. The folder `root` has all its files."""

    PARTS: ClassVar[dict[str, type]] = {
        "process": Process,
        "disk": Disk,
        "firewall": Firewall,
        "probes": LinkProbes,
        "host_lock": HostLock,
        "clock": Clock,
        "limits": ControlGroup,
        "files": Files,
        "stacks": Stacks,
    }
    """The attributes whose requests are offered, too."""

    def __init__(self, config: dict[str, Any]) -> None:
        self.label: str = config["label"]
        self.node: str = config["node"]
        self.root: str = config["root"]
        self.ends = bool(config.get("ends", False))
        self.removes = bool(config.get("removes", False))
        for folder in ("install", "log", "run", "disk/data"):
            os.makedirs(os.path.join(self.root, folder), exist_ok=True)
        self.process = Process(os.path.join(self.root, "run", "system.json"), self.label)
        self.disk = Disk(os.path.join(self.root, "disk"), self.process)
        self.firewall = Firewall(chain_of(self.label))
        self.clock = Clock(os.path.join(self.root, "run"), self.process)
        self.limits = ControlGroup(f"capsize-{self.label}-{self.node}", self.process)
        self.probes = LinkProbes()
        self.host_lock = HostLock()
        self.files = Files(os.path.join(self.root, "run"), lambda path: self.disk.writing(path))
        self.log_times = LogTimes(os.path.join(self.root, "log"))
        self.stacks = Stacks(self.process, self.log_times)
        self._started_s = 0.0
        self._named_paths: list[str] = []
        """What may be a path in the last command or its environment."""

    def active_faults(self) -> list[str]:
        """Return the faults that are active on this node, as readable text."""
        faults = {
            "a stopped process": self.process.state().stopped,
            "a paused disk": self.disk.frozen and not self.disk.slowed,
            "a slow disk": self.disk.slowed,
            "a held file operation": self.disk.holds,
            "a full disk": self.disk.full,
            "a dead disk": self.disk.dead,
            "cut links": bool(self.firewall.drops),
            "shaped links": bool(self.firewall.shapes),
            "clients shut out": bool(self.firewall.restricted[0]),
            "a shifted clock": self.clock.is_shifted,
        }
        return [fault for fault, active in faults.items() if active]

    @request(within_s=30.0, repeatable=True)
    def heal(self) -> list[str]:
        """Undo every fault; return one sentence for each that could not be undone."""
        disk, resume = self.disk, partial(self.process.send, signal.SIGCONT)
        steps: list[Callable[[], object]] = [disk.disarm, disk.release, disk.thaw]
        steps += [self.firewall.heal, self.clock.heal, self.limits.heal, resume, disk.drain]
        if disk.dead:
            steps += [disk.power_off, disk.mount]
        problems: list[str] = []
        for step in steps:
            try:
                step()
            except Exception as error:  # the other faults must still be healed
                problems.append(str(error))
        return problems

    @request(within_s=15.0)
    def quit(self) -> list[str]:
        """Heal; on a host that stays (`ends`), also remove everything that capsize made there.

        Return one sentence for each fault that could not be undone.
        """
        problems = self.heal()
        self.log_times.stop()
        if not self.ends:
            return problems
        self.process.kill()
        if sys.platform.startswith("linux"):
            self.kill_descendants()
        with contextlib.suppress(RequestError):  # the kernel unmounts it when the mount namespace ends
            self.disk.unmount()
        with contextlib.suppress(RequestError):
            self.firewall.remove()
        self.limits.remove()
        self.clock.faketime.sweep()
        if self.removes:
            shutil.rmtree(self.root, ignore_errors=True)
        return problems

    @request(within_s=30.0)
    def renew(self) -> list[str]:
        """Remove everything that capsize made on this host, and end with `RENEW_CODE`. Return as `quit`.

        A new agent serves the next cluster, so that no fault, clock or count of this one can reach it.
        """
        self.ends = True
        problems = self.quit()
        if self.firewall.ready:
            problems.append("the firewall chain could not be removed")
        for folder in ("install", "log", "run", "disk", "store"):
            shutil.rmtree(os.path.join(self.root, folder), ignore_errors=True)
        return problems

    @request(within_s=60.0, repeatable=True)
    def digest_of_host(self, folders: list[str]) -> str:
        """Return a digest of what a system can leave in a container: files, processes, mounts and shared memory."""
        lock = ["-path", "/run/xtables.lock", "-o"]  # of iptables
        # An overlay copies all folders above a changed file, so nothing has changed below a folder of the image's age.
        is_old = ["-path", "/usr/*", "-fstype", "overlay", "-type", "d", "!", "-newercc", f"{self.root}/agent.zip"]
        listing = [
            *is_old,
            "-prune",
            "-printf",
            r"%p\n",
            "-o",
            "-type",
            "d",
            "-printf",
            r"%p\n",
            "-o",
            "-printf",
            r"%p %s %C@\n",
        ]
        lines = sorted(run(["find", *folders, "-xdev", *lock, *listing], 50.0).splitlines())
        lines += sorted(str(pid) for pid in all_processes() if pid != os.getpid() and runs(pid))
        lines += map(read_text, ["/proc/self/mounts", *sorted(glob.glob("/proc/sysvipc/*"))])  # noqa: PTH207
        return hashlib.sha256("\n".join(lines).encode()).hexdigest()

    def kill_descendants(self) -> None:
        """Kill every process that this one started, except the one that serves the disk: it ends by itself."""
        deadline = time.monotonic() + 5.0
        spared = {os.getpid(), self.disk.helper.pid if self.disk.helper else 0}
        while (left := {*live_family({os.getpid()})} - spared) and time.monotonic() < deadline:
            for pid in left:
                with contextlib.suppress(OSError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.002)

    @request(within_s=20.0, repeatable=True)
    def hello(self) -> str:
        """Return what identifies the running kernel."""
        return boot_id()

    @request(repeatable=True)
    def ping(self) -> int:
        """Return the node's monotonic clock, in nanoseconds."""
        return time.monotonic_ns()

    @request(within_s=5.0, waits="timeout_s")
    def run(self, argv: list[str], *, timeout_s: float, hosts: list[str] | None = None) -> tuple[int, str, str]:
        """Run a command; return its exit code, stdout and stderr. `hosts` are the cluster's addresses."""
        try:
            with self.disk.writing():
                done = subprocess.run(
                    argv,
                    stdin=subprocess.DEVNULL,
                    capture_output=True,
                    timeout=timeout_s,
                    env={**tools_env(), **no_proxy_for(hosts or (), os.environ), "CAPSIZE_RUN": self.label},
                    cwd="/",
                    check=False,
                )
        except subprocess.TimeoutExpired:
            raise RequestError(f"{' '.join(argv)} did not end within {timeout_s} s") from None
        except OSError as error:
            raise RequestError(f"cannot run {argv[0]}: {error}") from None
        return done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")

    # -- the system ------------------------------------------------------------------------------------------
    @request("process")
    def start(
        self,
        argv: list[str],
        env: dict[str, str],
        cwd: str | None,
        log: str,
        sent_ns: int | None = None,
        hosts: list[str] | None = None,
    ) -> int:
        """Start the system on its disk, with its clock and its limits, unless it is running; return its pid.

        With `sent_ns`, the time of this request on the controller's clock, the lines of its log get times.
        `hosts` are the cluster's addresses.
        """
        if sent_ns is not None:
            self.log_times.watch(log, sent_ns)
        if self.disk.helper is not None and self.disk.helper.code is not None:
            raise RequestError("the process that serves the data disk has ended, and the system's data is lost")
        if self.process.recorded() is None:  # nothing but capsize has written to the disk
            self.disk.settle()
        now = self.process.state()
        if now.alive and now.pid is not None:
            return now.pid
        self._started_s = time.time() - FILE_TIME_LAG_S
        self._named_paths = paths_named_in([*argv, *env.values()], cwd or "/")
        env = {**no_proxy_for(hosts or (), os.environ), **env}
        fuse_disk = self.disk if isinstance(self.disk, FuseDisk) else None
        if fuse_disk is not None and fuse_disk.mounted:
            fuse_disk.file_system.forget_refusals()
        pid = self.clock.start(argv, env, cwd, os.path.join(self.root, "log", log), fuse_disk)
        self.limits.started_as(pid)
        return pid

    @request("process", within_s=8.0, waits="wait_s")
    def kill(self, *, wait_s: float, between: tuple[int, int] | None = None) -> bool:
        """Implement `Node.kill`."""
        if between is None:
            return self.disk.kill_system(wait_s)
        with self.disk.halted_after(*between, KILLED_WITHIN_S):
            return self.disk.kill_system(wait_s)

    @request(repeatable=True)
    def listeners(self) -> list[Listener] | None:
        """Return where the system's processes listen; None if that cannot be seen."""
        with contextlib.suppress(PermissionError):
            return held_by(self.process.members(), all_listeners()) if os.path.isdir("/proc/self") else None
        return None

    @request(within_s=60.0, repeatable=True)
    def find_logs(self, *, everywhere: bool) -> dict[str, str]:
        """Return the ends of the log files that the system wrote since its last start, other than its output.

        They are in the node's folder, or `everywhere` on the host; or the system has them open, or its command names
        them.
        """
        if self.disk.frozen:
            return {}
        folders = [self.log_times.folder, self.disk.mount_point, self.root]
        paths = [*self._named_paths, *files_below([*folders, "/"] if everywhere else folders)]
        with contextlib.suppress(PermissionError):
            paths += [path for pid in self.process.members() for path in open_paths(pid)]
        own = (SUFFIX, ".jsonl", FOUND_SUFFIX, self.process.log)
        return read_new_logs((path for path in paths if not path.endswith(own)), self._started_s)

    @request(within_s=15.0, waits="watch_s")
    def read_clock(self, *, watch_s: float) -> ClockReading:
        """Probe: measure the clock as the system reads it, for `watch_s`."""
        pids = self.process.members()
        if not pids or not self.process.state().alive:
            raise RequestError("the process does not run, so its clock cannot be read")
        return self.clock.read(pids, watch_s, is_held=self.process.paused or self.disk.frozen)

    @request("clock")
    def skip_time(self, seconds: float) -> int:
        """Move all clocks forward, also that of the disk; return the machine's monotonic time in nanoseconds.

        `clock.stand_still` comes first.
        """
        self.clock.skip(seconds)
        if isinstance(self.disk, FuseDisk) and self.disk.mounted:
            self.disk.file_system.skip_time(seconds)
        return time.monotonic_ns()

    # -- its data --------------------------------------------------------------------------------------------
    @request("disk", within_s=180.0)  # mkfs takes long on a slow host
    def create_disk(self, kind: str) -> dict[str, str]:
        """Replace the plain folder by a disk of the `kind` "ext4" or "fuse"; see `Disk.create`."""
        name = f"capsize-{self.label}-{self.node}"
        if kind == "fuse":
            self.disk = FuseDisk(self.disk.mount_point, self.process, self.root, name)
        else:
            self.disk = Ext4Disk(self.disk.mount_point, self.process, os.path.join(self.root, f"{name}.img"))
        return self.disk.create()

    @request(within_s=30.0)
    def wipe(self) -> None:
        if self.process.state().alive:
            raise RequestError("the process still runs; stop it before its data is wiped")
        if self.disk.frozen:
            raise RequestError("the disk is frozen; thaw it before it is wiped")
        empty(os.path.join(self.disk.mount_point, "data"))
        self.disk.settle()

    @request("disk", within_s=2 * PACKED_WITHIN_S)
    def pack_data(self, max_bytes: int) -> tuple[str | None, list[str]]:
        """Archive the data of the stopped system; return the path, None if it has no data, and the files left out."""
        folder, archive = self.stopped_data()[0], os.path.join(self.root, "run", "data.tar.gz")
        if not os.listdir(folder):
            return None, []
        return archive, pack_data(folder, archive, self.node, max_bytes=max_bytes, within_s=PACKED_WITHIN_S)

    def stopped_data(self) -> tuple[str, str]:
        """Return the data folder of the stopped system, and where `damage` may keep a copy of it."""
        if self.process.state().alive:
            raise RequestError("the process still runs; stop it before its files are changed")
        if self.disk.frozen or self.disk.dead:
            raise RequestError("the disk is frozen or dead; heal it before its files are changed")
        return os.path.join(self.disk.mount_point, "data"), os.path.join(self.root, "run", "kept")

    @request("disk", within_s=40.0)
    def damage(self, how: str, *, pattern: str = "", seed: int = 0, traces: Sequence[str] = ()) -> Damage:
        """Damage the newest file in the data directory that matches `pattern`. The system must be stopped.

        `how` is "torn", "flip" or "cut", and `traces` are names of files in the log directory (see `damage.py`).
        """
        paths = [os.path.join(self.root, "log", name) for name in traces]
        return damage(*self.stopped_data(), how, pattern, seed, paths, self.disk.appended_files())

    @request("disk", within_s=40.0)
    def repair(self, done: Damage) -> bool:
        """Undo a damage; the system must be stopped. Return False if it has changed the file meanwhile."""
        with self.disk.writing(self.disk.mount_point):
            return repair(*self.stopped_data(), done)
