"""The platform of the nodes: capsize fetches and builds programs for it, not for the controller."""

import contextlib
import os
import platform
import re
from collections.abc import Generator
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache

PROBE = "uname -sm; getconf GNU_LIBC_VERSION 2>/dev/null; true"
"""A shell command whose output `Platform.parse` reads."""
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True, slots=True)
class Platform:
    """An operating system and a processor, by Go's names, and the version of glibc; None for another C library."""

    os: str
    arch: str
    glibc: tuple[int, int] | None = None

    @classmethod
    def parse(cls, text: str) -> Platform:
        """Return the platform from the output of `PROBE`. Lines that a login script prints before it are ignored.

        >>> Platform.parse("Welcome to n1\\nLinux aarch64\\nglibc 2.36\\n")
        Platform(os='linux', arch='arm64', glibc=(2, 36))
        """
        lines = ["unknown unknown", *text.lower().strip().splitlines()]
        glibc = None
        if match := re.fullmatch(r"glibc (\d+)\.(\d+).*", lines[-1]):
            glibc = int(match[1]), int(match[2])
            lines.pop()
        system, _, machine = lines[-1].strip().partition(" ")
        return cls(system, ARCHITECTURES.get(machine, machine), glibc)

    @property
    def name(self) -> str:
        """For instance linux-arm64."""
        return f"{self.os}-{self.arch}"

    def runs_programs_of(self, other: Platform) -> bool:
        """Return whether programs that need the C library of `other` run here."""
        if self.name != other.name:
            return False
        if self.glibc is None or other.glibc is None:
            return self.glibc == other.glibc
        return self.glibc >= other.glibc

    def __str__(self) -> str:
        if self.glibc is None:
            return self.name
        return f"{self.name} with glibc {self.glibc[0]}.{self.glibc[1]}"


@cache
def this_machine() -> Platform:
    """Return the controller's platform."""
    libc = ""
    with contextlib.suppress(ValueError, OSError):  # macOS and musl
        libc = os.confstr("CS_GNU_LIBC_VERSION") or ""
    return Platform.parse(f"{platform.system()} {platform.machine()}\n{libc}")


_nodes: Platform | None = None
_for_this_machine = ContextVar("for_this_machine", default=False)


def fetch_for(nodes: Platform | None) -> None:
    """Let all later downloads and builds of this process be for `nodes`; None means this machine.

    It is a setting of the process, not an argument, because adapters call `from_go` and the like in any hook.
    """
    global _nodes
    _nodes = nodes


def nodes_platform() -> Platform:
    """Return the platform that `fetch_for` has set."""
    if _nodes is None or _for_this_machine.get():
        return this_machine()
    return _nodes


@contextlib.contextmanager
def fetching_for_this_machine() -> Generator[None]:
    """Ignore `fetch_for` in this block, for programs that run on the controller."""
    token = _for_this_machine.set(True)
    try:
        yield
    finally:
        _for_this_machine.reset(token)
