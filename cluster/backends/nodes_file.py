"""Reads a nodes file, the hosts of an ssh cluster: one `[user@]host[:port]` per line, with `#` for comments."""

import re
from dataclasses import dataclass
from pathlib import Path

from capsize.errors import UsageError
from capsize.history.store import read_given

LINE = re.compile(r"^(?:(?P<user>[^@\s]+)@)?(?P<host>\[[0-9A-Fa-f:]+\]|[^@:\s\[\]]+)(?::(?P<port>\d{1,5}))?$")

MAX_LABEL = 63
"""The longest part of a host name between two dots (RFC 1035)."""


@dataclass(frozen=True, slots=True)
class Host:
    """The ssh address of one node; None means the run's default."""

    host: str
    user: str | None = None
    port: int | None = None

    @classmethod
    def parse(cls, text: str, *, where: str = "") -> Host:
        """Parse `[user@]host[:port]`.

        >>> Host.parse("root@10.0.0.1:2222")
        Host(host='10.0.0.1', user='root', port=2222)
        """
        match = LINE.match(text)
        if match is None or max(map(len, match["host"].split("."))) > MAX_LABEL:
            prefix = f"{where}: " if where else ""
            raise UsageError(f"{prefix}{text[:80]!r} is not a host; use [user@]host[:port], e.g. root@10.0.0.1:22")
        return cls(match["host"].strip("[]"), match["user"], int(match["port"]) if match["port"] else None)


def read_nodes_file(path: Path) -> tuple[Host, ...]:
    """Return the hosts of a nodes file, in its order; raises UsageError with the line number."""
    hosts: list[Host] = []
    for number, line in enumerate(read_given(path, "--nodes-file").splitlines(), 1):
        text = line.split("#", 1)[0].strip()
        if text:
            hosts.append(Host.parse(text, where=f"{path}:{number}"))
    if not hosts:
        raise UsageError(f"--nodes-file: {path} has no host; write one [user@]host[:port] per line")
    if len(set(hosts)) < len(hosts):
        raise UsageError(f"--nodes-file: {path} has a host twice; every node needs a separate host")
    return tuple(hosts)
