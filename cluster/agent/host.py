"""What the agent uses of its host: installed programs, the C library, and the kernel's small text files."""
# Paths are strings here: they go to the C library as they are.
# ruff: noqa: PTH123

from __future__ import annotations

import contextlib
import ctypes
import os
import subprocess
from collections.abc import Generator
from typing import Any

CLONE_NEWNS = 0x00020000
PR_SET_CHILD_SUBREAPER = 36
MS_REC, MS_PRIVATE = 1 << 14, 1 << 18

TOOL_MARK = "CAPSIZE_TOOL"
"""The variable by which a daemon of one of the agent's tools differs from a daemon of the system."""

_LIBRARY = ctypes.CDLL(None, use_errno=True)


class RequestError(Exception):
    """The agent could not execute a request; the controller gets this text."""


def tools_env() -> dict[str, str]:
    """Return the environment in which the agent runs programs of the host, such as iptables."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin:/usr/bin:/bin"
    return {**os.environ, "PATH": path, "LC_ALL": "C", TOOL_MARK: "1"}


def run(argv: list[str], timeout_s: float = 10.0, feed: str = "") -> str:
    """Return the stdout of a program; raises RequestError if it fails."""
    try:
        done = subprocess.run(
            argv, input=feed.encode(), capture_output=True, timeout=timeout_s, env=tools_env(), check=False
        )
    except FileNotFoundError:
        raise RequestError(f"{argv[0]} is not installed on this node") from None
    except subprocess.TimeoutExpired:
        raise RequestError(f"{' '.join(argv)} did not end within {timeout_s} s") from None
    if done.returncode:
        stderr = done.stderr.decode(errors="replace").strip()
        raise RequestError(f"{' '.join(argv)} failed with exit code {done.returncode}: {stderr}")
    return done.stdout.decode(errors="replace")


def libc(name: str, *args: Any) -> int:
    """Call a function of the C library; a negative result raises OSError."""
    result: int = getattr(_LIBRARY, name)(*args)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{name}: {os.strerror(number)}")
    return result


@contextlib.contextmanager
def opened(path: str, flags: int, mode: int = 0o777) -> Generator[int]:
    """Provide a descriptor of a file, folder or device."""
    handle = os.open(path, flags, mode)
    try:
        yield handle
    finally:
        os.close(handle)


def use_private_mounts() -> None:
    """Give this process its own mount namespace, so that its mounts disappear with its last child.

    Call it before starting threads: a thread keeps the namespace of the thread that started it.
    """
    libc("unshare", CLONE_NEWNS)
    libc("mount", b"none", b"/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None)


def adopt_orphans() -> None:
    """Become the parent of every orphaned descendant, so that daemons of the system can be found."""
    libc("prctl", PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def read_text(path: str) -> str:
    with open(path) as file:
        return file.read().strip()


def read_field(path: str, name: str) -> str:
    """Return the last word of the line "name: …" in a file such as /proc/PID/status. Raises KeyError without one."""
    lines = (line.partition(":") for line in read_text(path).splitlines())
    return {key: value for key, _, value in lines}[name].split()[-1]


def write_text(path: str, text: str) -> None:
    with open(path, "w") as file:
        file.write(text)
