"""Makes the root file system of a server from the files of its image, its volumes and its configuration."""
# Paths are strings here: they go to the kernel as they are.
# ruff: noqa: PTH101, PTH103, PTH108, PTH110, PTH112, PTH113, PTH114, PTH115, PTH116, PTH118, PTH120, PTH123, PTH208

from __future__ import annotations

import ctypes
import fcntl
import os
import subprocess
from typing import Any

from capsize.cluster.agent.host import MS_REC, libc, opened, read_text, write_text

LINKS = 40
"""The limit for symbolic links in one path, as in Linux."""
MS_NOSUID_NODEV_NOEXEC, MS_BIND = 2 | 4 | 8, 1 << 12
PID_FILE = "contained.pid"
NEW_FOLDER = (0, 0, 0o40755)


def fill_volumes(launch: dict[str, Any], owner: tuple[int, int]) -> None:
    """Create the volumes that the node's disk lacks, and sync them: a power loss must not take what a job prepared."""
    os.makedirs(launch["shared"], exist_ok=True)
    with open(os.path.join(launch["shared"], "lock"), "w") as lock:
        if not os.path.exists(os.path.join(launch["work"], PID_FILE)):  # at a later start, the node may be paused
            fcntl.flock(lock, fcntl.LOCK_EX)  # only one node fills a shared volume
        _fill_missing(launch, owner)


def _fill_missing(launch: dict[str, Any], owner: tuple[int, int]) -> None:
    unfinished = os.path.join(launch["work"], "filling")
    volumes = {target: mount for target, mount in launch["mounts"].items() if "begins" in mount}
    new = [
        each for each in sorted(volumes) if os.path.exists(unfinished) or not os.path.exists(volumes[each]["source"])
    ]
    if not new:
        return
    write(unfinished, "")
    for target in new:
        volume, in_image = volumes[target], within(launch["root"], target)
        os.makedirs(volume["source"], exist_ok=True)
        if volume["begins"] == "empty":
            os.chown(volume["source"], *owner)
        elif os.path.isdir(in_image):
            subprocess.run(["cp", "-aT", in_image, volume["source"]], check=True)
        if os.path.isdir(volume["prepared"]):
            add_prepared(volume["prepared"], volume["source"])
    sync_tree(launch["data"])
    os.unlink(unfinished)


def add_prepared(prepared: str, volume: str, *flags: str) -> None:
    """Copy what other containers wrote into a volume. The volume keeps its owner, unless they changed that."""
    status = os.stat(prepared)
    if (status.st_uid, status.st_gid, status.st_mode) != NEW_FOLDER:
        subprocess.run(["cp", "-aT", *flags, prepared, volume], check=True)
    elif names := os.listdir(prepared):
        subprocess.run(["cp", "-a", *flags, "--", *names, volume], cwd=prepared, check=True)


def sync_tree(top: str) -> None:
    for folder, _, names in os.walk(top):
        files = (os.path.join(folder, name) for name in names)
        for path in (*(file for file in files if os.path.isfile(file) and not os.path.islink(file)), folder):
            with opened(path, os.O_RDONLY) as handle:
                os.fsync(handle)


def mount_root(launch: dict[str, Any], *, own_pids: bool) -> None:
    """Mount everything below the root. The caller has a mount namespace of its own."""
    root = launch["root"]
    bind(root, root)  # programs look for "/" among their mounts
    for path in ("/proc", "/dev", "/sys"):
        bind(path, root + path)
    if own_pids:
        mount_proc(root + "/proc")
    for path, mount in sorted(launch["mounts"].items()):  # sorted: outer folders first
        if "source" in mount:
            bind(mount["source"], within(root, path))
        else:
            mount_tmpfs(mount["options"], within(root, path))
    for name, text in {"resolv.conf": read_text("/etc/resolv.conf") + "\n", **launch["etc"]}.items():
        if "/etc/" + name not in launch["mounts"]:
            write(within(root, "/etc/" + name), text)
    os.makedirs(within(root, launch["cwd"]), exist_ok=True)
    for path in launch["read_only"]:
        subprocess.run(["mount", "-o", "remount,bind,ro", within(root, path)], check=True)


def mount_proc(target: str) -> None:
    libc("mount", b"proc", os.fsencode(target), b"proc", ctypes.c_ulong(MS_NOSUID_NODEV_NOEXEC), None)


def bind(source: str, target: str) -> None:
    if not os.path.isfile(source):
        os.makedirs(source, exist_ok=True)
        os.makedirs(target, exist_ok=True)
    elif not os.path.exists(target):
        write(target, "")
    libc("mount", os.fsencode(source), os.fsencode(target), None, ctypes.c_ulong(MS_BIND | MS_REC), None)


def mount_tmpfs(options: str, target: str) -> None:
    mode = os.stat(target).st_mode & 0o7777 if os.path.isdir(target) else 0o1777
    os.makedirs(target, exist_ok=True)
    os.chmod(target, mode)  # for the next start
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"noexec,nosuid,nodev,{options}", "tmpfs", target], check=True)
    if not any(option.startswith("mode=") for option in options.split(",")):
        os.chmod(target, mode)


def within(root: str, path: str) -> str:
    """Return the host's path for `path` of the image; symbolic links stay inside the image."""
    rest, here, links = path.split("/"), "", 0
    while rest:
        part = rest.pop(0)
        if part == "..":
            here = os.path.dirname(here)
        elif part not in ("", "."):
            at = here + "/" + part
            if os.path.islink(root + at) and links < LINKS:
                links += 1
                target = os.readlink(root + at)
                here = "" if target.startswith("/") else here
                rest = target.split("/") + rest
            else:
                here = at
    return root + here


def write(path: str, text: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    write_text(path, text)
