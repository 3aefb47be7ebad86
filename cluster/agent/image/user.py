"""The user of a server, by the tables of its image."""
# ruff: noqa: PTH123 (paths are strings here)

from __future__ import annotations

import sys
from typing import Any

from capsize.cluster.agent.image.root import within


class User:
    """The user of the server, given as "name", "1000" or "1000:1000", from the image's /etc/passwd and /etc/group."""

    def __init__(self, root: str, given: str, more_groups: list[str]) -> None:
        name, _, group = given.partition(":")
        users, groups = table(root, "passwd"), table(root, "group")
        entry = next((line for line in users if (name or "0") in (line[0], line[2])), None)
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
