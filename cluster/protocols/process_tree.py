"""Ends a user's program together with what it has started: a client often stands behind a script or a build tool."""

import contextlib
import os
import signal
import subprocess
import sys
import threading

import psutil

from capsize.cluster.agent.process_table import live_family

WATCH = 'while read -r line; do groups=$line; done; [ -z "$groups" ] || kill -s KILL -- $groups'
"""Each line lists all groups. The input ends when the process that writes it ends, for whatever reason."""


class Watchdog:
    """Kills process groups if this process ends before them, also by SIGKILL. Safe from any thread.

    A program that hangs notices neither its closed stdin nor the terminal's signals.
    """

    def __init__(self) -> None:
        self._groups: set[int] = set()
        self._shell: subprocess.Popen[bytes] | None = None
        """Runs while there is a group to watch."""
        self._lock = threading.Lock()
        os.register_at_fork(after_in_child=self._leave_to_parent)

    def watch(self, group: int) -> None:
        """Add a group."""
        with self._lock:
            self._groups.add(group)
            if self._shell is None:
                self._shell = subprocess.Popen(
                    ["/bin/sh", "-c", WATCH],
                    bufsize=0,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    start_new_session=True,
                )
            self._update()

    def forget(self, group: int) -> None:
        """Remove a group that was killed, before another one can get its number."""
        with self._lock:
            self._groups.discard(group)
            self._update()

    def _update(self) -> None:
        if (shell := self._shell) is None or shell.stdin is None:
            return
        with contextlib.suppress(BrokenPipeError):
            shell.stdin.write(" ".join(f"-{group}" for group in self._groups).encode() + b"\n")
        if not self._groups:
            self._shell = None
            shell.stdin.close()
            shell.wait()

    def _leave_to_parent(self) -> None:
        if self._shell is not None and self._shell.stdin is not None:
            self._shell.stdin.close()
        self._groups, self._shell, self._lock = set(), None, threading.Lock()


def kill_tree(*processes: subprocess.Popen[bytes]) -> None:
    """Kill processes, their descendants, and the process groups that any of them lead.

    Only the group has the children of a parent that has ended. Only the tree has those with a group of their own.
    """
    running = {process.pid for process in processes if process.poll() is None}
    descendants = descendants_of(running) if running else []
    for process in processes:
        if process.pid in running or not psutil.pid_exists(process.pid):  # else another process has its number now
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.kill()
    for descendant in descendants:
        with contextlib.suppress(OSError):
            os.killpg(descendant.pid, signal.SIGKILL)
        with contextlib.suppress(psutil.Error, OSError):
            descendant.kill()


def descendants_of(pids: set[int]) -> list[psutil.Process]:
    """Return what these processes have started, and so on. For each of them, psutil would read all processes again."""
    descendants: list[psutil.Process] = []
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            for pid in {*live_family(pids)} - pids:
                with contextlib.suppress(psutil.Error):
                    descendants.append(psutil.Process(pid))
    else:
        for pid in pids:
            with contextlib.suppress(psutil.Error, OSError):
                descendants += psutil.Process(pid).children(recursive=True)
    return descendants
