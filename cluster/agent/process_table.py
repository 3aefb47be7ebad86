"""The processes of this host: state, start time, session, parent and threads, read from /proc (or `ps`)."""
# ruff: noqa: PTH115, PTH121, PTH123, PTH208 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Collection
from typing import NamedTuple

from capsize.cluster.agent.host import read_text, tools_env


class ProcessStat(NamedTuple):
    state: str
    """One letter, as `ps` shows it: R, S, D, T, Z …"""
    start: str
    """The start time; it distinguishes a process from a later one with the same pid."""
    session: int
    parent: int


_starts: dict[tuple[int, int], int] = {}
"""The start times of the processes that were seen, by pid and inode."""


def stat_of(pid: int) -> ProcessStat | None:
    """Return the state of a process or thread, or None if it does not exist."""
    if sys.platform.startswith("linux"):
        try:
            descriptor = os.open(f"/proc/{pid}/stat", os.O_RDONLY)  # a file object would triple the cost
            try:
                fields = os.read(descriptor, 4096).rpartition(b")")[2].decode().split(None, 20)
            finally:
                os.close(descriptor)
        except (OSError, ValueError):
            return None
        return ProcessStat(fields[0], fields[19], int(fields[3]), int(fields[1])) if fields else None
    listed = subprocess.run(
        ["ps", "-o", "state=,sess=,lstart=", "-p", str(pid)],
        capture_output=True,
        text=True,
        env=tools_env(),
        check=False,
    ).stdout.split(None, 2)
    return ProcessStat(listed[0][0], listed[2].strip(), pid, 0) if len(listed) == 3 else None


def all_processes() -> dict[int, ProcessStat]:
    return {pid: stat for pid in process_inodes() if (stat := stat_of(pid))}


def processes_since(pids: Collection[int]) -> dict[int, ProcessStat]:
    """Return the processes that are not older than the oldest of `pids`, and so may be their descendants.

    An older process is read only once, also for all later forks. Most processes of a machine are older.
    """
    since = min((int(stat.start) for stat in map(stat_of, pids) if stat), default=0)
    present = process_inodes().items()
    for ended in _starts.copy().keys() - present:
        _starts.pop(ended, None)
    stats = {key: stat for key in present if _starts.get(key, since) >= since and (stat := stat_of(key[0]))}
    _starts.update({key: int(stat.start) for key, stat in stats.items()})
    return {pid: stat for (pid, _), stat in stats.items() if int(stat.start) >= since}


def process_inodes() -> dict[int, int]:
    """Return the inode of each pid in /proc, without reading any file. A new process gets a new inode."""
    with os.scandir("/proc") as entries:
        return {int(entry.name): entry.inode() for entry in entries if entry.name.isdigit()}


def live_descendants(roots: set[int], processes: dict[int, ProcessStat]) -> list[int]:
    """Return the live processes among `roots` and all their descendants."""
    family = {*roots}
    while children := {pid for pid, stat in processes.items() if stat.parent in family} - family:
        family |= children
    return sorted(pid for pid in family if pid in processes and live_state(pid, processes[pid].state))


def live_family(roots: set[int]) -> list[int]:
    """Return the live processes among `roots` and all their descendants, as they are now."""
    return live_descendants(roots, processes_since(roots))


def live_state(pid: int, state: str) -> str | None:
    """Return the state letter of a process, or None if it is dead.

    A process whose main thread ended first shows as a zombie, but keeps its files, locks and ports until its last
    thread ends: it has the state of a live thread.
    """
    if state not in "ZX":
        return state
    return next((letter for letter in thread_states(pid) if letter not in "ZX"), None)


def threads_of(pid: int) -> list[int]:
    """Return the threads of a process; none if there is no such process, or no /proc."""
    try:
        return [int(name) for name in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return []


def thread_states(pid: int) -> list[str]:
    """Return the state letter of each thread."""
    return [stat.state for thread in threads_of(pid) if (stat := stat_of(thread)) is not None]


def runs(pid: int) -> bool:
    """Return whether a process is alive; a zombie is not."""
    stat = stat_of(pid)
    return stat is not None and live_state(pid, stat.state) is not None


def has_other_tracer(pid: int) -> bool:
    """Return whether a program other than this one traces a process, as a debugger does."""
    try:
        tracer = int(read_text(f"/proc/{pid}/status").partition("\nTracerPid:")[2].partition("\n")[0])
    except (OSError, ValueError):
        return False
    # In this order: a thread of this program may end between the two questions.
    return not os.access(f"/proc/self/task/{tracer}", os.F_OK) and runs(tracer)


def environment_of(pid: int) -> dict[str, str]:
    """Return the variables that a process started with; none if it has ended, or hides or overwrote them."""
    try:
        with open(f"/proc/{pid}/environ", "rb") as file:
            pairs = [os.fsdecode(variable).partition("=") for variable in file.read().split(b"\0")]
    except OSError:
        return {}
    return {name: value for name, equals, value in pairs if name and equals}


def has_other_root(pid: int) -> bool:
    """Return whether a process is known to see other files than this one, such as those of an image."""
    try:
        return not os.path.samefile(f"/proc/{pid}/root", "/")
    except OSError:
        return False


def open_paths(pid: int) -> list[str]:
    """Return what a process has open, without asking any disk. Raises PermissionError if it hides that."""
    paths: list[str] = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(FileNotFoundError):
                paths.append(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return paths


def boot_id() -> str:
    """Identify the running kernel: processes under the same kernel share its monotonic clock."""
    try:
        return read_text("/proc/sys/kernel/random/boot_id")
    except OSError:
        return os.uname().nodename
