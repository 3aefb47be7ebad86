"""Removes what crashed runs left on this host: frozen disks, processes, loop devices, mounts, firewall chains, folders.

`capsize cleanup` uses these functions on the controller's machine. On hosts reached by ssh it runs `main` with
`{"labels": null, "force": false}`, which prints {"removed": […], "live": […], "stuck": […]}.

On such a host it touches only runs over ssh: those with a folder that contains our agent. Unless forced, it spares a
run whose agent is alive: every live run has one, and an agent that loses its controller cleans up by itself.
"""
# ruff: noqa: PTH106, PTH110, PTH112, PTH119, PTH123, PTH207 (paths are strings here)

from __future__ import annotations

import contextlib
import fcntl
import glob
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import zipfile
from typing import Any

from capsize.cluster.agent.disks.ext4 import FITHAW, LOOP_CLR_FD, LOOP_GET_STATUS64, LOOP_INFO, LOOP_MARK, make_node
from capsize.cluster.agent.host import RequestError, libc, opened, read_text, run, use_private_mounts
from capsize.cluster.agent.launch import command
from capsize.cluster.agent.links.firewall import chain_of
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process_table import environment_of, process_inodes, runs
from capsize.cluster.disk.fuse import unmount

DETACHED_WITHIN_S = 15.0
IMAGE = re.compile(r"^capsize-(?P<label>.+)-n\d+\.img( \(deleted\))?$")
ROOTS = ("/var/tmp/capsize-*-n*", "/tmp/capsize-*-n*")
ROOT = re.compile(r"^(?:/var)?/tmp/capsize-(?P<label>.+)-n\d+$")
PROGRAM = re.compile(r"'(?P<root>(?:/var)?/tmp/capsize-.+-n\d+)/agent\.zip'.* capsize\.cluster\.(?P<module>[\w.]+) ")
"""Matches the script of a program that was started by `launch.command` on a host."""


# -- disks -------------------------------------------------------------------------------------------------------
def loops() -> list[tuple[str, str]]:
    """Return (device, label) of the loop devices that capsize made; empty unless root, because only root may ask.

    The name of the file proves nothing: the device must also have our mark.
    """
    devices: list[tuple[str, str]] = []
    for backing in sorted(glob.glob("/sys/block/loop*/loop/backing_file")) if os.geteuid() == 0 else []:
        device = f"/dev/{backing.split('/')[3]}"
        with contextlib.suppress(OSError):
            match = IMAGE.match(os.path.basename(read_text(backing)))
            if match and marked(device):
                devices.append((device, match["label"]))
    return devices


def marked(device: str) -> bool:
    """Return whether a loop device is one of ours."""
    info = bytearray(struct.calcsize(LOOP_INFO))
    make_node(device)
    with opened(device, os.O_RDONLY) as handle:
        fcntl.ioctl(handle, LOOP_GET_STATUS64, info)
    return bytes(struct.unpack(LOOP_INFO, info)[9]).startswith(LOOP_MARK)


def holds(device: str, image: str) -> bool:
    """Return whether a loop device still has the file of that name behind it."""
    try:
        backing = read_text(f"/sys/block/{os.path.basename(device)}/loop/backing_file")
    except OSError:
        return False
    return os.path.basename(backing).partition(" ")[0] == os.path.basename(image)


def thaw(device: str) -> bool:
    """Thaw the file system on `device`; return whether it was frozen.

    A new mount of the device reaches the file system even if its old mount is gone, or only exists in the mount
    namespace of a process that hangs. It is made by a separate process in a separate namespace, and ends with it.
    """
    if os.geteuid() != 0:
        return False
    # Ctrl-C goes to every process of the terminal, but the thaw must end.
    return subprocess.call(command("agent.sweep", "--thaw", device), start_new_session=True) == 0


def thaw_here(device: str) -> bool:
    """Do the work of `thaw` in this process; the device stays mounted until the process ends."""
    use_private_mounts()
    try:
        make_node(device)
        libc("mount", device.encode(), b"/tmp", b"ext4", 0, None)
        root = os.open("/tmp", os.O_RDONLY | os.O_DIRECTORY)
        fcntl.ioctl(root, FITHAW, b"\0\0\0\0")
    except OSError:  # cannot be mounted, or was not frozen (EINVAL)
        return False
    return True


def detach(device: str) -> bool:
    """Free a loop device that is no longer mounted; return whether it is free.

    The kernel frees our devices after their last use. That can take a while after the last process ended: it first
    writes the rest of the file system to a disk that may be busy.
    """
    backing = f"/sys/block/{os.path.basename(device)}/loop/backing_file"
    if not wait_until(lambda: not os.path.exists(backing), DETACHED_WITHIN_S) and os.geteuid() == 0:
        make_node(device)
        with opened(device, os.O_RDWR) as handle, contextlib.suppress(OSError):
            fcntl.ioctl(handle, LOOP_CLR_FD)
    return not os.path.exists(backing)


# -- a host reached by ssh ---------------------------------------------------------------------------------------
class HostSweep:
    """Cleans up one host; `labels` None means every run."""

    def __init__(self, labels: list[str] | None, force: bool) -> None:
        self.removed: list[str] = []
        self.stuck: list[str] = []
        self.programs = programs()
        roots = sorted(root for pattern in ROOTS for root in glob.glob(pattern))
        self.roots = {root: str(label_of(root)) for root in roots if has_agent(root)}
        running = {str(label_of(root)) for root, module in self.programs.values() if module == "agent.server"}
        known = {label for label in running | set(self.roots.values()) if labels is None or label in labels}
        self.doomed = known if force else known - running
        self.live = sorted(known - self.doomed)

    def go(self) -> None:
        for device, label in loops():
            if label in self.doomed and thaw(device):
                self.removed.append(f"freeze of the disk {device} of run {label}")
        self.end_processes()
        for device, label in loops():
            if label in self.doomed:
                self.report(f"loop device {device} of run {label}", gone=detach(device))
        for label in sorted(self.doomed):
            remove_groups(label)
            if os.geteuid() == 0:
                self.remove_chain(chain_of(label), label)
        for root, label in self.roots.items():
            if label in self.doomed and os.path.isdir(root):
                remove_root(root)
                self.report(f"folder {root} of run {label}", gone=not os.path.exists(root))

    def report(self, what: str, *, gone: bool) -> None:
        (self.removed if gone else self.stuck).append(what)

    def end_processes(self) -> None:
        """Kill our own programs, and every process whose environment has the label of a run."""
        processes = [(pid, str(label_of(root))) for pid, (root, _) in self.programs.items()]
        processes += [(pid, label) for pid in process_inodes() if (label := environment_of(pid).get("CAPSIZE_RUN"))]
        doomed = {pid: label for pid, label in processes if label in self.doomed and pid != os.getpid() and runs(pid)}
        for pid in doomed:
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(map(runs, doomed)), 5.0, 0.02)
        for pid, label in sorted(doomed.items()):
            self.report(f"process {pid} of run {label}", gone=not runs(pid))

    def remove_chain(self, chain: str, label: str) -> None:
        try:
            run(["iptables", "-w", "-n", "-L", chain])
        except RequestError:
            return
        with contextlib.suppress(RequestError):
            run(["iptables", "-w", "-D", "INPUT", "-j", chain])
        with contextlib.suppress(RequestError):
            run(["iptables", "-w", "-F", chain])
            run(["iptables", "-w", "-X", chain])
            self.removed.append(f"firewall chain {chain} of run {label}")


def has_agent(root: str) -> bool:
    """Return whether capsize made this folder: its name proves nothing, so it must contain our agent."""
    try:
        with zipfile.ZipFile(f"{root}/agent.zip") as archive:
            return "capsize/cluster/agent/server.py" in archive.namelist()
    except (OSError, zipfile.BadZipFile):
        return False


def remove_root(root: str) -> None:
    """Remove a folder with nodes; first unmount FUSE disks below it whose processes were killed."""
    with contextlib.suppress(OSError, subprocess.TimeoutExpired), open("/proc/self/mounts") as file:  # Linux only
        for mount_point, kind in [line.split(" ")[1:3] for line in file]:
            if kind == "fuse.capsize" and mount_point.replace("\\040", " ").startswith(f"{root}/"):
                unmount(mount_point.replace("\\040", " "))
    shutil.rmtree(root, ignore_errors=True)


def remove_groups(label: str) -> None:
    """Remove the control groups of a run's nodes; the kernel keeps those that still have a process."""
    name = f"capsize-{glob.escape(label)}-n[0-9]*"
    for group in [*glob.glob(f"/sys/fs/cgroup/{name}"), *glob.glob(f"/sys/fs/cgroup/*/{name}")]:
        with contextlib.suppress(OSError):
            os.rmdir(group)


def label_of(root: str) -> str | None:
    """Return the label of the run that a node's folder belongs to."""
    match = ROOT.match(root)
    return match["label"] if match else None


def programs() -> dict[int, tuple[str, str]]:
    """Return pid -> (folder, module) of the running capsize programs of all nodes on this host."""
    running: dict[int, tuple[str, str]] = {}
    for pid in filter(runs, process_inodes()):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb") as file:
            arguments = file.read().decode(errors="replace").split("\0")
            if "--attach" in arguments:  # only forwards a connection, and ends with it
                continue
            if "python" not in os.path.basename(arguments[0]):  # such as an editor with this text
                continue
            if match := next(filter(None, (PROGRAM.search(f"{argument} ") for argument in arguments[:4])), None):
                running[pid] = match["root"], match["module"]
    return running


def main() -> None:
    if sys.argv[1] == "--thaw":
        sys.exit(0 if thaw_here(sys.argv[2]) else 1)
    request: dict[str, Any] = json.loads(sys.argv[1])
    sweep = HostSweep(request["labels"], bool(request["force"]))
    sweep.go()
    print(json.dumps({"removed": sweep.removed, "live": sweep.live, "stuck": sweep.stuck}))  # noqa: T201
