"""A Python that looks like that of macOS to capsize. `install` writes a command for it; this file is what that runs.

- `socket`, `os`, `signal` and other modules lack the names that typeshed lists for Linux but not for Darwin.
- `sys.platform` and `platform.system()` name Darwin, for capsize's code only: libraries need their Linux builds.
- /proc, /sys and /dev/fuse do not exist, except for psutil, which has other sources on macOS.
- The C library lacks Linux's own functions.
- SIGSTOP, SIGTSTP, SIGCONT and SIGCHLD have Darwin's numbers.

`sys.executable` is that command, so agents, the proxy and local nodes run this way, too. The kernel and programs such
as `ps` stay those of Linux: the imitation finds Linux-only names and numbers, not differences in behaviour.
"""

from __future__ import annotations

import ast
import contextlib
import enum
import errno
import importlib
import importlib.util
import json
import os
import platform
import runpy
import selectors
import shlex
import signal
import socket
import struct
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

STUBS = {
    "os": "os/__init__", "socket": "socket", "_socket": "_socket", "signal": "signal", "select": "select",
    "fcntl": "fcntl", "errno": "errno", "resource": "resource", "mmap": "mmap", "time": "time",
}  # fmt: skip
HIDDEN_PATHS = ("/proc/", "/sys/", "/dev/fuse/", "/dev/loop-control/", "/dev/shm/")
LINUX_FUNCTIONS = {"prctl", "unshare", "setns", "umount2", "syncfs", "fallocate", "memfd_create"}
DARWIN_SIGNALS = {"SIGSTOP": 17, "SIGTSTP": 18, "SIGCONT": 19, "SIGCHLD": 20}


def install(folder: Path) -> Path:
    """Write the command into `folder`, and return it."""
    mypy = importlib.util.find_spec("mypy")
    assert mypy is not None
    assert mypy.origin is not None
    missing: dict[str, list[str]] = {}
    for module, stub in STUBS.items():
        body = ast.parse((Path(mypy.origin).parent / f"typeshed/stdlib/{stub}.pyi").read_text()).body
        missing[module] = sorted(set(names_in(body, "linux")) - set(names_in(body, "darwin")))
    assert "AF_NETLINK" in missing["socket"]
    python = folder / "python"
    python.with_suffix(".json").write_text(json.dumps(missing))
    python.write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, __file__, str(python)])} "$@"\n')
    python.chmod(0o755)
    return python


def names_in(body: list[ast.stmt], system: str) -> Iterator[str]:
    """Yield the names that a stub defines on this system."""
    facts = {"sys": SimpleNamespace(platform=system, version_info=sys.version_info)}
    for statement in body:
        match statement:
            case ast.If(test=test):
                holds = eval(ast.unparse(test), facts)
                yield from names_in(statement.body if holds else statement.orelse, system)
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name) | ast.AnnAssign(target=ast.Name(id=name)):
                yield name
            case ast.Assign(targets=[ast.Name(id=name)]):
                yield name
            case ast.ImportFrom(names=aliases):
                yield from (alias.asname for alias in aliases if alias.asname)
            case _:
                pass


def is_capsize(scope: dict[str, Any]) -> bool:
    """Return whether these are the globals of capsize's code, also of the reference Raft as a node has it."""
    module = str(scope.get("__package__") or scope.get("__name__"))
    return module.partition(".")[0] in ("capsize", "raft", "__main__")


class DarwinSys(ModuleType):
    @property
    def platform(self) -> str:
        return "darwin" if is_capsize(sys._getframe(1).f_globals) else "linux"


def hide(path: object) -> None:
    """Raise FileNotFoundError for a path that macOS lacks, unless psutil asks."""
    if not isinstance(path, str | bytes | os.PathLike) or not f"{os.fsdecode(path)}/".startswith(HIDDEN_PATHS):
        return
    frame = sys._getframe().f_back
    while frame is not None:
        if str(frame.f_globals.get("__name__")).startswith("psutil") or frame.f_code is net_connections.__code__:
            return
        frame = frame.f_back
    raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event in ("open", "os.listdir", "os.scandir"):
        hide(arguments[0])
    elif event == "ctypes.dlsym" and arguments[1] in LINUX_FUNCTIONS:
        raise AttributeError(f"dlsym(RTLD_DEFAULT, {arguments[1]}): symbol not found")


def hiding(function: Callable[..., Any]) -> Callable[..., Any]:
    def call(path: object, *more: Any, **options: Any) -> Any:
        hide(path)
        return function(path, *more, **options)

    return call


def renumber_signals() -> None:
    linux = {number: getattr(signal, name).value for name, number in DARWIN_SIGNALS.items()}
    signal.Signals = enum.IntEnum("Signals", {each.name: each.value for each in signal.Signals} | DARWIN_SIGNALS)
    for name in DARWIN_SIGNALS:
        setattr(signal, name, signal.Signals[name])
    kill, killpg = os.kill, os.killpg
    os.kill = lambda pid, number: kill(pid, linux.get(number, number))
    os.killpg = lambda group, number: killpg(group, linux.get(number, number))


def net_connections(process: Any, kind: str) -> list[SimpleNamespace]:
    """Stand in for psutil's method, which asks macOS about the files of one process only.

    On Linux it parses all sockets of the machine, which is too slow to keep a cluster connected. Only the
    proxy asks that often, so other callers get psutil's full answer.
    """
    if not sys._getframe(1).f_globals["__name__"].endswith("network.callers"):
        return process._proc.net_connections(kind)
    files: set[str] = set()
    for link in Path(f"/proc/{process.pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            files.add(str(link.readlink()))
    if not any(file.startswith("socket:") for file in files):
        return []
    return [ends for inode, ends in established() if f"socket:[{inode}]" in files]


def established() -> Iterator[tuple[int, SimpleNamespace]]:
    """Yield the inode and both addresses of each established TCP connection, by sock_diag(7)."""
    netlink, sock_diag, by_family, dump, only_established = 16, 4, 20, 0x301, 1 << 1
    query = struct.pack("=BBBxI48x", socket.AF_INET, socket.IPPROTO_TCP, 0, only_established)
    with socket.socket(netlink, socket.SOCK_DGRAM, sock_diag) as kernel:
        kernel.send(struct.pack("=IHHII", 16 + len(query), by_family, dump, 0, 0) + query)
        while True:
            answers = kernel.recv(1 << 16)
            while answers:
                size, kind = struct.unpack_from("=IH", answers)
                if kind != by_family:
                    return
                own_port, other_port, own, other = struct.unpack_from("!HH4s12x4s", answers, 20)
                laddr, raddr = (socket.inet_ntoa(own), own_port), (socket.inet_ntoa(other), other_port)
                yield struct.unpack_from("=I", answers, 84)[0], SimpleNamespace(laddr=laddr, raddr=raddr)
                answers = answers[size:]


def imitate(python: str) -> None:
    importlib.import_module("psutil").Process.net_connections = net_connections  # it loads with Linux's names
    selectors.DefaultSelector = selectors.PollSelector
    for module, names in json.loads(Path(f"{python}.json").read_text()).items():
        for name in names:
            vars(importlib.import_module(module)).pop(name, None)
    for name in ("stat", "lstat", "readlink"):
        setattr(os, name, hiding(getattr(os, name)))
    os.process_cpu_count = os.cpu_count  # as `os` chooses without sched_getaffinity
    renumber_signals()
    platform.system = lambda: "Darwin" if is_capsize(sys._getframe(1).f_globals) else "Linux"
    sys.executable = python
    sys.__class__ = DarwinSys
    del vars(sys)["platform"]  # code that has run a few times would read it there, past the property
    sys.addaudithook(audit)


def main() -> None:
    """Run `[FLAGS] -c CODE`, `-m MODULE` or a script, as Python would."""
    _, python, *words = sys.argv
    imitate(python)
    while words[0].startswith("-") and words[0] not in ("-c", "-m"):
        if "u" in words.pop(0):
            sys.stdout.reconfigure(line_buffering=True)
    if words[0] == "-c":
        sys.argv, sys.path[0] = ["-c", *words[2:]], ""
        exec(words[1], {"__name__": "__main__"})
    elif words[0] == "-m":
        sys.argv, sys.path[0] = words[1:], str(Path.cwd())
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv, sys.path[0] = words, str(Path(words[0]).parent)
        runpy.run_path(words[0], run_name="__main__")


if __name__ == "__main__":
    main()
