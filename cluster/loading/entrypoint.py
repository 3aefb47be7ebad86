"""Starts a server in the files of an image, as Docker would: `python3 enter.py '{"root": …, "argv": …}'`.

It runs on the node, with the standard library only. Its mount namespace ends with the server, so nothing keeps the
node's disk busy afterwards.
"""
# Paths are strings here: they go to the kernel as they are.
# ruff: noqa: PTH101, PTH102, PTH103, PTH110, PTH112, PTH113, PTH114, PTH115, PTH116, PTH118, PTH120, PTH123, PTH208

from __future__ import annotations

import json
import os
import resource
import socket
import subprocess
import sys
from typing import Any

LINKS = 40
"""The limit for symbolic links in one path, as in Linux."""


def main() -> None:
    given = json.loads(sys.argv[1])
    root = given["root"]
    if given["read_only"]:  # a separate mount can become read-only after the others are mounted in it
        mount("--bind", root, root)
    for path in ("/proc", "/dev", "/sys"):
        os.makedirs(root + path, exist_ok=True)
        mount("--rbind", path, root + path)
    user = User(root, given["user"], given["groups"])
    for target, source in sorted(given["mounts"].items()):  # sorted: outer folders first
        mount_given(source, within(root, target), user)
    with open("/etc/resolv.conf") as file:  # the node's, which resolves the names of other containers
        given["etc"].setdefault("resolv.conf", file.read())
    for name, text in given["etc"].items():
        if "/etc/" + name not in given["mounts"]:
            write(within(root, "/etc/" + name), text)
    os.makedirs(within(root, given["cwd"]), exist_ok=True)
    if given["read_only"]:
        mount("-o", "remount,bind,ro", root)
    socket.sethostname(given["hostname"])
    for name, soft, hard in given["limits"]:
        limit(getattr(resource, "RLIMIT_" + name.upper()), soft, hard)
    for output in (1, 2):  # the server may open /dev/stdout
        os.fchown(output, user.uid, user.gid)
    os.chroot(root)
    os.chdir(given["cwd"])
    os.setgroups(user.groups)
    os.setgid(user.gid)
    os.setuid(user.uid)
    os.environ.clear()
    os.environ.update({"HOME": user.home, **given["env"]})
    try:
        os.execvp(given["argv"][0], given["argv"])
    except OSError as error:
        sys.exit(f"{given['argv'][0]} could not be started: {error.strerror}")


def mount(*words: str) -> None:
    subprocess.run(["mount", *words], check=True)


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


def mount_given(given: dict[str, str], target: str, user: User) -> None:
    """Mount a file or folder of the node, or a tmpfs, at `target`.

    A folder on the node's disk that does not exist yet is created: as a copy of the image's, or empty, for `user`.
    """
    source, begins = given.get("source", ""), given.get("begins")
    if "copy" in given:  # a folder with one entry: the copied file or folder
        source = os.path.join(given["copy"], os.listdir(given["copy"])[0])
    mode = os.stat(target).st_mode & 0o7777 if os.path.isdir(target) else None
    if os.path.isfile(source):
        if not os.path.exists(target):
            write(target, "")
    else:
        os.makedirs(target, exist_ok=True)
    if not source:
        options = filter(None, ["noexec,nosuid,nodev", given["options"]])
        mount("-t", "tmpfs", "-o", ",".join(options), "tmpfs", target)
        if mode is not None:
            os.chmod(target, mode)
        return
    if begins and not os.path.exists(source):
        os.makedirs(os.path.dirname(source), exist_ok=True)
        if begins == "image":
            subprocess.run(["cp", "-a", target, source], check=True)
        else:
            os.mkdir(source)
            os.chown(source, user.uid, user.gid)
    mount("--bind", source, target)


def write(path: str, text: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(text)


def limit(which: int, soft: int, hard: int) -> None:
    """Set a resource limit, or the highest allowed one if the hard limit cannot be raised."""
    try:
        resource.setrlimit(which, (soft, hard))
    except (ValueError, OSError):
        highest = resource.getrlimit(which)[1]
        resource.setrlimit(which, (highest if soft < 0 or soft > highest >= 0 else soft, highest))


class User:
    """The user of the server, given as "name", "1000" or "1000:1000", from the image's /etc/passwd and /etc/group."""

    def __init__(self, root: str, given: str, more_groups: list[str]) -> None:
        name, _, group = given.partition(":")
        users, groups = table(root, "passwd"), table(root, "group")
        entry = next((line for line in users if name in (line[0], line[2])), None) if name else None
        if not name:
            entry = next((line for line in users if line[2] == "0"), None)
        if entry is None and name and not name.isdigit():
            sys.exit(f"the image has no user {name!r} in /etc/passwd")
        self.uid = int(entry[2]) if entry else int(name or 0)
        if group:
            self.gid = number(groups, group)
        else:
            self.gid = int(entry[3]) if entry else 0
        self.home = (entry[5] if entry and len(entry) > 5 else "") or "/"
        memberships = [int(line[2]) for line in groups if entry and not group and entry[0] in line[3].split(",")]
        self.groups = sorted({self.gid, *memberships, *(number(groups, word) for word in more_groups)})


def table(root: str, name: str) -> list[Any]:
    """Return the entries of /etc/passwd or /etc/group."""
    try:
        with open(within(root, "/etc/" + name), errors="replace") as file:
            return [fields for fields in (line.rstrip("\n").split(":") for line in file) if len(fields) >= 4]
    except OSError:
        return []


def number(groups: list[Any], word: str) -> int:
    for line in groups:
        if word in (line[0], line[2]):
            return int(line[2])
    if not word.isdigit():
        sys.exit(f"the image has no group {word!r} in /etc/group")
    return int(word)


if __name__ == "__main__":
    main()
